// The "predict first" quiz: hides the output of each get until the reader has predicted it, and keeps the score.

import { count, element, joined, paragraph, shorten } from "./elements.js";
import { moveFocus } from "./focus.js";
import { spoilersOf } from "./spoilers.js";

const MAX_QUESTIONS = 10;
const MAX_VALUES = 5; // the latest values are offered, besides those that the servers hold
const MAX_LENGTH = 60; // characters of such a value, if they tell it from the others

/** Returns whether an operation is a get that printed an answer. */
export function isQuestion({ name, outcome, event }) {
  return name === "get" && event !== null && ["value", "ERR_KEY", "ERR_DEP"].includes(outcome);
}

/**
 * Returns the operation indexes of gets whose answer is not obvious, in the order of the run. Values, ERR_KEY and
 * ERR_DEP take turns, each with its first gets, since a long run starts with many that find no value.
 */
export function questionsOf(run) {
  const gets = d3.range(run.operations.length).filter((number) => isQuestion(run.operations[number]));
  const candidates = [];
  for (const [outcome, numbers] of d3.group(gets, (number) => run.operations[number].outcome)) {
    let turn = 0;
    for (const number of numbers) {
      if (turn === MAX_QUESTIONS) break;
      if (outcome !== "value" || valuesOf(run, number).length > 1) candidates.push({ number, turn: turn++ });
    }
  }
  const chosen = d3.sort(candidates, ({ turn }) => turn).slice(0, MAX_QUESTIONS);
  return chosen.length ? d3.sort(chosen.map(({ number }) => number)) : gets.slice(0, MAX_QUESTIONS);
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
  const before = (run.writesByKey.get(key) ?? []).filter((write) =>
    write.operation === null ? (write.arrivals[0]?.event ?? 0) < event : write.operation < number,
  );
  const written = d3.sort(before, (write) => write.rank).map((write) => choiceOf(run, write));
  const read = printedBy(run, get);
  const isMissing = get.outcome === "value" && !written.some(({ id }) => id === read.id);
  return distinct(isMissing ? [...written, read] : written);
}

