// The query `versions` (see queries.js), which lists what a server holds or a client remembers.

import { abridged } from "../../report/page/omissions.js";
import { swatch } from "./colours.js";
import { element, paragraph, shorten } from "./elements.js";

const MAX_KEYS = 20;

/** Returns the [key, versions] that a server holds or a client remembers, sorted by key. */
function contents({ stores, sessions }, id) {
  const remembered = [...(sessions.get(id) ?? [])].map(([key, { version }]) => [key, [version]]);
  return [...(stores.get(id) ?? remembered)].sort(([a], [b]) => (a < b ? -1 : 1));
}

function answer({ state, timeline, format }, [digits, key]) {
  const id = BigInt(digits).toString();
  const [kind, peers] = state.servers.has(id) ? ["Server", state.servers.get(id)] : ["Client", state.clients.get(id)];
  if (peers === undefined) return element("p", { class: "error" }, `There is no server or client ${id}.`);
  if (!peers) return element("p", { class: "error" }, `${kind} ${id} is not running.`);
  const table = ([name, versions]) => {
    const rows = versions.map((version, index) => {
      const write = timeline.write(version);
      const role = versions.length === 1 ? "" : index ? ", sibling" : ", wins";
      return { label: swatch(write), clock: write.clock, remark: `line ${version}${role}` };
    });
    return [paragraph(element("em", {}, shorten(name, 30))), format.table(rows, "timestamp")];
  };
  const found = contents(state, id).filter(([name]) => key === undefined || name === key);
  return [
    paragraph(`${kind} ${id} has the clock `, format.element(state.clock(id)), "."),
    ...abridged(found, MAX_KEYS, { show: table, mark: paragraph }),
    !found.length && paragraph(`It has no value${key === undefined ? "" : ` for ${shorten(key)}`}.`),
  ];
}

export const versions = {
  usage: "versions id [key]",
  summary: "show a node's vector clock, and its values with their siblings",
  accepts: (words) => /^\d+$/.test(words[0]) && words.length <= 2,
  answer,
};
