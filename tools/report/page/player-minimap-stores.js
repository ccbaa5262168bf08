// One run in the middle of the page: the player with its sentence, the diagram, the minimap, the stores; what is chosen.

import { COLOURS, Diagram } from "./diagram.js";
import { byId, count, duration, element, shorten } from "./elements.js";

const BEAT = 1500; // milliseconds for each step while the run is played
const MOST_FOLLOWED = 50; // writes

export class View {
  /** *suffix*: tells the ids of a second run from those of the first. */
  constructor(run, place, suffix = "") {
    this.run = run;
    this.moment = 0; // the event at which the run is looked at: the chosen one, or else the last one in sight
    this.onchoose = () => {};
    this.onmoment = () => {};
    this.build(place, suffix);
    this.diagram = new Diagram(run, this.scroller, this.heads, this.canvas);
    this.stores = new Stores(run, this.table, (number) => this.choose(number));
    this.minimap = new Minimap(this.map, this.diagram);
    this.diagram.onselect = (number) => this.choose(number);
    this.diagram.onlayout = () => this.minimap.draw();
    this.diagram.onsight = () => {
      this.minimap.move();
      this.lookAround();
    };
  }

  build(place, suffix) {
    const id = (name) => `${name}${suffix}`;
    const whose = suffix ? " of the second run" : "";
    const button = (name, title, text, onclick) =>
      element("button", { id: id(name), title, "aria-label": title, onclick }, text);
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
      this.chooseMark(this.diagram.layout.marks[Number(this.slider.value)], { follow: false, near: false }),
    );
    this.said = element("p", { id: id("said"), class: "said", "aria-live": "polite" });
    this.time = element("output", { id: id("moment") });
    const controls = element(
      "div",
      { class: "controls" },
      button("back", "step back (arrow up)", "◂", () => this.step(-1)),
      this.playButton,
      button("forth", "step forward (arrow down)", "▸", () => this.step(1)),
      this.slider,
      this.time,
    );
    this.heads = element("div", { id: id("heads"), class: "heads" }, element("div", { class: "corner" }));
    this.canvas = element("div", { id: id("canvas"), class: "canvas" });
    this.scroller = element(
      "section",
      { id: id("diagram"), class: "scroller", "aria-label": `space-time diagram${whose}`, tabindex: 0 },
      this.heads,
      this.canvas,
    );
    this.map = element("div", {
      id: id("minimap"),
      class: "minimap",
      title: "the whole run: where much happens, and what is in sight",
    });
    this.table = element("div", {
      id: id("table"),
      class: "table",
      tabindex: 0,
      role: "region",
      "aria-label": `stores${whose}`,
    });
    this.sight = element("div", { class: "sight" }, this.scroller, this.map);
    place.append(
      element("section", { class: "player", "aria-label": `moment${whose}` }, controls, this.said),
      this.sight,
      element("section", { id: id("stores"), class: "stores" }, element("h2", {}, "Stores"), this.table),
    );
  }

  /**
   * Choose an event: every part of the page then shows it.
   * *follow*: whether to follow its write. *near*: whether to come so near that it can be told from others.
   */
  choose(number, { follow = true, near = true } = {}) {
    const { run, diagram } = this;
    const { operation: asked, writes } = run.events[number];
    const operation = run.operations[asked] ?? null;
    const seen = operation?.outcome === "ERR_DEP" ? operation.seen : null;
    const about =
      operation === null
        ? writes.slice(0, MOST_FOLLOWED)
        : [operation.put ? operation.write : (seen ?? operation.write)];
    diagram.selected = number;
    this.stores.about = new Set(about.filter((write) => write !== null));
    diagram.followed = follow ? this.stores.about : new Set();
    diagram.goTo(number);
    if (near && diagram.crowded) diagram.zoomInto(number);
    this.lookAt(number);
    this.onchoose(number);
  }

  /** Choose an event, if there is one. */
  chooseMark(number, how = {}) {
    if (number !== undefined) this.choose(number, how);
  }

  /** Choose no event. */
  unchoose() {
    this.diagram.selected = null;
    this.diagram.followed = new Set();
    this.stores.about = new Set();
    this.diagram.draw();
    this.onchoose(null);
    this.lookAround();
  }

  /** The filters have changed: draw what they let through, and choose nothing if the chosen event is hidden now. */
  refilter() {
    const { diagram } = this;
    diagram.layOut();
    if (diagram.selected !== null && !diagram.layout.marks.includes(diagram.selected)) this.unchoose();
    this.lookAt(this.moment);
  }

  /** Look at a moment: show the stores then. The slider goes over the events that are drawn. */
  lookAt(number) {
    const { run, diagram, slider } = this;
    if (number === undefined || !run.events.length) return;
    this.moment = number;
    slider.max = diagram.layout.positionOf(diagram.limit);
    slider.value = diagram.layout.positionOf(number);
    slider.setAttribute("aria-valuetext", run.events[number].narration || run.events[number].text);
    this.stores.show(number);
    const chosen = diagram.selected !== null;
    this.time.textContent = duration(run.events[number].time);
    this.time.title = chosen ? "when this happened" : "the last event in sight";
    this.said.textContent = chosen
      ? run.events[number].narration || run.events[number].text
      : "Nothing is chosen: the stores are those at the last event in sight.";
    this.onmoment(number);
  }

  /** If no event is chosen, look at the last event in sight. */
  lookAround() {
    const number = this.diagram.lastInSight();
    if (this.diagram.selected === null && number !== this.moment) this.lookAt(number);
  }

  /** Go to the next event that is drawn, or the one before. Returns whether there is one. */
  step(by) {
    const { marks } = this.diagram.layout;
    const next = by > 0 ? marks[d3.bisectRight(marks, this.moment)] : marks[d3.bisectLeft(marks, this.moment) - 1];
    if (next === undefined || next > this.diagram.limit) return false;
    this.choose(next);
    return true;
  }

  /** Go to the next line of the script, or the one before. */
  stepLine(by) {
    const { run } = this;
    const line = run.ran[run.ran.indexOf(run.lineAt(this.moment)) + by];
    if (line && line.event <= this.diagram.limit) this.choose(Math.min(run.eventOf(line), this.diagram.limit));
  }

  /** Go to the first event that is drawn, or to the last. */
  stepToEnd(last) {
    const marks = this.diagram.layout.marks;
    this.chooseMark(last ? marks[d3.bisectRight(marks, this.diagram.limit) - 1] : marks[0]);
  }

  // -- playing --------------------------------------------------------------------------------------------

  toggle() {
    if (this.beat) this.pause();
    else this.play();
  }

  play() {
    this.playButton.textContent = "❚❚";
    this.playButton.setAttribute("aria-label", "pause (space)");
    this.beat = setInterval(() => {
      if (!this.step(1)) this.pause();
    }, BEAT);
    if (!this.step(1)) this.pause();
  }

  pause() {
    clearInterval(this.beat);
    this.beat = undefined;
    this.playButton.textContent = "▶";
    this.playButton.setAttribute("aria-label", "play (space)");
  }
}

