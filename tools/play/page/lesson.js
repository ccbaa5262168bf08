// Presents a lesson. Each step is shown twice: as a question before its commands run, and with its answer afterwards.
// A question of several paragraphs is shown one paragraph at a time.

import { element, shorten } from "./elements.js";
import { commentText, isComment, isHeader, outputOf } from "./script.js";
import { WAITING } from "./timeline.js";

const ANSWER = "Answer: ";

// What may make a run differ from the lesson, as in ../original_lesson.py.
const CAUSES = { commands: "your commands", gossip: "gossip", failure: "a failure" };

/** Splits a lesson into steps, {question, answer, first, start, last, end}. The commands of a step are the lines from
 *  `first` to `last`. Those before `start` are the user's. The step is over after line `end`. */
function parseSteps(entries, title) {
  const steps = [];
  let question = "";
  let inAnswer = false;
  for (const [line, { text, origin }] of entries.entries()) {
    const step = steps.at(-1);
    inAnswer = isComment(text) && Boolean(step) && (inAnswer || text.startsWith(`# ${ANSWER}`));
    if (!text.trim() || isHeader(text) || text === `# ${title}`) continue;
    if (inAnswer) {
      if (!step.answer) step.end = line;
      step.answer = `${step.answer} ${commentText(text)}`.trim();
    } else if (isComment(text)) question = `${question} ${commentText(text).trim() || "\n"}`.trimStart();
    else {
      if (!step || question || step.answer) steps.push({ question, answer: "", first: line });
      Object.assign(steps.at(-1), { last: line, end: line });
      if (origin !== null) steps.at(-1).start ??= line;
      question = "";
    }
  }
  return steps;
}

function outputFact(entry) {
  const output = outputOf(entry);
  if (!output.length) return [];
  const text = shorten(output.map((line) => line.text).join(", "), 70);
  return element("code", {}, `${shorten(entry.text, 24)} → `, element("b", { class: output[0].kind }, text));
}

/** Returns a step's answer, and says so if the cluster on the screen did something else. */
function qualifiedAnswer({ answer }, { altered_by: causes, same_output: isSame }) {
  if (!causes || isSame) return answer;
  const names = causes.map((cause) => CAUSES[cause]).join(" or ");
  const verb = isSame === null ? "may have changed" : "changed";
  const subject = names[0].toUpperCase() + names.slice(1);
  return `${subject} ${verb} this result. Without ${names}: ${answer.slice(ANSWER.length)}`;
}

function caveat({ status, timeline }) {
  const isAdded = ({ origin, type, f }) => origin === null && type === "ok" && f !== "printStore";
  if (timeline.entries.some(isAdded)) return " · the text ignores your commands";
  return status.gossip ? " · gossip may change the output" : "";
}

export class Lesson {
  dismissed = -1; // the last step whose answer the user has read
  pages = []; // for each step, the paragraph of its question that the user has reached

  /** `actions` has the functions advance, goBack, redraw, selectKey and showLessons. */
  constructor(actions) {
    this.actions = actions;
  }

  /** Returns the caption for the current step (see caption.js), or null if the script has no commands. */
  content(view) {
    const { status, timeline, playback, line } = view;
    const steps = parseSteps(timeline.entries, status.title);
    if (!steps.length) return null;
    Object.assign(this, { steps, entries: timeline.entries });
    const isFinished = ({ end }) => playback.finished >= end;
    let index = Math.max(
      0,
      steps.findLastIndex(({ first }) => first <= line),
    );
    if (isFinished(steps[index]) && this.dismissed >= index && steps[index + 1] && playback.rewound === null) index++;

    const step = steps[index];
    const total = steps.findLastIndex(({ question, answer }) => question || answer);
    const title = index > 0 && index <= total ? `${status.title} · step ${index} of ${total}` : status.title;
    const paragraphs = step.question.trim().split(/\s*\n\s*/);
    const isAnswered = isFinished(step) && Boolean(step.answer);
    const isAsking = !isAnswered && (index === 0 || !this.hasRun(step.start));
    const page = Math.min(isAsking ? (this.pages[index] ?? 0) : Infinity, paragraphs.length - 1);
    const content = {
      step,
      topic: index <= total ? title + caveat(view) : title,
      sentence:
        paragraphs[page] || (index > total ? "The lesson is over. Keep experimenting, or try an exercise." : ""),
      facts: this.commands({ ...step, last: Math.min(step.last, playback.finished) }).flatMap(outputFact),
      back: index > 0 ? () => this.back(index) : null,
    };
    if (isAsking && page > 0) content.back = () => this.turnTo(index, page - 1);
    if (isAnswered) {
      Object.assign(content, { context: paragraphs[page], sentence: qualifiedAnswer(step, this.entries[step.end]) });
    }

    if (playback.rewound !== null) return { ...content, label: "Resume", forward: () => playback.skip() };
    if (page < paragraphs.length - 1) return { ...content, label: "Next", forward: () => this.turnTo(index, page + 1) };
    if (!isFinished(step)) {
      const waiting = this.commands(step).filter(({ state }) => state === WAITING);
      if (!waiting.length) return { ...content, label: "Skip", forward: () => playback.skip() };
      const coming = waiting.map(({ text }) => element("code", {}, shorten(text, 40)));
      const facts = [...content.facts.slice(-1), ...coming];
      return { ...content, facts, label: "Run", forward: () => this.run(index) };
    }
    if (!steps[index + 1]) return { ...content, label: "More", action: this.actions.showLessons };
    return { ...content, label: "Next", forward: () => this.ask(index + 1) };
  }

  commands({ first, last }) {
    return this.entries.slice(first, last + 1).filter(({ text }) => text.trim());
  }

  hasRun(line) {
    return line !== undefined && this.entries[line].state !== WAITING;
  }

  turnTo(index, page) {
    this.pages[index] = page;
    this.actions.redraw();
  }

  /** Shows the question of a step, and the key that it is about. */
  ask(index) {
    const step = this.steps[index];
    const keys = this.commands(step).map(({ text }) => text.match(/^\s*(?:put|get)\s+\d+\s+(\S+)/i)?.[1]);
    this.dismissed = index - 1;
    this.actions.selectKey(keys.find(Boolean), step.first - 1);
  }

  run(index) {
    this.dismissed = index - 1;
    this.actions.advance();
  }

  /** Goes from a step's answer to its question, or from its question to the previous answer. */
  back(index) {
    const { first, start } = this.steps[index];
    if (this.hasRun(start)) {
      this.ask(index);
      this.actions.goBack(start);
    } else {
      this.dismissed = index - 2;
      this.actions.selectKey(null);
      if (this.hasRun(first)) this.actions.goBack(first);
    }
  }
}
