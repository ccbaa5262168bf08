// Finds the comments before a get that tell its answer, which the quiz hides. script.js hides those that follow it.

import { isAnswer, isComment } from "./script.js";

/** Returns whether a text contains a phrase, other than as part of a word. */
function mentions(text, phrase) {
  const escaped = phrase.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&");
  return new RegExp(`(?<![\\p{L}\\p{N}_])${escaped}(?![\\p{L}\\p{N}_])`, "iu").test(text);
}

/**
 * Returns the comments that may tell the *answer* of a *get*. *others* are the wrong choices, and *previous* is the get
 * of the previous question, if there is one.
 *
 * A comment is about the get if it follows the previous question, or is the last before the get. If it ends in a
 * question, it tells the answer only by naming no other choice there. Any other one tells by naming the answer, and may
 * do so in other words if it is directly above the get. The script's introduction tells by quoting the output.
 */
export function spoilersOf(run, { get, answer, others, previous }) {
  const { number: end } = run.lineAt(get.command);
  const comments = run.lines.slice(0, end).filter((line) => isComment(line) && !isAnswer(line));
  const start = previous ? run.lineAt(previous.command).number : 0;
  const last = run.lines.slice(0, end).findLast(isComment);
  return comments.filter(({ number, text }) => {
    const isAboutGet = number >= start || number === last.number;
    if (mentions(text, `${get.key}:${answer}`)) return isAboutGet || number < run.ran[0].number;
    if (!isAboutGet) return false;
    if (!text.endsWith("?")) return number === end - 1 || mentions(text, answer);
    const question = text.split(/(?<=[.!]) /).at(-1);
    return mentions(question, answer) && !others.some((other) => mentions(question, other));
  });
}
