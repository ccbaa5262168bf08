// The "predict first" quiz: hides the output of each get until the reader has predicted it, and keeps the score.

import { byId, count, element, joined, paragraph, shorten } from "./elements.js";
import { moveFocus } from "./focus.js";
import { setAddress } from "./permalink.js";

const MAX_QUESTIONS = 10;
const MAX_VALUES = 5; // the latest values are offered, besides those that the servers hold
const MAX_LENGTH = 60; // characters of such a value, if they tell it from the others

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

/** Returns a possible answer, given a write or only its {value}. Answers have the same *id* if they print the same. */
function choiceOf(run, { value, data_id: dataId = 0, operation }) {
  return { id: `${value}\0${dataId}`, value, where: run.placeOf(run.operations[operation]) };
}

/** Returns the choice that a get printed. */
function printedBy(run, get) {
  const [write, value] = [run.writes[get.write], answerOf(get)];
  return choiceOf(run, write?.value === value ? write : { value });
}

const distinct = (choices) => [...new Map(choices.map((choice) => [choice.id, choice])).values()];

/** Returns a choice for each value that was written to a get's key before it, oldest first, and for one that it read. */
function valuesOf(run, number) {
  const get = run.operations[number];
  const { key, event } = get;
  const before = run.writes.filter((write) => {
    if (write.key !== key) return false;
    return write.operation === null ? (write.arrivals[0]?.event ?? 0) < event : write.operation < number;
  });
  const written = d3.sort(before, (write) => write.rank).map((write) => choiceOf(run, write));
  const read = printedBy(run, get);
  const isMissing = get.outcome === "value" && !written.some(({ id }) => id === read.id);
  return distinct(isMissing ? [...written, read] : written);
}

/** Returns a choice for each value of a get's key that a server holds, or will after the earlier puts of its batch. */
function heldBefore(run, number) {
  const { key, command } = run.operations[number];
  const puts = run.operations.slice(0, number).filter((one) => one.is_write && one.key === key);
  const batched = new Map(puts.filter(({ event }) => event > command).map((put) => [put.asked[0]?.server, put.write]));
  const held = [...run.storesAt(command).values()].map((store) => store.get(key));
  return [...held, ...batched.values()].flatMap((write) => (run.writes[write] ? choiceOf(run, run.writes[write]) : []));
}

/** Returns the {choices} that a question offers, each with a *name* and a shorter *label*, and how many are {omitted}. */
function choicesOf(run, number) {
  const values = valuesOf(run, number);
  // An old value would give itself away if it were offered only when it is correct.
  const likely = new Set([...heldBefore(run, number), printedBy(run, run.operations[number])].map(({ id }) => id));
  const offered = values.filter(({ id }, index) => index >= values.length - MAX_VALUES || likely.has(id));
  const errors = ["ERR_KEY", "ERR_DEP"].map((value) => choiceOf(run, { value }));
  const choices = distinct([...d3.sort(offered, ({ id }) => id), ...errors]);
  const look = ({ value }) => shorten(value.replace(/\s+/g, " "), MAX_LENGTH);
  for (const choice of choices) {
    const isAmbiguous = choices.some((other) => other !== choice && look(other) === look(choice));
    choice.name = isAmbiguous
      ? `${choice.value} (${choice.where || `value ${choices.indexOf(choice) + 1}`})`
      : choice.value;
    choice.label = isAmbiguous ? choice.name : shorten(choice.value, MAX_LENGTH);
  }
  return { choices, omitted: values.length - offered.length };
}

export function answerOf({ outcome, value }) {
  return outcome === "value" ? value : outcome;
}

class Quiz {
  /** *page*: {showUpTo(operation, answered), finish(score), link(event, text), showOpening()}. */
  constructor(run, container, page) {
    Object.assign(this, { run, container, page });
    this.questions = questionsOf(run);
    this.asked = 0;
    this.missed = []; // operations
  }

  get correct() {
    return this.asked - this.missed.length;
  }

  /** Asks the next question. */
  ask() {
    const number = this.questions[this.asked];
    this.position = this.asked + 1;
    const { key, client, where } = this.run.operations[number];
    this.page.showUpTo(number, false);
    const { choices, omitted } = choicesOf(this.run, number);
    const buttons = choices.map((choice) =>
      element("button", { onclick: () => this.check(choice, choices) }, choice.label),
    );
    this.show(
      element("p", { class: "big" }, `What will get ${key} print?`),
      element(
        "p",
        {},
        `${this.run.processes[client]} asks${where ? `, in ${where}` : ""}. The stores and the diagram show the run up to that point.`,
      ),
      element("div", { class: "choices", role: "group", "aria-label": "your prediction" }, buttons),
      omitted &&
        element("p", { class: "place" }, `${count(omitted, "other value is", "other values are")} not offered.`),
    );
  }

  check(choice, choices) {
    const operation = this.run.operations[this.questions[this.asked]];
    const printed = printedBy(this.run, operation);
    const answer = choices.find(({ id }) => id === printed.id);
    const isCorrect = choice === answer;
    if (!isCorrect) this.missed.push(operation);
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
        isCorrect ? `Correct: ${answer.name}` : `No: it printed ${answer.name}`,
      ),
      isCorrect ? null : element("p", {}, `You predicted ${choice.name}.`),
      element(
        "div",
        { class: operation.outcome === "ERR_DEP" ? "why dependency" : "why" },
        operation.why.map((sentence) => element("p", {}, sentence)),
      ),
      element("p", {}, next),
    );
    moveFocus(next);
  }

  end() {
    const score = `You got ${this.correct} of ${this.questions.length} correct.`;
    const link = (get) => this.page.link(get.event, this.run.placeOf(get) || `get ${get.key}`);
    const missed = () => (this.missed.length ? [" Missed: ", joined(this.missed.map(link), ", "), "."] : []);
    this.page.finish(element("p", { id: "score" }, score, missed()));
    const again = element("button", { onclick: this.page.showOpening }, "show the whole run");
    const later = this.run.operations.slice(this.questions.at(-1) + 1).filter(isQuestion).length;
    this.show(
      element("p", { class: "big" }, score),
      element(
        "p",
        {},
        this.correct === this.questions.length
          ? "A perfect score."
          : "Select the lines that you missed to see their explanations again.",
        missed(),
      ),
      this.questions.length === MAX_QUESTIONS &&
        later &&
        paragraph(`The quiz leaves out ${count(later, "later get")}.`),
      element("p", {}, again),
    );
    moveFocus(again);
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

/** Hides the answers, and asks the first question. After the last, the score stays above the explanations. */
export function startQuiz(run, view, script, details) {
  document.body.classList.add("quiz");
  const reveal = (limit, hiddenFrom) => {
    view.pause();
    run.reveal(limit, hiddenFrom);
    view.diagram.layOut();
    script.hide(({ event }) => !run.isResultRevealed(event));
  };
  const showUpTo = (number, answered) => {
    const { command, event } = run.operations[number];
    reveal(answered ? event : command, answered ? number + 1 : number);
    view.select(run.limit);
  };
  const finish = (score) => {
    document.body.classList.remove("quiz");
    setAddress(location.pathname + location.hash);
    reveal();
    view.setCurrent(view.moment);
    details.pinned = [score];
  };
  const showOpening = () => view.select(run.opening ?? 0);
  new Quiz(run, byId("details"), { showUpTo, finish, showOpening, link: details.link.bind(details) }).ask();
}
