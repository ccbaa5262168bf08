// The toolbar's buttons and its menu.

import { byId } from "./elements.js";
import { moveFocus } from "./focus.js";
import { ZOOM_STEP, ZOOM_WHEEL } from "./layout.js";

/** Makes a container's buttons mutually exclusive, and calls *act* with the value of the pressed one. */
function choices(container, pressed, attribute, act) {
  for (const button of container.children) {
    button.setAttribute("aria-pressed", String(button.dataset[attribute] === pressed));
    button.onclick = () => {
      for (const other of container.children) other.setAttribute("aria-pressed", String(other === button));
      act(button.dataset[attribute]);
    };
  }
}

/** Makes the "next ERR_DEP" button cycle through the ERR_DEPs that the filters show. Call this again when they change. */
export function offerNextDependency(run, view) {
  const shown = run.errDeps.filter((number) => view.diagram.layout.isShown(run.events[number]));
  byId("next-dependency").disabled = !shown.length;
  byId("next-dependency").onclick = () =>
    view.select(shown[d3.bisectRight(shown, view.diagram.selected ?? -1)] ?? shown[0]);
}

/** Connects the buttons for the view, the axis and the zoom. */
export function listenToDisplay(views) {
  choices(byId("views"), "diagram", "view", (which) => {
    for (const { diagram } of views) diagram.display({ view: which });
  });
  choices(byId("axis"), "order", "axis", (axis) => {
    for (const { diagram } of views) diagram.display({ axis, zoom: 1, fitting: false });
  });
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

/** Closes the menu, and returns whether it was open. */
export function closeMenu() {
  const menu = byId("menu");
  if (!menu.open) return false;
  if (menu.contains(document.activeElement)) moveFocus(menu.firstElementChild);
  menu.open = false;
  return true;
}
