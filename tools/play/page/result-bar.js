// On a phone, the script and the panel are below the screen. So the bar with the command field, which is always in view,
// also has the notices and the output of the user's latest command.

import { byId, element, phone, shorten, update } from "./elements.js";
import { outputOf } from "./script.js";

/** Keeps the notices in the bar on a phone, and tells the style sheet how much of the page the bar covers. */
export function bindResultBar() {
  const bar = byId("type");
  const placeNotices = () => (phone.matches ? bar : byId("side")).prepend(byId("notice"));
  phone.addEventListener("change", placeNotices);
  placeNotices();
  const measure = () => document.documentElement.style.setProperty("--bar-height", `${bar.offsetHeight}px`);
  new ResizeObserver(measure).observe(bar);
}

function resultOf(entry) {
  const output = outputOf(entry).map(({ text, kind }, index) => [index && ", ", element("b", { class: kind }, text)]);
  return element("p", {}, `${shorten(entry.text, 24)} → `, output);
}

/** Shows the output of the line on the screen, and of those that were entered with it: errors first, and then the
 *  latest. The caption has the output of a lesson's own lines. */
export function renderResult({ timeline, playback, status, command }) {
  const isEntered = status.inserted !== null && timeline.entries[command]?.origin === null;
  const first = Math.max(0, isEntered ? Math.min(status.inserted, command) : command);
  const results = timeline.entries
    .slice(first, playback.finished + 1)
    .filter((entry) => entry.origin === null && outputOf(entry).length)
    .reverse()
    .sort((a, b) => ("error" in b) - ("error" in a));
  byId("result").hidden = !results.length;
  update(byId("result"), results.map(resultOf));
}
