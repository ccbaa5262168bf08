// The table of what each server holds, and the buttons that select a key.

import { swatch } from "./colours.js";
import { button, byId, element, shorten, update } from "./elements.js";

const MAX_SPELLED_OUT = 6; // with more servers, a value is only a coloured dot

export function renderStores({ state, timeline, keys, key: selected, showsSiblings }) {
  const servers = state.running;
  const sibling = (version) => element("span", { class: "sibling" }, swatch(timeline.write(version)));
  const cell = ([winner, ...others]) =>
    element("td", {}, winner ? swatch(timeline.write(winner)) : "–", showsSiblings && others.map(sibling));
  const row = (key) =>
    element(
      "tr",
      { class: key === selected ? "selected" : null },
      element("th", { scope: "row", title: key }, shorten(key)),
      servers.map((id) => cell(state.siblings(id, key))),
    );
  const headings = servers.map((id) => element("th", { scope: "col" }, id));
  const head = element("tr", {}, element("td", { class: "faint" }, "server"), headings);
  const rows = keys.filter((key) => servers.some((id) => state.held(id, key))).map(row);
  update(byId("stores"), element("table", { class: servers.length > MAX_SPELLED_OUT ? "compact" : null }, head, rows));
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
  if (hadFocus) checked.focus();
}
