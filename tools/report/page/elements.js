// Helpers for building DOM elements, formatting numbers and fitting labels.

import { withoutEnd, withoutMiddle, withoutSizes } from "./omissions.js";

export const byId = (id) => document.getElementById(id);

/** Creates an element with attributes, listeners ("onclick") and children (nodes or strings). */
export function element(name, attributes = {}, ...children) {
  const node = document.createElement(name);
  for (const [attribute, value] of Object.entries(attributes)) {
    if (attribute.startsWith("on")) node.addEventListener(attribute.slice(2), value);
    else if (value !== null && value !== undefined && value !== false) node.setAttribute(attribute, value);
  }
  node.append(...children.flat(2).filter((child) => child !== null && child !== undefined));
  return node;
}

export const listItem = (...children) => element("li", {}, ...children);

export const paragraph = (...children) => element("p", {}, ...children);

/** Returns the nodes with a separator between neighbours. */
export function joined(nodes, separator) {
  return nodes.flatMap((node, index) => (index ? [separator, node] : [node]));
}

/** D3's data join: keeps one element per item of *data* in a selection. The *selector* starts with their tag. */
export function joinData(parent, selector, data, key) {
  const [tag] = selector.split(".");
  return parent.selectAll(selector).data(data, key).join(tag);
}

/** Formats a duration, given in microseconds, with a suitable unit. */
export function duration(us) {
  if (us >= 1e6) return `${d3.format(",.3~f")(us / 1e6)} s`;
  return us >= 1e3 ? `${d3.format(".4~g")(us / 1e3)} ms` : `${d3.format(".4~g")(us)} µs`;
}

/** Formats a number with a singular or plural noun. */
export function count(number, what, many = `${what}s`) {
  return `${number.toLocaleString("en")} ${number === 1 ? what : many}`;
}

// -- texts --------------------------------------------------------------------------------------------------

const context = document.createElement("canvas").getContext("2d");
export const PLAIN = "12px system-ui, 'Helvetica Neue', Arial, sans-serif"; // as in diagram.css
export const COMMAND = "11.5px ui-monospace, Menlo, Consolas, monospace";
export const HEADING = `650 ${PLAIN}`;
const OUTCOME =
  /(→ |: )?(ERR_DEP|ERR_KEY|rejected|conflict|resolved|refused|uncertain|no server|rolled back|no answer|lost)$/;

/** Returns the width of a text in pixels. */
export function pixels(text, font) {
  context.font = font;
  return context.measureText(text).width;
}

/** Shortens a label to a width by eliding the middle of keys and values, but never the outcome. May return "". */
export function fitLabel(text, space, font) {
  const fits = (line) => pixels(line, font) <= space;
  let line = shorten(text, 400);
  if (fits(line)) return line;
  line = withoutSizes(line).replace(/^receives /, ""); // the shape of the mark already shows this
  line = line.replace(/^\S+: (?=.* → rejected$)/, ""); // the client's label has the key
  const [outcome = ""] = line.match(OUTCOME) ?? [];
  const rest = line.slice(0, line.length - outcome.length).trim();
  const words = rest
    .match(/^(\S+ )?(\S+ )?(\S+ )?(.*)$/s)
    .slice(1)
    .filter((word) => word)
    .map((word) => word.trim());
  const label = () => words.join(" ") + (outcome.startsWith("→") ? " " : "") + outcome;
  while (!fits(label())) {
    const index = d3.maxIndex(words, (word) => word.length);
    const { length } = words[index] ?? "";
    if (length < 4) return [outcome.replace(/^\W+/, "")].find(fits) ?? "";
    const excess = Math.ceil(((pixels(label(), font) - space) / pixels(words[index], font)) * length);
    words[index] = withoutMiddle(words[index], Math.max(3, length - excess));
  }
  return label();
}

/** Positions opaque rectangles behind labels, so that no line runs through the text. */
export function plate(drawn) {
  drawn
    .attr("class", "plate")
    .attr("x", ({ from }) => from - 2)
    .attr("width", ({ from, to }) => to - from + 4)
    .attr("y", ({ y }) => y - 7)
    .attr("height", 15);
}

/** Returns a text on one line of at most *limit* characters. */
export function shorten(text, limit) {
  return withoutEnd(text.replaceAll("\n", "⏎"), limit);
}

/** Fills SVG text elements from their data, {from, y, text}. */
export function writeLabels(drawn) {
  drawn
    .attr("x", ({ from }) => from)
    .attr("y", ({ y }) => y + 4)
    .text(({ text }) => text);
}
