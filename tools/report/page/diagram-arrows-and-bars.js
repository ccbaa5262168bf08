// What the diagram draws between its lanes: arrows from near, sums from far away, or bars in its second view.

import { sayEvent, sayMessage } from "./details-and-tooltips.js";
import { ROW } from "./diagram-layout-and-zoom.js";
import { count, duration, fitted, lettering, PLAIN, pixels, plate, shorten } from "./elements.js";

// -- arrows -------------------------------------------------------------------------------------------------
//
// Each message from its sender to its receiver, and the ways that followed writes took.

const DENSE = 1000; // arrows in sight: with more, only those that brought something are drawn, and few labels

/** Draws the arrows between two heights; returns whether they are too many to draw all of them. */
export function drawArrows(diagram, layer, top, bottom) {
  const { run, layout } = diagram;
  const { y } = layout;
  const drawn = new Set();
  const crossing = layout.arrows.filter(
    ({ sent, received }) => y[received] >= top && y[sent] <= bottom && received <= diagram.limit,
  );
  const dense = crossing.length > DENSE;
  const inSight = crossing.filter((message) => {
    if (isFollowed(diagram, message)) return true;
    if (dense && !message.writes.length) return false;
    const pixels = [...run.endsOf(message), y[message.sent] >> 1, y[message.received] >> 1].join();
    if (drawn.has(pixels)) return false;
    drawn.add(pixels);
    return true;
  });
  const look = (message) => {
    const kind = message.writes.length ? "moved" : run.kindOfMessage(message) === "operations" ? "operation" : "call";
    return `${kind}${message.answer ? " answer" : ""}${isFollowed(diagram, message) ? " on" : ""}`;
  };
  const path = (message) => line(layout, message);
  layer
    .selectAll("path.message")
    .data(inSight)
    .join("path")
    .attr("class", (message) => `message ${look(message)}`)
    .attr("d", path);
  layer
    .selectAll("path.tip")
    .data(dense ? [] : inSight)
    .join("path")
    .attr("class", (message) => `tip ${look(message)}`)
    .attr("d", "M0,0L-8,-3.2L-8,3.2Z")
    .attr("transform", ({ sent, received }) => {
      const [[x1, y1], [x2, y2]] = [layout.place(sent), layout.place(received)];
      return `translate(${x2},${y2}) rotate(${(Math.atan2(y2 - y1, x2 - x1) * 180) / Math.PI}) translate(-5,0)`;
    });
  layer
    .selectAll("path.reach")
    .data(dense ? [] : inSight)
    .join("path")
    .attr("class", "reach")
    .attr("d", path)
    .attr("data-message", ({ number }) => number)
    .call((reach) =>
      diagram.listen(
        reach,
        (message) => sayMessage(run, message),
        ({ received }) => diagram.onselect(layout.nextMark(received)),
      ),
    );
  return dense;
}

/** Draws the messages that were lost: arrows that end on the way, in a cross. */
export function drawLosses(diagram, layer, top, bottom) {
  const { run, layout } = diagram;
  const isSeen = ({ event, sender, receiver }) => {
    const y = layout.y[event];
    return y >= top - ROW && y <= bottom && event <= diagram.limit && layout.x.has(sender) && layout.x.has(receiver);
  };
  const lost = layout.losses.filter(isSeen);
  const end = ({ event, sender, receiver }) => [
    0.4 * layout.x.get(sender) + 0.6 * layout.x.get(receiver),
    layout.y[event] + 9,
  ];
  layer
    .selectAll("path.message")
    .data(lost)
    .join("path")
    .attr("class", ({ answer }) => `message lost${answer ? " answer" : ""}`)
    .attr("d", (loss) => `M${layout.x.get(loss.sender)},${layout.y[loss.event]}L${end(loss)}`);
  layer
    .selectAll("path.cross")
    .data(lost)
    .join("path")
    .attr("class", "cross")
    .attr("d", (loss) => `M${end(loss)}m-5,-5l10,10m0,-10l-10,10`)
    .call((crosses) => diagram.listen(crosses, ({ event }) => sayEvent(run, event)));
}

