// The space-time diagram: a vertical line per process, time running downwards, and an arrow per message.
//
// Only the visible part is drawn, and elements that fall on the same pixels are drawn once. The cost therefore depends
// on the size of the window, not of the run. layout.js computes the positions.

import { drawAggregates, isCrowded } from "./aggregates.js";
import { drawArrows, drawFollowed, drawLosses, drawMissing } from "./arrows.js";
import { drawBars } from "./bars.js";
import { count, duration, joinData, PLAIN, pixels, plate, writeLabels } from "./elements.js";
import { HEAD, headings, Layout, LINE, placeLabels, ROW, scrolled, TIMES, ZOOM_IN_STEP } from "./layout.js";
import { describeEvent, showTip } from "./tooltip.js";

const EDGE = 5; // pixels: the edge of a band
const TIME_LABEL_GAP = 44; // pixels between two times at the left edge

/** The colours of partitions. */
export const COLOURS = d3.schemeTableau10;

const SHAPES = {
  command: [d3.symbolSquare, 42],
  error: [d3.symbolSquare, 78],
  warning: [d3.symbolSquare, 78],
  learnt: [d3.symbolDiamond, 88],
  started: [d3.symbolTriangle, 70],
  killed: [d3.symbolTimes, 110],
  other: [d3.symbolCircle, 18],
};
const OUTLINES = {
  conflict: "m0 0l-4.5 -6.5l-4.5 6.5l4.5 6.5l9 -13l4.5 6.5l-4.5 6.5z", // two diamonds
  resolved: "m0 -2l4.5 -4.5l2 2l-5 5v6h-3v-6l-5 -5l2 -2z", // a Y: two branches join
};

/** Returns the outline of a mark. */
export function shapeOf(markStyle) {
  const [shape, size] = SHAPES[markStyle] ?? [d3.symbolCircle, 78];
  return OUTLINES[markStyle] ?? d3.symbol(shape, size)();
}

export class Diagram {
  constructor(run, scroller, heads, canvas) {
    this.run = run;
    this.scroller = scroller;
    this.heads = d3.select(heads);
    this.canvas = d3.select(canvas);
    const draw = (container) => container.append("svg").attr("class", "diagram").attr("aria-hidden", "true");
    this.clock = draw(this.canvas.append("div").attr("class", "clock"));
    this.svg = draw(this.canvas);
    this.layout = new Layout(run);
    this.selected = null; // an event
    this.followed = new Set(); // writes
    this.onselect = () => {};
    this.ondraw = () => {};
    this.onlayout = () => {};
    scroller.addEventListener("scroll", () => this.drawSoon(), { passive: true });
    new ResizeObserver(() => {
      if (this.measured !== this.size()) this.resize();
    }).observe(scroller);
  }

  /** Recomputes the layout and redraws. Call this after a change of filters, axis, zoom or window size. */
  layOut() {
    const { layout } = this;
    this.measured = this.size();
    layout.measure(this.scroller.clientWidth, this.scroller.clientHeight);
    this.canvas.style("height", `${layout.height}px`).style("width", `${layout.width}px`);
    this.drawHeads(joinData(this.heads, "svg", [0]));
    this.onlayout();
    this.draw();
  }

  /** Adapts to a new size, which rescales the time axis, and keeps the anchor in place. */
  resize() {
    const { layout, scroller } = this;
    const top = scroller.scrollTop;
    const anchor = top ? this.anchor() : undefined;
    const before = layout.y?.[anchor];
    this.layOut();
    if (anchor !== undefined) scroller.scrollTop = top + layout.y[anchor] - before;
  }

  size() {
    return `${this.scroller.clientWidth} ${this.scroller.clientHeight}`;
  }

  /** The height of the viewport below the headings. */
  get viewportHeight() {
    return this.scroller.clientHeight - HEAD;
  }

  // -- zooming and scrolling ----------------------------------------------------------------------------

  /** Zooms by a factor, keeping the point at viewport offset *at* fixed. */
  zoomBy(factor, at = this.middle()) {
    const { layout } = this;
    const [before, y] = [layout.zoom, this.scroller.scrollTop + at];
    layout.fitting = false;
    layout.zoom *= factor;
    this.layOut();
    this.scroller.scrollTop = ROW + (y - ROW) * (layout.zoom / before) - at;
    this.draw();
  }

