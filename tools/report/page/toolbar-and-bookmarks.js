// What the toolbar does: search, buttons, filters, the link to a place, and the diagram as a picture and on paper.

import { Diagram } from "./diagram.js";
import { HEAD, Layout, ROW, ZOOM_STEP, ZOOM_WHEEL } from "./diagram-layout-and-zoom.js";
import { byId, element } from "./elements.js";
import { KINDS } from "./unpack-and-index.js";

// -- search -------------------------------------------------------------------------------------------------
//
// What is found: a key, a value, a process, a line of the script, ERR_DEP or ERR_KEY; each find is a drawn event.

const PATIENCE = 150; // milliseconds without a letter typed, before a large run is searched

/** Returns which events a text asks for, of those that are drawn. */
function found(run, layout, text) {
  const wanted = text.trim().toLowerCase();
  if (!wanted) return [];
  const number = wanted.match(/^(?:line\s*)?(\d+)$/)?.[1];
  const process = run.processes.indexOf(wanted);
  const matches = (event) => {
    if (process >= 0) return event.process === process;
    if (number && event.where.endsWith(`line ${number}`)) return true;
    if (wanted === "err_dep" || wanted === "err_key") {
      return event.kind === "operated" && run.operations[event.operation]?.outcome.toLowerCase() === wanted;
    }
    return !wanted.startsWith("line ") && event.text.toLowerCase().includes(wanted);
  };
  return layout.marks.filter((mark) => matches(run.events[mark]));
}

export class Search {
  constructor(run, { field, said, back, forth }, layout, choose, selected) {
    Object.assign(this, { run, field, said, layout, choose, selected });
    field.addEventListener("input", () => this.searchSoon());
    field.addEventListener("keydown", (press) => {
      if (press.key !== "Enter") return;
      press.preventDefault();
      this.search();
      this.go(press.shiftKey ? -1 : 1);
    });
    back.addEventListener("click", () => this.go(-1));
    forth.addEventListener("click", () => this.go(1));
    this.buttons = [back, forth];
    this.search();
  }

  searchSoon() {
    clearTimeout(this.due);
    this.due = setTimeout(() => this.search(), this.run.events.length > 50_000 ? PATIENCE : 0);
  }

  /** Find anew: what is drawn may have changed as well. */
  search() {
    clearTimeout(this.due);
    this.finds = this.layout.marks ? found(this.run, this.layout, this.field.value) : [];
    for (const button of this.buttons) button.disabled = !this.finds.length;
    this.tell();
  }

  tell() {
    const position = this.finds.indexOf(this.selected());
    const total = this.finds.length.toLocaleString("en");
    const at = position < 0 ? "" : `${position + 1} of `;
    this.said.textContent = this.finds.length ? `${at}${total}` : this.field.value.trim() ? "nothing" : "";
  }

  /** Go to the next find, or the one before. */
  go(by) {
    if (!this.finds.length) return;
    const from = this.selected() ?? -1;
    const next = by > 0 ? d3.bisectRight(this.finds, from) : d3.bisectLeft(this.finds, from) - 1;
    this.choose(this.finds[(next + this.finds.length) % this.finds.length]);
    this.tell();
  }
}

// -- buttons ------------------------------------------------------------------------------------------------

/** Have some buttons of which one is pressed. */
export function choices(place, pressed, attribute, act) {
  for (const button of place.children) {
    button.setAttribute("aria-pressed", String(button.dataset[attribute] === pressed));
    button.onclick = () => {
      for (const other of place.children) other.setAttribute("aria-pressed", String(other === button));
      act(button.dataset[attribute]);
    };
  }
}

/** Have a button go from one ERR_DEP to the next, and from the last one to the first. */
export function offerNextDependency(run, view) {
  byId("next-dependency").disabled = !run.missed.length;
  byId("next-dependency").onclick = () =>
    view.choose(run.missed[d3.bisectRight(run.missed, view.diagram.selected ?? -1)] ?? run.missed[0]);
}

export function listenToZoom(views) {
  const act = (button, zoom) => {
    byId(button).onclick = () => {
      for (const { diagram } of views) zoom(diagram);
    };
  };
  act("in", (diagram) => diagram.zoomBy(ZOOM_STEP));
  act("out", (diagram) => diagram.zoomBy(1 / ZOOM_STEP));
  act("fit", (diagram) => diagram.fit());
  for (const { diagram } of views) {
    diagram.scroller.addEventListener(
      "wheel",
      (wheel) => {
        if (!wheel.ctrlKey && !wheel.metaKey) return;
        wheel.preventDefault();
        const top = diagram.canvas.node().getBoundingClientRect().top;
        diagram.zoomBy(Math.exp(-wheel.deltaY / ZOOM_WHEEL), wheel.clientY - top - diagram.scroller.scrollTop);
      },
      { passive: false },
    );
  }
}

// -- filters ------------------------------------------------------------------------------------------------

const MOST_KEYS = 2000; // that are suggested

