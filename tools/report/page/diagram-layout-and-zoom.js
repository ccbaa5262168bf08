// Where everything in the diagram is: which events get a mark, the x of each process, the y of each event, the room
// of each label; and the steps and limits of the zoom.
//
// Nothing here draws. All heights are those of the whole diagram, which may be millions of pixels high.

import { COMMAND, count, fitted, HEADING, lineOf, PLAIN, pixels } from "./elements.js";
import { KINDS } from "./unpack-and-index.js";

export const ROW = 24; // pixels between two events, in order
export const HEAD = 46;
const NARROW = 6; // columns are not narrower than this, so that a hundred are in sight; one scrolls to the others
const LEFT = 84; // where the lane of the master is, beside the times
const WIDE = 260;
const NUMBER = 60; // pixels for the master, whose labels are the numbers of lines, as in the script beside it
const SLIM = 20; // the bands of a partition have no room between them in columns that are not so wide
const BAND = 44; // half of the widest band of a partition
const ROOMY = 170; // a column so wide leaves room for whole commands
const ARROW_END = 0.45; // rows that an event takes which is only the end of an arrow
const LAST = 1.4; // columns: the labels of the last lane have no room beyond it

export const ZOOM_STEP = 1.6; // times, for a click on + or −
export const ZOOM_WHEEL = 400; // pixels that the wheel turns to zoom e times
export const NEARER = 4; // times, until events can be told apart
const NEAR = 4; // rows between two events at the largest zoom; in real time, between half of them
const TALLEST = 8e6; // pixels, which is what browsers can bear

const ALWAYS = ["killed", "started", "linked", "unlinked", "stable", "error", "warning"];

export class Layout {
  constructor(run) {
    this.run = run;
    this.axis = "order";
    this.zoom = 1;
    this.fitting = false; // whether all columns have to be in sight, however narrow they become
    this.shown = Object.fromEntries(Object.entries(KINDS).map(([kind, [, first]]) => [kind, first]));
    this.key = "";
    this.hidden = new Set();
    this.view = "diagram";
    this.alone = false; // whether no script stands beside the diagram, so that it needs whole commands
  }

  /** Whether the event gets a mark, with the filters as they are. */
  isShown(event) {
    if (this.hidden.has(event.process)) return false;
    if (this.key && !ALWAYS.includes(event.kind)) {
      const keys = this.run.keysOf(event);
      if (keys.length ? !keys.includes(this.key) : /^(put|get) /.test(event.text)) return false;
    }
    switch (event.kind) {
      case "operated":
      case "executed":
      case "undone":
        return this.shown.operations;
      case "learnt":
        return this.shown.exchanges;
      case "linked":
      case "unlinked":
        return this.shown.links;
      case "command":
      case "started":
      case "killed":
      case "stable":
      case "error":
      case "warning":
        return true;
      default:
        return false;
    }
  }

  isMessageShown(message) {
    const kind = this.run.kindOfMessage(message);
    if (!this.shown[kind] || this.run.endsOf(message).some((process) => this.hidden.has(process))) return false;
    return !this.key || !["operations", "exchanges"].includes(kind) || this.run.keysOf(message).includes(this.key);
  }

  isLossShown(loss) {
    const { sender, receiver } = loss;
    return this.shown[this.run.kindOfLoss(loss)] && !this.hidden.has(sender) && !this.hidden.has(receiver);
  }

  /** Returns the processes that have a lane. */
  lanes() {
    const lanes = d3.range(this.run.processes.length).filter((process) => !this.hidden.has(process));
    return this.view === "bars" ? lanes.filter((process) => this.run.kindOf[process] !== "server") : lanes;
  }

  /** Give every event its place, in a window of this size. */
  measure(width, height) {
    const { run } = this;
    this.placeLanes(width);
    this.marks = [];
    this.arrows = run.messages.filter((message) => this.isMessageShown(message));
    const weights = new Float64Array(run.events.length);
    for (const { sent, received } of this.arrows) {
      weights[sent] = ARROW_END;
      weights[received] = ARROW_END;
    }
    this.losses = run.losses.filter((loss) => this.isLossShown(loss));
    for (const { event } of this.losses) weights[event] = ARROW_END;
    for (const event of run.events) {
      if (!this.isShown(event)) continue;
      this.marks.push(event.number);
      weights[event.number] = 1;
    }
    // In order, an event stands in the middle of its room; one without mark or arrow takes none.
    let [rows, before] = [0, 0];
    const places = new Float64Array(run.events.length);
    run.events.forEach(({ time }, number) => {
      rows += (weights[number] + before) / 2;
      before = weights[number];
      places[number] = this.axis === "time" ? time : rows;
    });
    const scale = this.scale(places, height);
    this.y = places.map((place) => ROW + place * scale);
    this.height = (this.y.at(-1) ?? 0) + 2 * ROW;
  }

