// Makes a double click or tap do what one click does. Its second half would otherwise repeat the action, undo it, or hit
// whatever the first half has put under the pointer. The page of `play` uses this too.
//
// A control that is meant to be clicked in quick succession has the attribute `data-repeats`.

const DOUBLE_CLICK_MS = 500;
const DOUBLE_CLICK_RADIUS = 10; // pixels
const DOUBLE_TAP_RADIUS = 25;
const CONTROLS = "a, button, label, summary, [role=button]";
const TOGGLES = "[type=checkbox], [type=radio]";

let first = null; // the latest press that was not ignored, as {x, y, timeStamp, target}
let isIgnored = false;

/** Returns whether the latest press is a second half. Code that acts on `pointerup` instead of `click` must ask. */
export const isSecondClick = () => isIgnored;

const mayRepeat = ({ target }) => target.closest("[data-repeats]")?.contains(first?.target ?? null);

/** Time and place decide. The browser's own count of clicks starts again if the hand slips, and a tap may have none. */
function onPointerDown(press) {
  const { x, y, timeStamp, target, button, pointerType } = press;
  const radius = pointerType === "mouse" ? DOUBLE_CLICK_RADIUS : DOUBLE_TAP_RADIUS;
  const isClose =
    first !== null && timeStamp - first.timeStamp <= DOUBLE_CLICK_MS && Math.hypot(x - first.x, y - first.y) <= radius;
  isIgnored = button === 0 && isClose && !mayRepeat(press);
  if (!isIgnored) first = button === 0 ? { x, y, timeStamp, target } : null;
}

function onMouseDown(press) {
  isIgnored ||= press.detail === 2 && !mayRepeat(press); // the user has set a slower double click
  const { target } = press;
  const isText = target.matches("input, textarea") ? !target.matches(TOGGLES) : !target.closest(CONTROLS);
  const selectsWord = target === first?.target && isText;
  if (isIgnored && !selectsWord) press.preventDefault(); // it would move the focus
}

function onClick(click) {
  if (!isIgnored || click.detail === 0) return; // a key's click has no count
  click.preventDefault();
  click.stopImmediatePropagation();
}

/** Starts to ignore second halves, throughout the page. */
export function guardDoubleClicks() {
  const onScroll = () => {
    first = null;
  };
  addEventListener("pointerdown", onPointerDown, true);
  addEventListener("pointercancel", onScroll, true); // a finger that scrolls
  addEventListener("mousedown", onMouseDown, true);
  addEventListener("click", onClick, true);
}
