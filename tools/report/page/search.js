// Searches the drawn events for a key, a value, a process, a script line, ERR_DEP or ERR_KEY.

import { byId } from "./elements.js";

const DEBOUNCE = 150; // milliseconds to wait after a keystroke before searching a large run

/** Returns the drawn events that match a query. */
function findEvents(run, layout, text) {
  const query = text.trim().toLowerCase();
  if (!query) return [];
  const number = query.match(/^(?:line\s*)?(\d+)$/)?.[1];
  const process = run.processes.indexOf(query);
  const has = (label) => label.toLowerCase().includes(query);
  const matches = (event) => {
    if (process >= 0) return event.process === process;
    if (number && event.line && event.line === Number(number)) return true;
    if (query === "err_dep" || query === "err_key") {
      return event.kind === "operated" && run.operations[event.operation]?.outcome.toLowerCase() === query;
    }
    if (query.startsWith("line ")) return false;
    // The label of an exchange only counts its writes, if there are several.
    return has(event.text) || event.writes.some((one) => has(`${run.writes[one].key} = ${run.writes[one].value}`));
  };
  return layout.marks.filter((mark) => matches(run.events[mark]));
}

export class Search {
  constructor(run, view) {
    const [field, status, back, forth] = ["search", "finds", "find-back", "find-forth"].map(byId);
    Object.assign(this, { run, view, field, status, layout: view.diagram.layout });
    field.addEventListener("input", () => this.searchSoon());
    field.addEventListener("keydown", (press) => {
      if (press.key !== "Enter") return;
      press.preventDefault();
      this.search();
      this.go(press.shiftKey ? -1 : 1);
    });
    back.addEventListener("click", () => this.go(-1));
    forth.addEventListener("click", () => this.go(1));
    this.buttons = [back, forth];
  }

  searchSoon() {
    clearTimeout(this.timer);
    this.timer = setTimeout(() => this.search(), this.run.events.length > 50_000 ? DEBOUNCE : 0);
  }

  /** Repeats the search, after a change of the query or the filters. */
  search() {
    clearTimeout(this.timer);
    this.results = findEvents(this.run, this.layout, this.field.value);
    for (const button of this.buttons) button.disabled = !this.results.length;
    this.showCount();
  }

  showCount() {
    const position = this.results.indexOf(this.view.diagram.selected);
    const total = this.results.length.toLocaleString("en");
    const at = position < 0 ? "" : `${position + 1} of `;
    this.status.textContent = this.results.length ? `${at}${total}` : this.field.value.trim() ? "no matches" : "";
  }

  /** Selects the next or previous match. */
  go(by) {
    if (!this.results.length) return;
    const from = this.view.diagram.selected ?? -1;
    const next = by > 0 ? d3.bisectRight(this.results, from) : d3.bisectLeft(this.results, from) - 1;
    this.view.select(this.results[(next + this.results.length) % this.results.length]);
  }
}
