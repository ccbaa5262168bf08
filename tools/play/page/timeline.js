// The executed script as a sequence of frames. A frame is one step of the animation, such as one hop of a write:
//
//   line       the index of its line in the script
//   legs       lists of messages (see messages.js); those in one list travel together
//   state      the cluster afterwards
//   midway     the cluster during the last leg, if the earlier legs have changed it
//   notes      what explanations.js says about it
//   isFinal    whether the line's command has finished, so that its output may be shown
//   isGossip   whether it happened on its own, during or after the command
//   isRepeated whether it is remembered gossip, which has no times
//   start      for other gossip, the time at which its messages left
//
// A message or a note that `isClockOnly` is shown only with the clocks.

import { withLength } from "../../report/page/omissions.js";
import { isSameClock, merge } from "./clocks.js";
import { colourOf } from "./colours.js";
import { count, shorten } from "./elements.js";
import { predict } from "./prediction.js";
import { ClusterState } from "./state.js";

export const [WAITING, QUEUED, RUNNING, DONE] = [0, 1, 2, 3]; // the states of an entry, as in ../entries.py
export const GOSSIP_STEP = "step"; // see ../gossip_mode.py

export const START = { line: -1, legs: [], state: new ClusterState(), notes: [], isFinal: true };

const MAX_SEQUENTIAL = 8; // with more messages of stabilize, independent ones are shown at the same time
const TOLERANCE_MS = 150; // times of gossip that differ by less count as equal

export class Timeline {
  entries = [];
  frames = [];
  clocks = new Map(); // version → clock
  writes = new Map(); // key → its versions, oldest first
  expected = START.state; // the cluster's nodes and links once the lines in progress have run

  /** Applies an update from the server, and rebuilds the frames from the first line that has changed. */
  apply(update) {
    let first = Math.min(update.count, this.done);
    for (const [index, entry] of Object.entries(update.entries)) {
      const key = entry.type === "error" ? undefined : entry.key; // a failed command has used none
      this.entries[index] = { ...entry, key, ids: entry.ids?.map(String), server: entry.server?.toString() };
      first = Math.min(first, Number(index));
    }
    this.entries.length = update.count;
    this.writes = new Map();
    for (const { f, key, version } of this.entries) {
      if (key && !this.writes.has(key)) this.writes.set(key, []);
      if (f === "put" && version) this.writes.get(key).push(version);
    }
    this.frames.length = this.endOf(first - 1) + 1;
    for (let line = first; this.entries[line]?.state === DONE; line++) {
      for (const [index, change] of this.entries[line].changes.entries()) this.addChange(line, change, index > 0);
    }
    const inProgress = this.entries.slice(this.done).filter(({ state }) => state !== WAITING);
    this.expected = inProgress.length ? predict(this.state, inProgress) : this.state;
  }

  /** The number of executed lines. */
  get done() {
    return (this.frames.at(-1) ?? START).line + 1;
  }

  /** The cluster after the executed lines. */
  get state() {
    return (this.frames.at(-1) ?? START).state;
  }

  get text() {
    return this.entries.map(({ text }) => `${text}\n`).join("");
  }

  /** Returns the index of a line's last frame. */
  endOf(line) {
    return this.frames.findLastIndex((frame) => frame.line <= line);
  }

  /** Returns the frame in which a line's command has finished. Gossip may follow it. */
  finalFrame(line) {
    return this.frames.find((frame) => frame.line === line && frame.isFinal);
  }

  /** Returns the cluster after a line. */
  stateAfter(line) {
    return (this.frames[this.endOf(line)] ?? START).state;
  }

  /** Returns everything that is known about a version. */
  write(version) {
    const { key = "", value: start = "?", length, server } = this.entries[version - 1] ?? {};
    const value = withLength(start, length);
    const colour = colourOf(value, this.writes.get(key)?.indexOf(version) ?? 0);
    return { version, key, value, server, clock: this.clocks.get(version) ?? {}, ...colour };
  }

