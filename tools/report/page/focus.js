// Tells a focus that a click has left behind from one that the user chose with the keyboard or a screen reader. Only a
// chosen control takes keys away from the page. The page of `play` uses this too.
//
// :focus-visible can't tell them apart, because it also matches after any key press. Dialogs are ignored, so a control
// gets its focus back as it had it.

let clicked = null; // the latest click's target, until the user moves the focus in another way
let holder = null; // where that click or the page has left the focus. It gets the focus again after a switch of tabs.

const listen = (type, listener) =>
  addEventListener(type, (event) => !document.querySelector("dialog[open]") && listener(event), true);

listen("pointerdown", ({ target }) => {
  clicked = target.closest("label")?.control ?? target;
  holder = document.activeElement;
});
listen("focusin", ({ target }) => {
  if (target.contains(clicked)) clicked = holder = target;
  else if (target !== holder) clicked = null;
});
listen("keydown", ({ key }) => {
  if (key === "Tab") clicked = null;
});

export const isFocusChosen = () => clicked === null;

/** Moves the focus on the page's behalf, as after a redraw. That doesn't make it a chosen one. */
export function moveFocus(node, options) {
  holder = node;
  node?.focus(options);
}
