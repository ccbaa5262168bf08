// The menu's filters: by key, by kind of event, and by process.

import { byId, count, element, paragraph } from "./elements.js";
import { abridged } from "./omissions.js";
import { KINDS } from "./run.js";

const MAX_KEYS = 2000; // suggestions in the key filter

export class Filters {
  constructor(run, view) {
    Object.assign(this, { run, view, layout: view.diagram.layout });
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

  /** Shows only what concerns a key, or everything if there is no such key. */
  showKey(key) {
    const isKnown = this.run.keys.includes(key);
    byId("no-key").hidden = isKnown || !key;
    this.layout.key = isKnown ? key : "";
    this.view.stores.key = this.layout.key;
    this.view.refilter();
  }

  /** Shows these kinds of events, and hides the other KINDS. */
  showKinds(kinds) {
    for (const button of byId("kinds").children) {
      const { kind } = button.dataset;
      this.layout.shown[kind] = kinds.includes(kind);
      button.setAttribute("aria-pressed", String(kinds.includes(kind)));
    }
    this.view.refilter();
  }

  /** Hides the processes with these names, and shows the others. */
  hideProcesses(names) {
    const { boxes } = this;
    for (const box of boxes) box.checked = !names.includes(box.dataset.process);
    const hidden = new Set(boxes.flatMap((box, process) => (box.checked ? [] : [process])));
    this.layout.hidden = hidden;
    this.view.stores.hidden = hidden;
    const some = hidden.size ? ` (${boxes.length - hidden.size} of ${boxes.length} processes)` : "";
    byId("menu").firstElementChild.textContent = `more${some}`;
    this.view.refilter();
  }
}
