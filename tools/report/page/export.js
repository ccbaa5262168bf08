// Exports the diagram as an SVG file, or in strips that flow over printed pages.

import { byId, element, joinData, PLAIN, paragraph, pixels, writeLabels } from "./elements.js";
import { HEAD, ROW } from "./layout.js";
import { offscreen, omissionsOf } from "./offscreen.js";

const WIDTH = 700; // pixels; roughly the printable width of A4
const COLUMN = 190; // pixels per process in an SVG file
const STRIP = 110; // pixels: pages break between strips
const GAP = 15; // minimum pixels between two marks for a strip to end there
const NOTE = 18; // pixels for a line that says what is left out

/** Returns the diagram as the text of an SVG file. */
export function toSvg(diagram) {
  const spare = diagram.layout.view === "bars" ? 2 : 0; // a bar's label cannot overflow into the next column
  const copy = offscreen(diagram, (diagram.layout.lanes().length + spare) * COLUMN, { alone: true });
  const { layout, top, bottom } = copy;
  const svg = d3.create("svg").attr("xmlns", "http://www.w3.org/2000/svg").attr("class", "diagram");
  svg.append("style").text(withPlainColours(byId("diagram-style").textContent));
  const paper = svg.append("rect").attr("fill", "#fff");
  const heads = svg.append("svg");
  copy.drawHeads(heads);
  const inner = svg.append("svg").attr("class", "diagram").attr("width", layout.width);
  inner.attr("height", bottom - top).attr("viewBox", `0 ${top} ${layout.width} ${bottom - top}`);
  copy.drawInto(inner, top, bottom);
  const notes = omissionsOf(copy).map((text, row) => ({
    text,
    from: 8,
    to: 8 + pixels(text, PLAIN),
    y: NOTE * (row + 0.7),
  }));
  joinData(svg, "text.note", notes).attr("class", "note").call(writeLabels);
  const above = NOTE * notes.length;
  heads.attr("y", above);
  inner.attr("y", above + HEAD);
  // Allow for a wider font wherever the file is viewed.
  const ends = [...svg.selectAll("g.marks .label").data(), ...notes].map(({ from, to }) => from + 1.1 * (to - from));
  const width = Math.ceil(d3.max([layout.width, ...ends]));
  const height = above + HEAD + bottom - top;
  svg.attr("viewBox", `0 0 ${width} ${height}`).attr("width", width).attr("height", height);
  paper.attr("width", width).attr("height", height);
  svg.selectAll("[data-event]").attr("data-event", null);
  return new XMLSerializer().serializeToString(svg.node());
}

/** Replaces the variables and mixed colours in a style sheet, which only browsers understand. */
function withPlainColours(css) {
  const variables = new Map([...css.matchAll(/(--\w+): (#\w+);/g)].map(([, name, colour]) => [name, colour]));
  const mix = (_, one, percent, other) => d3.color(d3.interpolateRgb(other, one)(percent / 100)).formatHex();
  return css
    .replace(/var\((--\w+)\)/g, (_, name) => variables.get(name))
    .replace(/color-mix\(in srgb, (#\w+) (\d+)%, (#\w+)\)/g, mix);
}

/** Returns the diagram for printing, as a table whose header (any *title*, and the processes) repeats on each page. */
export function sheet(diagram, title) {
  const copy = offscreen(diagram, WIDTH, { zoom: 1, fitting: false });
  const { layout } = copy;
  const drawn = (top, bottom, draw) => {
    const svg = d3
      .create("svg")
      .attr("class", "diagram")
      .attr("viewBox", `0 ${top} ${layout.width} ${bottom - top}`);
    draw(svg, top, bottom);
    return svg.attr("width", null).attr("height", null).node();
  };
  const heads = drawn(0, HEAD, (svg) => copy.drawHeads(svg));
  const edges = [copy.top, ...cuts(layout, copy.top, copy.bottom), copy.bottom];
  const strips = d3.pairs(edges, (top, bottom) => drawn(top, bottom, (svg) => copy.drawInto(svg, top, bottom)));
  const row = (name, ...children) => element("tr", {}, element(name, {}, children));
  const notes = omissionsOf(copy).map((text) => paragraph(text));
  return element(
    "table",
    { class: "sheet" },
    element("thead", {}, row("th", title ? element("h2", {}, title) : null, ...notes, heads)),
    element(
      "tbody",
      {},
      strips.map((strip) => row("td", strip)),
    ),
  );
}

/** Yields the y coordinates at which a page break would cut no mark or label. */
function* cuts({ marks, y }, from, end) {
  let last = from;
  for (const [one, next] of d3.pairs(marks)) {
    const middle = (y[one] + y[next]) / 2;
    if (y[next] - y[one] < GAP || middle - last < STRIP || middle > end - ROW) continue;
    last = middle;
    yield middle;
  }
}

/** Builds the printable diagram and opens the legend, for as long as the page prints. *titles* tell views apart. */
export function listenToPrinter(views, script, titles = []) {
  let isLegendOpenedForPaper = false;
  const fill = () => {
    if (byId("paper").childElementCount) return;
    isLegendOpenedForPaper = !byId("legend").open;
    byId("legend").open = true;
    byId("paper").replaceChildren(...views.map(({ diagram }, index) => sheet(diagram, titles[index])));
    script.beginPrinting();
  };
  const empty = () => {
    if (isLegendOpenedForPaper) byId("legend").open = false;
    isLegendOpenedForPaper = false;
    byId("paper").replaceChildren();
    script.endPrinting();
  };
  addEventListener("beforeprint", fill);
  addEventListener("afterprint", empty);
  matchMedia("print").addEventListener("change", ({ matches }) => (matches ? fill() : empty()));
}

export function save(text) {
  const url = URL.createObjectURL(new Blob([text], { type: "image/svg+xml" }));
  element("a", { href: url, download: "diagram.svg" }).click();
  setTimeout(() => URL.revokeObjectURL(url), 1000);
}
