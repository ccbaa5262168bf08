// The central view of one run: player, diagram, minimap and stores. It owns the selection and the keyboard shortcuts.

import { Diagram } from "./diagram.js";
import { byId, duration, element } from "./elements.js";
import { isFocusChosen } from "./focus.js";
import { Minimap } from "./minimap.js";
import { saveViewState } from "./permalink.js";
import { Stores } from "./stores.js";

const STEP_INTERVAL = 1500; // milliseconds per step during playback
const MAX_FOLLOWED = 50; // writes

export class View {
  /** *suffix* is appended to the element ids of a second run. */
  constructor(run, container, suffix = "") {
    this.run = run;
    this.moment = 0; // the current event: the selected one, or else the last visible one
    this.onselect = () => {};
    this.onmoment = () => {};
    this.build(container, suffix);
    this.diagram = new Diagram(run, this.scroller, this.heads, this.canvas);
    this.stores = new Stores(run, this.diagram.layout, this.table, (number) => this.select(number));
    this.minimap = new Minimap(this.map, this.diagram);
    this.diagram.onselect = (number) => this.select(number);
    this.diagram.onlayout = () => {
      this.minimap.draw();
      saveViewState();
    };
    this.diagram.ondraw = () => {
      this.minimap.move();
      this.followScroll();
    };
  }

  build(container, suffix) {
    const id = (name) => `${name}${suffix}`;
    const qualifier = suffix ? " of the second run" : "";
    const button = (name, title, text, onclick, more = {}) =>
      element("button", { id: id(name), title, "aria-label": title, onclick, ...more }, text);
    this.playButton = button("play", "play (space)", "▶", () => this.toggle());
    this.slider = element("input", {
      id: id("slider"),
      type: "range",
      min: 0,
      value: 0,
      step: 1,
      "aria-label": "moment",
    });
    this.slider.addEventListener("input", () =>
      this.selectMark(this.diagram.layout.marks[Number(this.slider.value)], { follow: false, near: false }),
    );
    this.narration = element("p", { id: id("narration"), class: "narration", "aria-live": "polite" });
    this.time = element("output", { id: id("moment") });
    const controls = element(
      "div",
      { class: "controls" },
      button("back", "step back (arrow up)", "◂", () => this.step(-1), { "data-repeats": "" }),
      this.playButton,
      button("forth", "step forward (arrow down)", "▸", () => this.step(1), { "data-repeats": "" }),
      this.slider,
      this.time,
    );
    this.heads = element("div", { id: id("heads"), class: "heads" }, element("div", { class: "corner" }));
    this.canvas = element("div", { id: id("canvas"), class: "canvas" });
    this.scroller = element(
      "section",
      { id: id("diagram"), class: "scroller", "aria-label": `space-time diagram${qualifier}`, tabindex: 0 },
      this.heads,
      this.canvas,
    );
    this.map = element("div", {
      id: id("minimap"),
      class: "minimap",
      title: "overview of the whole run; the frame marks the visible part",
    });
    this.table = element("div", {
      id: id("table"),
      class: "table",
      tabindex: 0,
      role: "region",
      "aria-label": `stores${qualifier}`,
    });
    this.viewport = element("div", { class: "viewport" }, this.scroller, this.map);
    container.append(
      element("section", { class: "player", "aria-label": `moment${qualifier}` }, controls, this.narration),
      this.viewport,
      element("section", { id: id("stores"), class: "stores" }, element("h2", {}, "Stores"), this.table),
    );
  }

  /**
   * Selects an event in every panel. *follow* highlights the path of its write. *near* zooms in until the event is
   * drawn individually. For an event that the quiz hides, it selects the nearest one that may be shown.
   */
  select(wanted, { follow = true, near = true } = {}) {
    const { run, diagram } = this;
    const number = run.nearestRevealed(wanted);
    const { operation: asked, writes } = run.events[number];
    const operation = run.operations[asked] ?? null;
    const seen = operation?.outcome === "ERR_DEP" ? operation.seen : null;
    const about =
      operation === null
        ? writes.slice(0, MAX_FOLLOWED)
        : [operation.is_write ? operation.write : (seen ?? operation.write)];
    diagram.selected = number;
    this.stores.about = new Set(about.filter((write) => write !== null && run.isResultRevealed(number)));
    this.stores.askedKey = operation?.key;
    diagram.followed = follow ? this.stores.about : new Set();
    this.setCurrent(number); // before scrolling: the stores and the narration take their height from the diagram
    diagram.goTo(number);
    if (near && diagram.crowded) diagram.zoomInto(number);
    this.onselect(number);
    saveViewState();
  }