/** Draws the ways that the followed writes took from server to server. */
export function drawFollowed(diagram, layer) {
  const { run, layout } = diagram;
  const ways = [...diagram.followed]
    .flatMap((write) => run.writes[write].arrivals)
    .filter(({ message, event }) => message !== null && event <= diagram.limit)
    .map(({ message }) => run.messages[message])
    .filter((message) => run.endsOf(message).every((process) => layout.x.has(process)));
  layer
    .selectAll("path")
    .data(ways)
    .join("path")
    .attr("class", "followed")
    .attr("d", (message) => line(layout, message));
}

/** Draws why an ERR_DEP came: the write that was missing leaves the server that had it, and stops on the way. */
export function drawMissing(diagram, layer) {
  const { run, layout, selected } = diagram;
  const done = run.operations[run.events[selected]?.operation];
  const isWanted =
    done?.outcome === "ERR_DEP" && done.seen !== null && diagram.isSeen(run.events[done.event ?? selected]);
  const ways = (isWanted ? done.asked : []).flatMap(({ server, event, answer }) => {
    const had = run.writes[done.seen].arrivals.filter((one) => one.event < event && one.server !== server);
    const there = had.filter((one) => layout.x.has(one.server));
    if (answer !== "ERR_DEP" || !there.length || !layout.x.has(server)) return [];
    const running = run.runningAt(event);
    const to = layout.x.get(server);
    const far = (one) => (running.has(one.server) ? 0 : 1e6) + Math.abs(layout.x.get(one.server) - to);
    const source = d3.least(there, far).server;
    const [, components] = run.partitions.findLast(([begin]) => begin <= event) ?? [0, []];
    const apart = !components.some((one) => one.includes(source) && one.includes(server));
    const why = !running.has(source) ? "its server is dead" : apart ? "cut" : "not sent yet";
    const from = layout.x.get(source);
    const text = `${shorten(run.writes[done.seen].value, 16)}: ${why}`;
    const width = pixels(text, PLAIN);
    const [y, stop] = [layout.y[event] + 13, from + 0.6 * (to - from)];
    const middle = (from + stop) / 2;
    return [{ from: middle - width / 2, to: middle + width / 2, y: y + 12, line: [from, stop, to], text }];
  });
  const path = (name, d) =>
    layer
      .selectAll(`path.${name}`)
      .data(ways)
      .join("path")
      .attr("class", name)
      .attr("d", ({ line, y }) => d(line, y - 12));
  path("needed", ([from, stop], y) => `M${from},${y}H${stop}`);
  path("rest", ([, stop, to], y) => `M${stop},${y}H${to}`);
  path("stop", ([, stop], y) => `M${stop},${y - 8}v16`);
  layer.selectAll("rect").data(ways).join("rect").call(plate);
  layer.selectAll("text").data(ways).join("text").attr("class", "why").call(lettering);
}

function line(layout, { sent, received }) {
  return `M${layout.place(sent)}L${layout.place(received)}`;
}

function isFollowed(diagram, message) {
  const { run, followed } = diagram;
  const { operation = null } = run.events[diagram.selected] ?? {};
  if (message.writes.some((write) => followed.has(write))) return true;
  if (operation !== null && message.operations.includes(operation)) return true;
  return message.operations.some((one) => run.operations[one].put && followed.has(run.operations[one].write));
}

// -- sums ---------------------------------------------------------------------------------------------------
//
// The diagram from far away: where events are too close to be seen, rows of them are summed up.
//
// A row of a lane is a bar of what happened there (puts, gets, ERR_KEYs, ERR_DEPs, writes learnt), with its number, and
// a line between two lanes is a bundle of messages, the thicker the more there are.

const BUCKET = 22; // pixels
const THICK = 11;
const CROWDED = 5; // pixels for each mark, on average; below this, marks are summed up
const FEW = 120; // marks that can always be seen

/** The parts of a bar, from its left to its right, and what one and many of them are called. */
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
const CALM = ["put", "get", "stabilize", "printStore"]; // commands that change no process and no link

/** Whether the marks between two positions, in sight together, are so many that they have to be summed up. */
export function isCrowded(marks, height) {
  return marks > FEW && marks > height / CROWDED;
}

