// What stands around the picture and is about the whole run: what ran, the verdict, the charts, the legend.

import { shapeOf } from "./diagram.js";
import { count, duration, element, lineOf } from "./elements.js";

// -- above --------------------------------------------------------------------------------------------------
//
// What ran, what the checker says of it, and what else the script could have printed.

const MOST_LINES = 8; // of a verdict or of outcomes

const WORDS = {
  valid: ["✓ valid", "The checker finds every answer of this run as the contract promises."],
  invalid: ["✗ invalid", "The checker finds that this run broke a promise."],
  unknown: ["? unknown", "The checker could not decide whether this run kept every promise."],
};

/** Returns what ran, in one line. */
export function summary(run) {
  const processes = (kind) => run.kindOf.filter((one) => one === kind).length;
  return [
    count(processes("server"), "server"),
    count(processes("client"), "client"),
    count(run.operations.length, "put or get", "puts and gets"),
    ...(run.missed.length ? [`${run.missed.length} × ERR_DEP`] : []),
    duration(run.length),
  ].join(" · ");
}

/** Fill the place of the verdict. *choose*: goes to an event. */
export function showVerdict(run, place, choose) {
  const parts = [];
  const { verdict, outcomes } = run;
  if (verdict) {
    const [word, sentence] = WORDS[verdict.verdict];
    parts.push(
      element(
        "p",
        { class: `verdict ${verdict.verdict}` },
        element("strong", { title: sentence }, word),
        ` ${saidOf(verdict)}`,
      ),
    );
    if (verdict.lines.length)
      parts.push(
        element(
          "ul",
          {},
          verdict.lines.slice(0, MOST_LINES).map((line) => item(line, choose)),
        ),
      );
  } else {
    parts.push(
      element(
        "p",
        {
          class: "verdict none",
          title: "scripts/report.py --history FILE, with what ./master.py --history FILE has written",
        },
        "not checked",
      ),
    );
  }
  if (outcomes) {
    const heading = outcomes.heading.replace(/^It /, "The script ");
    const lines = outcomes.lines.slice(0, MOST_LINES).map((line) => item(line, choose));
    const more = outcomes.lines.length > MOST_LINES ? [element("li", {}, "and more: see the script")] : [];
    const folded = element("details", {}, element("summary", {}, heading), element("ul", {}, lines, more));
    parts.push(lines.length ? folded : element("p", {}, heading));
  }
  place.replaceChildren(...parts);
}

function saidOf({ verdict, why, operations }) {
  return verdict === "valid" ? count(operations, "operation") : why;
}

function item({ event, where, text }, choose) {
  if (event === null) return element("li", {}, text);
  return element(
    "li",
    {},
    element("button", { class: "link", onclick: () => choose(event) }, lineOf(where) || "there"),
    `: ${text}`,
  );
}

/** Returns, for each place in the script, what the line could print. */
export function otherAnswers(run) {
  return new Map((run.outcomes?.lines ?? []).map(({ where, text }) => [where, text]));
}

// -- below --------------------------------------------------------------------------------------------------
//
// Three plots over the time of the run: staleness, latency and throughput. A click on a plot goes to that moment.

const HEIGHT = 118;
const MOST_BINS = 60; // of the operations over time
const MARGIN = { top: 6, right: 26, bottom: 20, left: 46 };

export class Charts {
  constructor(run, place, goTo, hover) {
    this.run = run;
    this.place = place;
    this.goTo = goTo;
    this.hover = hover;
    this.moment = 0;
    this.lines = [];
    new ResizeObserver(() => this.draw()).observe(place);
  }

  draw() {
    this.place.replaceChildren();
    this.lines = [];
    if (!this.place.clientWidth) return; // they are folded away
    this.staleness();
    this.latency();
    this.throughput();
    this.mark(this.moment);
  }

  /** Show the moment at which the run is looked at. */
  mark(time) {
    this.moment = time;
    for (const { line, x } of this.lines) line.attr("x1", x(time)).attr("x2", x(time));
  }

