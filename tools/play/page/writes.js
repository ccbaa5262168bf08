// The table of the selected key's writes: their vector clocks, which are concurrent, and which one wins. In a lesson
// that shows only timestamps, it lists those. While a question is open, it lists only clocks and timestamps.

import { card } from "./cards.js";
import { isSameClock, merge } from "./clocks.js";
import { swatch } from "./colours.js";
import { byId, element, shorten, update } from "./elements.js";

const RECENT = 5; // older writes are listed only while a server holds them
const MAX_NAMES_LENGTH = 20;
const MAX_DOTS = 8;

/** Lists writes by value, or by colour or number if that would be too long. */
function summarize(writes) {
  const names = writes.map(({ value }) => value).join(", ");
  if (shorten(names, MAX_NAMES_LENGTH) === names) return names || "–";
  return writes.length > MAX_DOTS
    ? `${writes.length} writes`
    : element(
        "span",
        { class: "compact" },
        writes.map((write) => [swatch(write), element("wbr")]),
      );
}

/** Returns whether two writes are concurrent, also if one is too old for the server to have compared them. */
function areConcurrent(timeline, one, other) {
  const [older, newer] = one.version < other.version ? [one, other] : [other, one];
  const relation = timeline.relation(older.version, newer.version);
  return relation ? relation === "concurrent" : !isSameClock(merge(older.clock, newer.clock), newer.clock);
}

const timestamped = (write) =>
  element("p", { class: "timestamped" }, swatch(write), element("span", {}, `timestamp: line ${write.version}`));

export function renderWrites(view) {
  const { timeline, playback, state, format, key, step, showsClocks, showsNodeClocks, showsSiblings, showsVerdicts } =
    view;
  const versions = (timeline.writes.get(key) ?? []).filter((version) => version <= playback.frame.line + 1);
  const held = new Set(state.running.flatMap((id) => state.siblings(id, key)));
  const all = versions.filter((version) => timeline.clocks.has(version)).map((version) => timeline.write(version));
  byId("writes").hidden = (showsSiblings && !showsClocks) || !all.length;
  if (byId("writes").hidden) return;
  const listed = all.filter(({ version }, index) => held.has(version) || index >= all.length - RECENT);
  const scope = listed.length < all.length ? `${listed.length} of ${all.length}` : "oldest first";
  // A lesson's step is about this table if it compares timestamps, the clocks of siblings alone, or its own writes.
  const comparesSiblings = !showsNodeClocks && state.running.some((id) => state.siblings(id, key).length > 1);
  const isOpen = !showsClocks || comparesSiblings || (all.length > 1 && all[0].version > step?.firstCommand);
  const show = (...body) =>
    update(
      byId("writes"),
      card(view, { id: "writes", title: `Writes to ${shorten(key)}`, remark: scope, body, isOpen }),
    );
  if (!showsClocks) return show(listed.map(timestamped));
  const plain = listed.map((write) => ({ label: swatch(write), clock: write.clock, remark: `line ${write.version}` }));
  if (!showsVerdicts) return show(format.table(plain, "timestamp"));
  const rivals = (write) => all.filter((other) => other !== write && areConcurrent(timeline, write, other));
  const rows = plain.map((row, index) => ({ ...row, remark: summarize(rivals(listed[index])) }));
  const { value, version } = all.at(-1);
  const agrees = (id) => state.held(id, key) === version && state.siblings(id, key).length === held.size;
  const hasWon = all.length > 1 && held.size > 0 && state.running.every(agrees);
  const losers = listed.filter((write) => held.has(write.version) && write.version !== version);
  const reason = losers.length
    ? [
        ` has won by its timestamp (line ${version}). Kept as ${losers.length > 1 ? "siblings" : "a sibling"}: `,
        summarize(losers),
        ".",
      ]
    : " has replaced all the others.";
  const hasRivals = rows.some(({ remark }) => remark !== "–");
  show(
    format.table(rows, "concurrent with"),
    hasWon && element("p", {}, element("em", {}, shorten(value)), reason),
    hasRivals && element("p", { class: "faint" }, "Concurrent: each clock is ahead in some entry."),
  );
}