  /** Selects an event unless it is undefined. */
  selectMark(number, options = {}) {
    if (number !== undefined) this.select(number, options);
  }

  /** Clears the selection. */
  deselect() {
    this.diagram.selected = null;
    this.diagram.followed = new Set();
    this.stores.about = new Set();
    this.stores.askedKey = undefined;
    this.diagram.draw();
    this.onselect(null);
    this.followScroll();
    saveViewState();
  }

  /** Redraws after a filter change, and clears the selection if it is now hidden. */
  refilter() {
    const { diagram } = this;
    diagram.layOut();
    if (diagram.selected !== null && !diagram.layout.marks.includes(diagram.selected)) this.deselect();
    this.setCurrent(this.moment);
  }

  /** Makes an event current, updating the slider, the narration and the stores. */
  setCurrent(number) {
    const { run, diagram, slider } = this;
    if (number === undefined || !run.events.length) return;
    this.moment = number;
    slider.max = diagram.layout.positionOf(Infinity);
    slider.value = diagram.layout.positionOf(number);
    slider.setAttribute("aria-valuetext", run.events[number].narration || run.events[number].text);
    this.stores.show(number);
    const hasSelection = diagram.selected !== null;
    this.time.textContent = duration(run.events[number].time);
    this.time.title = hasSelection ? "when this happened" : "the last visible event";
    this.narration.textContent = hasSelection
      ? run.events[number].narration || run.events[number].text
      : "Nothing is selected. The stores are shown as of the last visible event.";
    this.onmoment(number);
  }

  /** Follows the last visible event while nothing is selected. */
  followScroll() {
    const number = this.diagram.lastVisible();
    if (this.diagram.selected === null && number !== this.moment) this.setCurrent(number);
  }

  /** Selects the next or previous drawn event, and returns whether there was one. */
  step(by) {
    const { marks } = this.diagram.layout;
    const next = by > 0 ? marks[d3.bisectRight(marks, this.moment)] : marks[d3.bisectLeft(marks, this.moment) - 1];
    if (next === undefined) return false;
    this.select(next);
    return true;
  }

  /** Selects the next or previous script line. */
  stepLine(by) {
    const { run } = this;
    const line = run.ran[run.ran.indexOf(run.lineAt(this.moment)) + by];
    if (line) this.select(run.eventOf(line));
  }

  // -- playing --------------------------------------------------------------------------------------------

  toggle() {
    if (this.timer) this.pause();
    else this.play();
  }

  play() {
    this.playButton.textContent = "❚❚";
    this.playButton.setAttribute("aria-label", "pause (space)");
    this.timer = setInterval(() => {
      if (!this.step(1)) this.pause();
    }, STEP_INTERVAL);
    if (!this.step(1)) this.pause();
  }

  pause() {
    clearInterval(this.timer);
    this.timer = undefined;
    this.playButton.textContent = "▶";
    this.playButton.setAttribute("aria-label", "play (space)");
  }
}

const STEPS = { ArrowDown: 1, ArrowRight: 1, j: 1, ArrowUp: -1, ArrowLeft: -1, k: -1 };

function search() {
  byId("menu").open = true;
  byId("search").focus();
}

/** Installs the keyboard shortcuts, which work everywhere except in text fields. */
export function listenToKeys(view, onescape) {
  document.addEventListener("keydown", (press) => {
    if (press.ctrlKey || press.metaKey || press.altKey) return;
    const { target, key } = press;
    if (key === "Escape") {
      press.preventDefault(); // the browser would empty the search field
      if (!press.repeat) onescape();
    }
    if (target.closest("input:not([type=range]):not([type=checkbox])")) return;
    if (key === " " && target.closest("button, summary, input") && isFocusChosen()) return;
    if (key in STEPS) view.step(STEPS[key]);
    else if (key === "n" || key === "p") view.stepLine(key === "n" ? 1 : -1);
    else if (key === "Home" || key === "End") view.selectMark(view.diagram.layout.marks.at(key === "End" ? -1 : 0));
    else if (key === " ") view.toggle();
    else if (key === "/") search();
    else return;
    if (key !== " ") view.pause();
    press.preventDefault();
  });
}
