// The toolbar's buttons and filters.

import { byId, count, element } from "./elements.js";
import { moveFocus } from "./focus.js";
import { ZOOM_STEP, ZOOM_WHEEL } from "./layout.js";
import { abridged } from "./omissions.js";
import { KINDS } from "./run.js";

/** Makes a container's buttons mutually exclusive, and calls *act* with the value of the pressed one. */
export function choices(container, pressed, attribute, act) {
  for (const button of container.children) {
    button.setAttribute("aria-pressed", String(button.dataset[attribute] === pressed));
    button.onclick = () => {
      for (const other of container.children) other.setAttribute("aria-pressed", String(other === button));
      act(button.dataset[attribute]);
    };
  }
}

/** Makes the "next ERR_DEP" button cycle through the ERR_DEPs. */
export function offerNextDependency(run, view) {
  byId("next-dependency").disabled = !run.errDeps.length;
  byId("next-dependency").onclick = () =>
    view.select(run.errDeps[d3.bisectRight(run.errDeps, view.diagram.selected ?? -1)] ?? run.errDeps[0]);
}

export function listenToZoom(views) {
  const act = (button, zoom) => {
    byId(button).onclick = () => {
      for (const { diagram } of views) zoom(diagram);
    };
  };
  act("in", (diagram) => diagram.zoomBy(ZOOM_STEP));
  act("out", (diagram) => diagram.zoomBy(1 / ZOOM_STEP));
  act("fit", (diagram) => diagram.fit());
  for (const { diagram } of views) {
    diagram.scroller.addEventListener(
      "wheel",
      (wheel) => {
        if (!wheel.ctrlKey && !wheel.metaKey) return;
        wheel.preventDefault();
        const top = diagram.canvas.node().getBoundingClientRect().top;
        diagram.zoomBy(Math.exp(-wheel.deltaY / ZOOM_WHEEL), wheel.clientY - top - diagram.scroller.scrollTop);
      },
      { passive: false },
    );
  }
}

const MAX_KEYS = 2000; // suggestions in the key filter

export function fillFilters(run, view, charts) {
  const { layout } = view.diagram;
  const show = (key) => element("option", { value: key });
  const mark = (text) => element("small", {}, ` ${count(MAX_KEYS, "suggestion")}, ${text} that you can type`);
  const suggestions = abridged(run.keys, MAX_KEYS, { show, mark, noun: "key" });
  byId("no-key").after(...suggestions.splice(MAX_KEYS)); // the mark goes beside the field
  byId("keys").append(...suggestions);
  byId("key").addEventListener("input", ({ target }) => {
    const known = run.keys.includes(target.value);
    byId("no-key").hidden = known || !target.value;
    layout.key = known ? target.value : "";
    view.stores.key = layout.key;
    view.refilter();
  });
  byId("kinds").append(
    ...Object.entries(KINDS).map(([kind, [name, , title]]) =>
      element(
        "button",
        {
          "data-kind": kind,
          "aria-pressed": String(layout.shown[kind]),
          title,
          onclick: ({ currentTarget }) => {
            layout.shown[kind] = !layout.shown[kind];
            currentTarget.setAttribute("aria-pressed", String(layout.shown[kind]));
            view.refilter();
          },
        },
        name,
      ),
    ),
  );
  const apply = () => {
    layout.hidden = new Set(boxes.flatMap((box, process) => (box.checked ? [] : [process])));
    view.stores.hidden = layout.hidden;
    const some = layout.hidden.size ? ` (${boxes.length - layout.hidden.size} of ${boxes.length} processes)` : "";
    byId("menu").firstElementChild.textContent = `more${some}`;
    view.refilter();
  };
  const boxes = run.processes.map((name) =>
    element("input", { type: "checkbox", checked: "", "data-process": name, onchange: apply }),
  );
  const all = (checked) => () => {
    for (const box of boxes) box.checked = checked;
    apply();
  };
  byId("processes").append(
    element(
      "p",
      {},
      element("button", { onclick: all(true) }, "all"),
      element("button", { onclick: all(false) }, "none"),
    ),
    ...run.processes.map((name, process) => element("label", {}, boxes[process], ` ${name}`)),
  );
  byId("charts-box").addEventListener("toggle", () => charts.draw());
}

export function closeMenus() {
  const open = [...document.querySelectorAll("nav details[open]")];
  for (const menu of open) {
    if (menu.contains(document.activeElement)) moveFocus(menu.firstElementChild);
    menu.open = false;
  }
  return open.length > 0;
}