  /** Makes a plot with its axes; *legend*: names with their colours; *say* returns the lines of the tip for a time. */
  chart(id, title, legend, y, say) {
    const { length } = this.run;
    const keys = legend.map(([name, colour]) =>
      element("span", {}, element("i", { style: `background: ${colour}` }), name),
    );
    const section = element("section", { id }, element("h2", {}, title, keys));
    this.place.append(section);
    const width = section.clientWidth - 28;
    const x = d3.scaleLinear([0, Math.max(1, length)], [MARGIN.left, width - MARGIN.right]);
    y.range([HEIGHT - MARGIN.bottom, MARGIN.top]);
    const svg = d3
      .select(section)
      .append("svg")
      .attr("viewBox", `0 0 ${width} ${HEIGHT}`)
      .attr("class", "diagram chart")
      .attr("aria-hidden", "true");
    const whole = (value) => (Number.isInteger(value) ? d3.format(",")(value) : "");
    const axis = d3
      .axisLeft(y)
      .ticks(Math.min(4, y.domain()[1]))
      .tickFormat(id === "latency" ? duration : whole)
      .tickSizeOuter(0);
    if (id === "latency") axis.tickValues(logTicks(y.domain()));
    svg
      .append("g")
      .attr("transform", `translate(0,${HEIGHT - MARGIN.bottom})`)
      .call(d3.axisBottom(x).ticks(5).tickFormat(duration).tickSizeOuter(0));
    svg.append("g").attr("transform", `translate(${MARGIN.left},0)`).call(axis);
    const plot = svg.append("g");
    const line = svg
      .append("line")
      .attr("class", "moment")
      .attr("y1", MARGIN.top)
      .attr("y2", HEIGHT - MARGIN.bottom);
    this.lines.push({ line, x });
    const timeAt = (pointer) => Math.min(length, Math.max(0, x.invert(d3.pointer(pointer, svg.node())[0])));
    svg
      .on("pointermove", (pointer) => this.hover(pointer, say(timeAt(pointer), pointer, x, y)))
      .on("pointerleave", () => this.hover(null))
      .on("click", (pointer) => this.goTo(timeAt(pointer)));
    return { plot, x, y };
  }

  /** Draw two areas that stand on each other, so that neither covers the other. */
  staleness() {
    const { run } = this;
    const last = run.staleness.at(-1) ?? [0, 0, 0];
    const points = [[0, 0, 0], ...run.staleness, [run.length, last[1], last[2]]];
    const most = d3.max(points, ([, across]) => across) || 1;
    const legend = [
      ["within a partition", "var(--missing)"],
      ["only between partitions", "var(--apart)"],
    ];
    const say = (time) => {
      const [, across, within] = points[d3.bisector(([at]) => at).right(points, time) - 1] ?? [0, 0, 0];
      return [
        duration(time),
        `${count(across, "key")} differing between running servers`,
        `${count(within, "key")} differing even within a partition`,
      ];
    };
    const scale = d3.scaleLinear([0, most], [0, 1]).nice(4);
    const { plot, x, y } = this.chart("staleness", "Keys that differ", legend, scale, say);
    const area = (from, to) =>
      d3
        .area()
        .curve(d3.curveStepAfter)
        .x(([time]) => x(time))
        .y0((point) => y(from(point)))
        .y1((point) => y(to(point)));
    const within = ([, , number]) => number;
    plot
      .append("path")
      .attr("class", "area within")
      .attr("d", area(() => 0, within)(points));
    plot
      .append("path")
      .attr("class", "area between")
      .attr("d", area(within, ([, across]) => across)(points));
  }

  latency() {
    const { run } = this;
    const done = run.operations.filter(({ began, ended }) => ended > began);
    const [least, most] = d3.extent(done, ({ began, ended }) => ended - began);
    const groups = [
      ["put", "var(--put)", ({ put }) => put],
      ["get", "var(--learnt)", ({ put, outcome }) => !put && outcome !== "ERR_DEP"],
      ["ERR_DEP", "var(--dependency)", ({ outcome }) => outcome === "ERR_DEP"],
    ];
    const near = (time, pointer, x, y) => {
      const [px, py] = d3.pointer(pointer, pointer.currentTarget);
      const closest = d3.least(done, ({ began, ended }) => Math.hypot(x(ended) - px, y(ended - began) - py));
      if (!closest) return [duration(time)];
      const { put, key, client, began, ended } = closest;
      return [
        `${put ? "put" : "get"} ${key}: ${duration(ended - began)}`,
        `${run.processes[client]}, at ${duration(ended)}`,
      ];
    };
    const scale = d3.scaleLog([(least ?? 1) / 1.3, (most ?? 10) * 1.3], [0, 1]);
    const { plot, x, y } = this.chart("latency", "Latency", groups, scale, near);
    for (const [, colour, belongs] of groups) {
      const points = done
        .filter(belongs)
        .map(({ began, ended }) => `M${x(ended).toFixed(1)},${y(ended - began).toFixed(1)}h0`);
      plot
        .append("path")
        .attr("d", [...new Set(points)].join(""))
        .attr("class", "dots")
        .style("stroke", colour);
    }
  }