  /** Returns "before" if an older write happened before a newer one, or "concurrent". */
  relation(older, newer) {
    const [one, other] = [this.clocks.get(older), this.clocks.get(newer)];
    if (older >= newer || !one || !other) return undefined;
    return isSameClock(merge(one, other), other) ? "before" : "concurrent";
  }

  areConcurrent(one, other) {
    return this.relation(Math.min(one, other), Math.max(one, other)) === "concurrent";
  }

  /** Returns the {state, meetings} after a server has received some versions. A meeting is the {held, incoming} versions
   *  of a key, and whether the older one `isKept` in the end. The cluster reports only where a command ends, so this
   *  derives the hops on the way. */
  receive(before, server, versions) {
    const meetings = [];
    let state = before.withLogged(server, versions);
    for (const incoming of versions) {
      const { key } = this.write(incoming);
      if (state.siblings(server, key).includes(incoming)) continue;
      meetings.push(...before.siblings(server, key).map((held) => ({ held, incoming })));
      const all = [incoming, ...state.siblings(server, key)].sort((a, b) => b - a);
      const kept = all.filter((one) => !all.some((other) => this.relation(one, other) === "before"));
      state = state.withSiblings(server, [[key, kept]]);
    }
    const holds = (version) => state.siblings(server, this.write(version).key).includes(version);
    return { state, meetings: meetings.map((one) => ({ ...one, isKept: holds(Math.min(one.held, one.incoming)) })) };
  }

  /** Returns the versions that a put makes obsolete on any server, although its client has not read or written them. */
  unseen(before, version) {
    const { key, ids, server } = this.entries[version - 1];
    const held = [...new Set([...before.stores.keys()].flatMap((id) => before.siblings(id, key)))];
    const isBefore = (one, other) => this.relation(one, other) === "before";
    const isCurrent = (one) =>
      before.siblings(server, key).includes(one) || !held.some((other) => isBefore(one, other));
    const isSeen = (one) =>
      this.entries.slice(one - 1, version).some((entry) => entry.version === one && entry.ids[0] === ids[0]);
    return held.filter((one) => isBefore(one, version) && isCurrent(one) && !isSeen(one));
  }

  /** Returns the keys that have been used up to a line. */
  keys(line) {
    return [...new Set(this.entries.slice(0, line + 1).flatMap(({ key }) => key ?? []))];
  }

  addChange(line, change, isGossip) {
    for (const [version, clock] of Object.entries(change.clocks ?? {})) this.clocks.set(Number(version), clock);
    const entry = this.entries[line];
    const before = this.state;
    const messages = (change.messages ?? []).map((one) => ({ ...one, from: String(one.from), to: String(one.to) }));
    const isClients = ({ from, to }) => before.clients.has(from) || before.clients.has(to);
    const clocks = change.node_clocks ?? {};
    let state = before.withStatus(change, line + 1);
    const operation = !isGossip && entry.type === "ok" && OPERATIONS[entry.f];
    const send = sender(messages.filter(isClients));
    const frames = operation ? operation(entry, { before, after: state, change, clocks, send, timeline: this }) : [];
    // Exchanges that the command did not start are gossip, and are shown after it.
    const owns = isGossip ? null : OWNS_MESSAGE[entry.f];
    const isOwn = (message) => owns?.(message, entry.ids);
    if (!isGossip && !owns) {
      if (!frames.length) frames.push({ legs: [], notes: [], state });
      frames.at(-1).isFinal = true;
      frames.at(-1).state = frames.at(-1).state.withTimers(change);
    } else state = state.withTimers(change);
    const exchanges = messages.filter((message) => !isClients(message));
    const isRepeated = isGossip && exchanges.length > 0 && !exchanges.some(({ time }) => time);
    const addRound = (round, isGossip) => {
      const frame = this.exchangeFrame(round, frames.at(-1)?.state ?? state, isGossip);
      if (frame.legs.length) frames.push({ ...frame, isGossip, isFinal: isGossip });
    };
    const others = exchanges.filter((message) => !isOwn(message));
    for (const round of commandRounds(exchanges.filter(isOwn))) addRound(round, false);
    for (const round of (isRepeated ? commandRounds : gossipRounds)(others, state)) addRound(round, true);
    if (!frames.length) frames.push({ legs: [], notes: [], state });
    state = frames.at(-1).state.withClocks(clocks);
    for (const [server, store] of Object.entries(change.stores ?? {})) {
      const winners = Object.entries(store).map(([key, version]) => [key, [version]]);
      state = state.withSiblings(server, winners, change.whole.map(String).includes(server));
    }
    for (const [server, store] of Object.entries(change.siblings ?? {})) {
      state = state.withSiblings(server, Object.entries(store));
    }
    Object.assign(frames.at(-1), { state, isFinal: true });
    this.frames.push(...frames.map((frame) => ({ line, isGossip, isRepeated, isFinal: false, ...frame })));
  }