/** Returns a choice for each value of a get's key that a server holds before it. */
function heldBefore(run, number) {
  const { key, command } = run.operations[number];
  const held = [...run.storesAt(command).values()].map((store) => store.get(key));
  return held.flatMap((write) => (run.writes[write] ? choiceOf(run, run.writes[write]) : []));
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

/** Returns the question about an operation: its {get, choices, omitted}, and the choice that is the {answer}. */
function questionAbout(run, number) {
  const get = run.operations[number];
  const { choices, omitted } = choicesOf(run, number);
  const printed = printedBy(run, get);
  return { get, choices, omitted, answer: choices.find(({ id }) => id === printed.id) };
}

export class Quiz {
  constructor(run, view, script, details) {
    Object.assign(this, { run, view, script, details });
    this.position = 0; // the number of the current question, or 0 while the quiz isn't running
    this.picks = []; // for each answered question, the index of the reader's choice
    this.prepared = null;
  }

  /** The questions, each with the comments that tell its answer as {spoilers}. Most readers never need them. */
  get questions() {
    this.prepared ??= questionsOf(this.run).map((number, index, numbers) => {
      const question = questionAbout(this.run, number);
      const { get, choices, answer } = question;
      const others = choices.filter((choice) => choice !== answer).map(({ value }) => value);
      const previous = this.run.operations[numbers[index - 1]];
      return { ...question, spoilers: spoilersOf(this.run, { get, answer: answer.value, others, previous }) };
    });
    return this.prepared;
  }

  get isRunning() {
    return this.position > 0;
  }

  /** The gets that the reader has predicted wrongly. */
  get missed() {
    const answered = this.picks.map((pick, index) => ({ pick, ...this.questions[index] }));
    return answered.filter(({ pick, choices, answer }) => choices[pick] !== answer).map(({ get }) => get);
  }

  get correct() {
    return this.picks.length - this.missed.length;
  }

  /** Returns the field for the URL: the position and the picks, as in "3-0-2". An impossible one starts the quiz. */
  field() {
    const set = (text) => {
      const [position, ...picks] = text.split("-").map(Number);
      const isPossible =
        picks.every((pick, index) => this.questions[index]?.choices[pick]) &&
        (position === 0 || (this.questions[position - 1] && [position - 1, position].includes(picks.length)));
      if (isPossible) this.go(position, picks);
      else if (this.questions.length) this.start();
    };
    const refuses = (link) => this.isRunning && !link.has("quiz"); // it could reveal an answer
    return { get: () => [this.position, ...this.picks].join("-"), set, refuses };
  }

  start() {
    this.go(1, []);
  }

  /** Brings the whole run back. The score so far stays above the explanations. */
  leave() {
    this.go(0, this.picks);
  }

  /** Changes the state, and shows it. */
  go(position, picks) {
    Object.assign(this, { position, picks });
    const { run, view } = this;
    const question = this.isRunning ? this.questions[position - 1] : null;
    const isAnswered = picks.length === position;
    document.body.classList.toggle("quiz", this.isRunning);
    run.limit = question ? question.get[isAnswered ? "event" : "command"] : Infinity;
    view.pause();
    view.diagram.layOut();
    const spoilers = question ? this.questions.slice(picks.length).flatMap((open) => open.spoilers) : [];
    this.script.hide(({ event }) => !run.isResultRevealed(event), spoilers);
    if (!question) return this.showScore();
    view.select(run.limit);
    if (isAnswered) this.showAnswer(question);
    else this.showQuestion(question);
  }

  showQuestion({ get, choices, omitted }) {
    const { key, client } = get;
    const where = this.run.placeOf(get);
    const buttons = choices.map(({ label }, pick) =>
      element("button", { onclick: () => this.go(this.position, [...this.picks, pick]) }, label),
    );
    this.show(
      this.position,
      element("p", { class: "big" }, `What will get ${key} print?`),
      paragraph(
        `${this.run.processes[client]} asks${where ? `, in ${where}` : ""}. The stores and the diagram show the run up to that point.`,
      ),
      element("div", { class: "choices", role: "group", "aria-label": "your prediction" }, buttons),
      omitted &&
        element("p", { class: "place" }, `${count(omitted, "other value is", "other values are")} not offered.`),
    );
  }

  showAnswer({ get, choices, answer }) {
    const choice = choices[this.picks.at(-1)];
    const isCorrect = choice === answer;
    const next =
      this.position < this.questions.length
        ? element("button", { onclick: () => this.go(this.position + 1, this.picks) }, "next question")
        : element("button", { onclick: () => this.leave() }, "your score");
    this.show(
      this.position,
      element(
        "p",
        { class: isCorrect ? "big correct" : "big wrong" },
        isCorrect ? `Correct: ${answer.name}` : `No: it printed ${answer.name}`,
      ),
      isCorrect ? null : paragraph(`You predicted ${choice.name}.`),
      element(
        "div",
        { class: get.outcome === "ERR_DEP" ? "why dependency" : "why" },
        get.why.map((sentence) => paragraph(sentence)),
      ),
      paragraph(next),
    );
    moveFocus(next);
  }

  showScore() {
    const { run, view, details, picks } = this;
    const isComplete = picks.length > 0 && picks.length === this.questions.length;
    const score = `You got ${this.correct} of ${picks.length} correct${isComplete ? "" : " before you left the quiz"}.`;
    const link = (get) => details.link(get.event, run.placeOf(get) || `get ${get.key}`);
    const missed = () => (this.missed.length ? [" Missed: ", joined(this.missed.map(link), ", "), "."] : []);
    details.pinned = picks.length ? [element("p", { id: "score" }, score, missed())] : [];
    view.select(isComplete ? this.questions.at(-1).get.event : view.moment, { near: false });
    if (!isComplete) return;
    const again = element("button", { onclick: () => view.select(run.opening ?? 0) }, "show the whole run");
    const others = run.operations.filter(isQuestion).length - picks.length;
    this.show(
      picks.length,
      element("p", { class: "big" }, score),
      paragraph(
        this.missed.length ? "Select the lines that you missed to see their explanations again." : "A perfect score.",
        missed(),
      ),
      picks.length === MAX_QUESTIONS && others && paragraph(`The quiz leaves out ${count(others, "other get")}.`),
      paragraph(again),
    );
    moveFocus(again);
  }

  show(position, ...parts) {
    const { container } = this.details;
    container.replaceChildren(
      element("h2", {}, "Predict first"),
      element(
        "p",
        { class: "place" },
        `Question ${position} of ${this.questions.length} · ${this.correct} correct so far`,
      ),
      ...parts.filter(Boolean),
    );
    container.scrollTop = 0;
  }
}