export function fillFilters(run, view, charts) {
  const { layout } = view.diagram;
  byId("keys").append(...run.keys.slice(0, MOST_KEYS).map((key) => element("option", { value: key })));
  byId("key").addEventListener("input", ({ target }) => {
    const known = run.keys.includes(target.value);
    byId("no-key").hidden = known || !target.value;
    layout.key = known ? target.value : "";
    view.stores.key = layout.key;
    view.refilter();
  });
  byId("kinds").append(
    ...Object.entries(KINDS).map(([kind, [name, , title]]) =>
      element(
        "button",
        {
          "data-kind": kind,
          "aria-pressed": String(layout.shown[kind]),
          title,
          onclick: ({ currentTarget }) => {
            layout.shown[kind] = !layout.shown[kind];
            currentTarget.setAttribute("aria-pressed", String(layout.shown[kind]));
            view.refilter();
          },
        },
        name,
      ),
    ),
  );
  const apply = () => {
    layout.hidden = new Set(boxes.flatMap((box, process) => (box.checked ? [] : [process])));
    view.stores.hidden = layout.hidden;
    const some = layout.hidden.size ? ` (${boxes.length - layout.hidden.size} of ${boxes.length} processes)` : "";
    byId("menu").firstElementChild.textContent = `more${some}`;
    view.refilter();
  };
  const boxes = run.processes.map((name) =>
    element("input", { type: "checkbox", checked: "", "data-process": name, onchange: apply }),
  );
  const all = (checked) => () => {
    for (const box of boxes) box.checked = checked;
    apply();
  };
  byId("processes").append(
    element(
      "p",
      {},
      element("button", { onclick: all(true) }, "all"),
      element("button", { onclick: all(false) }, "none"),
    ),
    ...run.processes.map((name, process) => element("label", {}, boxes[process], ` ${name}`)),
  );
  byId("charts-box").addEventListener("toggle", () => charts.draw());
}

export function closeMenus() {
  const open = [...document.querySelectorAll("nav details[open]")];
  for (const menu of open) {
    if (menu.contains(document.activeElement)) menu.firstElementChild.focus();
    menu.open = false;
  }
  return open.length > 0;
}

// -- the link -----------------------------------------------------------------------------------------------
//
// The part of the address behind # says which event is chosen, and how the run is looked at.

/** Returns what the address says: {at, view, axis, zoom, key}, as far as it does. */
export function readPlace() {
  const words = new URLSearchParams(location.hash.slice(1));
  const number = (name) => (/^\d+(\.\d+)?$/.test(words.get(name) ?? "") ? Number(words.get(name)) : undefined);
  return {
    at: number("at"),
    zoom: number("zoom"),
    view: ["diagram", "bars"].find((view) => view === words.get("view")),
    axis: ["order", "time"].find((axis) => axis === words.get("axis")),
    key: words.get("key") ?? undefined,
  };
}

const RARELY = 500; // milliseconds: browsers refuse an address that is written more often, as when a key is held

let isDue = false;

/** Say in the address how the run is looked at, soon. */
export function writePlace(diagram) {
  if (isDue) return;
  isDue = true;
  setTimeout(() => {
    isDue = false;
    const hash = hashOf(diagram);
    if (hash !== location.hash) setAddress(hash);
  }, RARELY);
}

/** Change the address, if the browser lets us. Nothing depends on it. */
export function setAddress(address) {
  try {
    history.replaceState(null, "", address);
  } catch {
    // It then leads to where the reader was before.
  }
}

function hashOf({ selected, layout }) {
  const words = new URLSearchParams();
  if (selected !== null) words.set("at", selected);
  if (layout.view !== "diagram") words.set("view", layout.view);
  if (layout.axis !== "order") words.set("axis", layout.axis);
  if (Math.abs(layout.zoom - 1) > 1e-3) words.set("zoom", layout.zoom.toPrecision(4));
  if (layout.key) words.set("key", layout.key);
  return `#${words}`;
}

// -- saving and printing ------------------------------------------------------------------------------------
//
// The diagram apart from the window: as a picture to keep, and on paper, where it flows over pages.

const TALLEST = 12_000; // pixels: of a run that is longer, only what is in sight
const WIDTH = 700; // pixels: about what A4 has room for
const COLUMN = 190; // pixels for each process in a picture
const STRIP = 110; // pixels: pages break between strips
const GAP = 15; // pixels between two marks, between which a strip may end

/** Returns a diagram like another, in which nothing is chosen, to be drawn elsewhere. */
function copyOf({ run, scroller, limit, hiddenFrom }, layout) {
  const nothing = { selected: null, followed: new Set(), onselect() {}, onhover() {} };
  return Object.assign(Object.create(Diagram.prototype), { run, scroller, limit, hiddenFrom, layout, ...nothing });
}

/** Returns the whole diagram as the text of an SVG file; for a long run, only what is in sight. */
export function picture(diagram) {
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
  // The letters may be a bit wider on the screen where the picture is looked at.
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
function layoutLike({ run, layout, scroller }, width, how) {
  if (layout.height > TALLEST) return layout;
  const { shown, key, hidden, view, axis, zoom, fitting } = layout;
  const like = Object.assign(new Layout(run), { shown, key, hidden, view, axis, zoom, fitting, ...how });
  like.measure(width, scroller.clientHeight);
  return like;
}

function extent({ layout, scroller }) {
  if (layout.height <= TALLEST) return [0, layout.height];
  return [scroller.scrollTop, Math.min(layout.height, scroller.scrollTop + scroller.clientHeight)];
}

/** Returns the diagram for paper: a table whose head, with the names of the processes, comes again on each page. */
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

/** Returns heights at which the diagram can be cut without cutting a mark or its label. */
function* cuts({ marks, y }, from, end) {
  let last = from;
  for (const [one, next] of d3.pairs(marks)) {
    const middle = (y[one] + y[next]) / 2;
    if (y[next] - y[one] < GAP || middle - last < STRIP || middle > end - ROW) continue;
    last = middle;
    yield middle;
  }
}

/** Fill the sheet that is printed. */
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