  placeLanes(width) {
    const lanes = this.lanes();
    const isMaster = (lane) => this.run.kindOf[lane] === "master";
    const columns = (lane) => (lane === lanes.at(-1) ? LAST : 1);
    const others = lanes.filter((lane) => !isMaster(lane));
    const even = (master) => (width - LEFT - master) / Math.max(1, d3.sum(others, columns));
    this.tellsCommands = this.alone || !others.length || even(ROOMY) >= ROOMY;
    this.master = this.alone ? WIDE : this.tellsCommands ? ROOMY : NUMBER;
    this.gap = Math.min(WIDE, Math.max(this.fitting ? 0 : NARROW, even(lanes.some(isMaster) ? this.master : 0)));
    this.half = Math.min(this.gap / 2 - (this.gap < SLIM ? 0 : 3), BAND); // of a band
    this.x = new Map();
    let x = LEFT;
    for (const lane of lanes) {
      this.x.set(lane, x);
      x += isMaster(lane) ? this.master : columns(lane) * this.gap;
    }
    this.width = Math.max(width, x);
  }

  /** Returns the pixels for each row or microsecond. The zoom is kept within its limits: from all at once to few. */
  scale(places, height) {
    const time = this.axis === "time";
    const room = Math.max(1, height - HEAD - 2 - 3 * ROW);
    const all = room / Math.max(1, places.at(-1) ?? 1);
    const unit = time ? all : ROW; // at a zoom of 1
    const gaps = () => d3.pairs(this.marks, (one, next) => places[next] - places[one]).filter((gap) => gap > 0);
    const limit = TALLEST / Math.max(1, places.at(-1) ?? 1);
    const near = Math.min(time ? (NEAR * ROW) / (d3.median(gaps()) ?? 0) : NEAR * ROW, limit);
    const fit = Math.min(all, near);
    const wanted = Math.max(Math.min(fit, unit), Math.min(Math.max(near, Math.min(unit, limit)), this.zoom * unit));
    this.zoom = (this.fitting ? fit : wanted) / unit;
    return this.zoom * unit;
  }

  /** Returns the pixels to the right of a lane that are its own. */
  column(lane) {
    return this.run.kindOf[lane] === "master" ? this.master : this.gap;
  }

  /** Returns the events that are drawn from one up to another, which is left out. */
  marksBetween(from, to) {
    return this.marks.slice(d3.bisectLeft(this.marks, from), d3.bisectLeft(this.marks, to));
  }

  /** Returns the position, among the events that are drawn, of the last one up to this. */
  positionOf(number) {
    return Math.max(0, d3.bisectRight(this.marks, number) - 1);
  }

  /** Returns the event that is nearest to a time, of those that are drawn. */
  nearest(time) {
    return d3.least(this.marks, (number) => Math.abs(this.run.events[number].time - time));
  }

  /** Returns the mark for what a message brought: the next mark of its receiver. */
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
}

/** Returns where to scroll to, so that a place is in sight with room around it, and the others too if that is possible. */
export function scrolled(now, size, place, others, before, behind) {
  let [low, high] = d3.extent([place, ...others]);
  if (high - low > size - before - behind) {
    low = place;
    high = place;
  }
  const inSight = low >= now + before && high <= now + size - behind;
  return inSight ? now : Math.max(0, (low + high - size) / 2);
}

/** Returns the headings of the lanes: names, or, where these have no room, numbers below "clients" and "servers". */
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

// -- labels -------------------------------------------------------------------------------------------------

const BESIDE = 12; // pixels from a mark to its label
export const TIMES = 58; // pixels at the left edge, which the times have for themselves
export const LINE = 13; // labels that are closer than this would touch
const LABEL = 190; // pixels that a label may take to the right of its mark, also beyond its column if nothing is there

/** Give the marks their labels, so that no label covers another or a mark: what matters comes first. */
export function placeLabels(layout, marks) {
  const placed = [];
  const ranked = marks.map((mark, index) => ({ index, mark })).sort((one, other) => other.mark.rank - one.mark.rank);
  for (const { index, mark } of ranked) {
    const { event, x, y, look, telling } = mark;
    if (!telling) continue;
    const most = Math.max(LABEL, layout.column(event.process));
    const rooms = around(layout, marks, index, placed).map((room) => Math.min(most, room) - BESIDE - 8);
    const isNumber = look === "command" && !layout.tellsCommands && event.where;
    const text = isNumber ? lineOf(event.where).replace("line ", "") : event.text;
    mark.font = look === "command" ? COMMAND : PLAIN;
    const isRight = rooms[1] >= rooms[0] || pixels(text, mark.font) <= rooms[1];
    mark.label = fitted(text, rooms[isRight ? 1 : 0], mark.font);
    if (!mark.label) continue;
    const width = pixels(mark.label, mark.font);
    mark.from = isRight ? x + BESIDE : x - BESIDE - width;
    mark.to = mark.from + width;
    placed.push({ from: mark.from, to: mark.to, y });
  }
}

/** Returns how many pixels are free to the left and to the right of a mark, up to the next mark or label. */
function around(layout, marks, index, placed) {
  const { x, y } = marks[index];
  const near = placed.filter((one) => Math.abs(one.y - y) < LINE);
  for (const step of [-1, 1]) {
    for (let at = index + step; at in marks && Math.abs(marks[at].y - y) < LINE; at += step) {
      if (marks[at].x !== x) near.push({ from: marks[at].x, to: marks[at].x });
    }
  }
  const left = d3.max(near, ({ from, to }) => (from < x ? Math.min(to, x) : TIMES)) ?? TIMES;
  const right = d3.min(near, ({ from, to }) => (to > x ? Math.max(from, x) : layout.width)) ?? layout.width;
  return [x - left, right - x];
}
