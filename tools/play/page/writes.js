// The table of the selected key's writes: their vector clocks, which are concurrent, and which one wins. In a lesson
// that shows only timestamps, it lists those. While a question is open, it lists only clocks and timestamps.

import { card } from "./cards.js";
import { swatch } from "./colours.js";
import { byId, element, paragraph, shorten, update } from "./elements.js";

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

/** Says what has become of the other writes to a key, once every running server shows the latest. `held` has the versions
 *  that those servers hold. Only the clocks say what is replaced, since a concurrent write may be on a dead server. */
function verdict(timeline, all, held) {
  const winner = all.at(-1);
  const name = element("em", {}, shorten(winner.value));
  const rivals = all.filter(({ version }) => timeline.areConcurrent(version, winner.version));
  if (!rivals.length) return paragraph(name, " has replaced all the others.");
  const isReplaced = ({ version }) => rivals.some((other) => timeline.relation(version, other.version) === "before");
  const kept = rivals.filter(({ version }) => held.has(version));
  const absent = rivals.filter((write) => !held.has(write.version) && !isReplaced(write));
  return paragraph(
    [name, ` has won by its timestamp (line ${winner.version}).`],
    kept.length && [` Kept as ${kept.length > 1 ? "siblings" : "a sibling"}: `, summarize(kept), "."],
    absent.length && [" Not replaced, but on no running server: ", summarize(absent), "."],
  );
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
  const rivals = (write) => all.filter((other) => timeline.areConcurrent(write.version, other.version));
  const rows = plain.map((row, index) => ({ ...row, remark: summarize(rivals(listed[index])) }));
  const { version } = all.at(-1);
  const agrees = (id) => state.held(id, key) === version && state.siblings(id, key).length === held.size;
  const hasWon = all.length > 1 && held.size > 0 && state.running.every(agrees);
  const hasRivals = rows.some(({ remark }) => remark !== "–");
  show(
    format.table(rows, "concurrent with"),
    hasWon && verdict(timeline, all, held),
    hasRivals && element("p", { class: "faint" }, "Concurrent: each clock is ahead in some entry."),
  );
}