  /** Draw counts, not rates: one operation in a bin of one millisecond does not mean a thousand in a second. */
  throughput() {
    const { run } = this;
    const width = roundWidth(run.length / MOST_BINS);
    const bins = Math.floor(run.length / width) + 1;
    const counts = new Array(bins).fill(0);
    for (const { ended } of run.operations) counts[Math.floor(ended / width)] += 1;
    const say = (time) => {
      const bin = Math.floor(time / width);
      return [
        `${duration(bin * width)} to ${duration((bin + 1) * width)}`,
        count(counts[bin], "put or get", "puts and gets"),
      ];
    };
    const title = `Puts and gets in each ${width === 1e6 ? "second" : duration(width)}`;
    const scale = d3.scaleLinear([0, d3.max(counts) || 1], [0, 1]).nice(4);
    const { plot, x, y } = this.chart("throughput", title, [], scale, say);
    const [left, right] = [(bin) => x(bin * width), (bin) => x(Math.min(run.length, (bin + 1) * width))];
    plot
      .selectAll("rect")
      .data(counts)
      .join("rect")
      .attr("class", "count")
      .attr("x", (_, bin) => left(bin))
      .attr("width", (_, bin) => Math.max(1, right(bin) - left(bin) - 1))
      .attr("y", y)
      .attr("height", (number) => y(0) - y(number));
  }
}

/** Returns the smallest of 1, 2, 5, 10, 20, … microseconds that is not below a duration. */
export function roundWidth(least) {
  const power = 10 ** Math.floor(Math.log10(Math.max(1, least)));
  return [1, 2, 5, 10].map((digit) => digit * power).find((width) => width >= least);
}

/** Returns some round durations between two. */
function logTicks([least, most]) {
  const round = d3.range(-1, 9).flatMap((power) => [1, 2, 5].map((digit) => digit * 10 ** power));
  const ticks = round.filter((tick) => tick >= least && tick <= most);
  const step = Math.ceil(ticks.length / 5);
  return ticks.filter((_, index) => index % step === 0);
}

// -- the legend ---------------------------------------------------------------------------------------------

const MARKS = [
  ["command", "a command of the script"],
  ["error", "an error, also of a put or get"],
  ["warning", "a warning"],
  ["put", "a put: at its client, and at each server that took it"],
  ["get", "a get that was answered"],
  ["dependency", "ERR_DEP: older than what the session has seen"],
  ["missing", "ERR_KEY: no value"],
  ["learnt", "a server has learnt writes from another"],
  ["started", "a server starts, or is revived"],
  ["killed", "a server is dead"],
  ["other", "a link is made or cut, or stabilize is done"],
];

const LINES = [
  ["message operation", "a call about a put or get"],
  ["message operation answer", "its answer"],
  ["message moved", "a message that brought writes"],
  ["message lost", "a message that was lost, on a lossy link"],
  ["followed", "the way of the write that is chosen"],
  ["needed", "the write that was missing for an ERR_DEP, up to where it stopped"],
  ["stable", "the end of a stabilize"],
];

const BOXES = [
  ["partition", "servers of one partition have one colour while there are several"],
  ["sum", "many events summed up: the wider, the more; come nearer with + or a click"],
];

/** Returns the legend. */
export function legend() {
  const drawn = (make, text) => {
    const svg = d3
      .create("svg")
      .attr("class", "diagram")
      .attr("viewBox", "-14 -9 28 18")
      .attr("width", 28)
      .attr("height", 18)
      .attr("aria-hidden", "true");
    make(svg);
    return element("li", {}, svg.node(), element("span", {}, text));
  };
  const items = [
    ...MARKS.map(([look, text]) =>
      drawn((svg) => svg.append("path").attr("class", `mark ${look}`).attr("d", shapeOf(look)), text),
    ),
    drawn((svg) => svg.append("circle").attr("class", "ring").attr("r", 7), "around the event that is chosen"),
    ...LINES.map(([look, text]) => drawn((svg) => svg.append("path").attr("class", look).attr("d", "M-13,0H13"), text)),
    ...BOXES.map(([look, text]) =>
      drawn((svg) => {
        const fill = look === "partition" ? d3.schemeTableau10[0] : null;
        svg
          .append("rect")
          .attr("class", look === "sum" ? "sum put" : look)
          .attr("fill", fill)
          .attr("x", -12)
          .attr("width", 24)
          .attr("y", -6)
          .attr("height", 12);
        if (fill)
          svg
            .append("rect")
            .attr("class", "edge")
            .attr("fill", fill)
            .attr("x", -12)
            .attr("width", 5)
            .attr("y", -6)
            .attr("height", 12);
      }, text),
    ),
  ];
  return element("ul", {}, items);
}
