// The query `why` (see queries.js), which shows the master's explanation of a get.

import { paragraph, shorten } from "./elements.js";
import { WAITING } from "./timeline.js";

function reasons({ error, why, changes }) {
  if (error) return [`The error was: ${error}.`];
  const sentences = why ?? changes.find((change) => change.why)?.why;
  return sentences?.length ? sentences : ["The servers' values could not be determined."];
}

/** Returns the index of the get in the line with this `number`, or else of the last one, or -1. While the screen is held
 *  in the middle of a get, the last one is that whose answer it shows. */
function findGet({ timeline, playback }, number) {
  const isGet = ({ plain, state }) => plain.startsWith("get ") && state !== WAITING;
  const last = (isWanted) => timeline.entries.findLastIndex((entry, line) => isGet(entry) && isWanted(line));
  if (number) return last((line) => line + 1 === Number(number));
  const { earlierLine, isPaused, finished } = playback;
  const isHeld = earlierLine !== null || isPaused;
  const answered = last((line) => line <= finished);
  if (isHeld && answered >= 0) return answered;
  return last((line) => line <= (earlierLine ?? line));
}

function answer(view, [number]) {
  const { timeline, playback } = view;
  const line = findGet(view, number);
  if (line < 0) return paragraph(`There is no get to explain ${number ? `in line ${shorten(number)}` : "yet"}.`);
  const { plain, answer } = timeline.entries[line];
  if (line >= playback.linesWithOutput) return paragraph(`Line ${line + 1}: ${shorten(plain, 30)} has not finished.`);
  const result = answer === undefined ? "failed" : `returned ${shorten(answer, 30)}`;
  const sentences = [`Line ${line + 1}: ${shorten(plain, 30)} ${result}.`, ...reasons(timeline.entries[line])];
  return sentences.map((sentence) => paragraph(sentence));
}

export const why = {
  usage: "why [line]",
  summary: "explain the last get, or the get in that line",
  accepts: (words) => /^\d*$/.test(words.join(" ")),
  answer,
};
