// Chooses what an exported diagram shows, and says what it leaves out.

import { Diagram } from "./diagram.js";
import { count } from "./elements.js";
import { describeFilters } from "./filters.js";
import { Layout, ROW } from "./layout.js";

const MAX_HEIGHT = 1e6; // pixels, or about 40,000 marks and arrows; of a taller diagram, a part is exported
const PART = 12_000; // pixels: the height of that part

/**
 * Returns a copy of a diagram with no selection, laid out for another width. It is to be drawn between its *top* and
 * its *bottom*, and meanwhile collects the events that have no space for a label.
 */
export function offscreen(diagram, width, overrides) {
  const { run, scroller } = diagram;
  const { shown, key, hidden, view, axis, zoom, fitting, height } = diagram.layout;
  const layout = Object.assign(new Layout(run), { shown, key, hidden, view, axis, zoom, fitting, ...overrides });
  // Rows that are closer than usual would lose their labels, and wider ones are not worth losing events.
  if (axis === "order" && (zoom < 1 || height > MAX_HEIGHT)) Object.assign(layout, { zoom: 1, fitting: false });
  layout.measure(width, scroller.clientHeight);
  const [top, bottom] = layout.height > MAX_HEIGHT ? partAtScreen(diagram, layout) : [0, layout.height];
  layout.arrows = layout.arrows.filter((arrow) => layout.crosses(arrow, top, bottom));
  const idle = { selected: null, followed: new Set(), onselect() {} };
  const own = { run, layout, top, bottom, isOffscreen: true, unlabelled: new Set() };
  return Object.assign(Object.create(Diagram.prototype), own, idle);
}

/** Returns the top and bottom, in a *layout*, of the part that begins with the first mark on the screen. */
function partAtScreen({ layout: onScreen, scroller }, { marks, y, height }) {
  const first = marks[d3.bisector((number) => onScreen.y[number]).left(marks, scroller.scrollTop)];
  const top = Math.min((y[first] ?? height) - ROW / 2, height - PART);
  const last = marks[d3.bisector((number) => y[number]).right(marks, top + PART) - 1];
  return [top, Math.max(top + ROW, y[last] + ROW / 2)];
}

/** Returns a sentence for each kind of thing that a copy has left out. Call this after drawing it. */
export function omissionsOf(copy) {
  const { run, layout, unlabelled } = copy;
  return [
    layout.height > MAX_HEIGHT && describePart(copy),
    describeFilters(layout),
    run.limit < Infinity && "The quiz hides the rest of the run.",
    unlabelled.size && `${count(unlabelled.size, "label is", "labels are")} left out for lack of space.`,
  ].filter(Boolean);
}

function describePart({ run, layout: { marks, y }, top, bottom }) {
  const inside = marks.filter((number) => y[number] >= top && y[number] <= bottom);
  const lines = d3.extent(inside, (number) => run.lineAt(number)?.event).map((event) => run.placeOf(run.events[event]));
  const range = lines.every(Boolean) ? `, from ${lines[0]} to ${lines[1]}` : "";
  const share = `${inside.length.toLocaleString("en")} of its ${count(marks.length, "mark")}`;
  return `The diagram is too long to export. This part has ${share}${range}.`;
}