/** Draws what lies between two heights as sums. */
export function drawSummary(diagram, layer, top, bottom, from, to) {
  const cells = cellsOf(diagram, from, to);
  const most = d3.max(cells, ({ total }) => total) ?? 1;
  const widest = Math.max(12, diagram.layout.gap * 0.5);
  for (const cell of cells) {
    let { x } = cell;
    cell.parts = PARTS.filter(([look]) => cell.counts[look]).map(([look]) => {
      const width = Math.max(3, (widest * cell.counts[look]) / most);
      const part = { cell, look, x, width };
      x += width;
      return part;
    });
    cell.end = x;
  }
  drawBundles(diagram, layer, top, bottom);
  const listening = (drawn, cellOf) =>
    diagram.listen(
      drawn,
      (one) => sayCell(diagram, cellOf(one)),
      (one) => diagram.zoomInto(cellOf(one).first),
    );
  layer
    .selectAll("rect.sum")
    .data(cells.flatMap(({ parts }) => parts))
    .join("rect")
    .attr("class", ({ look }) => `sum ${look}`)
    .attr("x", ({ x }) => x)
    .attr("width", ({ width }) => width)
    .attr("y", ({ cell }) => cell.y - THICK / 2)
    .attr("height", THICK)
    .call(listening, ({ cell }) => cell);
  layer
    .selectAll("text.sum")
    .data(cells.filter((cell) => labelOf(diagram, cell)))
    .join("text")
    .attr("class", ({ counts }) => `label sum${counts.dependency ? " dependency" : ""}`)
    .attr("x", ({ end }) => end + 4)
    .attr("y", ({ y }) => y + 4)
    .text((cell) => labelOf(diagram, cell))
    .call(listening, (cell) => cell);
}

function labelOf(diagram, cell) {
  const { counts, total, end, x, notable, lane } = cell;
  const room = diagram.layout.column(lane) - (end - x) - 12;
  const told = notable.length > 1 ? `${notable.length} changes` : notable[0];
  const text = counts.dependency ? `${counts.dependency} ERR_DEP` : (told ?? `${total}`);
  return fitted(text, room, PLAIN);
}

function sayCell(diagram, { lane, counts, lines }) {
  const [first, last] = d3.extent(lines);
  const parts = PARTS.filter(([look]) => counts[look]).map(([look, one, many]) => count(counts[look], one, many));
  const where = first === undefined ? [] : [first === last ? first : `${first} to ${last}`];
  return [diagram.run.processes[lane], parts.join(", "), ...where, "a click zooms in"];
}

/** Returns the cells: for each lane and bucket, what happened there. */
function cellsOf(diagram, from, to) {
  const { run, layout } = diagram;
  const cells = new Map();
  for (const number of layout.marksBetween(from, to)) {
    const event = run.events[number];
    if (!diagram.isSeen(event)) continue;
    const x = layout.x.get(event.process);
    const look = run.lookOf(event);
    if (x === undefined || !PARTS.some(([part]) => part === look)) continue;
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
    cell.counts[look] = (cell.counts[look] ?? 0) + 1;
    cell.total++;
    if (event.where) cell.lines.push(number);
    if (look === "command" && !CALM.includes(event.text.split(" ")[0])) cell.notable.push(event.text);
  }
  for (const cell of cells.values()) {
    const ends = cell.lines.length ? [cell.lines[0], cell.lines.at(-1)] : [];
    cell.lines = ends.map((end) => run.events[end].where);
  }
  return [...cells.values()];
}

/** Draw the messages between two heights as bundles. */
function drawBundles(diagram, layer, top, bottom) {
  const { run, layout } = diagram;
  const bundles = new Map();
  for (const message of layout.arrows) {
    const y = layout.y[message.received];
    if (y < top || y > bottom || message.received > diagram.limit) continue;
    const [from, to] = run.endsOf(message);
    if (!layout.x.has(from) || !layout.x.has(to)) continue;
    const bucket = Math.floor(y / BUCKET);
    const look = message.writes.length ? "moved" : "operation";
    const name = `${bucket} ${Math.min(from, to)} ${Math.max(from, to)} ${look}`;
    const bundle = bundles.get(name);
    if (bundle) bundle.size++;
    else bundles.set(name, { from, to, look, y: (bucket + 0.5) * BUCKET + (look === "moved" ? 8 : 0), size: 1 });
  }
  layer
    .selectAll("line.bundle")
    .data([...bundles.values()])
    .join("line")
    .attr("class", ({ look }) => `bundle ${look}`)
    .attr("x1", ({ from }) => layout.x.get(from))
    .attr("x2", ({ to }) => layout.x.get(to))
    .attr("y1", ({ y }) => y)
    .attr("y2", ({ y }) => y)
    .attr("stroke-width", ({ size }) => Math.min(3, 0.6 + Math.log10(size)));
}

