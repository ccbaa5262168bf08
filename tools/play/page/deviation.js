// The warning on a lesson's page that may not describe the user's run (see ../deviations.py).

import { button, element } from "./elements.js";

const CAUSES = { gossip: "gossip", failure: "the failure of a process" };
const DISK = "This page describes the lesson with a server’s data deleted, which is not possible here.";

const alternatives = new Intl.ListFormat("en-GB", { type: "disjunction" });

/** Returns the contents of the warning for the step on the screen, which are empty if it needs none. */
export function deviationWarning({ status, line, command, step }, { restoreLesson, keepChange }) {
  // A command that the user adds at an answer belongs to the next step, but the diagram shows it already.
  const latestStep = status.outline.steps.findLastIndex(({ commands }) => commands[0] <= command);
  const outdated = status.outdated[step.index] ?? status.outdated[Math.max(step.index, latestStep)];
  const applies = (cause) => status.deviations[cause] <= Math.max(line, step.lastCommand + 1);
  const others = Object.entries(CAUSES).flatMap(([cause, name]) => (applies(cause) ? name : []));
  const names = outdated ? ["your changes", ...others] : others;
  const sentences = [
    names.length && `This page describes the lesson without ${alternatives.format(names)}.`,
    applies("disk") && DISK,
  ].filter(Boolean);
  const restore = button("Restore the lesson", () => restoreLesson(outdated?.line), {
    class: "main",
    title: "Return to the lesson’s own run at this step",
    "data-answer": outdated?.line ?? null, // an equal button would not be replaced
  });
  const accept = button("Author: accept the answers as they are", keepChange, {
    title: "For the lesson’s author: make the changed commands part of the lesson, and leave its text as it is",
  });
  return [
    sentences.length && element("span", {}, sentences.join(" ")),
    (outdated?.can_restore || others.length) && restore,
    outdated && accept,
  ];
}
