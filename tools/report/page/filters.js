// The menu's filters: by key, by kind of event, and by process.

import { byId, count, element, paragraph } from "./elements.js";
import { moveFocus } from "./focus.js";
import { abridged } from "./omissions.js";
import { KINDS } from "./run.js";

const MAX_KEYS = 2000; // suggestions in the key filter

const USUAL_KINDS = Object.keys(KINDS).filter((kind) => KINDS[kind][1]);

/** Returns a sentence about the filters that hide more than the default ones, or "" if none does. */
export function describeFilters({ run, key, hidden, shown }) {
  const filters = [
    key && `only the key ${key}`,
    hidden.size && `without ${hidden.size} of ${count(run.processes.length, "process", "processes")}`,
    ...USUAL_KINDS.filter((kind) => !shown[kind]).map((kind) => `without ${KINDS[kind][0]}`),
  ].filter(Boolean);
  return filters.length ? `Filtered: ${filters.join("; ")}.` : "";
}

export class Filters {
  constructor(run, view) {
    Object.assign(this, { run, view, layout: view.diagram.layout });
    this.note = element("span");
    const showAll = () => {
      this.clear();
      moveFocus(byId("menu").firstElementChild, { preventScroll: true });
    };
    const button = element("button", { onclick: showAll }, "show all");
    this.notice = element("p", { id: "filtered", role: "status", hidden: "" }, this.note, button);
    view.narration.after(this.notice); // on a phone, this part of the page stays in view
    this.offerKeys();
    this.offerKinds();
    this.offerProcesses();
  }

  offerKeys() {
    const show = (key) => element("option", { value: key });
    const mark = (text) => element("small", {}, ` ${count(MAX_KEYS, "suggestion")}, ${text} that you can type`);
    const suggestions = abridged(this.run.keys, MAX_KEYS, { show, mark, noun: "key" });
    byId("no-key").after(...suggestions.splice(MAX_KEYS)); // the mark goes beside the field
    byId("keys").append(...suggestions);
    const apply = () => this.showKey(byId("key").value);
    byId("key").addEventListener("input", apply);
    if (byId("key").value) apply(); // it was typed while the page loaded
  }

  offerKinds() {
    const { shown } = this.layout;
    const button = ([kind, [name, , title]]) => {
      const onclick = () =>
        this.showKinds(Object.keys(KINDS).filter((one) => (one === kind ? !shown[one] : shown[one])));
      return element("button", { "data-kind": kind, "aria-pressed": String(shown[kind]), title, onclick }, name);
    };
    byId("kinds").append(...Object.entries(KINDS).map(button));
  }

  offerProcesses() {
    const { processes } = this.run;
    const onchange = () => this.hideProcesses(processes.filter((_, process) => !this.boxes[process].checked));
    this.boxes = processes.map((name) =>
      element("input", { type: "checkbox", checked: "", autocomplete: "off", "data-process": name, onchange }),
    );
    byId("processes").append(
      paragraph(
        element("button", { onclick: () => this.hideProcesses([]) }, "all"),
        element("button", { onclick: () => this.hideProcesses(processes) }, "none"),
      ),
      ...processes.map((name, process) => element("label", {}, this.boxes[process], ` ${name}`)),
    );
  }

  /** Says which filters are on, and redraws. */
  apply() {
    this.note.textContent = describeFilters(this.layout);
    this.notice.hidden = !this.note.textContent;
    this.view.refilter();
  }

  /** Turns off the filters that hide more than the default ones. */
  clear() {
    if (this.notice.hidden) return;
    byId("key").value = "";
    this.showKey("");
    this.hideProcesses([]);
    this.showKinds(Object.keys(KINDS).filter((kind) => USUAL_KINDS.includes(kind) || this.layout.shown[kind]));
  }

  /** Shows only what concerns a key, or everything if there is no such key. */
  showKey(key) {
    const isKnown = this.run.keys.includes(key);
    byId("no-key").hidden = isKnown || !key;
    this.layout.key = isKnown ? key : "";
    this.apply();
  }

  /** Shows these kinds of events, and hides the other KINDS. */
  showKinds(kinds) {
    for (const button of byId("kinds").children) {
      const { kind } = button.dataset;
      this.layout.shown[kind] = kinds.includes(kind);
      button.setAttribute("aria-pressed", String(kinds.includes(kind)));
    }
    this.apply();
  }

  /** Hides the processes with these names, and shows the others. */
  hideProcesses(names) {
    const { boxes } = this;
    for (const box of boxes) box.checked = !names.includes(box.dataset.process);
    this.layout.hidden = new Set(boxes.flatMap((box, process) => (box.checked ? [] : [process])));
    this.apply();
  }
}
