// Exports the diagram as an SVG file, or in strips that flow over printed pages.

import { Diagram } from "./diagram.js";
import { byId, element } from "./elements.js";
import { HEAD, Layout, ROW } from "./layout.js";

const MAX_HEIGHT = 12_000; // pixels; for a taller diagram, only the visible part is exported
const WIDTH = 700; // pixels; roughly the printable width of A4
const COLUMN = 190; // pixels per process in an SVG file
const STRIP = 110; // pixels: pages break between strips
const GAP = 15; // minimum pixels between two marks for a strip to end there

/** Returns a copy of a diagram with no selection, for drawing off screen. */
function copyOf({ run, scroller, limit, hiddenFrom }, layout) {
  const nothing = { selected: null, followed: new Set(), onselect() {}, onhover() {} };
  return Object.assign(Object.create(Diagram.prototype), { run, scroller, limit, hiddenFrom, layout, ...nothing });
}

/** Returns the diagram as the text of an SVG file. */
export function toSvg(diagram) {
  const copy = copyOf(diagram, layoutLike(diagram, diagram.layout.lanes().length * COLUMN, { alone: true }));
  const { layout } = copy;
  const [top, bottom] = extent(copy);
  const height = bottom - top + HEAD;
  const svg = d3.create("svg").attr("xmlns", "http://www.w3.org/2000/svg").attr("class", "diagram");
  svg.append("style").text(document.getElementById("diagram-style").textContent);
  const paper = svg.append("rect").attr("height", height).attr("fill", "#fff");
  copy.drawHeads(svg.append("svg"));
  const inner = svg.append("svg").attr("class", "diagram").attr("y", HEAD).attr("width", layout.width);
  inner.attr("height", bottom - top).attr("viewBox", `0 ${top} ${layout.width} ${bottom - top}`);
  copy.drawInto(inner, top, bottom, true);
  // Allow for a wider font wherever the file is viewed.
  const labels = svg.selectAll("g.marks .label").data();
  const ends = labels.map(({ from, to }) => from + 1.1 * (to - from));
  const end = Math.ceil(Math.max(...ends, ...[...layout.x.values()].map((x) => x + 50)));
  svg.attr("viewBox", `0 0 ${end} ${height}`).attr("width", end).attr("height", height);
  paper.attr("width", end);
  svg.selectAll(".reach").remove();
  svg.selectAll("[data-event]").attr("data-event", null);
  return new XMLSerializer().serializeToString(svg.node());
}

/** Returns the layout of a diagram as it would be in a window of another width. */
function layoutLike({ run, layout, scroller }, width, overrides) {
  if (layout.height > MAX_HEIGHT) return layout;
  const { shown, key, hidden, view, axis, zoom, fitting } = layout;
  const like = Object.assign(new Layout(run), { shown, key, hidden, view, axis, zoom, fitting, ...overrides });
  like.measure(width, scroller.clientHeight);
  return like;
}

function extent({ layout, scroller }) {
  if (layout.height <= MAX_HEIGHT) return [0, layout.height];
  return [scroller.scrollTop, Math.min(layout.height, scroller.scrollTop + scroller.clientHeight)];
}

/** Returns the diagram for printing, as a table whose header of process names repeats on each page. */
export function sheet(diagram) {
  const layout = layoutLike(diagram, WIDTH, { zoom: 1, fitting: false });
  const copy = copyOf(diagram, layout);
  const [from, end] = extent(copy);
  const ends = [...cuts(layout, from, end), end];
  const drawn = (height, draw) => {
    const svg = d3.create("svg").attr("viewBox", `0 0 ${layout.width} ${height}`);
    draw(svg);
    return svg.attr("width", null).attr("height", null).node();
  };
  const heads = drawn(HEAD, (svg) => copy.drawHeads(svg));
  let top = from;
  const strips = ends.map((bottom) => {
    const begin = top;
    top = bottom;
    return drawn(bottom - begin, (svg) => {
      svg.attr("class", "diagram").attr("viewBox", `0 ${begin} ${layout.width} ${bottom - begin}`);
      copy.drawInto(svg, begin, bottom, true);
    });
  });
  const row = (name, svg) => element("tr", {}, element(name, {}, svg));
  return element(
    "table",
    { class: "sheet" },
    element("thead", {}, row("th", heads)),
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

/** Builds the printable diagram before printing, and removes it afterwards. */
export function listenToPrinter(views, script) {
  const fill = () => {
    if (byId("paper").childElementCount) return;
    byId("paper").replaceChildren(...views.map(({ diagram }) => sheet(diagram)));
    script.printing = true;
    script.draw();
  };
  const empty = () => {
    byId("paper").replaceChildren();
    script.printing = false;
    script.draw();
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
