// Brings the parts of the page together, for one run or for two side by side.

import { Details, showTip } from "./details-and-tooltips.js";
import { byId, count, element } from "./elements.js";
import { listenToKeys, View } from "./player-minimap-stores.js";
import { isQuestion, isQuiz, Script, startQuiz } from "./script-and-quiz.js";
import {
  choices,
  closeMenus,
  fillFilters,
  listenToPrinter,
  listenToZoom,
  offerNextDependency,
  picture,
  readPlace,
  Search,
  save,
  writePlace,
} from "./toolbar-and-bookmarks.js";
import { Run, unpack } from "./unpack-and-index.js";
import { Charts, legend, otherAnswers, showVerdict, summary } from "./verdict-charts-legend.js";

// -- one run ------------------------------------------------------------------------------------------------

function single(run) {
  byId("centre").hidden = false;
  const view = new View(run, byId("centre"));
  const { diagram } = view;
  const details = new Details(run, byId("details"), (number) => view.choose(number));
  const charts = new Charts(run, byId("charts"), (time) => view.chooseMark(diagram.layout.nearest(time)), showTip);
  const script = new Script(run, byId("lines"), (line) => view.choose(run.eventOf(line)), otherAnswers(run));
  const field = { field: byId("search"), said: byId("finds"), back: byId("find-back"), forth: byId("find-forth") };
  const search = new Search(
    run,
    field,
    diagram.layout,
    (number) => view.choose(number),
    () => diagram.selected,
  );
  diagram.onhover = showTip;
  view.onchoose = (number) => {
    if (!isQuiz()) {
      if (number === null) details.welcome();
      else details.show(number);
    }
    if (number !== null) script.show(run.lineAt(number));
    search.tell();
    writePlace(diagram);
  };
  view.onmoment = (number) => charts.mark(run.events[number].time);
  const layOut = diagram.onlayout;
  diagram.onlayout = () => {
    layOut();
    search.search();
    writePlace(diagram);
  };
  byId("summary").textContent = summary(run);
  byId("summary").title = `${count(run.events.length, "event")}, recorded by Daadkvs ${run.version}`;
  showVerdict(run, byId("verdict"), (number) => view.choose(number));
  fillFilters(run, view, charts);
  const place = readPlace();
  Object.assign(diagram.layout, { axis: place.axis ?? "order", view: place.view ?? "diagram", zoom: place.zoom ?? 1 });
  choices(byId("axis"), diagram.layout.axis, "axis", (axis) => diagram.showAxis(axis));
  choices(byId("views"), diagram.layout.view, "view", (which) => diagram.showView(which));
  listenToZoom([view]);
  listenToKeys(view, () => {
    if (!closeMenus() && !isQuiz()) view.unchoose();
  });
  listenToPrinter([view], script);
  offerNextDependency(run, view);
  byId("save").onclick = () => save(picture(diagram));
  const begin = () => startQuiz(run, view, script);
  byId("predict").onclick = begin;
  byId("predict").disabled = !run.operations.some(isQuestion);
  if (place.key !== undefined) {
    byId("key").value = place.key;
    byId("key").dispatchEvent(new Event("input"));
  }
  diagram.layOut();
  if (new URLSearchParams(location.search).has("quiz") && !byId("predict").disabled) begin();
  else if (run.events[place.at ?? run.opening])
    view.choose(place.at ?? run.opening, { near: place.zoom === undefined });
  else {
    details.welcome();
    view.lookAt(diagram.lastInSight());
  }
  // For whoever tries things out in the browser's console; the tests do.
  Object.assign(globalThis, { run, view, diagram, layout: diagram.layout, script });
}

// -- two runs -----------------------------------------------------------------------------------------------

const NAMES = ["A", "B"];

/** The lines of both runs, with the answers of each where they differ. */
class Pairs extends Script {
  below(line) {
    const [one, other] = line.pair.map((side) => (side === null ? "did not run" : toldOf(side)));
    const differs = line.pair[0] && line.pair[1] && line.pair[0].text !== line.pair[1].text;
    const instead = differs ? [["answer differs", `B: ${line.pair[1].text}`]] : [];
    if (one === other) return [...instead, ...(one === "nothing" ? [] : [["answer", one]])];
    const answers = [one, other].map((text, side) => ["answer differs", `${NAMES[side]}: ${text}`]);
    return [answers[0], ...instead, answers[1]];
  }
}

