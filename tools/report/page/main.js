// The entry point: decodes the embedded runs and connects the parts of the page.

import { Charts } from "./charts.js";
import { showComparison } from "./comparison.js";
import { Details } from "./details.js";
import { byId, count } from "./elements.js";
import { listenToPrinter, save, toSvg } from "./export.js";
import { legend } from "./legend.js";
import { readPermalink, writePermalink } from "./permalink.js";
import { isQuestion, isQuiz, startQuiz } from "./quiz.js";
import { Run, unpack } from "./run.js";
import { Script } from "./script.js";
import { Search } from "./search.js";
import { otherAnswers, showVerdict, summary } from "./summary.js";
import { choices, closeMenus, fillFilters, listenToZoom, offerNextDependency } from "./toolbar.js";
import { showTip } from "./tooltip.js";
import { listenToKeys, View } from "./view.js";

function showRun(run) {
  byId("centre").hidden = false;
  const view = new View(run, byId("centre"));
  const { diagram } = view;
  const details = new Details(run, byId("details"), (number) => view.select(number));
  const charts = new Charts(run, byId("charts"), (time) => view.selectMark(diagram.layout.nearest(time)), showTip);
  const script = new Script(run, byId("lines"), (line) => view.select(run.eventOf(line)), otherAnswers(run));
  const field = { field: byId("search"), status: byId("finds"), back: byId("find-back"), forth: byId("find-forth") };
  const search = new Search(
    run,
    field,
    diagram.layout,
    (number) => view.select(number),
    () => diagram.selected,
  );
  diagram.onhover = showTip;
  view.onselect = (number) => {
    if (!isQuiz()) {
      if (number === null) details.welcome();
      else details.show(number);
    }
    if (number !== null) script.show(run.lineAt(number));
    search.showCount();
    writePermalink(diagram);
  };
  view.onmoment = (number) => charts.mark(run.events[number].time);
  const layOut = diagram.onlayout;
  diagram.onlayout = () => {
    layOut();
    search.search();
    writePermalink(diagram);
  };
  byId("summary").textContent = summary(run);
  byId("summary").title = `${count(run.events.length, "event")}, recorded by Daadkvs ${run.version}`;
  showVerdict(run, byId("verdict"), (number) => view.select(number));
  fillFilters(run, view, charts);
  listenToZoom([view]);
  listenToKeys(view, () => {
    if (!closeMenus() && !isQuiz()) view.deselect();
  });
  listenToPrinter([view], script);
  offerNextDependency(run, view);
  byId("save").onclick = () => save(toSvg(diagram));
  const begin = () => startQuiz(run, view, script, details);
  byId("predict").onclick = begin;
  byId("predict").disabled = !run.operations.some(isQuestion);
  const saved = readPermalink(location.href);
  restoreSettings(diagram, saved);
  if (new URLSearchParams(location.search).has("quiz") && !byId("predict").disabled) begin();
  else restoreSelection(view, saved);
  addEventListener("hashchange", ({ newURL }) => {
    if (isQuiz()) return writePermalink(diagram); // the link could reveal an answer
    const link = readPermalink(newURL);
    view.pause();
    restoreSettings(diagram, link);
    restoreSelection(view, link);
  });
  // Exposed for the browser's console and the tests.
  Object.assign(globalThis, { run, view, diagram, layout: diagram.layout, script });
}

/** Applies the view, the zoom and the key filter of a permalink. */
function restoreSettings(diagram, { axis = "order", view = "diagram", zoom = 1, key = "" }) {
  Object.assign(diagram.layout, { axis, view, zoom, fitting: false });
  choices(byId("axis"), axis, "axis", (chosen) => diagram.showAxis(chosen));
  choices(byId("views"), view, "view", (chosen) => diagram.showView(chosen));
  if (key !== byId("key").value || key !== diagram.layout.key) {
    byId("key").value = key;
    byId("key").dispatchEvent(new Event("input"));
  }
  diagram.layOut();
}

/** Selects the event of a permalink. */
function restoreSelection(view, { at = view.run.opening, zoom }) {
  if (view.run.events[at]) return view.select(at, { near: zoom === undefined });
  view.deselect();
  view.setCurrent(view.diagram.lastVisible());
}

async function main() {
  const texts = [...document.querySelectorAll("script.run")];
  const runs = (await Promise.all(texts.map(({ textContent }) => unpack(textContent)))).map(
    (timeline) => new Run(timeline),
  );
  for (const text of texts) text.remove();
  document.addEventListener("click", ({ target }) => {
    if (!target.closest("nav details")) closeMenus();
  });
  byId("legend").append(legend());
  if (matchMedia("(min-width: 1600px)").matches && runs.length === 1) {
    byId("details").after(byId("legend")); // wide screens have space for it
    byId("legend").open = true;
  }
  if (runs.length === 2) showComparison(runs);
  else showRun(runs[0]);
  document.documentElement.dataset.ready = "";
  performance.mark("ready");
}

main().catch((error) => {
  byId("summary").textContent = `This page can't be shown in this browser: ${error.message}`;
  throw error;
});
