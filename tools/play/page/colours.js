// The colours of values. A value that names a colour gets that colour; any other gets one from a palette.

import { element, shorten } from "./elements.js";

const PALETTE = ["#7db8dc", "#f2b84b", "#8fcb9b", "#c9a6dd", "#ee9a72", "#b5c26a", "#e98aa0", "#79c2bd"];
const NOT_COLOURS = /^(currentcolor|transparent|inherit|initial|unset|revert|canvas.*|.*text)$/i;

const canvas = document.createElement("canvas").getContext("2d", { willReadFrequently: true });
const cache = new Map();

function parse(text) {
  if (!/^([a-z]+|#[0-9a-f]{3}|#[0-9a-f]{6})$/i.test(text) || NOT_COLOURS.test(text)) return null;
  if (!CSS.supports("color", text)) return null;
  canvas.fillStyle = text;
  canvas.fillRect(0, 0, 1, 1);
  const soften = (channel) => Math.round(channel * 0.8 + 255 * 0.2);
  const [red, green, blue] = canvas.getImageData(0, 0, 1, 1).data.map(soften);
  const isLight = 0.299 * red + 0.587 * green + 0.114 * blue > 133;
  return { fill: `rgb(${red} ${green} ${blue})`, ink: isLight ? "#1d2430" : "#ffffff" };
}

function lookUp(text) {
  if (!cache.has(text)) cache.set(text, parse(text));
  return cache.get(text);
}

/** Returns {fill, ink}, where ink is legible on fill. `index` is the write's position among those of its key. */
export function colourOf(value, index) {
  return lookUp(value) ?? lookUp(PALETTE.at(index % PALETTE.length));
}

/** Returns a write's value with a dot in its colour. */
export function swatch({ value, fill }) {
  const dot = element("i", { "--fill": fill });
  return element("span", { class: "swatch", title: value }, dot, element("span", {}, shorten(value, 12)));
}
