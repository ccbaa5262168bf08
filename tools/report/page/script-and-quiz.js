// The script as it ran, with what each line printed, and the quiz, which hides that and asks for it.
//
// Only the lines that are in sight are in the document.

import { byId, element, lineOf, PLAIN, pixels, shorten } from "./elements.js";
import { setAddress } from "./toolbar-and-bookmarks.js";

const ROW = 20; // pixels
const BETWEEN = 4; // pixels between two lines: a finger has to hit them
const MOST_ROWS = 7; // of what a line printed
const AROUND = 12; // lines beyond what is in sight
const BESIDE = 62; // pixels that the number of a line takes, with the room around it
const MOST_PRINTED = 400; // lines that are all in the document when the page is printed

export class Script {
  /** *others*: for each place in the script, what the line could print as well. */
  constructor(run, place, choose, others = new Map()) {
    this.run = run;
    this.place = place;
    this.choose = choose;
    this.others = others;
    this.current = null;
    this.marked = new Set(); // positions of lines that stand out
    this.isHidden = () => false; // whether what a line printed must not be seen yet
    this.list = element("ol");
    place.append(this.list);
    place.addEventListener("scroll", () => this.draw(), { passive: true });
    this.measure();
    new ResizeObserver(() => {
      this.measure();
      if (this.current) this.show(this.current);
    }).observe(place);
  }

  /** Give every line its place. To be called when what is said below the lines has changed. */
  measure() {
    let y = 0;
    let command = null; // the one before a line
    this.tops = this.run.lines.map((line) => {
      const top = y;
      line.givesAway = isAnswer(line) && command !== null && this.isHidden(command);
      if (!isComment(line)) command = line;
      line.rows = isComment(line)
        ? this.wrapped(line.givesAway ? "Answer: …" : line.text)
        : [["text", line.text || "(no command)"], ...this.below(line)];
      y += ROW * line.rows.length + BETWEEN;
      return top;
    });
    this.height = y;
    this.list.style.height = `${y}px`;
    this.list.replaceChildren();
    this.draw();
  }

  /** Returns the rows of a comment. */
  wrapped(text) {
    const room = Math.max(80, this.place.clientWidth - BESIDE);
    const rows = [];
    for (const word of text.replace(/^#+\s*/, "").split(" ")) {
      const longer = rows.length ? `${rows.at(-1)} ${word}` : word;
      if (rows.length && pixels(longer, PLAIN) <= room) rows[rows.length - 1] = longer;
      else rows.push(word);
    }
    return rows.map((row) => ["comment", row]);
  }

  /** Returns what stands below a line: [class, text] for each row. */
  below(line) {
    if (this.isHidden(line)) return line.answer ? [["answer", "?"]] : [];
    const printed = line.answer ? line.answer.split("\n") : [];
    const rows = printed
      .slice(0, MOST_ROWS)
      .map((text) => [text.endsWith(":ERR_DEP") ? "answer dependency" : "answer", text]);
    if (printed.length > MOST_ROWS) rows.push(["answer", `… and ${printed.length - MOST_ROWS} more`]);
    if (line.error) rows.push(["error", `error: ${line.error}`]);
    const other = this.others.get(lineOf(line.where));
    if (other) rows.push(["other", `can print: ${other}`]);
    return rows;
  }

  draw() {
    const { run, tops, place } = this;
    const printing = this.printing && run.lines.length <= MOST_PRINTED;
    const [top, bottom] = printing ? [0, this.height] : [place.scrollTop, place.scrollTop + place.clientHeight];
    const from = Math.max(0, d3.bisectRight(tops, top) - 1 - AROUND);
    const to = Math.min(run.lines.length, d3.bisectRight(tops, bottom) + AROUND);
    // A line that stays in sight keeps its button, and with it the focus, or a click that has begun.
    d3.select(this.list)
      .selectChildren()
      .data(run.lines.slice(from, to), (line) => line.number)
      .join((added) => added.append((line) => this.item(line)));
  }

  item(line) {
    const classes = [line === this.current ? "current" : "", this.marked.has(line.number) ? "marked" : ""]
      .join(" ")
      .trim();
    const number = lineOf(line.where).replace("line ", "");
    const inside = [
      element("span", { class: "number" }, number || "·"),
      ...line.rows.map(([name, text]) => element("span", { class: name }, text)),
    ];
    const style = `top: ${this.tops[line.number]}px`;
    const attributes = { class: "line", title: [line.text, line.answer, line.error].filter(Boolean).join("\n") };
    if (this.isHidden(line)) attributes.title = line.text;
    if (line.givesAway) attributes.title = "";
    if (isComment(line)) return element("li", { style, class: classes || null }, element("div", attributes, inside));
    const current = line === this.current ? "step" : null;
    const onclick = () => this.choose(line);
    return element(
      "li",
      { style, class: classes || null },
      // Tab goes to the current line alone; the keys n and p go to the others.
      element("button", { ...attributes, tabindex: current ? 0 : -1, "aria-current": current, onclick }, inside),
    );
  }

  /** Show a line as the one that is looked at. */
  show(line) {
    const focused = this.list.contains(document.activeElement);
    if (line !== this.current) {
      d3.select(this.list)
        .selectChildren()
        .filter((one) => one === line || one === this.current)
        .remove();
    }
    this.current = line;
    if (line !== null) {
      const { scrollTop, clientHeight } = this.place;
      const [top, bottom] = [this.tops[line.number], this.tops[line.number] + ROW * line.rows.length];
      if (top < scrollTop + ROW || bottom > scrollTop + clientHeight - ROW) {
        this.place.scrollTop = top - clientHeight / 2;
      }
    }
    this.draw();
    if (focused) this.list.querySelector("[aria-current]")?.focus({ preventScroll: true });
  }

  /** Hide what some lines have printed. */
  hide(isHidden) {
    this.isHidden = isHidden;
    this.measure();
  }

  mark(positions) {
    this.marked = new Set(positions);
    this.measure();
  }
}

function isComment({ text }) {
  return text.startsWith("#");
}

/** Whether a comment answers a question about the command before it, as those of the lessons do. */
function isAnswer({ text }) {
  return text.startsWith("# Answer:");
}

// -- predict first ------------------------------------------------------------------------------------------
//
// The reader says what a get will print before the page does, and counts how often that was right.

const MOST_QUESTIONS = 10;
const MOST_VALUES = 5; // that are offered for an answer

/** Whether an operation is a get that printed something, so that it can be asked about. */
export function isQuestion({ put, outcome, event, command }) {
  return !put && event !== null && command !== null && ["value", "ERR_KEY", "ERR_DEP"].includes(outcome);
}

/** Returns the gets to ask about, as numbers of operations: the first ones that can be got wrong. */
export function questionsOf(run) {
  const gets = d3.range(run.operations.length).filter((number) => isQuestion(run.operations[number]));
  const open = [];
  for (const number of gets) {
    if (open.length === MOST_QUESTIONS) break;
    if (run.operations[number].outcome !== "value" || valuesOf(run, number).length > 1) open.push(number);
  }
  return open.length ? open : gets.slice(0, MOST_QUESTIONS);
}

/** Returns the values that had been put under the key of a get before it; the newest of them, if they are many. */
function valuesOf(run, number) {
  const { key, event } = run.operations[number];
  const before = run.writes.filter((write) => {
    if (write.key !== key) return false;
    return write.operation === null ? (write.arrivals[0]?.event ?? 0) < event : write.operation < number;
  });
  const values = [...new Set(d3.sort(before, (write) => write.timestamp).map(({ value }) => value))];
  const read = run.operations[number].outcome === "value" ? [run.operations[number].value] : [];
  return [...new Set([...values.slice(-MOST_VALUES), ...read])].sort();
}

export function answerOf({ outcome, value }) {
  return outcome === "value" ? value : outcome;
}

class Quiz {
  /** *page*: {showUpTo(operation, answered), leave()}. */
  constructor(run, place, page) {
    Object.assign(this, { run, place, page });
    this.questions = questionsOf(run);
    this.asked = 0;
    this.right = 0;
  }

