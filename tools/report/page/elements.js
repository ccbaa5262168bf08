// What every part of the page needs: elements, numbers as people write them, and labels that fit.

export const byId = (id) => document.getElementById(id);

/** Makes an element with attributes, listeners ("onclick") and children, which are nodes or texts. */
export function element(name, attributes = {}, ...children) {
  const made = document.createElement(name);
  for (const [attribute, value] of Object.entries(attributes)) {
    if (attribute.startsWith("on")) made.addEventListener(attribute.slice(2), value);
    else if (value !== null && value !== undefined && value !== false) made.setAttribute(attribute, value);
  }
  made.append(...children.flat(2).filter((child) => child !== null && child !== undefined));
  return made;
}

/** Returns nodes with a separator between any two. */
export function joined(nodes, separator) {
  return nodes.flatMap((node, index) => (index ? [separator, node] : [node]));
}

/** Returns a duration, given in microseconds, as people write it. */
export function duration(us) {
  if (us >= 1e6) return `${d3.format(",.3~f")(us / 1e6)} s`;
  return us >= 1e3 ? `${d3.format(".4~g")(us / 1e3)} ms` : `${d3.format(".4~g")(us)} µs`;
}

/** Returns a number with the name of what it counts. */
export function count(number, what, many = `${what}s`) {
  return `${number.toLocaleString("en")} ${number === 1 ? what : many}`;
}

/** Returns "line 12" for "file: line 12". */
export function lineOf(where) {
  const colon = where.lastIndexOf(": ");
  return colon < 0 ? where : where.slice(colon + 2);
}

// -- texts --------------------------------------------------------------------------------------------------

const pen = document.createElement("canvas").getContext("2d");
export const PLAIN = "12px system-ui, 'Helvetica Neue', Arial, sans-serif"; // as in diagram.css
export const COMMAND = "11.5px ui-monospace, Menlo, Consolas, monospace";
export const HEADING = `650 ${PLAIN}`;
const OUTCOME = /(→ |: )?(ERR_DEP|ERR_KEY|refused|uncertain|unusable|undone|lost)$/;

/** Returns how many pixels a text takes. */
export function pixels(text, font) {
  pen.font = font;
  return pen.measureText(text).width;
}

/** Returns a label that fits: keys and values lose their middle, the outcome is never shortened. "" if none fits. */
export function fitted(text, room, font) {
  const fits = (line) => pixels(line, font) <= room;
  let line = shorten(text, 400);
  if (fits(line)) return line;
  line = line.replace(/^receives /, ""); // the shape of its mark says that
  const [outcome = ""] = line.match(OUTCOME) ?? [];
  const rest = line.slice(0, line.length - outcome.length).trim();
  const words = rest
    .match(/^(\S+ )?(\S+ )?(\S+ )?(.*)$/)
    .slice(1)
    .filter((word) => word)
    .map((word) => word.trim());
  const label = () => words.join(" ") + (outcome.startsWith("→") ? " " : "") + outcome;
  while (!fits(label())) {
    const index = d3.maxIndex(words, (word) => word.length);
    const { length } = words[index] ?? "";
    if (length < 4) return [outcome.replace(/^\W+/, "")].find(fits) ?? "";
    const excess = Math.ceil(((pixels(label(), font) - room) / pixels(words[index], font)) * length);
    words[index] = withoutMiddle(words[index], Math.max(3, length - excess));
  }
  return label();
}

/** Returns a text of at most this many characters: an ellipsis stands for what is left out. */
function withoutMiddle(text, most) {
  if (text.length <= most) return text;
  const end = Math.floor((most - 1) / 2);
  return `${text.slice(0, most - 1 - end).replace("…", "")}…${text.slice(text.length - end).replace("…", "")}`;
}

/** Lay paper below labels, so that no line runs through them. */
export function plate(drawn) {
  drawn
    .attr("class", "plate")
    .attr("x", ({ from }) => from - 2)
    .attr("width", ({ from, to }) => to - from + 4)
    .attr("y", ({ y }) => y - 7)
    .attr("height", 15);
}

export function shorten(text, most) {
  const line = text.replaceAll("\n", "⏎");
  return line.length > most ? `${line.slice(0, Math.max(1, most - 1))}…` : line;
}

/** Write labels, {from, y, text}, into these text elements. */
export function lettering(drawn) {
  drawn
    .attr("x", ({ from }) => from)
    .attr("y", ({ y }) => y + 4)
    .text(({ text }) => text);
}
