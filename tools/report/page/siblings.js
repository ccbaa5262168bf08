// Shows the siblings of a key: the concurrent writes that a server keeps. tools/report/siblings.py finds them.

import { element, listItem, paragraph, shorten } from "./elements.js";
import { abridged } from "./omissions.js";

const MAX_KEYS = 5; // for one event
const MAX_WRITES = 12; // for one key

/** Returns a section for each conflict that an event changed, or that its get met. *link* makes the link to a write. */
export function siblingSections(run, event, link) {
  const operation = run.operations[event.operation];
  const atServers =
    event.kind === "executed" || !operation ? [event] : operation.asked.map((one) => run.events[one.event]);
  const conflicts = atServers.flatMap(({ process: server, conflicts: changed, number }) => {
    if (operation?.name !== "get") return changed.map((conflict) => ({ ...conflict, server }));
    const siblings = run.siblingsAt(server, operation.key, number);
    const sentence = "The server answers with the winner, and keeps its siblings until a put replaces them all.";
    return siblings.length ? [{ server, key: operation.key, siblings, replaced: [], sentence }] : [];
  });
  const mark = (text) => paragraph(`… ${text}; see the stores.`);
  return abridged(conflicts, MAX_KEYS, { show: (conflict) => section(run, conflict, link), mark, noun: "conflict" });
}

function section(run, { server, key, siblings, replaced, sentence }, link) {
  const item = ([number, role]) => {
    const write = run.writes[number];
    const put = run.operations[write.operation];
    const author = put ? `, by ${run.processes[put.client]}${put.line ? ` in line ${put.line}` : ""}` : "";
    return element(
      "li",
      { class: role },
      link(write, shorten(write.value, 40)),
      author,
      element("small", {}, ` ${role}`),
    );
  };
  const first = siblings.length > 1 ? "wins" : "remains";
  const items = [
    ...siblings.map((write, index) => [write, index ? "loses" : first]),
    ...replaced.map((write) => [write, "dropped"]),
  ];
  return element(
    "div",
    { class: "siblings" },
    element("h2", {}, `Siblings of ${shorten(key, 40)} at ${run.processes[server]}`),
    element("ul", {}, abridged(items, MAX_WRITES, { show: item, mark: listItem })),
    paragraph(sentence),
  );
}