  /** Zooms in until the events around this one are drawn individually. */
  zoomInto(number) {
    const { layout } = this;
    layout.fitting = false;
    if (layout.axis === "order") layout.zoom = 1;
    for (let zoom = 0; zoom !== layout.zoom; ) {
      zoom = layout.zoom;
      this.layOut();
      this.goTo(number);
      if (this.crowded) layout.zoom *= ZOOM_IN_STEP;
    }
  }

  /** Returns the event that stays in place when the scale changes: the selected one if visible, or the most central. */
  anchor() {
    const { layout, viewportHeight } = this;
    const top = this.scroller.scrollTop;
    const offset = layout.y[this.selected] - top;
    if (offset >= 0 && offset <= viewportHeight) return this.selected;
    return d3.least(layout.marks, (number) => Math.abs(layout.y[number] - top - viewportHeight / 2));
  }

  /** Returns the anchor's offset in the viewport. */
  middle() {
    const anchor = this.anchor();
    return anchor === undefined ? this.viewportHeight / 2 : this.layout.y[anchor] - this.scroller.scrollTop;
  }

  /** Fits the whole run into the viewport. */
  fit() {
    this.layout.fitting = true;
    this.layOut();
    this.scroller.scrollTop = 0;
  }

  /** Changes some *settings* of the layout, such as its axis or view, and keeps the selected event in sight. */
  display(settings) {
    Object.assign(this.layout, settings);
    this.layOut();
    if (this.selected !== null) this.goTo(this.selected);
  }

  /** Scrolls to an event and, if they fit, to the rest of its operation and the servers involved. */
  goTo(number) {
    const { run, layout, scroller } = this;
    const { process, operation } = run.events[number];
    const { command = null, event: answer = null, asked: every = [] } = run.operations[operation] ?? {};
    const asked = every.filter(({ server }) => layout.x.has(server));
    const others = [command, ...asked.map(({ event }) => event), answer].filter((event) => event !== null);
    const ys = others.map((event) => layout.y[event]);
    scroller.scrollTop = scrolled(scroller.scrollTop, this.viewportHeight, layout.y[number], ys, 40, 60);
    const x = layout.x.get(process);
    const xs = asked.map(({ server }) => layout.x.get(server));
    if (x !== undefined) scroller.scrollLeft = scrolled(scroller.scrollLeft, scroller.clientWidth, x, xs, TIMES, 0);
    this.draw();
  }

  /** Returns the last drawn event above the bottom of the viewport, or else the first one. */
  lastVisible() {
    const { marks, y } = this.layout;
    return marks[
      Math.max(0, d3.bisector((number) => y[number]).right(marks, this.scroller.scrollTop + this.viewportHeight) - 1)
    ];
  }

  // -- drawing --------------------------------------------------------------------------------------------

  drawSoon() {
    this.due ??= requestAnimationFrame(() => {
      this.due = undefined;
      this.draw();
    });
  }

  draw() {
    if (!this.layout.y) return;
    const { width, height } = this.layout;
    const top = Math.max(0, this.scroller.scrollTop - 100);
    const bottom = Math.min(height, this.scroller.scrollTop + this.scroller.clientHeight + 100);
    for (const [svg, wide] of [
      [this.svg, width],
      [this.clock, TIMES],
    ]) {
      svg
        .attr("width", wide)
        .attr("height", Math.max(0, bottom - top))
        .style("top", `${top}px`)
        .attr("viewBox", `0 ${top} ${wide} ${Math.max(1, bottom - top)}`);
    }
    this.drawInto(this.svg, top, bottom);
    this.ondraw();
  }

  drawHeads(svg) {
    const { layout, run } = this;
    svg.attr("class", "diagram").attr("width", layout.width).attr("height", HEAD);
    joinData(svg, "text", headings(run, layout))
      .attr("class", "head")
      .attr("x", ({ x }) => x)
      .attr("y", ({ y }) => y)
      .text(({ text }) => text)
      .call((drawn) => this.listen(drawn, ({ name }) => [name]));
  }

  /** Gives a D3 selection a tooltip (*describe* returns its lines) and an optional click handler *act*. */
  listen(drawn, describe, act) {
    drawn.on("pointermove", (pointer, one) => showTip(pointer, describe(one))).on("pointerleave", () => showTip(null));
    if (act) drawn.on("click", (_, one) => act(one));
  }

