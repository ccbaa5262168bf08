// The keys that move through a lesson. A presentation remote sends these.

const DIRECTIONS = { ArrowRight: "forward", PageDown: "forward", " ": "forward", ArrowLeft: "back", PageUp: "back" };

/** Calls `move("forward")` or `move("back")`, which returns whether there is a lesson to move through. */
export function bindPresenterKeys(move) {
  let tabbedTo = null; // Space presses a control that was reached with the keyboard, but not one that was clicked
  addEventListener("focusin", ({ target }) => {
    tabbedTo = target.matches(":is(button, summary, select):focus-visible:not(#go-on)") ? target : null;
  });
  addEventListener("keydown", (event) => {
    const { key, target, altKey, ctrlKey, metaKey, shiftKey } = event;
    if (!Object.hasOwn(DIRECTIONS, key) || altKey || ctrlKey || metaKey || shiftKey) return;
    if (target.closest("input, textarea, .picture") || document.querySelector("dialog[open]")) return;
    if (key === " " && target === tabbedTo) return;
    if (move(DIRECTIONS[key])) event.preventDefault();
  });
}
