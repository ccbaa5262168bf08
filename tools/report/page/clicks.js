// Makes a double click or tap do what one click does. Its second half would otherwise repeat the action, undo it, or hit
// whatever the first half has put under the pointer. The page of `play` uses this too.
//
// A control that is meant to be clicked in quick succession has the attribute `data-repeats`.

const DOUBLE_CLICK_MS = 500;
const DOUBLE_CLICK_RADIUS = 10; // pixels
const DOUBLE_TAP_RADIUS = 25;
const CONTROLS = "a, button, label, summary, [role=button], [type=checkbox], [type=radio]";

let first = null; // the latest press that was not ignored, as {x, y, timeStamp, target}
let isIgnored = false;
let isMouse = true;

/** Returns whether the latest press is a second half. Code that acts on `pointerup` instead of `click` must ask. */
export const isSecondClick = () => isIgnored;

/** Returns whether a press belongs to the first one. For a mouse, `detail` is the system's count of clicks. That follows
 *  the user's double-click speed, but starts again if the hand slips, and goes on for as long as the user clicks. */
function continuesFirst({ x, y, timeStamp, detail }) {
  const slip = Math.hypot(x - first.x, y - first.y);
  const isSoon = timeStamp - first.timeStamp <= DOUBLE_CLICK_MS;
  if (!isMouse) return isSoon && slip <= DOUBLE_TAP_RADIUS;
  if (detail === 1) return isSoon && slip > 0 && slip <= DOUBLE_CLICK_RADIUS;
  return isSoon || detail === 2;
}

function onPress(press) {
  const { x, y, timeStamp, target, button } = press;
  const mayRepeat = target.closest("[data-repeats]")?.contains(first?.target ?? null);
  isIgnored = button === 0 && first !== null && !mayRepeat && continuesFirst(press);
  if (!isIgnored) first = button === 0 ? { x, y, timeStamp, target } : null;
}

/** Starts to ignore second halves, throughout the page. */
export function guardDoubleClicks() {
  const listen = (type, listener) => addEventListener(type, listener, true);
  listen("pointerdown", (event) => {
    isMouse = event.pointerType === "mouse";
    isIgnored = false;
    if (!isMouse) onPress(event);
  });
  listen("pointercancel", () => {
    first = null; // the finger has scrolled
  });
  listen("mousedown", (event) => {
    if (isMouse) onPress(event); // only this event has the count
    const selectsWord = event.target === first?.target && !event.target.closest(CONTROLS);
    if (isIgnored && !selectsWord) event.preventDefault(); // it would move the focus
  });
  listen("click", (event) => {
    if (!isIgnored || event.detail === 0) return; // a key's click has no count
    event.preventDefault();
    event.stopImmediatePropagation();
  });
}
