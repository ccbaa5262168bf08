// The commands that the page answers itself, in the panel. Typing one adds no line to the script, and its answer follows
// the cluster on the screen.
//
// Each is {usage, summary, accepts(words), answer(view, words)}, where `words` are the command's arguments.

import { bringToTop, button, byId, element, shorten, update } from "./elements.js";
import { versions } from "./versions.js";
import { viewState } from "./view-state.js";
import { why } from "./why.js";

export const QUERIES = new Map(Object.entries({ versions, why }));

export class Queries {
  constructor(redraw) {
    this.redraw = redraw;
  }

  /** Shows the answer to a query. Returns an error message, or "" if the arguments are valid. */
  ask(name, words) {
    const { usage, accepts } = QUERIES.get(name);
    if (!accepts(words)) return `usage: ${usage}`;
    this.#show({ name, words });
    bringToTop(byId("query"));
    return "";
  }

  #show(query) {
    viewState.query = query;
    this.redraw();
  }

  render(view) {
    byId("query").hidden = !viewState.query;
    if (!viewState.query) return;
    const { name, words } = viewState.query;
    const close = button("×", () => this.#show(null), { "aria-label": "Close" });
    const heading = element("h2", {}, shorten([name, ...words].join(" "), 30), close);
    update(byId("query"), heading, QUERIES.get(name).answer(view, words));
  }
}