  /** Draws everything between two y coordinates. Off screen (see offscreen.js), events are never aggregated. */
  drawInto(svg, top, bottom) {
    const { layout, isOffscreen = false } = this;
    const { y, view } = layout;
    const from = Math.max(0, d3.bisectLeft(y, top) - (isOffscreen ? 0 : 1));
    const to = d3.bisectRight(y, bottom);
    const layer = (name) => joinData(svg, `g.${name}`, [name]).attr("class", name);
    this.crowded = !isOffscreen && isCrowded(layout.marksBetween(from, to).length, bottom - top);
    const styles = this.crowded
      ? ["sums"]
      : view === "bars"
        ? ["bars", "marks"]
        : ["arrows", "losses", "paths", "missing", "marks", "note"];
    svg
      .selectAll("g")
      .filter((name) => !["partitions", "lanes", "times", "names", ...styles].includes(name))
      .remove();
    svg.classed("following", this.followed.size > 0 && !this.crowded && view === "diagram");
    this.drawPartitions(layer("partitions"), top, bottom);
    this.drawLanes(layer("lanes"), top, bottom);
    this.drawTimes(layer("times"), from, to, isOffscreen ? [top, bottom] : [0, Infinity]);
    const names = drawNames(this, layer("names"), isOffscreen ? this.top : this.scroller.scrollTop, top, bottom);
    if (this.crowded) {
      drawAggregates(this, layer("sums"), top, bottom, from, to);
    } else if (view === "bars") {
      drawBars(this, layer("bars"), top, bottom);
      this.drawMarks(layer("marks"), from, to, names, { isWanted: ({ operation }) => operation === null });
    } else {
      const { dense, omitted } = drawArrows(this, layer("arrows"), top, bottom);
      drawLosses(this, layer("losses"), top, bottom);
      drawFollowed(this, layer("paths"));
      const causes = drawMissing(this, layer("missing"));
      this.drawMarks(layer("marks"), from, to, [...names, ...causes], { dense });
      if (!isOffscreen) this.drawNote(layer("note"), omitted);
    }
    layer("names").raise();
    this.drawRing(svg);
  }

  /** Says at the bottom of the viewport how many arrows are not drawn. */
  drawNote(layer, omitted) {
    const text = `${count(omitted, "arrow")} and most labels are left out around here; zoom in to see them`;
    const from = this.scroller.scrollLeft + TIMES + 8;
    const y = Math.min(this.layout.height, this.scroller.scrollTop + this.viewportHeight) - LINE;
    const notes = omitted ? [{ text, from, to: from + pixels(text, PLAIN), y }] : [];
    joinData(layer, "rect", notes).call(plate);
    joinData(layer, "text", notes).attr("class", "note").call(writeLabels);
  }

  /** Draws a band behind each server while the cluster is partitioned. */
  drawPartitions(layer, top, bottom) {
    const { run, layout } = this;
    const bands = [];
    const { half } = layout;
    run.partitions.forEach(([event, partitions], index) => {
      const next = run.partitions[index + 1];
      const [begin, end] = [layout.y[event], next && next[0] <= run.limit ? layout.y[next[0]] : layout.height];
      if (partitions.length < 2 || end < top || begin > bottom || event > run.limit) return;
      partitions.forEach((partition, number) => {
        const names = partition.map((one) => run.processes[one]).join(", ");
        const caption = `partition ${number + 1} of ${partitions.length}: ${names}`;
        const colour = COLOURS[run.colours[index][number] % COLOURS.length];
        for (const server of partition.filter((one) => layout.x.has(one))) {
          bands.push({ x: layout.x.get(server) - half, begin, end, caption, colour });
        }
      });
    });
    const draw = (name, width) =>
      joinData(layer, `rect.${name}`, bands)
        .attr("class", name)
        .attr("x", ({ x }) => x)
        .attr("width", width)
        .attr("y", ({ begin }) => begin)
        .attr("height", ({ begin, end }) => Math.max(1, end - begin))
        .attr("fill", ({ colour }) => colour)
        .call((drawn) => this.listen(drawn, ({ caption }) => [caption]));
    draw("partition", 2 * half);
    draw("edge", half > 2 * EDGE ? EDGE : 0);
  }

