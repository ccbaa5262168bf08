// Tells a focus that a click has left behind from one that the user chose with the keyboard or a screen reader. Only a
// chosen control takes keys away from the page. The page of `play` uses this too.
//
// :focus-visible can't tell them apart, because it also matches after any key press. Dialogs are ignored, so a control
// gets its focus back as it had it.

let clicked = null; // the latest click's target, or where the page has moved the focus since

const listen = (type, listener) =>
  addEventListener(type, (event) => !document.querySelector("dialog[open]") && listener(event), true);

listen("pointerdown", ({ target }) => {
  clicked = target.closest("label")?.control ?? target;
});
listen("focusin", ({ target }) => {
  clicked = target.contains(clicked) ? target : null;
});
listen("keydown", ({ key }) => {
  if (key === "Tab") clicked = null;
});

export const isFocusChosen = () => clicked === null;

/** Moves the focus on the page's behalf, as after a redraw. That doesn't make it a chosen one. */
export function moveFocus(node, options) {
  if (!node) return;
  clicked &&= node;
  node.focus(options);
}