  /** Ask the next question; to be called for the first one. */
  ask() {
    const number = this.questions[this.asked];
    this.position = this.asked + 1;
    const { key, client, where } = this.run.operations[number];
    this.page.showUpTo(number, false);
    const choices = [...valuesOf(this.run, number), "ERR_KEY", "ERR_DEP"];
    const buttons = choices.map((choice) =>
      element("button", { onclick: () => this.judge(choice) }, shorten(choice, 60)),
    );
    this.show(
      element("p", { class: "big" }, `What will get ${key} print?`),
      element(
        "p",
        {},
        `${this.run.processes[client]} asks${where ? `, in ${where}` : ""}. The stores and the diagram show what has happened until then.`,
      ),
      element("div", { class: "choices", role: "group", "aria-label": "your prediction" }, buttons),
    );
  }

  judge(choice) {
    const operation = this.run.operations[this.questions[this.asked]];
    const answer = answerOf(operation);
    const isRight = choice === answer;
    if (isRight) this.right++;
    this.page.showUpTo(this.questions[this.asked], true);
    this.asked++;
    const goes = this.asked < this.questions.length;
    const next = goes
      ? element("button", { onclick: () => this.ask() }, "next question")
      : element("button", { onclick: () => this.end() }, "your score");
    this.show(
      element(
        "p",
        { class: isRight ? "big right" : "big wrong" },
        isRight ? `Right: ${answer}` : `No: it printed ${answer}`,
      ),
      isRight ? null : element("p", {}, `You had said ${choice}.`),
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
      element("p", { class: "big" }, `You foresaw ${this.right} of ${this.questions.length}.`),
      element(
        "p",
        {},
        this.right === this.questions.length
          ? "All of them."
          : "The reasons of the others are in the run: look at their lines once more.",
      ),
      element("p", {}, again),
    );
    again.focus();
  }

  show(...parts) {
    const position = `Question ${this.position} of ${this.questions.length} · ${this.right} right so far`;
    this.place.replaceChildren(
      element("h2", {}, "Predict first"),
      element("p", { class: "place" }, position),
      ...parts.filter(Boolean),
    );
    this.place.scrollTop = 0;
  }
}

export const isQuiz = () => document.body.classList.contains("quiz");

/** Hide the answers in the diagram and the script, and ask the first question. */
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
    view.choose(run.opening ?? 0);
  };
  const showUpTo = (number, answered) => {
    const { command, event } = run.operations[number];
    hide(answered ? event : command, answered ? number + 1 : number);
    view.choose(answered ? event : command);
  };
  new Quiz(run, byId("details"), { showUpTo, leave }).ask();
}
