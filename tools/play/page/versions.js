// The answer to the command `versions`, in the panel. It is not part of the script, and follows the cluster on the screen.

import { abridged } from "../../report/page/omissions.js";
import { swatch } from "./colours.js";
import { button, byId, element, paragraph, shorten, update } from "./elements.js";

export const VERSIONS = ["versions id [key]", "show a node's vector clock, and its values with their siblings"];

const MAX_KEYS = 20;

/** Returns the [key, versions] that a server holds or a client remembers, sorted by key. */
function contents({ stores, sessions }, id) {
  const remembered = [...(sessions.get(id) ?? [])].map(([key, { version }]) => [key, [version]]);
  return [...(stores.get(id) ?? remembered)].sort(([a], [b]) => (a < b ? -1 : 1));
}

function answer({ state, timeline, format }, { id, key }) {
  const [kind, peers] = state.servers.has(id) ? ["Server", state.servers.get(id)] : ["Client", state.clients.get(id)];
  if (peers === undefined) return element("p", { class: "error" }, `There is no server or client ${id}.`);
  if (!peers) return element("p", { class: "error" }, `${kind} ${id} is not running.`);
  const table = ([name, versions]) => {
    const rows = versions.map((version, index) => {
      const write = timeline.write(version);
      const role = versions.length === 1 ? "" : index ? ", sibling" : ", wins";
      return { label: swatch(write), clock: write.clock, remark: `line ${version}${role}` };
    });
    return [element("p", {}, element("em", {}, shorten(name, 30))), format.table(rows, "timestamp")];
  };
  const found = contents(state, id).filter(([name]) => key === undefined || name === key);
  return [
    element("p", {}, `${kind} ${id} has the clock `, format.element(state.clock(id)), "."),
    ...abridged(found, MAX_KEYS, { show: table, mark: paragraph }),
    !found.length && element("p", {}, `It has no value${key === undefined ? "" : ` for ${shorten(key)}`}.`),
  ];
}

export class Versions {
  query = null; // {id, key}

  constructor(redraw) {
    this.redraw = redraw;
  }

  /** Takes the words after `versions`. Returns an error message, or "" if they are valid. */
  ask([id = "", key, ...rest]) {
    if (!/^\d+$/.test(id) || rest.length) return `usage: ${VERSIONS[0]}`;
    this.#show({ id: BigInt(id).toString(), key });
    requestAnimationFrame(() => byId("versions").scrollIntoView({ block: "nearest" }));
    return "";
  }

  #show(query) {
    this.query = query;
    this.redraw();
  }

  render(view) {
    const { query } = this;
    byId("versions").hidden = !query;
    if (!query) return;
    const close = button("×", () => this.#show(null), { "aria-label": "Close" });
    const heading = element("h2", {}, shorten(`versions ${query.id} ${query.key ?? ""}`, 30), close);
    update(byId("versions"), heading, answer(view, query));
  }
}
