// Words the caption of a lesson. Each step is shown twice: as a question before its commands run, and with its answer
// afterwards. A question or an answer of several paragraphs is shown one paragraph at a time.

import { deviationWarning } from "./deviation.js";
import { button, element, seconds, shorten } from "./elements.js";
import { stepNumber } from "./lesson-steps.js";
import { labelOf, outputOf } from "./script.js";
import { WAITING } from "./timeline.js";

function outputFact(entry) {
  const output = outputOf(entry);
  if (!output.length) return [];
  const text = shorten(output.map((line) => line.text).join(", "), 70);
  return element("code", {}, `${shorten(entry.text, 24)} → `, element("b", { class: output[0].kind }, text));
}

/** Describes the transfers of a step so far: when gossip made each, or else its version vector if the step names the server. */
function hopFacts({ timeline, playback, format }, { firstCommand, puller }) {
  const frames = timeline.frames.slice(0, playback.index + 1).filter(({ line }) => line >= firstCommand);
  const hops = frames.flatMap(({ notes }) => notes).filter(({ kind, writes }) => kind === "exchange" && writes.length);
  const fact = (text, detail) => element("span", { class: "hop" }, text, element("b", {}, detail));
  return hops.flatMap(({ from, to, elapsed, vector }) => {
    if (elapsed !== undefined) return fact(`gossip: ${from} → ${to} after `, seconds(elapsed));
    return to === puller ? fact(`server ${to} pulls with the version vector `, format.text(vector)) : [];
  });
}

/** Returns the caption (see caption.js) for the view's step, or null if there is none. `place` is a LessonPlace, and
 *  `actions` has the functions keepChange, nextLesson, redraw, restoreLesson and showLessons. */
export function lessonCaption(view, place, actions) {
  const { status, playback, step } = view;
  if (!step) return null;
  const { steps } = place;
  const { index, firstCommand, lastCommand } = step;
  const turnTo = (pages, page) => () => {
    pages[index] = page;
    actions.redraw();
  };
  const total = steps.findLastIndex(({ question, answer }) => question.length || answer.length);
  const numberOf = (position) => stepNumber(steps, position);
  const isNumbered = numberOf(index) > 0 && index <= total;
  const title = isNumbered ? `${status.title} · step ${numberOf(index)} of ${numberOf(total)}` : status.title;
  const { question: paragraphs, answer: answers } = step;
  const isAnswered = step.isOver && answers.length > 0;
  const isAsking = !isAnswered && (index === 0 || !place.hasRun(step.firstOriginalCommand));
  const lastPage = Math.max(paragraphs.length - 1, 0);
  const page = isAsking ? Math.min(place.read.pages[index] ?? 0, lastPage) : lastPage;
  const content = {
    step,
    topic: title,
    warning: deviationWarning(view, actions),
    sentence: paragraphs[page] || (index > total ? "The lesson is over. Keep experimenting, or try an exercise." : ""),
    facts: [
      ...hopFacts(view, step),
      ...place.commands(firstCommand, Math.min(lastCommand, playback.finished)).flatMap(outputFact),
    ],
    result: place
      .commands(lastCommand + 1, playback.finished)
      .flatMap(outputFact)
      .at(-1),
    back: index > 0 || isAnswered ? () => place.back(index) : null,
  };
  if (isAsking && page > 0) content.back = turnTo(place.read.pages, page - 1);
  const isReadingAnswer = isAnswered && place.read.dismissed < index; // a repeated one shows its first paragraph
  const answerPage = isReadingAnswer ? Math.min(place.read.answerPages[index] ?? 0, answers.length - 1) : 0;
  if (answerPage > 0) {
    content.sentence = answers[answerPage];
    content.back = turnTo(place.read.answerPages, answerPage - 1);
  } else if (isAnswered) {
    content.context = paragraphs[page];
    content.sentence = answers[0];
  }

  if (playback.showsPast) return { ...content, label: "Resume", forward: () => playback.resume() };
  if (page < lastPage) return { ...content, label: "Next", forward: turnTo(place.read.pages, page + 1) };
  if (!step.isOver) {
    const waiting = place.commands(firstCommand, lastCommand).filter(({ state }) => state === WAITING);
    if (!waiting.length) return { ...content, label: "Skip", forward: () => playback.skip() };
    const coming = waiting.map((entry) => element("code", {}, shorten(labelOf(entry), 40)));
    const facts = [...content.facts.slice(-1), ...coming];
    return { ...content, facts, label: "Run", forward: () => place.run(index) };
  }
  if (answerPage < answers.length - 1) {
    return { ...content, label: "Next", forward: turnTo(place.read.answerPages, answerPage + 1) };
  }
  const hasMore = index < total || (steps[index + 1] && !place.hasRun(steps.at(-1).lastCommand));
  if (hasMore) return { ...content, label: "Next", forward: () => place.ask(index + 1) };
  const { nextLesson, showLessons } = actions;
  const forward = nextLesson();
  if (!forward) return { ...content, label: "More", action: showLessons };
  return {
    ...content,
    facts: [button("Lessons and exercises", showLessons), ...content.facts],
    label: "Next lesson",
    forward,
  };
}
