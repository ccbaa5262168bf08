// The frame of a card in the panel. In a lesson, a card folds to its heading.

import { element } from "./elements.js";

const choices = new Map(); // a card's name → whether the user has opened it or folded it

export const forgetFolding = () => choices.clear();

/** Returns the contents of a card. In a lesson's step, `isOpen` applies until the user clicks the heading. */
export function card({ step }, { id, title, remark, body, isOpen }) {
  const heading = element("h2", {}, title, element("small", {}, remark));
  if (!step) return [heading, ...[body].flat(2)];
  const name = `${step.firstCommand} ${id}`;
  const onclick = ({ currentTarget }) => choices.set(name, !currentTarget.parentNode.open);
  const attributes = { "data-card": name, open: (choices.get(name) ?? isOpen) ? "" : null };
  return element("details", attributes, element("summary", { onclick }, heading), ...[body].flat());
}
