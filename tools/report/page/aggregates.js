// The zoomed-out diagram, in which events that are too close together are aggregated into buckets.
//
// Each bucket of a lane is a stacked bar with a count. A line between two lanes is a bundle of messages, and its
// thickness grows with their number.

import { count, fitLabel, joinData, PLAIN } from "./elements.js";

const BUCKET = 22; // pixels
const BAR_HEIGHT = 11;
const CROWDED = 5; // marks are aggregated if they have fewer pixels each than this
const FEW = 120; // this many marks are never aggregated

/** The segments of a bar from left to right: [class, singular, plural]. */
const PARTS = [
  ["command", "command", "commands"],
  ["put", "put", "puts"],
  ["get", "get", "gets"],
  ["missing", "ERR_KEY", "ERR_KEYs"],
  ["dependency", "ERR_DEP", "ERR_DEPs"],
  ["learnt", "exchange", "exchanges"],
  ["started", "start", "starts"],
  ["error", "error", "errors"],
];
const DATA_COMMANDS = ["put", "get", "stabilize", "gossip", "printStore", "versions"]; // they change no process or link

/** Returns whether a number of marks is too large to draw individually within a height. */
export function isCrowded(marks, height) {
  return marks > FEW && marks > height / CROWDED;
}

/** Draws the aggregated events between two y coordinates. */
export function drawAggregates(diagram, layer, top, bottom, from, to) {
  const cells = cellsOf(diagram, from, to);
  const peak = d3.max(cells, ({ total }) => total) ?? 1;
  const widest = Math.max(12, diagram.layout.gap * 0.5);
  for (const cell of cells) {
    let { x } = cell;
    cell.parts = PARTS.filter(([markStyle]) => cell.counts[markStyle]).map(([markStyle]) => {
      const width = Math.max(3, (widest * cell.counts[markStyle]) / peak);
      const part = { cell, markStyle, x, width };
      x += width;
      return part;
    });
    cell.end = x;
  }
  drawBundles(diagram, layer, top, bottom);
  const listening = (drawn, cellOf) =>
    diagram.listen(
      drawn,
      (one) => describeCell(diagram, cellOf(one)),
      (one) => diagram.zoomInto(cellOf(one).first),
    );
  const parts = cells.flatMap((cell) => cell.parts);
  joinData(layer, "rect.sum", parts)
    .attr("class", ({ markStyle }) => `sum ${markStyle}`)
    .attr("x", ({ x }) => x)
    .attr("width", ({ width }) => width)
    .attr("y", ({ cell }) => cell.y - BAR_HEIGHT / 2)
    .attr("height", BAR_HEIGHT)
    .call(listening, ({ cell }) => cell);
  const labelled = cells.filter((cell) => labelOf(diagram, cell));
  joinData(layer, "text.sum", labelled)
    .attr("class", ({ counts }) => `label sum${counts.dependency ? " dependency" : ""}`)
    .attr("x", ({ end }) => end + 4)
    .attr("y", ({ y }) => y + 4)
    .text((cell) => labelOf(diagram, cell))
    .call(listening, (cell) => cell);
}

function labelOf(diagram, cell) {
  const { counts, total, end, x, notable, lane } = cell;
  const space = diagram.layout.column(lane) - (end - x) - 12;
  const notice = notable.length > 1 ? `${notable.length} changes` : notable[0];
  const text = counts.dependency ? `${counts.dependency} ERR_DEP` : (notice ?? `${total}`);
  return fitLabel(text, space, PLAIN);
}

function describeCell(diagram, { lane, counts, lines }) {
  const [first, last] = [lines[0], lines.at(-1)];
  const parts = PARTS.filter(([markStyle]) => counts[markStyle]).map(([markStyle, one, many]) =>
    count(counts[markStyle], one, many),
  );
  const where = first === undefined ? [] : [first === last ? first : `${first} to ${last}`];
  return [diagram.run.processes[lane], parts.join(", "), ...where, "click to zoom in"];
}

/** Counts the events in each lane and bucket. */
function cellsOf(diagram, from, to) {
  const { run, layout } = diagram;
  const cells = new Map();
  for (const number of layout.marksBetween(from, to)) {
    const event = run.events[number];
    const x = layout.x.get(event.process);
    const markStyle = run.styleOf(event);
    if (x === undefined || !PARTS.some(([part]) => part === markStyle)) continue;
    const bucket = Math.floor(layout.y[number] / BUCKET);
    const name = bucket * run.processes.length + event.process;
    let cell = cells.get(name);
    if (cell === undefined) {
      cell = {
        lane: event.process,
        x,
        y: (bucket + 0.5) * BUCKET,
        first: number,
        counts: {},
        total: 0,
        notable: [],
        lines: [],
      };
      cells.set(name, cell);
    }
    cell.counts[markStyle] = (cell.counts[markStyle] ?? 0) + 1;
    cell.total++;
    if (event.where) cell.lines.push(event.where);
    if (markStyle === "command" && !DATA_COMMANDS.includes(event.command_name)) cell.notable.push(event.text);
  }
  return [...cells.values()];
}

/** Draws the messages between two y coordinates as bundles. */
function drawBundles(diagram, layer, top, bottom) {
  const { run, layout } = diagram;
  const bundles = new Map();
  for (const message of layout.arrows) {
    const y = layout.y[message.received];
    if (y < top || y > bottom) continue;
    const [from, to] = run.endsOf(message);
    if (!layout.x.has(from) || !layout.x.has(to)) continue;
    const bucket = Math.floor(y / BUCKET);
    const markStyle = message.merged ? "moved" : "operation";
    const name = `${bucket} ${Math.min(from, to)} ${Math.max(from, to)} ${markStyle}`;
    const bundle = bundles.get(name);
    if (bundle) bundle.size++;
    else
      bundles.set(name, { from, to, markStyle, y: (bucket + 0.5) * BUCKET + (markStyle === "moved" ? 8 : 0), size: 1 });
  }
  joinData(layer, "line.bundle", [...bundles.values()])
    .attr("class", ({ markStyle }) => `bundle ${markStyle}`)
    .attr("x1", ({ from }) => layout.x.get(from))
    .attr("x2", ({ to }) => layout.x.get(to))
    .attr("y1", ({ y }) => y)
    .attr("y2", ({ y }) => y)
    .attr("stroke-width", ({ size }) => Math.min(3, 0.6 + Math.log10(size)));
}
