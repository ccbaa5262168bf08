// The cards in the panel that explain what happens, newest first. They mention clocks only if those are on.

import { abridged, moreOf } from "../../report/page/omissions.js";
import { card } from "./cards.js";
import { isSameClock, ownHeading } from "./clocks.js";
import { swatch } from "./colours.js";
import { byId, count, element, listItem, nameServers, paragraph, seconds, shorten, update } from "./elements.js";

const MAX_CARDS = 8;
const MAX_WRITES = 4; // in one card
const MAX_DETAILED_SERVERS = 6; // in a larger cluster, the exchanges of one line share a card

const strong = (text) => element("strong", {}, text);
const name = ({ value }) => element("em", {}, shorten(value));
const faint = (text) => element("p", { class: "faint" }, text);
const result = (kind, ...parts) => element("p", { class: `result ${kind}` }, ...parts);
const owned = (owner, what) => [element("small", {}, owner), what];

/** Returns a table of two writes, with the entries in which their clocks differ marked. */
function comparison({ format }, upper, lower) {
  const row = (write, other) => ({
    label: write.label ?? swatch(write),
    clock: write.clock,
    against: other.clock,
    remark: `line ${write.version}`,
  });
  return format.table([row(upper, lower), row(lower, upper)], "timestamp");
}

/** Says how a node's clock changes from `own` to `merged` when it receives `clock`, if it does change. A step about
 *  the clocks of writes needs that only for a put, which has a `tick`. */
function merging({ format, showsClocks, showsNodeClocks }, node, { own, clock, merged }, tick = "") {
  if (!showsClocks || (!showsNodeClocks && !tick) || isSameClock(own, merged)) return null;
  const change = element("span", { class: "change" }, format.element(own), " → ", format.element(merged, own));
  return element(
    "p",
    { class: "merging" },
    `${node} merges `,
    format.element(clock),
    ` into its clock${tick}: `,
    change,
  );
}

/** Explains what a server does with two writes to a key: an overwrite, or a conflict. */
function meeting(view, { held, incoming, isKept }) {
  const [loser, winner] = [held, incoming].sort((a, b) => a - b).map((version) => view.timeline.write(version));
  const effect = loser.version === held ? "replaced" : "ignored";
  if (!view.showsSiblings) {
    return result(
      "ordered",
      name(winner),
      ` (line ${winner.version}) is later than `,
      name(loser),
      ` (line ${loser.version}), and beats it.`,
    );
  }
  const isConflict = view.timeline.areConcurrent(held, incoming);
  const beats = [name(winner), " beats ", name(loser)]; // not "wins": a third write may beat both
  const fate = isKept ? " is kept as a sibling." : " is replaced by another write.";
  const kept = [...beats, " by its later timestamp, and ", name(loser), fate];
  if (!view.showsClocks) {
    if (isConflict) return result("concurrent", strong("Conflict"), ": neither write knew of the other. ", kept);
    return result("ordered", name(winner), " overwrites ", name(loser), ".");
  }
  const verdict = isConflict
    ? result("concurrent", strong("Concurrent"), ": ", kept)
    : result("ordered", name(loser), " ", strong("happened before"), " ", name(winner), `, so it is ${effect}.`);
  return element("div", { class: "conflict" }, comparison(view, loser, winner), verdict);
}

/** Explains the first meetings of a card, and counts the others. */
function verdictsOn(view, meetings, noun = "comparison") {
  return abridged(meetings, MAX_WRITES, {
    show: (one) => meeting(view, one),
    mark: (text) => faint(`… ${text}`),
    noun,
  });
}

/** Says that a put replaces values that its client has neither read nor written. */
function blindWrite({ timeline }, { client, unseen }) {
  const names = abridged(unseen, MAX_WRITES, { show: (version) => name(timeline.write(version)) });
  const them = unseen.length > 1 ? "them" : "it";
  return result(
    "unseen",
    `Client ${client} has `,
    strong("neither read nor written"),
    names.flatMap((one, index) => [index ? ", " : " ", one]),
    `. The put replaces ${them} anyway, because the server had heard of ${them}.`,
  );
}

