// How values are shown: their colours, the keys above the picture, and what each server holds below it.

import { element } from "./elements.js";

// A value that names a colour has that colour. Any other value gets one of these.
const CALM = ["#7db8dc", "#f2b84b", "#8fcb9b", "#c9a6dd", "#ee9a72", "#b5c26a", "#e98aa0", "#79c2bd"];

const pen = document.createElement("canvas").getContext("2d", { willReadFrequently: true });

/** Returns red, green and blue of a colour that CSS knows by name or as #…; null for any other text. */
function read(text) {
  if (!/^([a-z]+|#[0-9a-f]{3,8})$/i.test(text) || /^(currentcolor|transparent|canvas.*|.*text)$/i.test(text))
    return null;
  if (!CSS.supports("color", text)) return null;
  pen.fillStyle = "#000";
  pen.fillStyle = text;
  pen.fillRect(0, 0, 1, 1);
  return [...pen.getImageData(0, 0, 1, 1).data.slice(0, 3)];
}

/** Returns a function that does its work once for each argument. *known*: what remembers it. */
function once(known, work) {
  return (one) => known.get(one) ?? known.set(one, work(one)).get(one);
}

const parts = once(new Map(), (text) => ({ rgb: read(text) }));
const nameless = once(new WeakMap(), (values) => values.filter((value) => !parts(value).rgb));
const pair = once(new Map(), (colour) => {
  const soft = parts(colour).rgb.map((part) => Math.round(part * 0.86 + 255 * 0.14)); // pure ones are hard on the eye
  const light = (0.299 * soft[0] + 0.587 * soft[1] + 0.114 * soft[2]) / 255;
  return { fill: `rgb(${soft.join(" ")})`, ink: light > 0.52 ? "#1d2430" : "#ffffff" };
});

/** Returns the colours of a value, {fill, ink}: ink can be read on fill. *others*: the values that its key has had. */
export function colours(value, others) {
  if (value === null) return { fill: "var(--empty)", ink: "var(--ink)" };
  return pair(parts(value).rgb ? value : CALM[Math.max(0, nameless(others).indexOf(value)) % CALM.length]);
}

const MOST = 9; // servers whose values are spelled out
const narrow = matchMedia("(max-width: 760px)");
let drawn = new Map(); // what a row says → the row

/** Shows what each running server holds. *name*: the key whose values are in the picture. */
export function showStores(place, cluster, past, keys, name) {
  const servers = Object.keys(cluster.servers).filter((id) => cluster.servers[id]);
  const before = drawn;
  drawn = new Map();
  const row = (said, make) => drawn.set(said, before.get(said) ?? make());
  const heads = servers.map((id) => element("th", { scope: "col" }, id));
  row(`${servers}`, () => element("tr", {}, element("td", {}, "server"), ...heads));
  for (const one of keys) {
    const values = servers.map((id) => past.value(cluster.stores[id]?.[one]));
    if (values.every((value) => value === null)) continue;
    const fills = values.map((value) => colours(value, past.values(one)).fill);
    row(JSON.stringify([one, one === name, values, fills]), () =>
      element(
        "tr",
        { class: one === name ? "chosen" : "" },
        element("th", { scope: "row" }, one),
        ...values.map((value, index) => cell(value, fills[index])),
      ),
    );
  }
  if (drawn.size === before.size && [...drawn.keys()].every((said) => before.has(said))) return;
  const caption = element("caption", { class: "unseen" }, "what each server holds");
  place.replaceChildren(
    element("table", { class: narrow.matches || servers.length > MOST ? "many" : "" }, caption, ...drawn.values()),
  );
}

function cell(value, fill) {
  if (value === null) return element("td", { class: "none" }, element("span", { class: "unseen" }, "nothing"));
  const dot = element("i", {});
  dot.style.background = fill;
  return element("td", { title: value }, dot, element("span", {}, value));
}

/** Shows the keys that have been written, of which one is chosen. */
export function showKeys(place, keys, name, choose) {
  const press = (one) => () => {
    choose(one);
    place.querySelector('[aria-checked="true"]')?.focus();
  };
  const signature = JSON.stringify([keys, name]);
  if (place.dataset.signature === signature) return;
  place.dataset.signature = signature;
  place.replaceChildren(
    ...keys.map((one) =>
      element(
        "button",
        { type: "button", role: "radio", "aria-checked": String(one === name), onclick: press(one) },
        one,
      ),
    ),
  );
}
