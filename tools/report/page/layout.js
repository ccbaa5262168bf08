// Computes the geometry of the diagram: which events get a mark, the positions of lanes, events and labels, and zoom.
//
// Nothing here draws. All y coordinates refer to the whole diagram, which may be millions of pixels tall.

import { COMMAND, count, fitLabel, HEADING, PLAIN, pixels } from "./elements.js";
import { KINDS } from "./run.js";

export const ROW = 24; // pixels between two events on the "order" axis
export const HEAD = 46;
const MIN_COLUMN = 6; // lets a hundred columns fit; any more scroll
const LEFT = 84; // the x of the master's lane, to the right of the time labels
const MAX_COLUMN = 260;
const NUMBER_COLUMN = 60; // the width of the master's column when its labels are only line numbers
const SLIM_COLUMN = 20; // in narrower columns, partition bands have no gap between them
const BAND = 44; // half of the widest band of a partition
const COMMAND_COLUMN = 170; // a column this wide fits whole commands
const ARROW_END = 0.45; // the height, in rows, of an event that is only the end of an arrow
const LAST_COLUMN = 1.4; // the last column is wider by this factor, because its labels cannot overflow

export const ZOOM_STEP = 1.6; // zoom factor of the + and − buttons
export const ZOOM_WHEEL = 400; // pixels of wheel movement that zoom by a factor of e
export const ZOOM_IN_STEP = 4; // zoom factor that is applied repeatedly until events are drawn individually
const MAX_ROWS_APART = 4; // rows between two events (the median, in real time) at maximum zoom
const MAX_HEIGHT = 8e6; // pixels; browsers cannot handle much taller elements

const ALWAYS = ["killed", "started", "linked", "unlinked", "stable", "error", "warning"];

/** The filter in KINDS that hides each kind of event. */
const FILTERS = new Map([
  ["operated", "operations"],
  ["executed", "operations"],
  ["undone", "operations"],
  ["discarded", "operations"],
  ["learnt", "exchanges"],
  ["linked", "links"],
  ["unlinked", "links"],
]);

export class Layout {
  constructor(run) {
    this.run = run;
    this.axis = "order";
    this.zoom = 1;
    this.fitting = false; // whether the whole run must fit, however narrow the columns become
    this.shown = Object.fromEntries(Object.entries(KINDS).map(([kind, [, first]]) => [kind, first]));
    this.key = "";
    this.hidden = new Set();
    this.view = "diagram";
    this.alone = false; // whether there is no script panel, so that labels must show whole commands
  }

  /** Returns whether an event gets a mark under the current filters, and in the quiz. */
  isShown(event) {
    if (this.hidden.has(event.process) || !this.run.isRevealed(event.number)) return false;
    if (this.key && !ALWAYS.includes(event.kind)) {
      const keys = this.run.keysOf(event);
      if (keys.length ? !keys.includes(this.key) : ["put", "get"].includes(event.command_name)) return false;
    }
    const filter = FILTERS.get(event.kind);
    return filter ? this.shown[filter] : event.kind === "command" || ALWAYS.includes(event.kind);
  }

  isMessageShown(message) {
    if (!this.run.isRevealed(message.received)) return false;
    const kind = this.run.kindOfMessage(message);
    if (!this.shown[kind] || this.run.endsOf(message).some((process) => this.hidden.has(process))) return false;
    return !this.key || !["operations", "exchanges"].includes(kind) || this.run.keysOf(message).includes(this.key);
  }

  isLossShown(loss) {
    const { event, sender, receiver } = loss;
    if (!this.run.isRevealed(event)) return false;
    return this.shown[this.run.kindOfLoss(loss)] && !this.hidden.has(sender) && !this.hidden.has(receiver);
  }

  /** Returns the processes that have a lane. */
  lanes() {
    const lanes = d3.range(this.run.processes.length).filter((process) => !this.hidden.has(process));
    return this.view === "bars" ? lanes.filter((process) => this.run.kindOf[process] !== "server") : lanes;
  }

