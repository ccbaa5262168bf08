// Reads the script of a lesson into steps.

import { commentText, isComment, isHeader, isNote } from "./script.js";

const ANSWER = "Answer:";
const DIRECTION = "# Play: "; // see ../lessons.py

export const [TIMESTAMPS, WRITE_CLOCKS] = ["only timestamps", "the clocks of writes"]; // details, besides "clocks"
const SHOW = new RegExp(
  `: show (key (?<key>\\S+)|the version vector of server (?<puller>\\d+)|(?<detail>clocks|${TIMESTAMPS}|${WRITE_CLOCKS}))$`,
);

const startsAnswer = (plain) => plain.startsWith(`# ${ANSWER}`);

const withLine = (text, comment) => `${text} ${commentText(comment).trim() || "\n"}`.trimStart();

/** Returns the {key}, {puller} or {detail} that a direction says to show. */
function parseDirection(text) {
  const { groups = {} } = text.match(SHOW) ?? {};
  return Object.fromEntries(Object.entries(groups).filter(([, value]) => value));
}

/** Returns whether a step has begun by a line. The user's commands begin none, unless they have an answer. */
export function hasBegun({ firstOriginalCommand, lastCommand, answer }, line) {
  if (firstOriginalCommand !== undefined) return firstOriginalCommand <= line;
  return Boolean(answer) && lastCommand <= line;
}

/** Returns whether a step is over after a line. */
export const hasEnded = ({ answerLine, lastCommand }, line) => (answerLine ?? lastCommand) <= line;

/** Splits a lesson into steps. A step has the texts `question` and `answer`, and these indexes of lines:
 *
 *    firstCommand           its first command, which may be the user's
 *    firstOriginalCommand   its first command from the original lesson, if it has any
 *    lastCommand            its last command
 *    answerLine             the first line of its answer, if it has one
 *
 *  `firstKey` is the key of its first put or get from the original lesson. Directions add the `key` and the `puller`
 *  that it is about, and the `detail` to show, which also holds for later steps. */
export function parseSteps(entries, title) {
  const steps = [];
  let question = "";
  let directions = {};
  let inAnswer = false;
  for (const [line, { plain: text, origin }] of entries.entries()) {
    if (isNote(text)) continue;
    const step = steps.at(-1);
    inAnswer = isComment(text) && Boolean(step) && (inAnswer || startsAnswer(text));
    if (!text || isHeader(text) || text === `# ${title}`) continue;
    if (text.startsWith(DIRECTION)) Object.assign(directions, parseDirection(text));
    else if (inAnswer) {
      step.answerLine ??= line;
      step.answer = withLine(step.answer, text);
    } else if (isComment(text)) question = withLine(question, text);
    else {
      if (!step || question || step.answer) {
        steps.push({ question, answer: "", firstCommand: line, detail: step?.detail });
      }
      const current = Object.assign(steps.at(-1), { lastCommand: line }, directions);
      if (origin !== null) {
        current.firstOriginalCommand ??= line;
        current.firstKey ??= text.match(/^(?:put|get) \d+ ([^ ]+)/)?.[1];
      }
      question = "";
      directions = {};
    }
  }
  return steps;
}
