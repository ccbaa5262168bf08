// The executed script as a sequence of frames. A frame is one step of the animation, such as one hop of a write:
//
//   line       the index of its line in the script
//   legs       lists of messages, {from, to, label, version, kind}; those in one list travel together
//   state      the cluster afterwards
//   notes      what explanations.js says about it
//   isFinal    whether the line's command has finished, so that its output may be shown
//   isGossip   whether it happened on its own, after the command

import { colourOf } from "./colours.js";
import { count, shorten } from "./elements.js";
import { ClusterState } from "./state.js";

export const [WAITING, QUEUED, RUNNING, DONE] = [0, 1, 2, 3]; // the states of an entry, as in ../live_script.py

export const START = { line: -1, legs: [], state: new ClusterState(), notes: [], isFinal: true };

const MAX_SEQUENTIAL = 8; // with more messages, independent ones are shown at the same time

export class Timeline {
  entries = [];
  frames = [];
  clocks = new Map(); // version → clock
  writes = new Map(); // key → its versions, oldest first

  /** Applies an update from the server, and rebuilds the frames from the first line that has changed. */
  apply(update) {
    let first = Math.min(update.count, this.done);
    for (const [index, entry] of Object.entries(update.entries)) {
      this.entries[index] = { ...entry, ids: entry.ids?.map(String), server: entry.server?.toString() };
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
  }

  /** The number of executed lines. */
  get done() {
    return (this.frames.at(-1) ?? START).line + 1;
  }

  get text() {
    return this.entries.map(({ text }) => `${text}\n`).join("");
  }

  /** Returns the index of a line's last frame. */
  endOf(line) {
    return this.frames.findLastIndex((frame) => frame.line <= line);
  }

  /** Returns everything that is known about a version. */
  write(version) {
    const { key = "", value = "?", server } = this.entries[version - 1] ?? {};
    const colour = colourOf(value, this.writes.get(key)?.indexOf(version) ?? 0);
    return { version, key, value, server, clock: this.clocks.get(version) ?? {}, ...colour };
  }

  /** Returns the keys that have been used up to a line. */
  keys(line) {
    return [...new Set(this.entries.slice(0, line + 1).flatMap(({ key }) => key ?? []))];
  }

  addChange(line, change, isGossip) {
    for (const [version, clock] of Object.entries(change.clocks ?? {})) this.clocks.set(Number(version), clock);
    const entry = this.entries[line];
    const before = (this.frames.at(-1) ?? START).state;
    const messages = (change.messages ?? []).map((one) => ({ ...one, from: String(one.from), to: String(one.to) }));
    const isClients = ({ from, to }) => before.clients.has(from) || before.clients.has(to);
    let state = before.withStatus(change);
    const isOperation = !isGossip && entry.type === "ok" && entry.key !== undefined;
    const frames = isOperation ? operationFrames(entry, before, state, messages.filter(isClients)) : [];
    for (const round of rounds(messages.filter((message) => !isClients(message)))) {
      frames.push(this.exchangeFrame(round, frames.at(-1)?.state ?? state));
    }
    if (!frames.length) frames.push({ legs: [], notes: [], state });
    state = frames.at(-1).state;
    for (const [server, store] of Object.entries(change.stores ?? {})) {
      state = state.withWrites(server, Object.entries(store), change.whole.map(String).includes(server));
    }
    Object.assign(frames.at(-1), { state, isFinal: true });
    this.frames.push(...frames.map((frame) => ({ line, isGossip, isFinal: isGossip, ...frame })));
  }

  /** Returns the frame in which servers send their version vectors and receive the writes that they are missing. */
  exchangeFrame(messages, before) {
    const [requests, replies, notes] = [[], [], []];
    let state = before;
    for (const { from, to, lost, vector, writes } of messages) {
      if (lost) {
        requests.push(lostMessage({ from, to }));
        continue;
      }
      const received = writes.map((version) => this.write(version));
      const conflicts = received
        .map(({ key, version }) => ({ server: to, held: state.held(to, key), incoming: version }))
        .filter(({ held, incoming }) => held && held !== incoming);
      const label = writes.length > 1 ? count(writes.length, "write") : shorten(received[0].value);
      requests.push({ from: to, to: from, label: "pull", vector });
      replies.push({ from, to, label, version: writes[0] });
      notes.push({ kind: "exchange", from, to, vector, writes, conflicts });
      const pairs = received.map(({ key, version }) => [key, version]);
      state = state.withWrites(to, pairs);
    }
    return { legs: [requests, replies].filter((leg) => leg.length), notes, state };
  }
}

const lostMessage = ({ from, to }) => ({ from, to, label: "lost", kind: "lost" });

/** Returns the frame of a put, or one frame for each server that a get asks. */
function operationFrames({ f, ids: [client], key, value, server, version, answer }, before, after, lost) {
  const dropped = (from, to) =>
    lost.filter((one) => one.from === from && one.to === to).map((one) => [lostMessage(one)]);
  const send = (from, to, message) => [...dropped(from, to), [{ from, to, ...message }]];
  if (f === "put") {
    const legs = send(client, server, { label: shorten(value), version });
    if (after.shape(client, server)) legs.push(...send(server, client, { label: "ok" }));
    const notes = [{ kind: "put", client, server, held: before.held(server, key), incoming: version }];
    return [{ legs, notes, state: after.withWrites(server, [[key, version]]) }];
  }
  const usable = after.usable(client);
  const seen = before.seen(client, key);
  const asked = server ? usable.slice(0, usable.indexOf(server) + 1) : usable;
  return asked.map((id, index) => {
    const isRefused = id !== server;
    const label = isRefused ? "ERR_DEP" : shorten(answer);
    const reply = !isRefused && version ? { label, version } : { label, kind: label };
    const note = { client, server: id, key, seen, held: before.held(id, key), next: asked[index + 1] };
    return {
      legs: [...send(client, id, { label: "get" }), ...send(id, client, reply)],
      notes: reply.version ? [] : [{ kind: seen ? "refusal" : "miss", ...note }],
      state: id === asked.at(-1) ? after : before,
    };
  });
}

/** Splits messages into rounds, so that a server passes a write on only after it has received it. */
function rounds(messages) {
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