  /** Computes the position of every event for a viewport of this size. */
  measure(width, height) {
    const { run } = this;
    this.placeLanes(width);
    this.marks = [];
    this.arrows = run.messages.filter((message) => this.isMessageShown(message));
    const weights = new Float64Array(run.events.length);
    for (const { departed, received } of this.arrows) {
      weights[departed] = ARROW_END;
      weights[received] = ARROW_END;
    }
    this.losses = run.losses.filter((loss) => this.isLossShown(loss));
    for (const { event } of this.losses) weights[event] = ARROW_END;
    for (const event of run.events) {
      if (!this.isShown(event)) continue;
      this.marks.push(event.number);
      weights[event.number] = 1;
    }
    // On the "order" axis, an event is centred in its row. One without a mark or arrow takes no space.
    let [rows, before] = [0, 0];
    const positions = new Float64Array(run.events.length);
    run.events.forEach(({ time }, number) => {
      rows += (weights[number] + before) / 2;
      before = weights[number];
      positions[number] = this.axis === "time" ? time : rows;
    });
    const scale = this.scale(positions, height);
    this.y = positions.map((place) => ROW + place * scale);
    this.height = (this.y.at(-1) ?? 0) + 2 * ROW;
  }

  placeLanes(width) {
    const lanes = this.lanes();
    const isMaster = (lane) => this.run.kindOf[lane] === "master";
    const columns = (lane) => (lane === lanes.at(-1) ? LAST_COLUMN : 1);
    const others = lanes.filter((lane) => !isMaster(lane));
    const even = (master) => (width - LEFT - master) / Math.max(1, d3.sum(others, columns));
    this.showsCommands = this.alone || !others.length || even(COMMAND_COLUMN) >= COMMAND_COLUMN;
    this.master = this.alone ? MAX_COLUMN : this.showsCommands ? COMMAND_COLUMN : NUMBER_COLUMN;
    this.gap = Math.min(
      MAX_COLUMN,
      Math.max(this.fitting ? 0 : MIN_COLUMN, even(lanes.some(isMaster) ? this.master : 0)),
    );
    this.half = Math.min(this.gap / 2 - (this.gap < SLIM_COLUMN ? 0 : 3), BAND); // of a band
    this.x = new Map();
    let x = LEFT;
    for (const lane of lanes) {
      this.x.set(lane, x);
      x += isMaster(lane) ? this.master : columns(lane) * this.gap;
    }
    this.width = Math.max(width, x);
  }

  /** Clamps the zoom to its limits, and returns the pixels per row or microsecond. */
  scale(positions, height) {
    const time = this.axis === "time";
    const space = Math.max(1, height - HEAD - 2 - 3 * ROW);
    const all = space / Math.max(1, positions.at(-1) ?? 1);
    const unit = time ? all : ROW; // at a zoom of 1
    const gaps = () => d3.pairs(this.marks, (one, next) => positions[next] - positions[one]).filter((gap) => gap > 0);
    const limit = MAX_HEIGHT / Math.max(1, positions.at(-1) ?? 1);
    const near = Math.min(time ? (MAX_ROWS_APART * ROW) / (d3.median(gaps()) ?? 0) : MAX_ROWS_APART * ROW, limit);
    const fit = Math.min(all, near);
    const wanted = Math.max(Math.min(fit, unit), Math.min(Math.max(near, Math.min(unit, limit)), this.zoom * unit));
    this.zoom = (this.fitting ? fit : wanted) / unit;
    return this.zoom * unit;
  }

  /** Returns the width of the column to the right of a lane. */
  column(lane) {
    return this.run.kindOf[lane] === "master" ? this.master : this.gap;
  }

  /** Returns the drawn events in the half-open range [from, to). */
  marksBetween(from, to) {
    return this.marks.slice(d3.bisectLeft(this.marks, from), d3.bisectLeft(this.marks, to));
  }

  /** Returns the index, in `marks`, of the last drawn event at or before this one. */
  positionOf(number) {
    return Math.max(0, d3.bisectRight(this.marks, number) - 1);
  }

  /** Returns the drawn event that is nearest to a time. */
  nearest(time) {
    return d3.least(this.marks, (number) => Math.abs(this.run.events[number].time - time));
  }

  /** Returns the next drawn event of the process that received a message. */
  nextMark(number) {
    const { process } = this.run.events[number];
    for (let index = d3.bisectLeft(this.marks, number); index < this.marks.length; index++) {
      if (this.run.events[this.marks[index]].process === process) return this.marks[index];
    }
    return number;
  }

  place(number) {
    return [this.x.get(this.run.events[number].process), this.y[number]];
  }

  /** Returns whether a message's arrow is at least partly between two y coordinates. */
  crosses({ departed, received }, top, bottom) {
    return this.y[received] >= top && this.y[departed] <= bottom;
  }

  /** Returns the points at which a message's arrow starts and ends. */
  ends({ sent, departed, received }) {
    return [[this.place(sent)[0], this.y[departed]], this.place(received)];
  }
}