/** Returns what a line printed, or its error, in one row. */
function toldOf({ answer, error }) {
  const told = [answer, error && `error: ${error}`].filter(Boolean).join("\n");
  return told.replaceAll("\n", " ⏎ ") || "nothing";
}

/** Returns the lines of both scripts as if they were one. */
function pairedLines(runs) {
  return runs[0].differences.pairs.map((numbers, number) => {
    const pair = numbers.map((one, side) => (one === null ? null : runs[side].lines[one]));
    return { ...(pair[0] ?? pair[1]), number, pair };
  });
}

/** Fill the page with two runs. Returns their views. */
function compare(runs) {
  const { differences } = runs[0];
  const lines = pairedLines(runs);
  const views = runs.map((run, side) => {
    const place = element("div", { class: "centre" }, element("h2", { class: "name" }, `${NAMES[side]}: ${run.name}`));
    byId("main").append(place);
    return new View(run, place, side ? "-b" : "");
  });
  const script = new Pairs({ lines }, byId("lines"), (line) => go(line));
  script.mark(differences.differing);
  let going = false;
  function go(line) {
    going = true;
    line.pair.forEach((side, index) => {
      if (side) views[index].choose(runs[index].eventOf(side));
    });
    going = false;
    script.show(line);
  }
  views.forEach((view, side) => {
    view.diagram.onhover = showTip;
    view.onchoose = (number) => {
      if (number === null || going) return;
      const own = runs[side].lineAt(number);
      const line = lines.find(({ pair }) => pair[side] === own) ?? null;
      script.show(line);
      const there = line?.pair[1 - side];
      if (!there) return;
      going = true;
      views[1 - side].choose(runs[1 - side].eventOf(there));
      going = false;
    };
  });
  tell(byId("verdict"), differences, lines, go);
  byId("summary").textContent =
    `${count(lines.length, "line")}; ${count(differences.differing.length, "line differs", "lines differ")}`;
  const begin = d3.min([differences.first, differences.stores].filter(Boolean), ([position]) => position);
  return {
    views,
    script,
    open: () => (begin === undefined ? views[0].chooseMark(runs[0].opening ?? undefined) : go(lines[begin])),
  };
}

function tell(place, { first, stores }, lines, go) {
  const said = [stores, first]
    .filter(Boolean)
    .map(([position, sentence]) =>
      element(
        "li",
        {},
        element("button", { class: "link", onclick: () => go(lines[position]) }, "show"),
        ` ${sentence}`,
      ),
    );
  if (!said.length)
    said.push(element("li", {}, "Both runs printed the same, and after each line their servers held the same."));
  place.replaceChildren(
    element(
      "p",
      { class: "verdict" },
      element("strong", {}, first || stores ? "Where they begin to differ" : "No difference"),
    ),
    element("ul", {}, said),
  );
}

function double(runs) {
  document.body.classList.add("two");
  const { views, script, open } = compare(runs);
  const diagrams = views.map(({ diagram }) => diagram);
  choices(byId("axis"), "order", "axis", (axis) => {
    for (const diagram of diagrams) diagram.showAxis(axis);
  });
  choices(byId("views"), "diagram", "view", (which) => {
    for (const diagram of diagrams) diagram.showView(which);
  });
  listenToZoom(views);
  listenToKeys(views[0], closeMenus);
  listenToPrinter(views, script);
  for (const diagram of diagrams) diagram.layOut();
  open();
  Object.assign(globalThis, { runs, views, script });
}

async function main() {
  const texts = [...document.querySelectorAll("script.run")];
  const runs = (await Promise.all(texts.map(({ textContent }) => unpack(textContent)))).map((story) => new Run(story));
  for (const text of texts) text.remove();
  document.addEventListener("click", ({ target }) => {
    if (!target.closest("nav details")) closeMenus();
  });
  byId("legend").append(legend());
  if (matchMedia("(min-width: 1600px)").matches && runs.length === 1) {
    byId("details").after(byId("legend")); // there is room for it
    byId("legend").open = true;
  }
  if (runs.length === 2) double(runs);
  else single(runs[0]);
  document.documentElement.dataset.ready = "";
  performance.mark("ready");
}

main().catch((error) => {
  byId("summary").textContent = `This page can't be shown in this browser: ${error.message}`;
  throw error;
});