// -- the minimap --------------------------------------------------------------------------------------------
//
// The whole run in a strip beside the diagram: where much happens, ERR_DEPs, partitions and deaths, and what is in sight.
//
// It is a scroll bar that says what is where. With the keyboard, the slider and the search do what a click on it does.

// Pixels from the left edge: where the bands of partitions end, and where the other columns begin.
const BANDS = 9;
const MANY = 12;
const DEATHS = 31;
const MISSED = 38;

export class Minimap {
  constructor(place, diagram) {
    this.diagram = diagram;
    this.canvas = element("canvas");
    this.window = element("div", { class: "window" });
    this.place = place;
    place.append(this.canvas, this.window);
    const go = ({ clientY, buttons, type }) => {
      if (type === "pointermove" && !buttons) return;
      const { top, height } = place.getBoundingClientRect();
      const { scroller, layout } = this.diagram;
      scroller.scrollTop = ((clientY - top) / height) * layout.height - this.diagram.room / 2;
    };
    place.addEventListener("pointerdown", (pointer) => {
      place.setPointerCapture(pointer.pointerId);
      go(pointer);
    });
    place.addEventListener("pointermove", go);
    matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => this.draw());
  }

  /** Draw all of it; to be called when places have changed. */
  draw() {
    const { layout, run } = this.diagram;
    const { clientWidth: width, clientHeight: height } = this.place;
    if (!width || !height) return;
    this.canvas.width = width;
    this.canvas.height = height;
    const pen = this.canvas.getContext("2d");
    const style = getComputedStyle(this.place);
    const colour = (name) => style.getPropertyValue(`--${name}`).trim();
    const at = (number) => Math.min(height - 1, Math.floor((layout.y[number] / layout.height) * height));
    run.partitions.forEach(([event, components], index) => {
      if (components.length < 2) return;
      const next = run.partitions[index + 1];
      const [begin, end] = [at(event), next ? at(next[0]) : height];
      run.colours[index].forEach((number, part) => {
        pen.fillStyle = COLOURS[number % COLOURS.length];
        const each = BANDS / components.length;
        pen.fillRect(part * each, begin, Math.max(1, each), Math.max(1, end - begin));
      });
    });
    const [many, missed, deaths] = [0, 1, 2].map(() => new Uint32Array(height));
    for (const number of layout.marks) {
      const event = run.events[number];
      const look = run.lookOf(event);
      if (look === "dependency" || look === "error") missed[at(number)]++;
      else if (look === "killed") deaths[at(number)]++;
      else if (event.operation !== null) many[at(number)]++;
    }
    this.strip(pen, many, colour("put"), MANY, DEATHS - 2, 1);
    this.strip(pen, deaths, colour("ink"), DEATHS, MISSED - 2, 2);
    this.strip(pen, missed, colour("dependency"), MISSED, width, 2);
    this.move();
  }

  /** Draw how often something happens, as lines of *thick* pixels: the longer, the more often. */
  strip(pen, rows, colour, left, right, thick) {
    const most = Math.max(1, d3.max(rows) ?? 1);
    pen.fillStyle = colour;
    rows.forEach((number, row) => {
      if (number) pen.fillRect(left, row, Math.max(3, ((right - left) * number) / most), thick);
    });
  }

  /** Show what is in sight. */
  move() {
    const { layout, scroller, room } = this.diagram;
    const share = (pixels) => `${Math.min(100, (100 * pixels) / Math.max(1, layout.height))}%`;
    this.window.style.top = share(scroller.scrollTop);
    this.window.style.height = `max(6px, ${share(room)})`;
  }
}

