// The fields of the view state, which permalink.js keeps in the URL.

import { byId } from "./elements.js";
import { saveViewState } from "./permalink.js";

/** Returns the field of a group of exclusive buttons, whose values are in a data *attribute*. */
function choiceField(id, attribute) {
  const buttons = [...byId(id).children];
  return {
    get: () => buttons.find((button) => button.getAttribute("aria-pressed") === "true").dataset[attribute],
    set: (value) => buttons.find((button) => button.dataset[attribute] === value)?.click(),
  };
}

/** Returns the field of something that is open or closed, given its *owner* and the name of its flag. */
function flagField(owner, flag, redraw = () => {}) {
  return {
    get: () => (owner[flag] ? "open" : "closed"),
    set: (value) => {
      owner[flag] = value === "open";
      redraw();
    },
  };
}

function sectionField(id) {
  byId(id).addEventListener("toggle", saveViewState);
  return flagField(byId(id), "open");
}

/** Returns the field of a text input. A link without it leaves typed text alone, unless the text *isFilter*. */
function textField(id, isFilter = () => false) {
  const input = byId(id);
  input.addEventListener("input", saveViewState);
  return {
    usual: () => "",
    get: () => input.value,
    set: (text) => {
      if (!text && !isFilter()) return;
      input.value = text;
      input.dispatchEvent(new Event("input"));
    },
  };
}

function zoomField({ diagram }) {
  const { layout } = diagram;
  return {
    get: () => (layout.fitting ? "fit" : String(Number(layout.zoom.toPrecision(4)))),
    set: (value) => diagram.display({ fitting: value === "fit", zoom: Number(value) > 0 ? Number(value) : 1 }),
  };
}

/** Returns the field of a view's selected event. */
export function selectionField(view) {
  return {
    get: () => String(view.diagram.selected ?? "none"),
    set: (value) => {
      view.pause();
      if (/^\d+$/.test(value) && view.run.events[Number(value)]) view.select(Number(value), { near: false });
      else view.deselect();
    },
  };
}

/** Returns the fields that every report has. Those of a second run end in "-b". */
export function displayFields(views) {
  const ofView = (view, side) => [
    [side ? "zoom-b" : "zoom", zoomField(view)],
    [side ? "stores-b" : "stores", flagField(view.stores, "isOpen", () => view.setCurrent(view.moment))],
  ];
  return {
    legend: sectionField("legend"),
    view: choiceField("views", "view"),
    axis: choiceField("axis", "axis"),
    ...Object.fromEntries(views.flatMap(ofView)),
  };
}

/** Returns the fields of the search, the filters and the sections that only the report of one run has. */
export function explorationFields(view, filters, details) {
  const { run, diagram } = view;
  const { layout } = diagram;
  const redraw = () => view.onselect(diagram.selected);
  return {
    charts: { ...sectionField("charts-box"), usual: () => "closed" },
    search: textField("search"),
    key: textField("key", () => layout.key !== ""),
    show: {
      get: () =>
        Object.keys(layout.shown)
          .filter((kind) => layout.shown[kind])
          .join(),
      set: (kinds) => filters.showKinds(kinds.split(",")),
    },
    hide: {
      get: () => [...layout.hidden].map((process) => run.processes[process]).join(),
      set: (names) => filters.hideProcesses(names.split(",")),
    },
    clocks: flagField(details, "areClocksOpen", redraw),
    details: flagField(details, "isRawOpen", redraw),
  };
}
