// Draws the vector clock of a server or a client as a badge, on the node itself or on a message that carries it.

import { svgElement, textWidth } from "./elements.js";

export const NODE_CLOCK_HEIGHT = 24;

/** Returns the width of a badge. Its font and its narrow spaces are as in picture.css. */
export const nodeClockWidth = (text) => textWidth(text.replaceAll(" ", ""), "17px") + 2 * text.split(" ").length + 10;

/** Returns a badge with its middle at (0, y). The entries that differ from the clock `earlier` are marked. */
export function drawNodeClock(format, clock, earlier = clock, y = 0) {
  const [width, height] = [nodeClockWidth(format.text(clock)), NODE_CLOCK_HEIGHT];
  const mark = (entry) => svgElement("tspan", { class: "advanced" }, entry);
  return svgElement(
    "g",
    { class: "node-clock", transform: `translate(0 ${y})` },
    svgElement("rect", { x: -width / 2, y: -height / 2, width, height, rx: 6 }),
    svgElement("text", { y: 5.5 }, format.pieces(clock, undefined, earlier, mark)),
  );
}