  drawLanes(layer, top, bottom) {
    const { run, layout } = this;
    const segments = [];
    const deaths = [];
    for (const [lane, x] of layout.x) {
      const uptimes = run.uptimes.filter(({ process }) => process === lane);
      if (!uptimes.length) segments.push({ x, begin: 0, end: layout.height, dead: false });
      let end = null;
      for (const uptime of uptimes.filter(({ began }) => began <= run.limit)) {
        if (end !== null) segments.push({ x, begin: end, end: layout.y[uptime.began], dead: true });
        const hasEnded = uptime.ended !== null && uptime.ended <= run.limit;
        end = hasEnded ? layout.y[uptime.ended] : layout.height;
        if (hasEnded && end >= top && end <= bottom) deaths.push(uptime);
        segments.push({ x, begin: layout.y[uptime.began], end, dead: false });
      }
    }
    const visible = segments.filter(({ begin, end }) => begin <= bottom && end >= top);
    joinData(layer, "line", visible)
      .attr("class", ({ dead }) => (dead ? "lane dead" : "lane"))
      .attr("x1", ({ x }) => x)
      .attr("x2", ({ x }) => x)
      .attr("y1", ({ begin }) => Math.max(begin, top))
      .attr("y2", ({ end }) => Math.min(end, bottom));
    joinData(layer, "path", deaths)
      .attr("class", "mark killed")
      .attr("d", d3.symbol(d3.symbolTimes, this.crowded ? 30 : 110)())
      .attr("transform", ({ process, ended }) => `translate(${layout.x.get(process)},${layout.y[ended]})`)
      .on("click", (_, { ended }) => this.onselect(ended));
  }

  /** Draws the time labels, and a horizontal line at the end of each stabilize. */
  drawTimes(layer, from, to, [top, bottom]) {
    const { run, layout } = this;
    const times = [];
    let last = -Infinity;
    for (let number = from; number < to; number++) {
      const y = layout.y[number];
      if (y - last < TIME_LABEL_GAP || y < top + LINE || y > bottom - LINE || !run.isRevealed(number)) continue;
      last = y;
      times.push(number);
    }
    joinData(this.clock ?? layer, "text", times)
      .attr("class", "axis")
      .attr("x", 8)
      .attr("y", (number) => layout.y[number] + 4)
      .text((number) => duration(run.events[number].time));
    const isStable = (number) => run.events[number].kind === "stable" && run.isRevealed(number);
    const stable = this.crowded || !layout.x.size ? [] : d3.range(from, to).filter(isStable);
    const [left, right] = d3.extent([...layout.x.values()]);
    joinData(layer, "line", stable)
      .attr("class", "stable")
      .attr("x1", left + layout.master)
      .attr("x2", right)
      .attr("y1", (number) => layout.y[number])
      .attr("y2", (number) => layout.y[number]);
  }

  isOn(number) {
    const { run, followed, selected } = this;
    const { operation, writes } = run.events[number];
    if (number === selected || (operation !== null && operation === run.events[selected]?.operation)) return true;
    return followed.has(run.operations[operation]?.write) || writes.some((one) => followed.has(one));
  }

  /** Draws a range of events as marks, with labels that avoid the *texts*. With *dense*, only important marks are
   *  labelled. */
  drawMarks(layer, from, to, texts, { dense = false, isWanted = () => true }) {
    const { run, layout } = this;
    const last = new Map(); // lane -> the height of its last mark
    const marks = [];
    for (const number of layout.marksBetween(from, to)) {
      const event = run.events[number];
      if (!layout.x.has(event.process) || !isWanted(event)) continue;
      const markStyle = event.conflict_mark || run.styleOf(event);
      const y = layout.y[number];
      const isSelected = number === this.selected;
      const isImportant = isSelected || ["dependency", "error", "warning", "killed"].includes(markStyle);
      if (y - last.get(event.process) < 3 && !isImportant) {
        this.unlabelled?.add(number);
        continue;
      }
      const wantsLabel = !dense || isImportant || (event.kind === "command" && event.operation === null);
      last.set(event.process, y);
      const rank = isSelected ? 2 : isImportant ? 1 : 0;
      marks.push({
        number,
        event,
        markStyle,
        x: layout.x.get(event.process),
        y,
        on: this.isOn(number),
        rank,
        wantsLabel,
      });
    }
    placeLabels(layout, marks, texts);
    for (const { number, event, label } of marks) if (event.text && !label) this.unlabelled?.add(number);
    const listening = (drawn) =>
      this.listen(
        drawn,
        ({ number }) => describeEvent(run, number),
        ({ number }) => this.onselect(number),
      );
    joinData(layer, "path", marks, ({ number }) => number)
      .attr("class", ({ markStyle, on }) => `mark ${markStyle}${on ? " on" : ""}`)
      .attr("d", ({ markStyle }) => shapeOf(markStyle))
      .attr("transform", ({ x, y }) => `translate(${x},${y})`)
      .attr("data-event", ({ number }) => number)
      .call(listening);
    const labelled = marks.filter(({ label }) => label);
    joinData(layer, "rect.plate", labelled).call(plate);
    joinData(layer, "text", labelled, ({ number }) => number)
      .attr("class", ({ markStyle, on }) => `label ${markStyle}${on ? " on" : ""}`)
      .attr("x", ({ from }) => from)
      .attr("y", ({ y }) => y + 4)
      .text(({ label }) => label)
      .call(listening)
      .raise();
  }

