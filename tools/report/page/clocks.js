// Shows vector clocks as tables. All verdicts come from tools/report/clocks.py: nothing here compares two clocks.

import { count, element, paragraph, shorten } from "./elements.js";
import { abridged } from "./omissions.js";

const INITIAL_ROWS = 12; // concurrent writes that are listed before "show all"
const MAX_COLUMNS = 6; // with more replicas, a table omits those whose entries are all zero
const MAX_PROCESSES = 100; // in the table of all clocks

const STEPS = {
  start: "The server recovers its clock from its disk. A new server's clock is all zeros.",
  put: "The server merges the client's clock, taking the larger of each entry, and adds 1 to its own entry. The write gets the result.",
  get: "A get does not change the server's clock. The reply carries that clock to the client.",
  reply: "The client merges the clock in each reply, taking the larger of each entry.",
  pull: "The server merges its neighbour's clock, taking the larger of each entry, even if no write comes with it.",
  died: "The client's clock is lost with its process.",
};

const OLD_TRACE =
  "This trace is from a release whose clocks covered only the versions of the key that the writer had seen, so they can be concurrent although the writes were not.";

/** Returns whether two writes to one key are concurrent, by looking up the later one's rivals. */
export function areConcurrent(run, one, other) {
  if (one.key !== other.key || one.timestamp === other.timestamp) return false; // a fail-over can store one put twice
  const [earlier, later] = one.rank < other.rank ? [one, other] : [other, one];
  return later.rivals.some(
    (first) => run.writes[first].chain === earlier.chain && run.writes[first].rank <= earlier.rank,
  );
}

/**
 * Returns a section with a write's vector clock and those of all writes that are concurrent with it, whether or not
 * they ever met on a server. *link* makes the link to a write.
 */
export function clockSection(run, write, link, limit = INITIAL_ROWS) {
  const rivals = d3.sort(
    run.writes.filter((other) => areConcurrent(run, write, other)),
    ({ rank }) => rank,
  );
  const note = rivals.length
    ? `Concurrent with ${count(rivals.length, "write")} to this key. Two writes are concurrent if each clock is ahead of the other in some entry. The one with the later timestamp wins.`
    : "No other write to this key is concurrent with it.";
  const rows = [
    { label: shorten(write.value, 16), remark: "selected", clock: write.clock },
    ...rivals.slice(0, limit).map((rival) => ({
      label: link(rival, shorten(rival.value, 16)),
      remark: rival.rank > write.rank ? "later, wins" : "earlier, loses",
      clock: rival.clock,
      against: write.clock,
    })),
  ];
  const showAll = () => section.replaceWith(clockSection(run, write, link, Infinity));
  const section = element(
    "div",
    { class: "clocks vectors" },
    element("h2", {}, `Vector clock of ${shorten(write.value, 40)}`),
    clockTable(run, "write", rows, "vector clocks of writes"),
    rivals.length > limit ? paragraph(element("button", { onclick: showAll }, `show all ${rivals.length}`)) : null,
    paragraph(note),
    run.steps.length ? null : paragraph(OLD_TRACE),
  );
  return section;
}

/** Returns a section that shows how an event changes the clock of a server or client. */
export function stepSection(run, { process, kind, before, received, after }) {
  const rows = ["start", "get", "died"].includes(kind)
    ? [{ label: "now", clock: after }]
    : [
        { label: "before", clock: before },
        ...received.map(({ sender, clock }) => ({ label: `from ${run.processes[sender]}`, clock })),
        { label: "after", clock: after, against: before },
      ];
  return element(
    "div",
    { class: "step vectors" },
    element("h2", {}, `Vector clock of ${run.processes[process]}`),
    clockTable(run, "clock", rows, `vector clock of ${run.processes[process]}`),
    paragraph(STEPS[kind]),
  );
}

/** Returns the table of every server's and client's clock after an event. */
export function allClocks(run, number) {
  const clocks = new Map(
    run.steps.filter(({ event }) => run.isUpTo(event, number)).map(({ process, after }) => [process, after]),
  );
  const rows = d3.sort(clocks, ([process]) => process).map(([one, clock]) => ({ label: run.processes[one], clock }));
  const listed = abridged(rows, MAX_PROCESSES, { mark: paragraph });
  const mark = listed.splice(MAX_PROCESSES); // it goes below the table
  return [clockTable(run, "process", listed, "all vector clocks"), ...mark];
}

/** Returns "S1" for server 1, and "S1′" for its second incarnation. */
const heading = (replica) => `S${replica.replace(/, incarnation ([2-4])$/, (_, number) => "′″‴"[number - 2])}`;

/**
 * Returns a table with a column per replica, or a sentence if no column is left to show. In a row with *against*, the
 * entries that differ from it are marked.
 */
function clockTable(run, corner, rows, name) {
  const used = new Set(rows.flatMap(({ clock }) => [...run.countersOf(clock).keys()]));
  const replicas = d3.range(run.replicas.length).filter((one) => run.replicas.length <= MAX_COLUMNS || used.has(one));
  if (!replicas.length) return paragraph("Every entry is 0.");
  const row = ({ label, remark, clock, against = clock }) => {
    const [own, other] = [run.countersOf(clock), run.countersOf(against)];
    const cells = replicas.map((replica) =>
      element("td", { class: own.get(replica) === other.get(replica) ? null : "differs" }, own.get(replica) ?? 0),
    );
    return element(
      "tr",
      {},
      element("th", { scope: "row" }, label, remark ? element("small", {}, remark) : null),
      cells,
    );
  };
  const heads = [
    element("th", { scope: "col" }, corner),
    ...replicas.map((one) =>
      element("th", { scope: "col", title: `server ${run.replicas[one]}` }, heading(run.replicas[one])),
    ),
  ];
  const table = element(
    "table",
    {},
    element("thead", {}, element("tr", {}, heads)),
    element("tbody", {}, rows.map(row)),
  );
  const omitted = replicas.length < run.replicas.length ? element("small", {}, "All other entries are 0.") : null;
  return element("div", { tabindex: 0, role: "group", "aria-label": name }, table, omitted);
}