  /** Returns the frame in which servers send their version vectors and receive the writes that they are missing. */
  exchangeFrame(messages, before, isGossip) {
    const [prompts, requests, replies, notes] = [[], [], [], []];
    let state = before;
    for (const message of messages) {
      const { from, to, lost, vector, writes, clock, merged, time, due } = message;
      if (lost) {
        requests.push(lostMessage({ from, to }));
        continue;
      }
      const received = writes.map((version) => this.write(version));
      const isDuplicate = received.every(({ key, version }) => state.siblings(to, key).includes(version));
      if (isDuplicate && isSameClock(state.clock(to), merged)) continue; // another neighbour answered first
      const { state: after, meetings } = this.receive(state, to, writes);
      const label = writes.length === 1 ? shorten(received[0].value) : count(writes.length, "write");
      const isClockOnly = !writes.length;
      const origins = received.map(({ server }) => server).filter((server) => server !== from);
      const bypassed =
        !state.shape(from, to) && origins.find((id) => state.servers.get(to)?.includes(id) && state.shape(id, to));
      const starter = isGossip && starterOf(message, before);
      if (starter === from) prompts.push({ from, to, kind: "prompt", label: "pull", isClockOnly });
      requests.push({ from: to, to: from, kind: "pull", label: "pull", vector, isClockOnly });
      replies.push({ from, to, kind: "updates", label, writes, clock, isClockOnly });
      notes.push({ ...message, kind: "exchange", meetings, bypassed, starter, isClockOnly, own: state.clock(to) });
      state = after.withClocks({ [to]: merged }).withTimers({ timers: due && { [to]: due }, time });
    }
    const startOf = (message) => before.timers.get(starterOf(message, before)) ?? pullTime(message, before);
    const start = isGossip && Math.max(...messages.map(startOf));
    return { legs: [prompts, requests, replies].filter((leg) => leg.length), notes, state, start };
  }
}

const lostMessage = ({ from, to }) => ({ from, to, kind: "lost", label: "lost" });

/** Returns a function that gives the legs of a message between a client and a server: its lost copies, then itself. */
const sender = (lost) => (from, to, message) => [
  ...lost.filter((one) => one.from === from && one.to === to).map((one) => [lostMessage(one)]),
  [{ from, to, ...message }],
];

function putFrames({ ids: [client], key, value, server, version }, { before, after, clocks, send, timeline }) {
  const [own, clock, stamp] = [before.clock(server), before.clock(client), timeline.write(version).clock];
  const legs = [
    ...send(client, server, { kind: "put", label: shorten(value), writes: [version], clock }),
    ...send(server, client, { kind: "ok", label: "ok", clock: stamp, isClockOnly: !after.shape(client, server) }),
  ];
  const [held, unseen] = [before.siblings(server, key), timeline.unseen(before, version)];
  const notes = [{ kind: "put", client, server, held, unseen, incoming: version, own, clock }];
  const stored = after
    .withLogged(server, [version])
    .withSiblings(server, [[key, [version]]])
    .withClocks({ [server]: stamp });
  const midway = stored.copy({ sessions: before.sessions });
  return [{ legs, notes, midway, state: stored.withClocks({ [client]: clocks[client] ?? clock }) }];
}