// -- what every server holds at the moment that is looked at ---------------------------------------------------

const MOST_KEYS = 100; // in the table
const FEW_KEYS = 3; // are all shown; of more, those that the chosen event is about, and the others on demand

export class Stores {
  constructor(run, place, choose) {
    this.run = run;
    this.place = place;
    this.choose = choose;
    this.hidden = new Set();
    this.key = "";
    this.about = new Set(); // writes that the chosen event is about
    this.isOpen = false; // whether all keys are shown
  }

  /** Show the stores of all servers once an event has happened. */
  show(number) {
    const { run } = this;
    const stores = run.storesAt(number);
    const running = run.runningAt(number);
    const servers = run.servers.filter((server) => !this.hidden.has(server));
    const all = [...new Set([...stores.values()].flatMap((store) => [...store.keys()]))]
      .filter((key) => !this.key || key === this.key)
      .sort();
    if (!all.length) {
      this.place.replaceChildren(element("p", {}, "Nothing has been written yet."));
      return;
    }
    const heads = servers.map((server) => {
      const down = running.has(server) ? "" : " (down)";
      return element("th", { scope: "col", class: down ? "dead" : null }, `${run.processes[server]}${down}`);
    });
    // The keys of what was chosen come first: of many, they would be out of sight.
    const about = new Set([...this.about].map((write) => run.writes[write].key));
    const first = all.filter((key) => about.has(key));
    const others = all.filter((key) => !about.has(key));
    const isFolded = all.length > FEW_KEYS && !this.isOpen;
    const shown = isFolded ? (first.length ? first : others.slice(0, FEW_KEYS)) : [...first, ...others];
    const rows = shown.slice(0, MOST_KEYS).map((key) => {
      const held = servers.map((server) => stores.get(server).get(key));
      const known = [...stores.values()].map((store) => store.get(key)).filter((write) => write !== undefined);
      const newest = d3.greatest(known, (write) => run.writes[write].timestamp);
      const cells = held.map((write, index) => this.cell(write, newest, servers[index], running.has(servers[index])));
      return element("tr", {}, element("th", { scope: "row", title: key }, key), cells);
    });
    const toggle = () => {
      this.isOpen = !this.isOpen;
      this.show(number);
      this.place.querySelector(".fold").focus();
    };
    const left = isFolded ? `${count(all.length - shown.length, "other key")}` : "fewer keys";
    const more = [
      all.length > FEW_KEYS && (shown.length < all.length || this.isOpen)
        ? element("button", { class: "link fold", "aria-expanded": String(!isFolded), onclick: toggle }, left)
        : null,
      shown.length > MOST_KEYS ? element("p", {}, `${count(shown.length - MOST_KEYS, "key")} more: choose one`) : null,
    ].filter(Boolean);
    const head = element("thead", {}, element("tr", {}, element("th", { scope: "col" }, "key"), heads));
    this.place.replaceChildren(
      element("table", { style: `--columns: ${servers.length + 1}` }, head, element("tbody", {}, rows)),
      ...more,
    );
  }

