// Compares the vector clocks of writes, and shows them as a table.

import { count, element, shorten } from "./elements.js";

const INITIAL_ROWS = 12; // concurrent writes that are listed before "show all"

/** Returns a write's vector clock as a Map from replica index to counter. */
function clockOf({ vector }) {
  return new Map(d3.range(0, vector.length, 2).map((index) => [vector[index], vector[index + 1]]));
}

/** Returns whether a write's dot is covered by the vector clock of another write. */
function happenedBefore(write, other) {
  return clockOf(write).get(write.replica) <= (clockOf(other).get(write.replica) ?? 0);
}

/** Returns whether two writes have the same key and neither happened before the other. */
export function areConcurrent(one, other) {
  if (one.key !== other.key || one.timestamp === other.timestamp) return false; // a fail-over can store one put twice
  return !happenedBefore(one, other) && !happenedBefore(other, one);
}

/**
 * Returns a section with a write's vector clock and those of all writes that are concurrent with it, whether or not
 * they ever met on a server. *link* makes the link to a write.
 */
export function clockSection(run, write, link, limit = INITIAL_ROWS) {
  const rivals = d3.sort(
    run.writes.filter((other) => areConcurrent(write, other)),
    ({ timestamp }) => timestamp,
  );
  const note = rivals.length
    ? `Concurrent with ${count(rivals.length, "write")}. Two writes are concurrent if each clock is ahead of the other for the server that accepted its write. The one with the later timestamp wins.`
    : "No other write to this key is concurrent with it.";
  const showAll = () => section.replaceWith(clockSection(run, write, link, Infinity));
  const section = element(
    "div",
    { class: "clocks" },
    element("h2", {}, `Vector clock of ${shorten(write.value, 40)}`),
    element(
      "div",
      { tabindex: 0, role: "group", "aria-label": "vector clocks" },
      clockTable(run, write, rivals.slice(0, limit), link),
    ),
    rivals.length > limit
      ? element("p", {}, element("button", { onclick: showAll }, `show all ${rivals.length}`))
      : null,
    element("p", {}, note),
  );
  return section;
}

/** Returns a table with a row per write and a column per replica. Entries that differ from the first row are marked. */
function clockTable(run, write, rivals, link) {
  const own = clockOf(write);
  const replicas = [...new Set([write, ...rivals].flatMap((one) => [...clockOf(one).keys()]))];
  replicas.sort((one, other) => run.replicas[one].localeCompare(run.replicas[other], "en", { numeric: true }));
  const row = (one, label, result) => {
    const clock = clockOf(one);
    const counters = replicas.map((replica) =>
      element("td", { class: clock.get(replica) === own.get(replica) ? null : "differs" }, clock.get(replica) ?? 0),
    );
    return element("tr", {}, element("th", { scope: "row" }, label, element("small", {}, result)), counters);
  };
  const columns = ["write", ...replicas.map((replica) => `server ${run.replicas[replica]}`)];
  return element(
    "table",
    {},
    element(
      "thead",
      {},
      element(
        "tr",
        {},
        columns.map((name) => element("th", { scope: "col" }, name)),
      ),
    ),
    element(
      "tbody",
      {},
      row(write, shorten(write.value, 16), "selected"),
      rivals.map((rival) =>
        row(
          rival,
          link(rival, shorten(rival.value, 16)),
          rival.timestamp > write.timestamp ? "later, wins" : "earlier, loses",
        ),
      ),
    ),
  );
}