// -- bars ---------------------------------------------------------------------------------------------------
//
// The second view of the diagram: each put or get as a bar, from its command to its answer, in the lane of its client.
//
// This is how Jepsen's timeline shows operations. What is under way at a time stands side by side.

const LEAST = 4; // pixels: the least height and width of a bar
const LABELLED = 14; // pixels: bars that are lower have no label

/** Draws the bars between two heights. */
export function drawBars(diagram, layer, top, bottom) {
  const { run, layout } = diagram;
  const bars = barsIn(diagram, top, bottom);
  const room = layout.gap - 14;
  const listening = (drawn) =>
    diagram.listen(
      drawn,
      ({ done }) => sayOperation(run, done),
      ({ number }) => diagram.onselect(number),
    );
  const x = ({ done, place, places }) => layout.x.get(done.client) - 8 + (room * place) / places;
  const width = ({ places }) => Math.max(LEAST, room / places - 2);
  layer
    .selectAll("rect.bar")
    .data(bars, ({ number }) => number)
    .join("rect")
    .attr("class", ({ look, on }) => `bar ${look}${on ? " on" : ""}`)
    .attr("data-event", ({ number }) => number)
    .attr("x", x)
    .attr("width", width)
    .attr("y", ({ begin }) => begin)
    .attr("height", ({ begin, end }) => end - begin)
    .attr("rx", 2)
    .call(listening);
  layer
    .selectAll("text.bar")
    .data(
      bars.filter((bar) => {
        bar.label = bar.end - bar.begin < LABELLED ? "" : fitted(run.events[bar.number].text, width(bar) - 8, PLAIN);
        return bar.label;
      }),
      ({ number }) => number,
    )
    .join("text")
    .attr("class", ({ look }) => `label bar ${look}`)
    .attr("x", (bar) => x(bar) + 4)
    .attr("y", ({ begin, end }) => (begin + end) / 2 + 4)
    .text(({ label }) => label)
    .call(listening);
}

/** Returns the bars that can be seen, each with its place among those that are under way with it. */
function barsIn(diagram, top, bottom) {
  const { run, layout } = diagram;
  const bars = [];
  for (const done of run.operations) {
    const number = done.event ?? done.command;
    if (number === null || done.command === null || !diagram.isSeen(run.events[number]) || !layout.x.has(done.client))
      continue;
    if (layout.key && done.key !== layout.key) continue;
    const begin = layout.y[done.command];
    const end = Math.max(begin + LEAST, layout.y[number]);
    if (end < top || begin > bottom) continue;
    bars.push({ done, number, begin, end, look: run.lookOf(run.events[number]), on: diagram.isOn(number) });
  }
  for (const lane of d3.group(bars, ({ done }) => done.client).values()) sideBySide(lane);
  return bars;
}

/** Give the bars of a lane places, so that those that overlap in time stand side by side. */
function sideBySide(bars) {
  let cluster = [];
  let end = -Infinity;
  const close = () => {
    const places = 1 + (d3.max(cluster, ({ place }) => place) ?? 0);
    for (const bar of cluster) bar.places = places;
    cluster = [];
  };
  let free = []; // place -> where it is free again
  for (const bar of d3.sort(bars, (one) => one.begin)) {
    if (bar.begin >= end) {
      close();
      free = [];
    }
    const found = free.findIndex((height) => height <= bar.begin);
    bar.place = found < 0 ? free.length : found;
    free[bar.place] = bar.end;
    end = Math.max(end, bar.end);
    cluster.push(bar);
  }
  close();
}

function sayOperation(run, { put, key, value, client, began, ended, asked, outcome }) {
  const what = put ? `put ${key} ${value}` : `get ${key}`;
  const servers = asked.map(({ server, answer }) => `${run.processes[server]}: ${answer}`);
  return [
    what,
    run.processes[client],
    `from ${duration(began)}, took ${duration(Math.max(0, ended - began))}`,
    ...servers,
    outcome,
  ];
}
