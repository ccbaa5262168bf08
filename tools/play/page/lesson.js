// Presents a lesson. Each step is shown twice: as a question before its commands run, and with its answer afterwards.
// A question or an answer of several paragraphs is shown one paragraph at a time.

import { button, element, seconds, shorten } from "./elements.js";
import { commentText, isComment, isHeader, labelOf, outputOf } from "./script.js";
import { WAITING } from "./timeline.js";

const ANSWER = "Answer:";
const DIRECTION = "# Play: "; // see ../lessons.py

export const [TIMESTAMPS, WRITE_CLOCKS] = ["only timestamps", "the clocks of writes"]; // details, besides "clocks"
const SHOW = new RegExp(
  `: show (key (?<key>\\S+)|the version vector of server (?<puller>\\d+)|(?<detail>clocks|${TIMESTAMPS}|${WRITE_CLOCKS}))$`,
);

const paragraphsOf = (text) => text.trim().split(/\s*\n\s*/);
const withLine = (text, comment) => `${text} ${commentText(comment).trim() || "\n"}`.trimStart();

/** Returns the {key}, {puller} or {detail} that a direction says to show. */
function parseDirection(text) {
  const { groups = {} } = text.match(SHOW) ?? {};
  return Object.fromEntries(Object.entries(groups).filter(([, value]) => value));
}

// What may make a run differ from the lesson, as in ../original_lesson.py.
const CAUSES = { commands: "your commands", gossip: "gossip", failure: "a failure", disk: "the intact disk" };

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
const beginningOf = ({ start, answer, last }) => start ?? (answer ? last : Infinity);

/** Splits a lesson into steps, {question, answer, first, start, last, end}. The commands of a step are the lines from
 *  `first` to `last`. Those before `start` are the user's. The step is over after line `end`. Directions add the
 *  `key` and the `puller` that it is about, and the `detail` to show, which also holds for later steps. */
