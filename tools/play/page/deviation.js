// The warning on a lesson's page once the run differs from the lesson's own (see ../original_lesson.py).

import { button, element } from "./elements.js";

const CAUSES = { commands: "your changes", gossip: "gossip", failure: "the failure of a process" };
const DISK = "This page describes the lesson with a server’s data deleted, which is not possible here.";

const alternatives = new Intl.ListFormat("en-GB", { type: "disjunction" });

/** Returns the contents of the warning for the step on the screen, which are empty if it needs none. */
export function deviationWarning({ status, line, step }, restoreLesson) {
  const lastLine = Math.max(line, step.lastCommand + 1); // a removed command affects the line that followed it
  const applies = (cause) => status.deviations[cause] <= lastLine;
  const names = Object.entries(CAUSES).flatMap(([cause, name]) => (applies(cause) ? name : []));
  const sentences = [
    names.length && `This page describes the lesson without ${alternatives.format(names)}.`,
    applies("disk") && DISK,
  ].filter(Boolean);
  return [
    sentences.length && element("span", {}, sentences.join(" ")),
    names.length &&
      button("Restore the lesson", restoreLesson, { title: "Return to the lesson’s own run at this step" }),
  ];
}
