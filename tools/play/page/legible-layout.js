// Finds a layout in which the clocks can be read. A diagram that is too large for the stage is scaled down, text and all.
// Before its clocks get too small, the nodes move closer together instead, and then a lesson gives up their fixed
// places. If that is not enough, the diagram has no clocks. Long values are cut only as far as the room requires.

import { hasCollisions, layOut, MIN_SCALE } from "./cluster-layout.js";
import { layOutFixed } from "./fixed-layout.js";
import { MAX_LENGTHS, measureLabels } from "./labels.js";

const MIN_SCALE_FOR_VALUES = 13 / 16; // a diagram shrinks no further to show more of a value
const PHONE_HEIGHTS = [180, 240, 300, 360, 420, 480, 540]; // pixels
const MAX_SQUEEZED_NODES = 20; // with more, the search is slow, and unlikely to succeed
const MAX_CACHED = 50;

const UNSQUEEZED = { x: 1, y: 1 };
const FACTORS = [1.5, 1.25, 1, 0.85, 0.72, 0.6, 0.5, 0.42];
const distortion = ({ x, y }) => Math.abs(Math.log(x)) + Math.abs(Math.log(y));
const SQUEEZES = FACTORS.flatMap((x) => FACTORS.map((y) => ({ x, y })))
  .filter(({ x, y }) => Math.min(x, y) < 1)
  .sort((a, b) => distortion(a) - distortion(b));

const styles = new Map(); // everything that a layout depends on → its style, which may take many layouts to find

/** Returns {positions, scale}. A *style* is a squeeze, and the plan of a lesson's fixed layout or null. */
const arrange = (state, size, labels, { plan, squeeze }) =>
  plan ? layOutFixed(state, plan, size, labels, squeeze) : layOut(state, size, labels, squeeze);

/** Returns the first style that leaves the clocks legible, or undefined. */
function findStyle({ state, plan }, size, labels) {
  const isLegible = (style) => {
    const layout = arrange(state, size, labels, style);
    if ([...layout.positions.values()].every(({ isCrowded }) => isCrowded)) return true; // it has no labels anyway
    return layout.scale >= MIN_SCALE && (style.squeeze === UNSQUEEZED || !hasCollisions(layout, labels));
  };
  const squeezes = state.servers.size + state.clients.size <= MAX_SQUEEZED_NODES ? SQUEEZES : [];
  const stylesOf = (plan) => [UNSQUEEZED, ...squeezes].map((squeeze) => ({ plan, squeeze }));
  return (plan ? [plan, null] : [null]).flatMap(stylesOf).find(isLegible);
}

function cachedStyle(view, { width, height }, labels) {
  const { groups, clients, shapes } = view.state;
  const key = JSON.stringify([groups, [...clients], [...shapes], [...(view.plan ?? [])], width, height, labels]);
  if (styles.size > MAX_CACHED) styles.clear();
  if (!styles.has(key)) styles.set(key, findStyle(view, { width, height }, labels));
  return styles.get(key);
}

/** Returns {positions, scale, labels, view} for a stage of this size. That view has no clocks if they don't fit. */
export function layOutLegibly(view, size) {
  let best = layOutWithLength(view, size, MAX_LENGTHS[0]);
  if (!best) return layOutLegibly({ ...view, showsClocks: false, showsNodeClocks: false }, size);
  const minScale = Math.min(best.scale, MIN_SCALE_FOR_VALUES);
  for (const maxLength of MAX_LENGTHS.slice(1)) {
    const wider = !best.labels.isWhole && layOutWithLength(view, size, maxLength);
    if (!wider || wider.scale < minScale) break;
    best = wider;
  }
  return best;
}

function layOutWithLength(view, size, maxLength) {
  const labels = measureLabels(view, size, maxLength);
  const style = view.showsClocks ? cachedStyle(view, size, labels) : { plan: view.plan, squeeze: UNSQUEEZED };
  return style && { ...arrange(view.state, size, labels, style), labels, view };
}

/** Returns the height that a phone's stage needs for the clocks, or 0 if there are none or no height is enough. */
export function heightForClocks(view, { width }) {
  if (!view.showsClocks) return 0;
  const labels = measureLabels(view, { width });
  const isEnough = (height) => cachedStyle(view, { width, height }, labels);
  return isEnough(PHONE_HEIGHTS.at(-1)) ? PHONE_HEIGHTS.find(isEnough) : 0;
}
