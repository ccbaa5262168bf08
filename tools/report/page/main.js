// The entry point: decodes the embedded runs and connects the parts of the page.

import { Charts } from "./charts.js";
import { guardDoubleClicks } from "./clicks.js";
import { showComparison } from "./comparison.js";
import { Details } from "./details.js";
import { byId, count } from "./elements.js";
import { listenToPrinter, save, toSvg } from "./export.js";
import { Filters } from "./filters.js";
import { showLegend } from "./legend.js";
import { keepInUrl } from "./permalink.js";
import { isQuestion, Quiz } from "./quiz.js";
import { Run, unpack } from "./run.js";
import { Script } from "./script.js";
import { Search } from "./search.js";
import { otherAnswers, showVerdict, summary } from "./summary.js";
import { closeMenu, listenToDisplay, offerNextDependency } from "./toolbar.js";
import { listenToKeys, View } from "./view.js";
import { displayFields, explorationFields, selectionField } from "./view-state.js";

function showRun(run) {
  byId("centre").hidden = false;
  const view = new View(run, byId("centre"));
  const { diagram } = view;
  const details = new Details(run, byId("details"), (number) => view.select(number));
  const charts = new Charts(run, byId("charts"), (time) => view.selectMark(diagram.layout.nearest(time)));
  const script = new Script(run, byId("lines"), (line) => view.select(run.eventOf(line)), otherAnswers(run));
  const search = new Search(run, view);
  const quiz = new Quiz(run, view, script, details);
  view.onselect = (number) => {
    if (!quiz.isRunning) {
      if (number === null) details.welcome();
      else details.show(number);
    }
    if (number !== null) script.show(run.lineAt(number));
    search.showCount();
  };
  view.onmoment = (number) => charts.mark(run.events[number].time);
  const layOut = diagram.onlayout;
  diagram.onlayout = () => {
    layOut();
    search.search();
    offerNextDependency(run, view);
  };
  byId("summary").textContent = summary(run);
  byId("summary").title = `${count(run.events.length, "event")}, recorded by Daadkvs ${run.version}`;
  showVerdict(run, byId("verdict"), (number) => view.select(number));
  const filters = new Filters(run, view);
  byId("charts-box").addEventListener("toggle", () => charts.draw());
  listenToDisplay([view]);
  listenToKeys(view, () => {
    if (closeMenu()) return;
    if (quiz.isRunning) quiz.leave();
    else view.deselect();
  });
  listenToPrinter([view], script);
  byId("save").onclick = () => save(toSvg(diagram));
  byId("predict").onclick = () => {
    filters.clear(); // they would hide what the questions are about
    quiz.start();
  };
  byId("predict").disabled = !run.operations.some(isQuestion);
  byId("leave-quiz").onclick = () => quiz.leave();
  diagram.layOut();
  if (run.opening === null) {
    view.deselect();
    view.setCurrent(diagram.lastVisible());
  } else view.select(run.opening);
  const at = { ...selectionField(view), usual: () => String((quiz.isRunning ? run.limit : run.opening) ?? "none") };
  keepInUrl({ ...explorationFields(view, filters, details), ...displayFields([view]), quiz: quiz.field(), at });
  // Exposed for the browser's console and the tests.
  Object.assign(globalThis, { run, view, diagram, layout: diagram.layout, script });
}

async function main() {
  guardDoubleClicks();
  const texts = [...document.querySelectorAll("script.run")];
  const runs = (await Promise.all(texts.map(({ textContent }) => unpack(textContent)))).map(
    (timeline) => new Run(timeline),
  );
  for (const text of texts) text.remove();
  document.addEventListener("click", ({ target }) => {
    if (!target.closest("#menu")) closeMenu();
  });
  showLegend(runs.length === 1 ? byId("details") : byId("lines"));
  if (matchMedia("(min-width: 1600px)").matches && runs.length === 1) byId("legend").open = true;
  if (runs.length === 2) showComparison(runs);
  else showRun(runs[0]);
  document.documentElement.dataset.ready = "";
  performance.mark("ready");
}

main().catch((error) => {
  byId("summary").textContent = `This page can't be shown in this browser: ${error.message}`;
  throw error;
});
