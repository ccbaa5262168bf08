// The "predict first" quiz: hides the output of each get until the reader has predicted it, and keeps the score.

import { byId, element, shorten } from "./elements.js";
import { setAddress } from "./permalink.js";

const MAX_QUESTIONS = 10;
const MAX_VALUES = 5; // values offered as answers

/** Returns whether an operation is a get that printed an answer. */
export function isQuestion({ name, outcome, event, command }) {
  return name === "get" && event !== null && command !== null && ["value", "ERR_KEY", "ERR_DEP"].includes(outcome);
}

/** Returns the operation indexes of the first gets whose answer is not obvious. */
export function questionsOf(run) {
  const gets = d3.range(run.operations.length).filter((number) => isQuestion(run.operations[number]));
  const open = [];
  for (const number of gets) {
    if (open.length === MAX_QUESTIONS) break;
    if (run.operations[number].outcome !== "value" || valuesOf(run, number).length > 1) open.push(number);
  }
  return open.length ? open : gets.slice(0, MAX_QUESTIONS);
}

/** Returns the most recent values that were written to a get's key before it. */
function valuesOf(run, number) {
  const { key, event } = run.operations[number];
  const before = run.writes.filter((write) => {
    if (write.key !== key) return false;
    return write.operation === null ? (write.arrivals[0]?.event ?? 0) < event : write.operation < number;
  });
  const values = [...new Set(d3.sort(before, (write) => write.rank).map(({ value }) => value))];
  const read = run.operations[number].outcome === "value" ? [run.operations[number].value] : [];
  return [...new Set([...values.slice(-MAX_VALUES), ...read])].sort();
}

export function answerOf({ outcome, value }) {
  return outcome === "value" ? value : outcome;
}

class Quiz {
  /** *page*: {showUpTo(operation, answered), leave()}. */
  constructor(run, container, page) {
    Object.assign(this, { run, container, page });
    this.questions = questionsOf(run);
    this.asked = 0;
    this.correct = 0;
  }

  /** Asks the next question. */
  ask() {
    const number = this.questions[this.asked];
    this.position = this.asked + 1;
    const { key, client, where } = this.run.operations[number];
    this.page.showUpTo(number, false);
    const choices = [...valuesOf(this.run, number), "ERR_KEY", "ERR_DEP"];
    const buttons = choices.map((choice) =>
      element("button", { onclick: () => this.check(choice) }, shorten(choice, 60)),
    );
    this.show(
      element("p", { class: "big" }, `What will get ${key} print?`),
      element(
        "p",
        {},
        `${this.run.processes[client]} asks${where ? `, in ${where}` : ""}. The stores and the diagram show the run up to that point.`,
      ),
      element("div", { class: "choices", role: "group", "aria-label": "your prediction" }, buttons),
    );
  }

  check(choice) {
    const operation = this.run.operations[this.questions[this.asked]];
    const answer = answerOf(operation);
    const isCorrect = choice === answer;
    if (isCorrect) this.correct++;
    this.page.showUpTo(this.questions[this.asked], true);
    this.asked++;
    const hasMore = this.asked < this.questions.length;
    const next = hasMore
      ? element("button", { onclick: () => this.ask() }, "next question")
      : element("button", { onclick: () => this.end() }, "your score");
    this.show(
      element(
        "p",
        { class: isCorrect ? "big correct" : "big wrong" },
        isCorrect ? `Correct: ${answer}` : `No: it printed ${answer}`,
      ),
      isCorrect ? null : element("p", {}, `You predicted ${choice}.`),
      element(
        "div",
        { class: operation.outcome === "ERR_DEP" ? "why dependency" : "why" },
        operation.why.map((sentence) => element("p", {}, sentence)),
      ),
      element("p", {}, next),
    );
    next.focus();
  }

  end() {
    const again = element("button", { onclick: () => this.page.leave() }, "show the whole run");
    this.show(
      element("p", { class: "big" }, `You got ${this.correct} of ${this.questions.length} correct.`),
      element(
        "p",
        {},
        this.correct === this.questions.length
          ? "A perfect score."
          : "Select the lines that you missed to see their explanations again.",
      ),
      element("p", {}, again),
    );
    again.focus();
  }

  show(...parts) {
    const position = `Question ${this.position} of ${this.questions.length} · ${this.correct} correct so far`;
    this.container.replaceChildren(
      element("h2", {}, "Predict first"),
      element("p", { class: "place" }, position),
      ...parts.filter(Boolean),
    );
    this.container.scrollTop = 0;
  }
}

export const isQuiz = () => document.body.classList.contains("quiz");

/** Hides the answers in the diagram and the script, and asks the first question. */
export function startQuiz(run, view, script) {
  const { diagram } = view;
  document.body.classList.add("quiz");
  const hide = (limit, from) => {
    diagram.limit = limit;
    diagram.hiddenFrom = from;
    script.hide((line) => line.event > limit || (run.events[line.event].operation ?? -1) >= from);
  };
  const leave = () => {
    hide(Infinity, Infinity);
    document.body.classList.remove("quiz");
    setAddress(location.pathname + location.hash);
    view.select(run.opening ?? 0);
  };
  const showUpTo = (number, answered) => {
    const { command, event } = run.operations[number];
    hide(answered ? event : command, answered ? number + 1 : number);
    view.select(answered ? event : command);
  };
  new Quiz(run, byId("details"), { showUpTo, leave }).ask();
}
