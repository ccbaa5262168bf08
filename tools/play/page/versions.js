// The query `versions` (see queries.js), which lists what a server holds or a client remembers. A script may have it as
// a line too.

import { abridged } from "../../report/page/omissions.js";
import { ClockFormat } from "./clocks.js";
import { swatch } from "./colours.js";
import { byId, element, paragraph, shorten, update } from "./elements.js";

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

/** Draws the card of the latest `versions` line, for the cluster at that line. The card stays during a lesson's step, or
 *  else until the user's next command. */
export function renderVersionsLine({ timeline, playback, status, step, command }) {
  const first = Math.min(step?.firstCommand ?? status.inserted ?? 0, command);
  const isShown = ({ f, type }, line) => f === "versions" && type === "ok" && line >= first;
  const line = timeline.entries.slice(0, playback.finished + 1).findLastIndex(isShown);
  byId("versions").hidden = line < 0;
  if (line < 0) return;
  const { plain } = timeline.entries[line];
  const { state } = timeline.finalFrame(line);
  const card = answer({ state, timeline, format: new ClockFormat(state) }, plain.split(" ").slice(1));
  update(byId("versions"), element("h2", {}, `Line ${line + 1}: ${shorten(plain, 30)}`), card);
}

export const versions = {
  usage: "versions id [key]",
  summary: "show a node's vector clock, and its values with their siblings",
  accepts: (words) => /^\d+$/.test(words[0]) && words.length <= 2,
  answer,
};
