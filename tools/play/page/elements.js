// Helpers that build DOM nodes and short texts. User data only ever becomes text nodes, never markup.

import { withoutEnd } from "../../report/page/omissions.js";
import { viewState } from "./view-state.js";

export const byId = (id) => document.getElementById(id);

export const phone = matchMedia("(max-width: 900px)"); // as for phone.css
export const reducedMotion = matchMedia("(prefers-reduced-motion: reduce)");

const present = (children) => children.flat(2).filter(Boolean);

function populate(node, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (name.startsWith("on")) node.addEventListener(name.slice(2), value);
    else if (name.startsWith("--")) node.style.setProperty(name, value);
    else if (value !== null) node.setAttribute(name, value);
  }
  node.append(...present(children));
  return node;
}

/** Creates an element. Attributes may be listeners ("onclick") or CSS variables. Falsy children are skipped. */
export function element(name, attributes = {}, ...children) {
  return populate(document.createElement(name), attributes, children);
}

export function svgElement(name, attributes = {}, ...children) {
  return populate(document.createElementNS("http://www.w3.org/2000/svg", name), attributes, children);
}

export const listItem = (...children) => element("li", {}, ...children);

export const paragraph = (...children) => element("p", {}, ...children);

export function button(label, onclick, attributes = {}) {
  return element("button", { type: "button", ...attributes, onclick }, label);
}

/** Replaces the children of a node only if they differ, which preserves focus and clicks in progress. */
export function update(node, ...children) {
  const copy = node.cloneNode();
  copy.append(...present(children));
  if (!copy.isEqualNode(node)) node.replaceChildren(...copy.childNodes);
}

/** Moves a section to the top of the panel, which on a phone is next to the picture, and scrolls to it once it is drawn. */
export function bringToTop(section) {
  viewState.sections = [...viewState.sections.filter((id) => id !== section.id), section.id];
  if (section.previousElementSibling) section.parentNode.prepend(section);
  requestAnimationFrame(() => section.scrollIntoView({ block: "nearest" }));
}

const ruler = document.createElement("canvas").getContext("2d");
const { fontFamily } = getComputedStyle(document.body);

/** Returns the width of a text in the page's typeface. `font` is its size, after any weight. */
export function textWidth(text, font = "10px") {
  ruler.font = `${font} ${fontFamily}`;
  return ruler.measureText(text).width;
}

/** Truncates a text to `limit` characters, or to fewer if they are wider than digits. */
export function shorten(text, limit = 14) {
  const characters = [...text].slice(0, limit);
  while (textWidth(characters.join("")) > limit * textWidth("0")) characters.pop();
  return withoutEnd(text, characters.length);
}

/** Returns an id, or the end of a long one. */
export const shortId = (id) => (id.length > 4 ? `…${id.slice(-3)}` : id);

export const count = (number, noun) => `${number} ${noun}${number === 1 ? "" : "s"}`;

export const seconds = (milliseconds) => `${(milliseconds / 1000).toFixed(1)} s`;

export const conjunction = new Intl.ListFormat("en-GB");

/** Returns "server 1" or "servers 1 and 2", or only the number if there are many. */
export function nameServers(ids) {
  return ids.length > 5 ? count(ids.length, "server") : `server${ids.length > 1 ? "s" : ""} ${conjunction.format(ids)}`;
}
