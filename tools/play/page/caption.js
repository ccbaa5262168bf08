// The large text above the picture: a lesson's question or answer, an exercise, or a hint.

import { byId, element, shorten, update } from "./elements.js";
import { hint } from "./hints.js";
import { commentText, isComment, isHeader, outputOf } from "./script.js";
import { WAITING } from "./timeline.js";

const MAX_FACTS = 6;

/** Splits a lesson into steps, {question, first, last, answer}, where `first` and `last` are lines with commands. */
function parseSteps(entries, title) {
  const steps = [];
  let question = "";
  let inAnswer = false;
  for (const [line, { text }] of entries.entries()) {
    const step = steps.at(-1);
    inAnswer = isComment(text) && Boolean(step) && (inAnswer || text.startsWith("# Answer: "));
    if (!text.trim() || isHeader(text) || text === `# ${title}`) continue;
    if (inAnswer) step.answer = `${step.answer} ${commentText(text)}`.trim();
    else if (isComment(text)) question = `${question} ${commentText(text)}`.trim();
    else if (step && !question && !step.answer) step.last = line;
    else {
      steps.push({ question, first: line, last: line, answer: "" });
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

export class Caption {
  dismissed = -1; // the last step whose answer the user has read

  /** `actions` has the functions advance, showLessons, showSolution and selectKey. */
  constructor(actions) {
    this.actions = actions;
  }

  /** Draws the caption, and returns the lesson step that it is about, if any. */
  render(view) {
    const { exercise, lesson } = view.status;
    const content = (exercise ? this.exercise(view) : lesson && this.lesson(view)) || { sentence: hint(view) };
    const { topic, context, sentence, facts = [], label, action, step } = content;
    const more = facts.length - MAX_FACTS;
    update(byId("topic"), topic);
    update(byId("context"), context);
    update(byId("sentence"), sentence);
    update(byId("facts"), facts.slice(0, MAX_FACTS), more > 0 && `and ${more} more`);
    byId("caption").classList.toggle("guided", Boolean(topic));
    byId("sentence").classList.toggle("long", sentence.length > 150);
    update(byId("go-on"), label);
    Object.assign(byId("go-on"), { hidden: !label, onclick: action });
    return step;
  }

  exercise({ status, timeline, playback }) {
    const { task, solved } = status.exercise;
    const isSolution = timeline.entries.some(({ text }) => text === "# A solution:");
    this.isSolved = solved && (this.isSolved || playback.isAtEnd); // not before the picture shows it
    const verdict = this.isSolved ? `✓ Solved${isSolution ? " by the sample solution" : ""}` : "Not solved yet";
    const facts =
      solved === null ? [] : [element("b", { id: "verdict", class: this.isSolved ? "solved" : null }, verdict)];
    const next =
      this.isSolved || isSolution
        ? { label: "More", action: this.actions.showLessons }
        : { label: "Solution", action: this.actions.showSolution };
    return { topic: status.title, sentence: task, facts, ...next };
  }

  lesson({ status, timeline, playback, line }) {
    const steps = parseSteps(timeline.entries, status.title);
    if (!steps.length) return null;
    const commands = ({ first, last }) => timeline.entries.slice(first, last + 1).filter(({ text }) => text.trim());
    const outputs = ({ first, last }) =>
      commands({ first, last: Math.min(last, playback.finished) }).flatMap(outputFact);
    const isFinished = ({ last }) => playback.finished >= last;

    let index = Math.max(
      0,
      steps.findLastIndex(({ first }) => first <= line),
    );
    const isRead = this.dismissed >= index;
    if (isFinished(steps[index]) && isRead && steps[index + 1] && playback.rewound === null) index++;
    const step = steps[index];
    const total = steps.findLastIndex(({ question, answer }) => question || answer);
    const topic = index > 0 && index <= total ? `${status.title} · step ${index} of ${total}` : status.title;
    const fallback = index > total ? "The lesson is over. Keep experimenting, or try an exercise." : "";
    const caveat = status.gossip ? " · gossip may change the answers" : "";
    const content = { step, topic: topic + caveat, sentence: step.question || fallback, facts: outputs(step) };
    if (isFinished(step) && step.answer) Object.assign(content, { context: step.question, sentence: step.answer });

    if (playback.rewound !== null) return content;
    if (!isFinished(step)) {
      const waiting = commands(step).filter(({ state }) => state === WAITING);
      if (!waiting.length) return { ...content, label: "Skip", action: () => playback.skip() };
      const coming = waiting.map(({ text }) => element("code", {}, shorten(text, 40)));
      return { ...content, facts: [...content.facts.slice(-1), ...coming], label: "Run", action: this.actions.advance };
    }
    if (!steps[index + 1]) return { ...content, label: "More", action: this.actions.showLessons };
    const dismiss = () => {
      this.dismissed = index;
      const keys = commands(steps[index + 1]).map(({ text }) => text.match(/^\s*(?:put|get)\s+\d+\s+(\S+)/i)?.[1]);
      this.actions.selectKey(keys.find(Boolean)); // the key that the next question is about
    };
    return { ...content, label: "Next", action: dismiss };
  }
}