  cell(write, newest, server, running) {
    const classes = [
      running ? "" : "dead",
      write === newest ? "" : "behind",
      write === undefined ? "none" : "",
      this.about.has(write) ? "about" : "",
    ];
    const attributes = { class: classes.join(" ").trim() || null };
    if (write === undefined) return element("td", attributes, "—");
    const { value, arrivals } = this.run.writes[write];
    const came = arrivals.find((arrival) => arrival.server === server) ?? arrivals[0];
    const text = shorten(value, 40);
    const old = write === newest ? "" : element("span", { class: "unseen" }, " (older)");
    if (!came) return element("td", { ...attributes, title: value }, text, old);
    return element(
      "td",
      attributes,
      element("button", { class: "cell", title: value, onclick: () => this.choose(came.event) }, text, old),
    );
  }
}

// -- keys ---------------------------------------------------------------------------------------------------

const STEPS = { ArrowDown: 1, ArrowRight: 1, j: 1, ArrowUp: -1, ArrowLeft: -1, k: -1 };

function search() {
  byId("menu").open = true;
  byId("search").focus();
}

/** The keys work whatever has the focus, unless it is a field for text. */
export function listenToKeys(view, onescape) {
  document.addEventListener("keydown", (press) => {
    if (press.ctrlKey || press.metaKey || press.altKey) return;
    const { target, key } = press;
    if (key === "Escape") onescape();
    if (target.closest("input:not([type=range]):not([type=checkbox])")) return;
    if (key === " " && target.closest("button, summary, input")) return;
    if (key in STEPS) view.step(STEPS[key]);
    else if (key === "n" || key === "p") view.stepLine(key === "n" ? 1 : -1);
    else if (key === "Home" || key === "End") view.stepToEnd(key === "End");
    else if (key === " ") view.toggle();
    else if (key === "/") search();
    else return;
    if (key !== " ") view.pause();
    press.preventDefault();
  });
}