/** Returns a scroll offset that shows *target* with margins around it, and *others* too if they fit. */
export function scrolled(now, size, target, others, before, after) {
  let [low, high] = d3.extent([target, ...others]);
  if (high - low > size - before - after) {
    low = target;
    high = target;
  }
  const visible = low >= now + before && high <= now + size - after;
  return visible ? now : Math.max(0, (low + high - size) / 2);
}

/** Returns the lane headings: full names if they fit, or else ids under "clients" and "servers". */
export function headings(run, layout) {
  const lanes = [...layout.x].map(([lane, x]) => ({ name: run.processes[lane], kind: run.kindOf[lane], x }));
  const fits = ({ name }) => pixels(name, HEADING) <= layout.gap - 6;
  let end = -Infinity; // of the last number
  return [...d3.group(lanes, ({ kind }) => kind)].flatMap(([kind, group]) => {
    if (kind === "master" || group.every(fits)) return group.map((one) => ({ ...one, y: 28, text: one.name }));
    const texts = [{ name: count(group.length, kind), text: `${kind}s`, x: d3.mean(group, ({ x }) => x), y: 19 }];
    for (const one of group) {
      const text = one.name.split(" ")[1];
      const half = pixels(text, HEADING) / 2;
      if (one.x - half < end + 5) continue;
      end = one.x + half;
      texts.push({ ...one, text, y: 37 });
    }
    return texts;
  });
}

const LABEL_OFFSET = 12; // pixels from a mark to its label
export const TIMES = 58; // pixels reserved for the time labels
export const LINE = 13; // labels that are closer than this would touch
const LABEL = 190; // maximum label width; a label may overflow into an empty neighbouring column
const CONFLICT_LABELS = { conflict: " → conflict", resolved: " → resolved" };

/** Places labels in order of importance, so that none covers a mark, another label, or one of the *texts*, which are
 *  {from, to, y}. */
export function placeLabels(layout, marks, texts) {
  const placed = d3.group(texts, ({ y }) => Math.floor(y / LINE)); // the labels in each band of height LINE
  const ranked = marks.map((mark, index) => ({ index, mark })).sort((one, other) => other.mark.rank - one.mark.rank);
  for (const { index, mark } of ranked) {
    const { event, x, y, markStyle, wantsLabel } = mark;
    if (!wantsLabel) continue;
    const clock = event.new_clock && `, now ${event.new_clock}`;
    const maxWidth = Math.max(LABEL, layout.column(event.process)) + pixels(clock, PLAIN);
    const spaces = freeSpace(layout, marks, index, placed).map((space) => Math.min(maxWidth, space) - LABEL_OFFSET - 8);
    const isNumber = markStyle === "command" && !layout.showsCommands && event.line;
    const text = isNumber ? String(event.line) : event.text + (CONFLICT_LABELS[markStyle] ?? "");
    mark.font = markStyle === "command" ? COMMAND : PLAIN;
    const clocked = `${text}${clock}`;
    const whole = pixels(clocked, mark.font) <= Math.max(...spaces) ? clocked : text;
    const isRight = spaces[1] >= spaces[0] || pixels(whole, mark.font) <= spaces[1];
    mark.label = fitLabel(whole, spaces[isRight ? 1 : 0], mark.font);
    if (!mark.label) continue;
    const width = pixels(mark.label, mark.font);
    mark.from = isRight ? x + LABEL_OFFSET : x - LABEL_OFFSET - width;
    mark.to = mark.from + width;
    const band = Math.floor(y / LINE);
    placed.set(band, [...(placed.get(band) ?? []), { from: mark.from, to: mark.to, y }]);
  }
}

/** Returns how many pixels are free to the left and to the right of a mark, up to the next mark or label. */
function freeSpace(layout, marks, index, placed) {
  const { x, y } = marks[index];
  const bands = [-1, 0, 1].flatMap((step) => placed.get(Math.floor(y / LINE) + step) ?? []);
  const near = bands.filter((one) => Math.abs(one.y - y) < LINE);
  for (const step of [-1, 1]) {
    for (let at = index + step; at in marks && Math.abs(marks[at].y - y) < LINE; at += step) {
      if (marks[at].x !== x) near.push({ from: marks[at].x, to: marks[at].x });
    }
  }
  const left = d3.max(near, ({ from, to }) => (from < x ? Math.min(to, x) : TIMES)) ?? TIMES;
  const right = d3.min(near, ({ from, to }) => (to > x ? Math.max(from, x) : layout.width)) ?? layout.width;
  return [x - left, right - x];
}
