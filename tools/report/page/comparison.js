// The page for two runs side by side.

import { byId, count, element, listItem } from "./elements.js";
import { listenToPrinter } from "./export.js";
import { keepInUrl, pageLink } from "./permalink.js";
import { Script } from "./script.js";
import { closeMenu, listenToDisplay } from "./toolbar.js";
import { listenToKeys, View } from "./view.js";
import { displayFields, selectionField } from "./view-state.js";

const NAMES = ["A", "B"];

const titleOf = (run, side) => `${NAMES[side]}: ${run.name}`;

/** A script panel for both runs, which shows each run's output where they differ. */
class PairedScript extends Script {
  below(line) {
    const [one, other] = line.pair.map((side) => (side === null ? "did not run" : resultOf(side)));
    const differs = line.pair[0] && line.pair[1] && line.pair[0].text !== line.pair[1].text;
    const instead = differs ? [["answer differs", `B: ${line.pair[1].text}`]] : [];
    if (one === other) {
      if (!differs && line.isDifferent) instead.push(["answer differs", "differs in a hidden part"]);
      return [...instead, ...(one === "nothing" ? [] : [["answer", one]])];
    }
    const answers = [one, other].map((text, side) => ["answer differs", `${NAMES[side]}: ${text}`]);
    return [answers[0], ...instead, answers[1]];
  }
}

/** Returns what a line printed, or its error, in one row. */
function resultOf({ answer, error }) {
  const result = [answer, error && `error: ${error}`].filter(Boolean).join("\n");
  return result.replaceAll("\n", " ⏎ ") || "nothing";
}

/** Returns the lines of both scripts as if they were one. */
function pairedLines(runs) {
  const differing = new Set(runs[0].differences.differing);
  return runs[0].differences.pairs.map((numbers, number) => {
    const pair = numbers.map((one, side) => (one === null ? null : runs[side].lines[one]));
    return { ...(pair[0] ?? pair[1]), number, pair, isDifferent: differing.has(number) };
  });
}

/** Builds the two views and keeps their selections in step. */
function compare(runs) {
  const { differences } = runs[0];
  const lines = pairedLines(runs);
  const views = runs.map((run, side) => {
    const container = element("div", { class: "centre" }, element("h2", { class: "name" }, titleOf(run, side)));
    byId("main").append(container);
    return new View(run, container, side ? "-b" : "");
  });
  const script = new PairedScript({ lines }, byId("lines"), (line) => go(line));
  let syncing = false;
  /** Runs a function that selects in one view, without the other following. */
  function alone(select) {
    syncing = true;
    select();
    syncing = false;
  }
  function go(line) {
    line.pair.forEach((side, index) => {
      if (side) alone(() => views[index].select(runs[index].eventOf(side)));
    });
    script.show(line);
  }
  views.forEach((view, side) => {
    view.onselect = (number) => {
      if (number === null || syncing) return;
      const own = runs[side].lineAt(number);
      const line = lines.find(({ pair }) => pair[side] === own) ?? null;
      script.show(line);
      const there = line?.pair[1 - side];
      if (there) alone(() => views[1 - side].select(runs[1 - side].eventOf(there)));
    };
  });
  showDifferences(byId("verdict"), differences, lines, go);
  const differing = count(differences.differing.length, "line differs", "lines differ");
  byId("summary").textContent =
    `${count(lines.length, "line")}; ${differing}${differences.unaligned ? " by position" : ""}`;
  const begin = d3.min([differences.first, differences.stores].filter(Boolean), ([position]) => position);
  const [inA, inB] = views.map(selectionField).map(({ get, set }) => ({ get, set: (at) => alone(() => set(at)) }));
  const line = {
    get: () => String(script.current?.number ?? "none"),
    set: (at) => script.show(lines[Number(at)] ?? null),
  };
  return {
    views,
    script,
    selection: { at: inA, "at-b": inB, line },
    open: () => (begin === undefined ? views[0].selectMark(runs[0].opening ?? undefined) : go(lines[begin])),
  };
}

function showDifferences(container, { first, stores, unaligned }, lines, go) {
  const items = [stores, first, unaligned].filter(Boolean).map(([position, sentence]) =>
    listItem(
      pageLink("show", () => go(lines[position])),
      ` ${sentence}`,
    ),
  );
  if (!items.length) items.push(listItem("Both runs had the same output, and the same stores after every line."));
  container.replaceChildren(
    element("p", { class: "verdict" }, element("strong", {}, first || stores ? "First difference" : "No difference")),
    element("ul", {}, items),
  );
}

export function showComparison(runs) {
  document.body.classList.add("two");
  const { views, script, selection, open } = compare(runs);
  listenToDisplay(views);
  listenToKeys(views[0], closeMenu);
  listenToPrinter(views, script, runs.map(titleOf));
  for (const { diagram } of views) diagram.layOut();
  open();
  keepInUrl({ ...displayFields(views), ...selection });
  Object.assign(globalThis, { runs, views, script });
}
