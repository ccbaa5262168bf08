// The table of what each server holds, and the buttons that select a key.

import { moveFocus } from "../../report/page/focus.js";
import { swatch } from "./colours.js";
import { button, byId, element, shorten, update } from "./elements.js";

// A table that is too wide shows siblings only as coloured dots, then below the winner, and then the winner as a dot too.
const STYLES = ["", "brief", "brief stacked", "brief compact"];

export function renderStores({ state, timeline, keys, key: selected, showsSiblings, step }) {
  const servers = [...state.servers.keys()];
  const kindOf = (id) => (state.servers.get(id) ? null : "dead");
  const cell = (id, key) => {
    const [winner = "–", ...others] = state.siblings(id, key).map((version) => swatch(timeline.write(version)));
    return element(
      "td",
      { class: kindOf(id) },
      winner,
      showsSiblings && others.length && element("span", { class: "sibling" }, others),
    );
  };
  const row = (key) =>
    element(
      "tr",
      { class: key === selected ? "selected" : null },
      element("th", { scope: "row", title: key }, shorten(key)),
      servers.map((id) => cell(id, key)),
    );
  const headings = servers.map((id) => element("th", { scope: "col", class: kindOf(id) }, id));
  const head = element("tr", {}, element("td", { class: "faint" }, "server"), headings);
  const rows = keys.filter((key) => servers.some((id) => state.held(id, key))).map(row);
  const box = byId("stores");
  box.hidden = Boolean(step) && rows.length < 2; // the diagram shows all there is
  update(box, element("table", {}, head, rows));
  for (const style of STYLES) {
    box.className = style;
    if (box.scrollWidth <= box.clientWidth) break;
  }
}

export function renderKeys({ keys, key: selected }, onSelect) {
  const radio = (key) =>
    button(shorten(key), () => onSelect(key), { role: "radio", "aria-checked": key === selected, title: key });
  const hadFocus = byId("keys").contains(document.activeElement);
  const before = byId("keys").firstChild;
  update(byId("keys"), keys.map(radio));
  const checked = byId("keys").querySelector('[aria-checked="true"]');
  if (!checked || byId("keys").firstChild === before) return;
  byId("keys").scrollLeft = checked.offsetLeft + checked.offsetWidth - byId("keys").clientWidth;
  if (hadFocus) moveFocus(checked);
}