/** Returns one frame for each server that a get asks. Each replies with what it has, and the client decides. */
function getFrames({ ids: [client], key, server, version }, { before, after, clocks, send, timeline }) {
  const usable = after.usable(client);
  const seen = before.seen(client, key);
  const asked = server ? usable.slice(0, usable.indexOf(server) + 1) : usable;
  let merged = before.clock(client);
  return asked.map((id, index) => {
    const [own, clock, next] = [merged, before.clock(id), asked[index + 1]];
    merged = next ? merge(own, clock) : (clocks[client] ?? own); // the cluster reports only the last
    const kind = id !== server ? "refusal" : version ? "read" : "miss";
    const held = kind === "refusal" ? before.held(id, key) : version;
    const reply = held
      ? { kind: "value", label: shorten(timeline.write(held).value), writes: [held] }
      : { kind: "none", label: "no value" };
    return {
      legs: [...send(client, id, { kind: "get", label: "get", key }), ...send(id, client, { ...reply, key, clock })],
      notes: [{ kind, client, server: id, key, seen, held, next, own, clock, merged }],
      state: (next ? before : after).withClocks({ [client]: merged }),
    };
  });
}

const killFrames = ({ ids: [server] }, { after }) => [{ legs: [], notes: [{ kind: "kill", server }], state: after }];

/** Returns a frame if the server has run before. It lists the values that the new process reports. */
function joinFrames({ ids: [server] }, { before, after, change }) {
  const winners = change.stores?.[server] ?? {};
  const writes = Object.values({ ...winners, ...change.siblings?.[server] }).flat();
  const notes = [{ kind: "recovery", server, writes, winners: Object.values(winners) }];
  return before.servers.has(server) ? [{ legs: [], notes, state: after }] : [];
}

const OPERATIONS = { put: putFrames, get: getFrames, killServer: killFrames, joinServer: joinFrames };

/** For each command that starts exchanges, whether a message is one of its own. */
const OWNS_MESSAGE = {
  stabilize: () => true,
  gossip: ({ from, to, lost }, ids) => ids.includes(from) && ids.includes(to) && (lost || to === ids[1]),
};

/** Returns when the pull of an exchange left, or when a message was lost. */
const pullTime = ({ from, to, time, lost }, state) => time - (lost ? 0 : 2 * state.delay(from, to));

/** Returns the server whose timer started an exchange of gossip. If that is the sender, the receiver has pulled in
 *  return. A retry has none. */
function starterOf(message, state) {
  const { from, to } = message;
  const [left, delay] = [pullTime(message, state), state.delay(from, to)];
  const tolerance = TOLERANCE_MS + delay / 2; // for jitter
  const ranOutAt = (id, time) => Math.abs(state.timers.get(id) - time) < tolerance;
  return ranOutAt(to, left) ? to : ranOutAt(from, left - delay) && from;
}

/** Splits gossip into rounds of exchanges that overlap in time, unless one passes on a write that the other brought. */
function gossipRounds(messages, state) {
  const result = [];
  for (const [index, message] of messages.entries()) {
    const { from, to, writes = [] } = message;
    const lastWith = (test) => result.findLastIndex((round) => round.some(test));
    const overlaps = pullTime(message, state) < messages[index - 1]?.time + TOLERANCE_MS;
    const round = Math.max(
      overlaps ? lastWith((other) => other.isFirst || other.to === to) : result.length,
      lastWith((other) => other.to === from && other.writes?.some((one) => writes.includes(one))) + 1,
    );
    result[round] = [...(result[round] ?? []), { ...message, isFirst: !overlaps }];
  }
  return result;
}

/** Splits the messages of a command into rounds, so that a server passes a write on only after it has received it. */
function commandRounds(messages) {
  if (messages.length <= MAX_SEQUENTIAL) return messages.map((message) => [message]);
  const result = [];
  const lastReceived = new Map(); // server → round
  for (const message of messages) {
    const round = Math.max((lastReceived.get(message.from) ?? -1) + 1, lastReceived.get(message.to) ?? 0);
    result[round] = [...(result[round] ?? []), message];
    lastReceived.set(message.to, round);
  }
  return result;
}
