// Merges and formats vector clocks.

import { abridged } from "../../report/page/omissions.js";
import { element, shortId } from "./elements.js";
import { compareIds } from "./state.js";

const MAX_COLUMNS = 6;
const MAX_SPARSE_ENTRIES = 3;

export const isSameClock = (a, b) => Object.keys({ ...a, ...b }).every((replica) => a[replica] === b[replica]);

/** Returns the larger counter for each replica. */
export const merge = (a, b) =>
  Object.fromEntries(Object.keys({ ...a, ...b }).map((name) => [name, Math.max(a[name] ?? 0, b[name] ?? 0)]));

function sorted(replicas) {
  const parts = [...new Set(replicas)].map((replica) => replica.split("."));
  return parts.sort(([a, m], [b, n]) => compareIds(a, b) || m - n).map((pair) => pair.join("."));
}

/** Returns "S1" for server 1, and "S1′" after its first restart. */
function heading(replica) {
  const [server, restarts] = replica.split(".");
  return `S${shortId(server)}${["", "′", "″", "‴"][restarts] ?? `(${restarts})`}`;
}

/** Returns the heading of a server's latest incarnation in a clock. */
export const ownHeading = (server, clock) =>
  heading(sorted(Object.keys(clock)).findLast((replica) => replica.startsWith(`${server}.`)) ?? `${server}.0`);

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

  /** Names the entries of a clock, and shows the styles in which the diagram draws clocks. */
  legend(showsNodeClocks) {
    const columns = this.isSparse ? "{server: counter}" : `[${this.columns.map(heading).join(",\u00a0")}]`;
    const restarts = this.columns.some((replica) => !replica.endsWith(".0")) ? "; ′ marks a restart" : "";
    const omitted = this.isComplete ? "" : "; other entries are 0";
    const node = showsNodeClocks && [element("span", { class: "is-node-clock" }, "node’s clock"), " and "];
    const write = element("span", { class: "is-write-clock" }, "write’s clock");
    return this.columns.length ? [node, write, `: ${columns}${omitted}${restarts}`] : "";
  }

  /** Returns the text of a clock in pieces. `mark` is applied to each entry that differs from the clock `earlier`. */
  pieces(clock, limit = MAX_SPARSE_ENTRIES, earlier = clock, mark = String) {
    const columns = this.isSparse ? sorted(Object.keys(clock)) : this.columns;
    const show = (replica) => {
      const text = `${this.isSparse ? `${heading(replica)}: ` : ""}${clock[replica] ?? 0}`;
      return clock[replica] === earlier[replica] ? text : mark(text);
    };
    const rest = () => `+${columns.length - limit}`; // a wider clock would shrink the diagram
    const entries = abridged(columns, this.isSparse ? limit : Infinity, { show, mark: rest });
    const [open, close] = this.isSparse ? "{}" : "[]";
    return [open, ...entries.flatMap((entry) => [", ", entry]).slice(1), close];
  }

  text(clock) {
    return this.pieces(clock).join("");
  }

  element(clock, earlier = clock) {
    const mark = (entry) => element("span", { class: "advanced" }, entry);
    return element("span", { class: "clock" }, this.pieces(clock, Infinity, earlier, mark));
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
    const title = (replica) => `Server ${replica.split(".")[0]}`; // the heading may have only the end of the id
    const head = [
      element("td"),
      columns.map((replica) =>
        element("th", { scope: "col", class: "counter", title: title(replica) }, heading(replica)),
      ),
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