function put(view, note) {
  const { client, server, held, incoming, unseen, own, clock } = note;
  const write = view.timeline.write(incoming);
  const tick = ` and adds 1 to ${ownHeading(server, write.clock)}`;
  const first = [`Server ${server} had no value for ${shorten(write.key)}, and now stores `, swatch(write), "."];
  const meetings = held.map((one) => ({ held: one, incoming }));
  return {
    title: `Client ${client} writes at server ${server}`,
    body: [
      held.length ? verdictsOn(view, meetings, "overwritten sibling") : paragraph(first),
      unseen.length && blindWrite(view, note),
      merging(view, `Server ${server}`, { own, clock, merged: write.clock }, tick),
      view.showsClocks && element("p", { class: "merging" }, "The write gets this clock, and so does the client."),
    ],
  };
}

const reply = (view, note) => merging(view, `Client ${note.client}`, note);

function read(view, note) {
  const { client, server, key, held } = note;
  const answer = paragraph(`It gets ${shorten(key)}: `, swatch(view.timeline.write(held)));
  return { title: `Client ${client} reads at server ${server}`, body: [answer, reply(view, note)] };
}

function miss(view, note) {
  const { client, server, key } = note;
  const reason = `: server ${server} has no value for ${shorten(key)}, and the client has never written or read one.`;
  return {
    title: `Client ${client} reads at server ${server}`,
    body: [paragraph(strong("ERR_KEY"), reason), reply(view, note)],
  };
}

function refusal(view, note) {
  const { client, server, seen, held, next } = note;
  const [needed, stored] = [seen.version, held].map((version) => view.timeline.write(version));
  const verdict = result(
    "refused",
    `Client ${client} ${seen.verb} `,
    name(needed),
    ` and must never read an older value (${seen.guarantee}). Server ${server} has `,
    held ? ["only ", name(stored)] : "no value",
    ", so the client rejects the reply",
    next ? ` and tries server ${next}` : [": ", strong("ERR_DEP")],
    ".",
  );
  const reasons = {
    before: [name(stored), " ", strong("happened before"), " ", name(needed), "."],
    concurrent: [strong("Concurrent"), ", so the timestamps decide: ", name(stored), " is older."],
  };
  const reason = view.showsClocks && reasons[view.timeline.relation(held, seen.version)];
  const rows = [
    { ...needed, label: owned(`client ${client} ${seen.verb}`, swatch(needed)) },
    { ...stored, label: owned(`server ${server} has`, swatch(stored)) },
  ];
  return {
    title: `Server ${server} is behind client ${client}`,
    body: [
      verdict,
      reason && element("div", { class: "conflict" }, comparison(view, ...rows), paragraph(reason)),
      reply(view, note),
    ],
  };
}

/** Lists some writes. `describe(write)` returns what follows the value. */
function writeList({ timeline }, versions, describe) {
  const item = (write) => element("li", {}, `${shorten(write.key, 10)}: `, swatch(write), " ", describe(write));
  const show = (version) => item(timeline.write(version));
  return element("ul", {}, abridged(versions, MAX_WRITES, { show, mark: listItem }));
}

function exchange(view, note) {
  const { format, showsClocks, showsVectors } = view;
  const { from, to, vector, writes, meetings, bypassed, starter } = note;
  const request = [
    "Its version vector ",
    format.element(vector),
    " counts the writes that have reached it. It sends that, and gets the rest:",
  ];
  const verdicts = verdictsOn(view, meetings);
  const missing = [
    paragraph(showsVectors ? request : "It receives what it was missing:"),
    writeList(view, writes, (write) => showsClocks && format.element(write.clock)),
  ];
  return {
    title: `Server ${to} ${showsClocks ? "pulls" : "copies"} from server ${from}`,
    body: [
      starter === to && element("p", { class: "cause" }, "Its gossip timer ran out."),
      starter === from && element("p", { class: "cause" }, `Server ${from}’s timer ran out, and ${to} pulled back.`),
      showsClocks && verdicts, // first, because the card is then too long to be seen whole
      writes.length ? missing : paragraph("The answer has no write, only a clock."),
      !showsClocks && verdicts,
      bypassed && element("p", { class: "detour" }, `This went around the slow link from server ${bypassed}.`),
      merging(view, `Server ${to}`, note),
    ],
  };
}

