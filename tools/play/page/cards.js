// The frame of a card in the panel. In a lesson, a card folds to its heading.

import { element } from "./elements.js";
import { viewState } from "./view-state.js";

/** Returns the contents of a card. In a lesson's step, `isOpen` applies until the user clicks the heading. */
export function card({ step }, { id, title, remark, body, isOpen }) {
  const heading = element("h2", {}, title, element("small", {}, remark));
  if (!step) return [heading, ...[body].flat(2)];
  const name = `${step.firstCommand} ${id}`;
  const onclick = ({ currentTarget }) => {
    viewState.cards[name] = !currentTarget.parentNode.open;
  };
  const attributes = { "data-card": name, open: (viewState.cards[name] ?? isOpen) ? "" : null };
  return element("details", attributes, element("summary", { onclick }, heading), ...[body].flat());
}
