// A scroll bar that shows the whole run: partitions, activity, server failures, ERR_DEPs and the visible range.
//
// Keyboard users reach the same positions with the slider and the search.

import { COLOURS } from "./diagram.js";
import { element } from "./elements.js";

// Pixels from the left edge: where the bands of partitions end, and where the other columns begin.
const BANDS = 9;
const ACTIVITY = 12;
const DEATHS = 31;
const ERRORS = 38;

export class Minimap {
  constructor(container, diagram) {
    this.diagram = diagram;
    this.canvas = element("canvas");
    this.window = element("div", { class: "window" });
    this.container = container;
    container.append(this.canvas, this.window);
    const go = ({ clientY, buttons, type }) => {
      if (type === "pointermove" && !buttons) return;
      const { top, height } = container.getBoundingClientRect();
      const { scroller, layout } = this.diagram;
      scroller.scrollTop = ((clientY - top) / height) * layout.height - this.diagram.viewportHeight / 2;
    };
    container.addEventListener("pointerdown", (pointer) => {
      container.setPointerCapture(pointer.pointerId);
      go(pointer);
    });
    container.addEventListener("pointermove", go);
    matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => this.draw());
  }

  /** Redraws the minimap. Call this when the layout has changed. */
  draw() {
    const { layout, run } = this.diagram;
    const { clientWidth: width, clientHeight: height } = this.container;
    if (!width || !height) return;
    this.canvas.width = width;
    this.canvas.height = height;
    const context = this.canvas.getContext("2d");
    const style = getComputedStyle(this.container);
    const colour = (name) => style.getPropertyValue(`--${name}`).trim();
    const at = (number) => Math.min(height - 1, Math.floor((layout.y[number] / layout.height) * height));
    run.partitions.forEach(([event, partitions], index) => {
      if (partitions.length < 2) return;
      const next = run.partitions[index + 1];
      const [begin, end] = [at(event), next ? at(next[0]) : height];
      run.colours[index].forEach((number, part) => {
        context.fillStyle = COLOURS[number % COLOURS.length];
        const each = BANDS / partitions.length;
        context.fillRect(part * each, begin, Math.max(1, each), Math.max(1, end - begin));
      });
    });
    const [activity, errors, deaths] = [0, 1, 2].map(() => new Uint32Array(height));
    for (const number of layout.marks) {
      const event = run.events[number];
      const markStyle = run.styleOf(event);
      if (markStyle === "dependency" || markStyle === "error") errors[at(number)]++;
      else if (markStyle === "killed") deaths[at(number)]++;
      else if (event.operation !== null) activity[at(number)]++;
    }
    this.strip(context, activity, colour("put"), ACTIVITY, DEATHS - 2, 1);
    this.strip(context, deaths, colour("ink"), DEATHS, ERRORS - 2, 2);
    this.strip(context, errors, colour("dependency"), ERRORS, width, 2);
    this.move();
  }

  /** Draws a histogram with one line of *thickness* pixels per row. */
  strip(context, rows, colour, left, right, thickness) {
    const peak = Math.max(1, d3.max(rows) ?? 1);
    context.fillStyle = colour;
    rows.forEach((number, row) => {
      if (number) context.fillRect(left, row, Math.max(3, ((right - left) * number) / peak), thickness);
    });
  }

  /** Moves the frame to the visible range. */
  move() {
    const { layout, scroller, viewportHeight } = this.diagram;
    const share = (pixels) => `${Math.min(100, (100 * pixels) / Math.max(1, layout.height))}%`;
    this.window.style.top = share(scroller.scrollTop);
    this.window.style.height = `max(6px, ${share(viewportHeight)})`;
  }
}
