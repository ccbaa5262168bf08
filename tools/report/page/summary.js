// The header: the size of the run, the checker's verdict, and the script's other possible outputs.

import { count, duration, element, listItem, paragraph } from "./elements.js";
import { abridged } from "./omissions.js";
import { pageLink } from "./permalink.js";

const MAX_LINES = 8; // of a verdict or of outcomes

const VERDICTS = {
  valid: ["✓ valid", "Every answer in this run satisfies the guarantees."],
  invalid: ["✗ invalid", "This run violated a guarantee."],
  unknown: ["? unknown", "The checker could not decide whether this run satisfies the guarantees."],
};

/** Summarizes a run in one line. */
export function summary(run) {
  const processes = (kind) => run.kindOf.filter((one) => one === kind).length;
  return [
    count(processes("server"), "server"),
    count(processes("client"), "client"),
    count(run.operations.length, "put or get", "puts and gets"),
    ...(run.errDeps.length ? [`${run.errDeps.length} × ERR_DEP`] : []),
    duration(run.length),
  ].join(" · ");
}

/** Shows the verdict and the possible outputs. *select* is called with the event of a clicked line. */
export function showVerdict(run, container, select) {
  const parts = [];
  const { verdict, outcomes } = run;
  const list = (lines) =>
    element("ul", {}, abridged(lines, MAX_LINES, { show: (line) => item(line, select), mark: listItem, noun: "line" }));
  if (verdict) {
    const [word, sentence] = VERDICTS[verdict.verdict];
    parts.push(
      element(
        "p",
        { class: `verdict ${verdict.verdict}` },
        element("strong", { title: sentence }, word),
        ` ${verdictDetail(verdict)}`,
      ),
    );
    if (verdict.lines.length) parts.push(list(verdict.lines));
  } else {
    parts.push(
      element(
        "p",
        {
          class: "verdict none",
          title: "To check a run, pass the same --history FILE to the run and to daadkvs report",
        },
        "not checked",
      ),
    );
  }
  if (outcomes) {
    const heading = outcomes.heading.replace(/^It /, "The script ");
    const folded = element("details", {}, element("summary", {}, heading), list(outcomes.lines));
    parts.push(outcomes.lines.length ? folded : paragraph(heading));
  }
  container.replaceChildren(...parts);
}

function verdictDetail({ verdict, why, operations }) {
  return verdict === "valid" ? `${count(operations, "command")} checked` : why;
}

function item({ event, line, text }, select) {
  if (event === null) return listItem(text);
  return listItem(
    pageLink(line ? `line ${line}` : "show", () => select(event)),
    `: ${text}`,
  );
}

/** Returns a Map from line number to that line's possible outputs. */
export function otherAnswers(run) {
  return new Map((run.outcomes?.lines ?? []).map(({ line, text }) => [line, text]));
}
