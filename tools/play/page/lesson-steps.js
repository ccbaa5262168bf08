// Reads the script of a lesson into steps.

import { commentText, isComment, isHeader } from "./script.js";

export const ANSWER = "Answer:";
const DIRECTION = "# Play: "; // see ../lessons.py

export const [TIMESTAMPS, WRITE_CLOCKS] = ["only timestamps", "the clocks of writes"]; // details, besides "clocks"
const SHOW = new RegExp(
  `: show (key (?<key>\\S+)|the version vector of server (?<puller>\\d+)|(?<detail>clocks|${TIMESTAMPS}|${WRITE_CLOCKS}))$`,
);

const withLine = (text, comment) => `${text} ${commentText(comment).trim() || "\n"}`.trimStart();

/** Returns the {key}, {puller} or {detail} that a direction says to show. */
function parseDirection(text) {
  const { groups = {} } = text.match(SHOW) ?? {};
  return Object.fromEntries(Object.entries(groups).filter(([, value]) => value));
}

/** Returns whether a comment came with the user's commands, before or among the step's own, and so begins no step. */
function interrupts(step, entries, line) {
  if (!step || step.answer) return false;
  const next = entries.slice(line).find(({ origin, plain }) => origin !== null && plain);
  if (!next || isComment(next.plain)) return false;
  if (step.start === undefined) return true;
  // It must split two commands that were adjacent in the lesson. After an empty line, it is an author's new step.
  const previous = entries.findIndex(({ origin }) => origin === next.origin - 1);
  return step.start <= previous && previous <= step.last && entries.slice(previous, line).every(({ plain }) => plain);
}

/** Returns the line with which a step begins to run. The user's commands begin none, unless they have an answer. */
export const beginningOf = ({ start, answer, last }) => start ?? (answer ? last : Infinity);

/** Splits a lesson into steps, {question, answer, first, start, last, end}. The commands of a step are the lines from
 *  `first` to `last`. Those before `start` are the user's. The step is over after line `end`. Directions add the
 *  `key` and the `puller` that it is about, and the `detail` to show, which also holds for later steps. */
export function parseSteps(entries, title) {
  const steps = [];
  let question = "";
  let directions = {};
  let inAnswer = false;
  for (const [line, { plain: text, origin }] of entries.entries()) {
    const step = steps.at(-1);
    inAnswer = isComment(text) && Boolean(step) && (inAnswer || text.startsWith(`# ${ANSWER}`));
    if (!text || isHeader(text) || text === `# ${title}`) continue;
    if (text.startsWith(DIRECTION)) Object.assign(directions, parseDirection(text));
    else if (inAnswer) {
      if (!step.answer) step.end = line;
      step.answer = withLine(step.answer, text);
    } else if (isComment(text)) {
      if (interrupts(step, entries, line)) step.question = withLine(step.question, text);
      else question = withLine(question, text);
    } else {
      if (!step || question || step.answer) steps.push({ question, answer: "", first: line, detail: step?.detail });
      const current = Object.assign(steps.at(-1), { last: line, end: line }, directions);
      if (origin !== null && current.start === undefined) Object.assign(current, { start: line, firstKey: undefined });
      current.firstKey ??= text.match(/^(?:put|get) \d+ ([^ ]+)/)?.[1];
      question = "";
      directions = {};
    }
  }
  return steps;
}
