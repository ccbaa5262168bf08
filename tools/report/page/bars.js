// The bars view: each put or get is a bar in its client's lane, from command to answer, as in Jepsen's timeline.
//
// Operations that overlap in time are drawn side by side.

import { duration, fitLabel, joinData, PLAIN } from "./elements.js";

const MIN_SIZE = 4; // minimum height and width of a bar, in pixels
const LABELLED = 14; // minimum height of a labelled bar, in pixels

/** Draws the bars between two y coordinates. */
export function drawBars(diagram, layer, top, bottom) {
  const { run, layout } = diagram;
  const space = layout.gap - 14;
  const bars = diagram.isOffscreen ? barsOfStrip(diagram, top, bottom, space) : barsIn(diagram, top, bottom);
  const listening = (drawn) =>
    diagram.listen(
      drawn,
      ({ operation }) => describeOperation(run, operation),
      ({ number }) => diagram.onselect(number),
    );
  const x = ({ operation, slot, slots }) => layout.x.get(operation.client) - 8 + (space * slot) / slots.length;
  const width = ({ slots }) => Math.max(MIN_SIZE, space / slots.length - 2);
  joinData(layer, "rect.bar", bars, ({ number }) => number)
    .attr("class", ({ markStyle, on }) => `bar ${markStyle}${on ? " on" : ""}`)
    .attr("data-event", ({ number }) => number)
    .attr("x", x)
    .attr("width", width)
    .attr("y", ({ begin }) => begin)
    .attr("height", ({ begin, end }) => end - begin)
    .attr("rx", 2)
    .call(listening);
  for (const bar of bars) {
    bar.label = bar.end - bar.begin < LABELLED ? "" : fitLabel(run.events[bar.number].text, width(bar) - 8, PLAIN);
    if (!bar.label) diagram.unlabelled?.add(bar.number);
  }
  const labelled = bars.filter(({ label }) => label);
  joinData(layer, "text.bar", labelled, ({ number }) => number)
    .attr("class", ({ markStyle }) => `label bar ${markStyle}`)
    .attr("x", (bar) => x(bar) + 4)
    .attr("y", ({ begin, end }) => (begin + end) / 2 + 4)
    .text(({ label }) => label)
    .call(listening);
}

/** Returns the visible bars, each with its slot among the bars that overlap it. */
function barsIn(diagram, top, bottom) {
  const { run, layout } = diagram;
  const bars = [];
  for (const operation of run.operations) {
    const number = operation.event ?? operation.command;
    if (!run.isResultRevealed(number) || !layout.x.has(operation.client)) continue;
    if (layout.key && operation.key !== layout.key) continue;
    const begin = layout.y[operation.command];
    const end = Math.max(begin + MIN_SIZE, layout.y[number]);
    if (end < top || begin > bottom) continue;
    bars.push({ operation, number, begin, end, markStyle: run.styleOf(run.events[number]), on: diagram.isOn(number) });
  }
  for (const lane of d3.group(bars, ({ operation }) => operation.client).values()) sideBySide(lane);
  return bars;
}

/** Like barsIn, for an export: a bar has the same slot in every strip, and is skipped where others cover it. */
function barsOfStrip(diagram, top, bottom, space) {
  diagram.bars ??= barsIn(diagram, diagram.top, diagram.bottom);
  const crossing = diagram.bars.filter(({ begin, end }) => end >= top && begin <= bottom);
  const place = ({ operation, number, begin, end, slot, slots, markStyle }) =>
    begin < top && end > bottom
      ? `${operation.client} ${Math.floor((space * slot) / slots.length / MIN_SIZE)} ${markStyle}`
      : number;
  return [...new Map(crossing.map((bar) => [place(bar), bar])).values()];
}

/** Assigns slots to the bars of a lane, so that overlapping bars are side by side. */
function sideBySide(bars) {
  let end = -Infinity;
  let slots = []; // of the current group of overlapping bars: the y at which each becomes free
  for (const bar of d3.sort(bars, (one) => one.begin)) {
    if (bar.begin >= end) slots = [];
    const found = slots.findIndex((height) => height <= bar.begin);
    bar.slot = found < 0 ? slots.length : found;
    bar.slots = slots;
    slots[bar.slot] = bar.end;
    end = Math.max(end, bar.end);
  }
}

function describeOperation(run, { name, is_write: isWrite, key, value, client, began, ended, asked, outcome }) {
  const what = `${name} ${key}${isWrite ? ` ${value}` : ""}`;
  const servers = asked.map(
    ({ server, answer, verdict }) => `${run.processes[server]}: ${answer}${verdict === answer ? "" : ", rejected"}`,
  );
  return [
    what,
    run.processes[client],
    `from ${duration(began)}, took ${duration(Math.max(0, ended - began))}`,
    ...servers,
    outcome,
  ];
}
