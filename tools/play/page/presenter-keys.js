// The keys that move through a lesson. A presentation remote sends these.

import { isFocusChosen } from "../../report/page/focus.js";

const DIRECTIONS = { ArrowRight: "forward", PageDown: "forward", " ": "forward", ArrowLeft: "back", PageUp: "back" };

/** Calls `move("forward")` or `move("back")`, which returns whether there is a lesson to move through. */
export function bindPresenterKeys(move) {
  const onKey = (event) => {
    const { key, target, altKey, ctrlKey, metaKey, shiftKey } = event;
    if (!Object.hasOwn(DIRECTIONS, key) || altKey || ctrlKey || metaKey || shiftKey) return;
    if (target.closest("input") || document.querySelector("dialog[open]")) return;
    const isControlKey = target.closest(key === " " ? ".picture, button, summary, select" : ".picture");
    if (isControlKey && isFocusChosen()) return;
    if (!move(DIRECTIONS[key]) && !isControlKey) return;
    event.preventDefault();
    event.stopPropagation();
  };
  addEventListener("keydown", onKey, true);
}