  drawRing(svg) {
    const { run, layout, selected } = this;
    const isBar = layout.view === "bars" && run.events[selected]?.operation !== null;
    const ring = selected === null || isBar || !layout.x.has(run.events[selected].process) ? [] : [selected];
    joinData(svg, "circle.ring", ring)
      .attr("class", "ring")
      .attr("r", 9.5)
      .attr("cx", (number) => layout.place(number)[0])
      .attr("cy", (number) => layout.place(number)[1])
      .raise();
  }
}

const NAME = 16; // pixels for a row of names
const MAX_NAME_ROWS = 3;

/** Returns the labels of the partitions in one entry of `run.partitions`. Each takes the first row that has room. */
function namesInRows({ run, layout }, index) {
  const [, partitions] = run.partitions[index];
  const rows = []; // where the last name of each row ends
  return partitions.flatMap((partition, number) => {
    const servers = partition.filter((one) => layout.x.has(one));
    if (!servers.length) return [];
    const ids = servers.map((one) => run.processes[one].split(" ")[1]);
    const which = ids.length > 4 ? `${ids.length} servers` : `server${ids.length > 1 ? "s" : ""} ${ids.join(", ")}`;
    const text = `partition: ${which}`;
    const width = pixels(text, PLAIN);
    const from = Math.min(layout.x.get(servers[0]) - layout.half + 6, layout.width - width - 4);
    const free = rows.findIndex((taken) => taken < from - 8);
    const row = free < 0 ? rows.length : free;
    if (row >= MAX_NAME_ROWS) return [];
    rows[row] = from + width;
    return { text, from, to: from + width, row, colour: COLOURS[run.colours[index][number] % COLOURS.length] };
  });
}

/** Labels each partition with its servers, above its band or, once that is out of view, pinned at *pin*. Labels that
 *  would reach down to those of the next partitions are left out. Returns those that are not pinned. */
function drawNames(diagram, layer, pin, top, bottom) {
  const { run, layout } = diagram;
  const groups = run.partitions.flatMap(([event, partitions], index) => {
    const next = run.partitions[index + 1];
    const end = next && next[0] <= run.limit ? layout.y[next[0]] : layout.height;
    const begin = layout.y[event];
    if (partitions.length < 2 || event > run.limit || begin > bottom + 4 * NAME || end < pin + 3 * NAME) return [];
    const isPinned = begin < pin + 2 * NAME;
    if (Math.max(begin, pin + 4 * NAME) < top) return []; // its names are in an earlier strip of a printed diagram
    const yOf = ({ row }) => (isPinned ? pin + 9 + NAME * row : begin - 15 - NAME * row);
    return [namesInRows(diagram, index).map((name) => ({ ...name, y: yOf(name), isPinned }))];
  });
  const names = [];
  let limit = Infinity; // the lowest y that is clear of all later groups
  for (const group of groups.reverse()) {
    if (group.every(({ y }) => y <= limit)) names.unshift(...group);
    else for (const { from, y } of group) diagram.unlabelled?.add(`${from} ${y}`);
    limit = Math.min(limit, ...group.map(({ y }) => y - NAME));
  }
  const low = d3.max(
    names.filter(({ isPinned }) => isPinned),
    ({ y }) => y,
  );
  joinData(layer, "rect.shelf", low === undefined ? [] : [low + 9])
    .attr("class", "plate shelf")
    .attr("width", layout.width)
    .attr("y", pin - 100)
    .attr("height", (end) => end - pin + 100)
    .lower();
  joinData(layer, "rect.plate:not(.shelf)", names).call(plate);
  joinData(layer, "rect.colour", names)
    .attr("class", "colour")
    .attr("x", ({ from }) => from - 6)
    .attr("width", 4)
    .attr("y", ({ y }) => y - 6)
    .attr("height", 12)
    .attr("fill", ({ colour }) => colour);
  joinData(layer, "text", names).attr("class", "name").call(writeLabels);
  return names.filter(({ isPinned }) => !isPinned);
}