function parseSteps(entries, title) {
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

function outputFact(entry) {
  const output = outputOf(entry);
  if (!output.length) return [];
  const text = shorten(output.map((line) => line.text).join(", "), 70);
  return element("code", {}, `${shorten(entry.text, 24)} → `, element("b", { class: output[0].kind }, text));
}

/** Describes the transfers of a step so far: when gossip made each, or else its version vector if the step names the server. */
function hopFacts({ timeline, playback, format }, { first, puller }) {
  const frames = timeline.frames.slice(0, playback.index + 1).filter(({ line }) => line >= first);
  const hops = frames.flatMap(({ notes }) => notes).filter(({ kind, writes }) => kind === "exchange" && writes.length);
  const fact = (text, detail) => element("span", { class: "hop" }, text, element("b", {}, detail));
  return hops.flatMap(({ from, to, elapsed, vector }) => {
    if (elapsed !== undefined) return fact(`gossip: ${from} → ${to} after `, seconds(elapsed));
    return to === puller ? fact(`server ${to} pulls with the version vector `, format.text(vector)) : [];
  });
}

/** Returns an answer, and says so if the cluster on the screen did something else. */
function qualifiedAnswer(answer, { altered_by: causes, same_output: isSame }) {
  if (!causes || isSame) return answer;
  const names = causes.map((cause) => CAUSES[cause]).join(" or ");
  const verb = isSame === null ? "may have changed" : "changed";
  const subject = names[0].toUpperCase() + names.slice(1);
  return `${subject} ${verb} this result. Without ${names}: ${answer.slice(ANSWER.length).trimStart()}`;
}

function caveat({ status, timeline }) {
  const isAdded = ({ origin, type, f }) => origin === null && type === "ok" && f !== "printStore";
  if (timeline.entries.some(isAdded)) return " · the text ignores your commands";
  return status.gossip ? " · gossip may change the output" : "";
}

export class Lesson {
  dismissed = -1; // the last step whose answer the user has read
  pages = []; // for each step, the paragraph of its question that the user has reached
  answerPages = []; // the same for its answer
  reached = -1; // the last step that has begun to run
  steps = [];
  entries = [];

  /** `actions` has the functions advance, goBack, nextLesson, redraw, selectKey and showLessons. */
  constructor(actions) {
    this.actions = actions;
  }

  /** Reads the steps again, after the script has changed or moved on. */
  follow(entries, title) {
    const steps = parseSteps(entries, title);
    const reached = steps.findLastIndex((step) => entries[beginningOf(step)]?.state > WAITING);
    if (this.steps.length && steps.length !== this.steps.length) this.renumber(reached - this.reached);
    Object.assign(this, { steps, reached, entries, dismissed: Math.min(this.dismissed, steps.length - 2) });
  }

  /** Returns the step that is on the screen, with its `index`, unless the script has no commands. `isOpen` says that its
   *  question awaits Run, `isOver` that its end is shown, and `taught` is the detail of the latest step that is not open.
   *
   *  That is the latest step that has begun by `line`, or whose question the user has asked for. */
  locate(playback, line) {
    const { steps } = this;
    const isAsked = (index) =>
      this.dismissed >= index - 1 &&
      (playback.rewound === null ? playback.finished >= steps[index - 1].end : steps[index].first <= line);
    const index = steps.findLastIndex((step, index) => index === 0 || beginningOf(step) <= line || isAsked(index));
    const step = steps[index];
    const isOpen = index > 0 && this.entries[step.start]?.state === WAITING;
    const isOver = playback.finished >= step?.end;
    return step && { ...step, index, isOpen, isOver, taught: steps[index - isOpen].detail };
  }

  /** Moves what the user has read along with its steps, after an edit has added or removed some. An edit keeps the
   *  place, so the step that was reached has moved by as many steps as were added before it: that is the `shift`. */
  renumber(shift) {
    const moved = (pages) => (shift < 0 ? pages.slice(-shift) : [...Array(shift), ...pages]);
    this.dismissed += shift;
    this.pages = moved(this.pages);
    this.answerPages = moved(this.answerPages);
  }

  /** The number of lines that the user has passed, which an edit keeps. Usually these are all the lines that have run.
   *  But a step runs together with the comments of the next question, which count only once it has been asked. */
  get place() {
    const [step, next] = [this.steps[this.reached], this.steps[this.reached + 1]];
    const isAtAnswer = step && next && this.dismissed < this.reached && !this.hasRun(next.first);
    if (!isAtAnswer) return this.entries.length; // the server counts no line that is waiting
    // Without an answer, the line after the commands is passed too, so that a command that is added to them runs.
    const lastPassed = step.answer ? step.end : step.last + 1;
    return lastPassed + 1;
  }

  /** Returns the caption (see caption.js) for the view's step, or null if there is none. */
  content(view) {
    const { status, playback, step } = view;
    if (!step) return null;
    const { steps } = this;
    const { index } = step;
    const turnTo = (pages, page) => () => {
      pages[index] = page;
      this.actions.redraw();
    };
    const total = steps.findLastIndex(({ question, answer }) => question || answer);
    const title = index > 0 && index <= total ? `${status.title} · step ${index} of ${total}` : status.title;
    const paragraphs = paragraphsOf(step.question);
    const isAnswered = step.isOver && Boolean(step.answer);
    const isAsking = !isAnswered && (index === 0 || !this.hasRun(step.start));
    const page = Math.min(isAsking ? (this.pages[index] ?? 0) : Infinity, paragraphs.length - 1);
    const content = {
      step,
      topic: index <= total ? title + caveat(view) : title,
      sentence:
        paragraphs[page] || (index > total ? "The lesson is over. Keep experimenting, or try an exercise." : ""),
      facts: [
        ...hopFacts(view, step),
        ...this.commands({ ...step, last: Math.min(step.last, playback.finished) }).flatMap(outputFact),
      ],
      result: this.commands({ first: step.last + 1, last: playback.finished })
        .flatMap(outputFact)
        .at(-1),
      back: index > 0 ? () => this.back(index) : null,
    };
    if (isAsking && page > 0) content.back = turnTo(this.pages, page - 1);
    const answers = paragraphsOf(step.answer);
    const answerPage = isAnswered ? Math.min(this.answerPages[index] ?? 0, answers.length - 1) : 0;
    if (answerPage > 0) {
      Object.assign(content, {
        sentence: answers[answerPage],
        back: turnTo(this.answerPages, answerPage - 1),
      });
    } else if (isAnswered) {
      Object.assign(content, {
        context: paragraphs[page],
        sentence: qualifiedAnswer(answers[0], this.entries[step.end]),
      });
    }

    if (playback.rewound !== null) return { ...content, label: "Resume", forward: () => playback.skip() };
    if (page < paragraphs.length - 1) return { ...content, label: "Next", forward: turnTo(this.pages, page + 1) };
    if (!step.isOver) {
      const waiting = this.commands(step).filter(({ state }) => state === WAITING);
      if (!waiting.length) return { ...content, label: "Skip", forward: () => playback.skip() };
      const coming = waiting.map((entry) => element("code", {}, shorten(labelOf(entry), 40)));
      const facts = [...content.facts.slice(-1), ...coming];
      return { ...content, facts, label: "Run", forward: () => this.run(index) };
    }
    if (answerPage < answers.length - 1) {
      return { ...content, label: "Next", forward: turnTo(this.answerPages, answerPage + 1) };
    }
    const hasMore = index < total || (steps[index + 1] && !this.hasRun(steps.at(-1).last));
    if (hasMore) return { ...content, label: "Next", forward: () => this.ask(index + 1) };
    const { nextLesson, showLessons } = this.actions;
    const forward = nextLesson();
    if (!forward) return { ...content, label: "More", action: showLessons };
    return {
      ...content,
      facts: [button("Lessons and exercises", showLessons), ...content.facts],
      label: "Next lesson",
      forward,
    };
  }

  commands({ first, last }) {
    return this.entries.slice(first, last + 1).filter(({ plain }) => plain);
  }

  hasRun(line) {
    return this.entries[line]?.state > WAITING;
  }

  /** Shows the question of a step, and the key that it is about. */
  ask(index) {
    const { key, firstKey, first, start } = this.steps[index];
    const lastRun = this.entries.slice(0, start ?? first).findLastIndex(({ state }) => state !== WAITING);
    this.dismissed = index - 1;
    this.actions.selectKey(key ?? firstKey, lastRun);
  }

  run(index) {
    this.dismissed = index - 1;
    this.actions.advance();
  }

  /** Forgets what the user has read beyond a step that `locate` has returned, so that going on skips no page. */
  returnTo({ index, isOver }) {
    this.dismissed = index - 1;
    this.pages.splice(index + 1);
    this.answerPages.splice(isOver ? index + 1 : index);
    this.actions.selectKey(null);
  }

  /** Goes from a step's answer to its question, or from its question to the previous answer. */
  back(index) {
    const { first, start } = this.steps[index];
    this.returnTo({ index, isOver: false });
    if (this.hasRun(start)) {
      this.ask(index);
      this.actions.goBack(start);
    } else {
      this.dismissed = index - 2;
      if (this.hasRun(first)) this.actions.goBack(first);
    }
  }
}
