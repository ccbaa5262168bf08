// The query `why` (see queries.js), which shows the master's explanation of a get.

import { paragraph, shorten } from "./elements.js";
import { WAITING } from "./timeline.js";

function reasons({ error, why, changes }) {
  if (error) return [`The error was: ${error}.`];
  const sentences = why ?? changes.find((change) => change.why)?.why;
  return sentences?.length ? sentences : ["The servers' values could not be determined."];
}

function answer(view, [number]) {
  const { timeline, playback } = view;
  const isWanted = (line) => (number ? line + 1 === Number(number) : line <= (playback.earlierLine ?? line));
  const isGet = ({ plain, state }) => plain.startsWith("get ") && state !== WAITING;
  const line = timeline.entries.findLastIndex((entry, line) => isGet(entry) && isWanted(line));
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
