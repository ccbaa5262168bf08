// Compares and formats vector clocks.

import { element } from "./elements.js";
import { compareIds } from "./state.js";

const MAX_COLUMNS = 6;
const MAX_SPARSE_ENTRIES = 3;

/** Returns whether no entry of `other` is larger than the same entry of `clock`. */
export const covers = (clock, other) => Object.entries(other).every(([replica, n]) => n <= (clock[replica] ?? 0));

/** Returns whether a write is in the past of another, or of a session: whether that clock covers the write's dot.
 *  Comparing all entries would call two writes of one replica concurrent if the first client had seen more. */
export function happenedBefore({ server, clock }, later) {
  const replica = sorted(Object.keys(clock)).findLast((name) => name.startsWith(`${server}.`));
  return covers(later.clock, replica ? { [replica]: clock[replica] } : clock); // an uncertain put has no server
}

export const areConcurrent = (a, b) => !happenedBefore(a, b) && !happenedBefore(b, a);

function sorted(replicas) {
  const parts = [...new Set(replicas)].map((replica) => replica.split("."));
  return parts.sort(([a, m], [b, n]) => compareIds(a, b) || m - n).map((pair) => pair.join("."));
}

/** Returns "S1" for server 1, and "S1′" after its first restart. */
function heading(replica) {
  const [server, restarts] = replica.split(".");
  return `S${server}${["", "′", "″", "‴"][restarts] ?? `(${restarts})`}`;
}

/** The columns that all clocks on the page share: one for each server, and one for each later incarnation that has
 *  accepted a write. If those are too many, the columns that are zero everywhere are dropped. If there are still too
 *  many, each clock lists only its own nonzero entries. */
export class ClockFormat {
  constructor({ servers, writers }) {
    const all = sorted([...[...servers.keys()].map((id) => `${id}.0`), ...writers]);
    this.isComplete = all.length <= MAX_COLUMNS;
    this.columns = this.isComplete ? all : sorted(writers);
    this.isSparse = this.columns.length > MAX_COLUMNS;
  }

  get legend() {
    const columns = this.isSparse ? "{server: counter}" : `[${this.columns.map(heading).join(", ")}]`;
    const restarts = this.columns.some((replica) => !replica.endsWith(".0")) ? "; ′ marks a restart" : "";
    const omitted = this.isComplete ? "" : "; other entries are 0";
    return this.columns.length ? `Vector clocks: ${columns}${omitted}${restarts}` : "";
  }

  text(clock, limit = MAX_SPARSE_ENTRIES) {
    if (!this.isSparse) return `[${this.columns.map((replica) => clock[replica] ?? 0).join(", ")}]`;
    const entries = sorted(Object.keys(clock)).map((replica) => `${heading(replica)}: ${clock[replica]}`);
    return `{${entries.slice(0, limit).join(", ")}${entries.length > limit ? ", …" : ""}}`;
  }

  /** Returns a table of clocks, one above the other. A row is {label, clock, remark, against}; its entries are marked
   *  where they differ from the clock `against`. */
  table(rows, remarkHeading) {
    const columns = this.isSparse ? sorted(rows.flatMap(({ clock }) => Object.keys(clock))) : this.columns;
    const cell = ({ clock, against = clock }, replica) => {
      const [own, other] = [clock[replica] ?? 0, against[replica] ?? 0];
      const kind = own > other ? "ahead" : "behind";
      return element("td", { class: "counter" }, own === other ? `${own}` : element("mark", { class: kind }, `${own}`));
    };
    const head = [
      element("td"),
      columns.map((replica) => element("th", { scope: "col", class: "counter" }, heading(replica))),
      element("th", { scope: "col", class: "remark" }, remarkHeading),
    ];
    const body = rows.map((row) => [
      element("th", { scope: "row" }, row.label),
      columns.map((replica) => cell(row, replica)),
      element("td", { class: "remark" }, row.remark),
    ]);
    return element(
      "table",
      { class: "clocks" },
      [head, ...body].map((cells) => element("tr", {}, ...cells)),
    );
  }
}
