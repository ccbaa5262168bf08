// The bar with the command field is always in view, so it repeats what may be out of view: the errors of a script that
// has been opened or edited, and the lines that a lesson can't place. On a phone it also has the notices, the latest
// output, and an exercise's verdict.

import { abridged } from "../../report/page/omissions.js";
import { byId, element, paragraph, phone, shorten, update } from "./elements.js";
import { isPlayingSolution, isUntouched } from "./hints.js";
import { outputOf } from "./script.js";

const MAX_ERRORS = 3;

/** Keeps the notices in the bar on a phone, and tells the style sheet how much of the page the bar covers. */
export function bindResultBar() {
  const bar = byId("type");
  const placeNotices = () => (phone.matches ? bar : byId("side")).prepend(byId("notice"));
  phone.addEventListener("change", placeNotices);
  placeNotices();
  const measure = () => document.documentElement.style.setProperty("--bar-height", `${bar.offsetHeight}px`);
  new ResizeObserver(measure).observe(bar);
}

function resultOf(entry, prefix = "") {
  const output = outputOf(entry).map(({ text, kind }, index) => [index && ", ", element("b", { class: kind }, text)]);
  return element("p", {}, `${prefix}${shorten(entry.text, 24)} → `, output);
}

/** Returns the errors up to the line on the screen, if the script has just been opened or edited. A lesson may fail on
 *  purpose, so of its earlier steps only the lines that are not commands count. */
function scriptErrors({ timeline, playback, status, step }) {
  const finished = status.rewritten ? timeline.entries.slice(0, playback.finished + 1) : [];
  const isPast = (line, { f }) => f && line < step?.firstCommand;
  return [...finished.entries()].filter(([line, entry]) => "error" in entry && !isPast(line, entry));
}

/** Returns the output of the line on the screen, and of those that were entered with it: errors first, and then the
 *  latest. The caption has the output of a lesson's own lines. */
function latestResults({ timeline, playback, status, command }) {
  const isEntered = status.inserted !== null && timeline.entries[command]?.in_lesson === false;
  const first = Math.max(0, isEntered ? Math.min(status.inserted, command) : command);
  return timeline.entries
    .slice(first, playback.finished + 1)
    .filter((entry) => !entry.in_lesson && outputOf(entry).length)
    .filter((entry) => !status.rewritten || !("error" in entry)) // scriptErrors has those
    .reverse()
    .sort((a, b) => ("error" in b) - ("error" in a));
}

/** Repeats the caption's verdict, once the script does more than start servers and clients. */
function verdict(view) {
  const { status, playback } = view;
  if (!status.exercise || isUntouched(view) || !playback.isAtEnd || isPlayingSolution(view)) return null;
  return status.exercise.missing === null
    ? element("p", { class: "solved" }, "✓ Solved")
    : paragraph("Not solved yet.");
}

export function renderResult(view) {
  const problems = (view.status.outline?.problems ?? []).map(([line, error]) => [
    line,
    { text: view.timeline.entries[line].plain, error, changes: [] },
  ]);
  const errors = abridged([...scriptErrors(view), ...problems], MAX_ERRORS, {
    show: ([line, entry]) => resultOf(entry, `Line ${line + 1}: `),
    mark: paragraph,
    noun: "error",
  });
  const latest = latestResults(view).map((entry) => resultOf(entry));
  const results = phone.matches ? [verdict(view), ...errors, ...latest] : errors;
  byId("result").hidden = !results.some(Boolean);
  update(byId("result"), results);
}