function summary(view, { exchanges }) {
  const receivers = (version) => [
    ...new Set(exchanges.filter(({ writes }) => writes.includes(version)).map(({ to }) => to)),
  ];
  const versions = [...new Set(exchanges.flatMap(({ writes }) => writes))].sort((a, b) => b - a);
  const meetings = new Map(exchanges.flatMap((one) => one.meetings).map((one) => [`${one.held} ${one.incoming}`, one]));
  const all = [...meetings.values()];
  const latestFirst = [...all.splice(-MAX_WRITES), ...all];
  const bypassing = exchanges.find(({ bypassed }) => bypassed);
  return {
    title: `${count(exchanges.length, "exchange")} between servers`,
    body: [
      writeList(view, versions, ({ version }) => `reached ${nameServers(receivers(version))}`),
      bypassing &&
        paragraph(`Server ${bypassing.to} got a write around the slow link from server ${bypassing.bypassed}.`),
      verdictsOn(view, latestFirst),
      view.showsClocks && paragraph("Each receiver merges the sender’s clock into its own."),
    ],
  };
}

const kill = (_, { server }) => ({
  title: `Server ${server} is killed`,
  body: paragraph(
    "Its watchdog sends SIGKILL and waits until the process is gone. Its memory is lost; its disk stays.",
  ),
});

function recovery(view, { server, writes, winners }) {
  const found = writes.length ? ", and holds again:" : ", and finds no write.";
  return {
    title: `Server ${server} recovers`,
    body: [
      paragraph(`Its watchdog starts a new process, which replays the log on its disk${found}`),
      writeList(view, writes, ({ version }) => `(line ${version}${winners.includes(version) ? "" : ", sibling"})`),
    ],
  };
}

const CARDS = { put, read, miss, refusal, exchange, summary, kill, recovery };

/** Returns the notes of some frames, each with its `line` and `isGossip`, and with similar exchanges combined. */
function collectNotes(frames, showsClocks) {
  const notes = [];
  for (const { line, isGossip, state, notes: own } of frames) {
    for (const note of own.filter(({ isClockOnly }) => showsClocks || !isClockOnly)) {
      const last = notes.at(-1);
      const continues = note.kind === "exchange" && last?.exchanges && last.line === line && last.isGossip === isGossip;
      if (continues && state.servers.size > MAX_DETAILED_SERVERS) {
        last.kind = "summary";
        last.exchanges.push(note);
      } else notes.push({ ...note, line, isGossip, exchanges: note.kind === "exchange" && [note] });
    }
  }
  return notes;
}

/** Returns the notes that a lesson's step is about. Of several that make the same point, that is the latest. */
function topicalNotes({ timeline, step }, notes) {
  const isConflict = ({ held, incoming }) => timeline.areConcurrent(held, incoming);
  const points = [
    ({ kind }) => kind === "refusal",
    ({ kind }) => kind === "kill" || kind === "recovery",
    ({ kind, held, unseen }) => kind === "put" && (held.length > 1 || unseen.length),
    ({ to, writes, meetings }) => (step.puller ? to === step.puller && writes.length : meetings?.some(isConflict)),
  ];
  const awaitedGossip = notes.filter(({ elapsed, isClockOnly }) => elapsed !== undefined && !isClockOnly);
  return [...awaitedGossip, ...points.map((point) => notes.findLast(point))];
}

/** Explains the frames up to the one on the screen. In a lesson, it explains only those of the current step. */
export function renderExplanations(view) {
  const { timeline, playback, step } = view;
  const frames = timeline.frames.slice(0, playback.index + 1).filter(({ line }) => line >= (step?.firstCommand ?? 0));
  const notes = collectNotes(frames, view.showsClocks);
  const open = step ? [notes.at(-1), ...topicalNotes(view, notes)] : [];
  const cards = notes.flatMap((note, id) => {
    const { kind, isGossip, elapsed, line } = note;
    const isOpen = open.includes(note);
    if (!isOpen && id < notes.length - MAX_CARDS) return [];
    const remark = elapsed !== undefined ? `at ${seconds(elapsed)}` : isGossip ? "gossip" : `line ${line + 1}`;
    return element("section", { class: kind }, card(view, { ...CARDS[kind](view, note), id, remark, isOpen }));
  });
  const placeholder = "Click a server or a client to control it. What happens is explained here.";
  const earlier = cards.length < notes.length && faint(`… and ${moreOf(notes.length - cards.length, "earlier card")}`);
  update(byId("explanations"), cards.length ? cards.reverse() : faint(placeholder), earlier);
}
