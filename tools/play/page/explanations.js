// The cards in the panel that explain puts, exchanges and gets without a value, newest first.
//
// The store itself compares only timestamps. Their order extends happened-before, so the clocks tell whether the later
// write follows the earlier one or merely beats it.

import { covers, happenedBefore } from "./clocks.js";
import { swatch } from "./colours.js";
import { byId, element, shorten, update } from "./elements.js";

const MAX_CARDS = 8;
const MAX_WRITES = 4; // in one card

const strong = (text) => element("strong", {}, text);
const name = ({ value }) => element("em", {}, shorten(value));
const sentence = (...parts) => element("p", {}, ...parts);
const result = (kind, ...parts) => element("p", { class: `result ${kind}` }, ...parts);
const owned = (owner, what) => [element("small", {}, owner), what];

/** Returns a table of two writes, with the entries in which their clocks differ marked. */
function comparison({ format }, upper, lower) {
  const row = (write, other) => ({
    label: write.label ?? swatch(write),
    clock: write.clock,
    against: other.clock,
    remark: write.version ? `line ${write.version}` : "–",
  });
  return format.table([row(upper, lower), row(lower, upper)], "timestamp");
}

/** Explains why two writes are ordered although each clock is ahead in some entry, if that is the case. */
function dotRule(earlier, later) {
  if (!happenedBefore(earlier, later) || covers(later.clock, earlier.clock)) return null;
  return sentence(
    `Server ${earlier.server} accepted `,
    name(earlier),
    ", so its entry decides: a server’s writes are ordered.",
  );
}

function conflict(view, { held, incoming }) {
  const [loser, winner] = [held, incoming].sort((a, b) => a - b).map((version) => view.timeline.write(version));
  const effect = loser.version === held ? "replaced" : "ignored";
  const verdict = happenedBefore(loser, winner)
    ? result("ordered", name(loser), " ", strong("happened before"), " ", name(winner), `, so it is ${effect}.`)
    : result(
        "concurrent",
        strong("Concurrent"),
        `, so the later timestamp wins (line ${winner.version}) and `,
        name(loser),
        " is lost.",
      );
  return element("div", { class: "conflict" }, comparison(view, loser, winner), verdict, dotRule(loser, winner));
}

function put(view, note) {
  const write = view.timeline.write(note.incoming);
  return {
    title: `Client ${note.client} writes at server ${note.server}`,
    body: [note.held ? conflict(view, note) : sentence(swatch(write), ` is its first value of ${shorten(write.key)}.`)],
  };
}

function miss(_, { client, server, key }) {
  const reason = `: the server has no value of ${shorten(key)}, and the client has seen none.`;
  return { title: `Client ${client} reads at server ${server}`, body: [sentence(strong("ERR_KEY"), reason)] };
}

function refusal(view, { client, server, seen, held, next }) {
  const needed = view.timeline.write(seen.version);
  const stored = held ? view.timeline.write(held) : { clock: {} };
  const table = comparison(
    view,
    { ...needed, clock: seen.clock, label: owned(`client ${client} saw`, swatch(needed)) },
    { ...stored, label: owned(`server ${server} has`, held ? swatch(stored) : "no value") },
  );
  let reason = ["A missing value is older than ", name(needed)];
  if (held && happenedBefore(stored, needed)) {
    reason = [name(stored), " ", strong("happened before"), " ", name(needed)];
  } else if (held) {
    // The session's clock merges all that it has read, so it may cover a write that its newest one does not.
    const relation = happenedBefore(stored, seen) ? "The client’s clock covers " : [strong("Concurrent"), " with "];
    reason = [relation, name(stored), ", which has the earlier timestamp"];
  }
  return {
    title: `Server ${server} is behind client ${client}`,
    body: [
      table,
      result("refused", reason, ", so the server answers ", strong("ERR_DEP"), "."),
      held && dotRule(stored, needed),
      next && sentence(`The client tries server ${next} next.`),
    ],
  };
}

function exchange(view, { from, to, vector, writes, conflicts }) {
  const { timeline, format } = view;
  const sent = writes.slice(0, MAX_WRITES).map((version) => timeline.write(version));
  const clock = (entries) => element("span", { class: "clock" }, format.text(entries, Infinity));
  const item = (write) => element("li", {}, `${shorten(write.key, 10)}: `, swatch(write), " ", clock(write.clock));
  const more = writes.length - sent.length;
  return {
    title: `Server ${to} pulls from server ${from}`,
    body: [
      sentence("It sends its version vector ", clock(vector), " and receives the writes beyond it:"),
      element("ul", {}, sent.map(item), more > 0 && element("li", {}, `and ${more} more`)),
      conflicts.slice(0, MAX_WRITES).map((one) => conflict(view, one)),
    ],
  };
}

const CARDS = { put, miss, refusal, exchange };

/** Explains the frames from line `firstLine` up to the one on the screen. */
export function renderExplanations(view, firstLine) {
  const frames = view.timeline.frames.slice(0, view.playback.index + 1).filter(({ line }) => line >= firstLine);
  const notes = frames.flatMap((frame) => frame.notes.map((note) => [frame, note]));
  const cards = notes.slice(-MAX_CARDS).map(([frame, note]) => {
    const { title, body } = CARDS[note.kind](view, note);
    const when = element("small", {}, frame.isGossip ? "gossip" : `line ${frame.line + 1}`);
    return element("section", { class: note.kind }, element("h2", {}, title, when), body);
  });
  const placeholder = "Click a server or a client to control it. Writes, exchanges and refusals are explained here.";
  update(byId("explanations"), cards.length ? cards.reverse() : element("p", { class: "faint" }, placeholder));
}
