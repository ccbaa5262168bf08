// The query `why` (see queries.js), which explains a get. The master explains ERR_DEP; the other answers follow from the
// get's frames.

import { paragraph, shorten } from "./elements.js";

function describeWrite({ timeline }, version) {
  const [writer] = timeline.entries[version - 1].ids;
  return `${shorten(timeline.write(version).value, 30)}, written by client ${writer} in line ${version}`;
}

function describeSession(view, { client, key, seen }) {
  if (!seen) return `Client ${client} had not read or written ${shorten(key)}, so its session accepts any answer.`;
  const value = shorten(view.timeline.write(seen.version).value, 30);
  return `Client ${client} ${seen.verb} ${value}. It must never read an older value (${seen.guarantee}).`;
}

function describeReply(view, { kind, server, held }) {
  const verdict = kind === "refusal" ? ", so the client rejected its reply" : "";
  return `Server ${server} had ${held ? describeWrite(view, held) : "no value for the key"}${verdict}.`;
}

function reasons(view, line) {
  const { error, why } = view.timeline.entries[line];
  if (error) return [`The error was: ${error}.`];
  if (why?.length) return why;
  const replies = view.timeline.frames
    .filter((frame) => frame.line === line && !frame.isGossip)
    .flatMap(({ notes }) => notes);
  return replies.flatMap((reply, index) => [index === 0 && describeSession(view, reply), describeReply(view, reply)]);
}

function answer(view, [number]) {
  const { timeline, playback } = view;
  const isWanted = (line) => (number ? line + 1 === Number(number) : line <= playback.finished);
  const line = timeline.entries.slice(0, timeline.done).findLastIndex(({ f }, line) => f === "get" && isWanted(line));
  if (line < 0) return paragraph(`There is no get to explain ${number ? `in line ${shorten(number)}` : "yet"}.`);
  const { plain, answer } = timeline.entries[line];
  const result = answer === undefined ? "failed" : `returned ${shorten(answer, 30)}`;
  const sentences = [`Line ${line + 1}: ${shorten(plain, 30)} ${result}.`, ...reasons(view, line)];
  return sentences.filter(Boolean).map((sentence) => paragraph(sentence));
}

export const why = {
  usage: "why [line]",
  summary: "explain the last get, or the get in that line",
  accepts: (words) => /^\d*$/.test(words.join(" ")),
  answer,
};
