// Charts of staleness, latency and throughput over time. Clicking one selects the nearest event.

import { count, duration, element, joinData } from "./elements.js";
import { showTip } from "./tooltip.js";

const HEIGHT = 118;
const MAX_BINS = 60; // in the throughput histogram
const MARGIN = { top: 6, right: 26, bottom: 20, left: 46 };

export class Charts {
  constructor(run, container, goTo) {
    this.run = run;
    this.container = container;
    this.goTo = goTo;
    this.moment = 0;
    this.lines = [];
    new ResizeObserver(() => this.draw()).observe(container);
  }

  draw() {
    this.container.replaceChildren();
    this.lines = [];
    if (!this.container.clientWidth) return; // the section is collapsed
    this.staleness();
    this.latency();
    this.throughput();
    this.mark(this.moment);
  }

  /** Moves the cursor of each chart to a time. */
  mark(time) {
    this.moment = time;
    for (const { line, x } of this.lines) line.attr("x1", x(time)).attr("x2", x(time));
  }

  /** Creates a chart with axes. *legend* pairs names with colours; *describe* returns the tooltip for a time. */
  chart(id, title, legend, y, describe) {
    const { length } = this.run;
    const keys = legend.map(([name, colour]) =>
      element("span", {}, element("i", { style: `background: ${colour}` }), name),
    );
    const section = element("section", { id }, element("h2", {}, title, keys));
    this.container.append(section);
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
      .on("pointermove", (pointer) => showTip(pointer, describe(timeAt(pointer), pointer, x, y)))
      .on("pointerleave", () => showTip(null))
      .on("click", (pointer) => this.goTo(timeAt(pointer)));
    return { plot, x, y };
  }

  /** Draws two stacked areas, so that neither covers the other. */
  staleness() {
    const { run } = this;
    const last = run.staleness.at(-1) ?? [0, 0, 0];
    const points = [[0, 0, 0], ...run.staleness, [run.length, last[1], last[2]]];
    const max = d3.max(points, ([, across]) => across) || 1;
    const legend = [
      ["within a partition", "var(--missing)"],
      ["only between partitions", "var(--apart)"],
    ];
    const describe = (time) => {
      const [, across, within] = points[d3.bisector(([at]) => at).right(points, time) - 1] ?? [0, 0, 0];
      return [
        duration(time),
        `${count(across, "key")} differing between running servers`,
        `${count(within, "key")} differing even within a partition`,
      ];
    };
    const scale = d3.scaleLinear([0, max], [0, 1]).nice(4);
    const { plot, x, y } = this.chart("staleness", "Keys that differ", legend, scale, describe);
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
    const completed = run.operations.filter(({ began, ended }) => ended > began);
    const [min, max] = d3.extent(completed, ({ began, ended }) => ended - began);
    const series = [
      ["put", "var(--put)", ({ name }) => name === "put"],
      ["get", "var(--learnt)", ({ name, outcome }) => name === "get" && outcome !== "ERR_DEP"],
      ["ERR_DEP", "var(--dependency)", ({ outcome }) => outcome === "ERR_DEP"],
    ];
    const near = (time, pointer, x, y) => {
      const [px, py] = d3.pointer(pointer, pointer.currentTarget);
      const closest = d3.least(completed, ({ began, ended }) => Math.hypot(x(ended) - px, y(ended - began) - py));
      if (!closest) return [duration(time)];
      const { name, key, client, began, ended } = closest;
      return [`${name} ${key}: ${duration(ended - began)}`, `${run.processes[client]}, at ${duration(ended)}`];
    };
    const scale = d3.scaleLog([(min ?? 1) / 1.3, (max ?? 10) * 1.3], [0, 1]);
    const { plot, x, y } = this.chart("latency", "Latency", series, scale, near);
    for (const [, colour, belongs] of series) {
      const points = completed
        .filter(belongs)
        .map(({ began, ended }) => `M${x(ended).toFixed(1)},${y(ended - began).toFixed(1)}h0`);
      plot
        .append("path")
        .attr("d", [...new Set(points)].join(""))
        .attr("class", "dots")
        .style("stroke", colour);
    }
  }

  /** Draws counts rather than rates: one operation in a millisecond bin does not mean a thousand per second. */
  throughput() {
    const { run } = this;
    const width = roundWidth(run.length / MAX_BINS);
    const bins = Math.floor(run.length / width) + 1;
    const counts = new Array(bins).fill(0);
    for (const { ended } of run.operations) counts[Math.floor(ended / width)] += 1;
    const describe = (time) => {
      const bin = Math.floor(time / width);
      return [
        `${duration(bin * width)} to ${duration((bin + 1) * width)}`,
        count(counts[bin], "put or get", "puts and gets"),
      ];
    };
    const title = `Puts and gets per ${width === 1e6 ? "second" : duration(width)}`;
    const scale = d3.scaleLinear([0, d3.max(counts) || 1], [0, 1]).nice(4);
    const { plot, x, y } = this.chart("throughput", title, [], scale, describe);
    const [left, right] = [(bin) => x(bin * width), (bin) => x(Math.min(run.length, (bin + 1) * width))];
    joinData(plot, "rect", counts)
      .attr("class", "count")
      .attr("x", (_, bin) => left(bin))
      .attr("width", (_, bin) => Math.max(1, right(bin) - left(bin) - 1))
      .attr("y", y)
      .attr("height", (number) => y(0) - y(number));
  }
}

/** Returns the smallest of 1, 2, 5, 10, 20, … microseconds that is not below a duration. */
export function roundWidth(min) {
  const power = 10 ** Math.floor(Math.log10(Math.max(1, min)));
  return [1, 2, 5, 10].map((digit) => digit * power).find((width) => width >= min);
}

/** Returns up to five round durations within a range. */
function logTicks([min, max]) {
  const round = d3.range(-1, 9).flatMap((power) => [1, 2, 5].map((digit) => digit * 10 ** power));
  const ticks = round.filter((tick) => tick >= min && tick <= max);
  const step = Math.ceil(ticks.length / 5);
  return ticks.filter((_, index) => index % step === 0);
}
