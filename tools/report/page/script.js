// The script panel, with each line's output. It is a virtual list: only lines near the viewport are in the DOM.

import { count, element, PLAIN, pixels } from "./elements.js";
import { moveFocus } from "./focus.js";
import { abridged } from "./omissions.js";

const ROW = 20; // pixels
const LINE_GAP = 4; // pixels between lines, for a large enough touch target
const MAX_ROWS = 7; // rows of output per line
const OVERSCAN = 12; // lines rendered beyond the viewport
const GUTTER = 62; // pixels for the line number and its padding
const MAX_PRINTED = 10_000; // a script up to this many lines is printed in full
const PRINTED_PART = 400; // lines of a longer one

export class Script {
  /** *others* maps a location such as "line 12" to that line's possible outputs. */
  constructor(run, container, select, others = new Map()) {
    this.run = run;
    this.container = container;
    this.select = select;
    this.others = others;
    this.current = null;
    this.isHidden = () => false; // whether the quiz hides a line's output
    this.spoilers = new Set(); // the comments that it hides besides those after such a line
    this.printed = null; // while printing: the {from, to} indexes of the lines, and a {note} if they are not all
    this.list = element("ol");
    container.append(this.list);
    container.addEventListener("scroll", () => this.draw(), { passive: true });
    this.measure();
    new ResizeObserver(() => {
      this.measure();
      if (this.current) this.show(this.current);
    }).observe(container);
  }

  /** Computes the position of every line. Call this when the rows below the lines change. */
  measure() {
    let y = 0;
    let command = null; // the most recent command line
    this.tops = this.run.lines.map((line) => {
      const top = y;
      line.isSpoiler = isComment(line) && (this.spoilers.has(line) || (command !== null && this.isHidden(command)));
      if (!isComment(line)) command = line;
      const placeholder = isAnswer(line) ? "Answer: …" : "…";
      line.rows = isComment(line)
        ? this.wrapped(line.isSpoiler ? placeholder : line.text)
        : [["text", line.text || "(no command)"], ...this.below(line)];
      y += ROW * line.rows.length + LINE_GAP;
      return top;
    });
    this.list.style.height = `${y}px`;
    this.list.replaceChildren();
    this.draw();
  }

  /** Wraps a comment into rows. */
  wrapped(text) {
    const space = Math.max(80, this.container.clientWidth - GUTTER);
    const rows = [];
    for (const word of text.replace(/^#+\s*/, "").split(" ")) {
      const longer = rows.length ? `${rows.at(-1)} ${word}` : word;
      if (rows.length && pixels(longer, PLAIN) <= space) rows[rows.length - 1] = longer;
      else rows.push(word);
    }
    return rows.map((row) => ["comment", row]);
  }

  /** Returns the rows below a command, each as [class, text]. */
  below(line) {
    if (this.isHidden(line)) return line.answer ? [["answer", "?"]] : [];
    const printed = line.answer ? line.answer.split("\n") : [];
    const show = (text) => [text.endsWith(":ERR_DEP") ? "answer dependency" : "answer", text];
    const mark = (text) => ["answer", `… ${text}`];
    const rows = abridged(printed, MAX_ROWS, { show, mark, total: line.output_lines });
    if (line.error) rows.push(["error", `error: ${line.error}`]);
    const other = this.others.get(line.line);
    if (other) rows.push(["other", `can print: ${other}`]);
    return rows;
  }

  draw() {
    const { run, tops, container } = this;
    const { from, to } = this.printed ?? {
      from: Math.max(0, d3.bisectRight(tops, container.scrollTop) - 1 - OVERSCAN),
      to: d3.bisectRight(tops, container.scrollTop + container.clientHeight) + OVERSCAN,
    };
    // A line that stays visible keeps its button, and so keeps the focus and any click in progress.
    d3.select(this.list)
      .selectChildren()
      .data(run.lines.slice(from, to), (line) => line.number)
      .join((added) => added.append((line) => this.item(line)));
  }

  /** Draws all lines or, if they are too many, a part that begins with those on the screen. */
  beginPrinting() {
    const { length } = this.run.lines;
    const size = length > MAX_PRINTED ? PRINTED_PART : length;
    const from = Math.min(Math.max(0, d3.bisectRight(this.tops, this.container.scrollTop) - 1), length - size);
    const rest = `${count(from, "line")} before this part and ${(length - size - from).toLocaleString("en")} after it`;
    const note = size < length ? element("p", {}, `The script is too long to print: ${rest} are left out.`) : null;
    if (note) this.list.before(note);
    this.printed = { from, to: from + size, note };
    this.draw();
  }

  endPrinting() {
    this.printed?.note?.remove();
    this.printed = null;
    this.draw();
  }

  item(line) {
    const classes = [line === this.current ? "current" : "", line.isDifferent ? "marked" : ""].join(" ").trim();
    // A comment is one element, so that the browser can wrap it again for paper.
    const parts = isComment(line) ? [["comment", line.rows.map(([, text]) => text).join("\n")]] : line.rows;
    const inside = [
      element("span", { class: "number" }, line.line || "·"),
      ...parts.map(([name, text]) => element("span", { class: name }, text)),
    ];
    const style = `top: ${this.tops[line.number]}px`;
    const attributes = { class: "line", title: [line.text, line.answer, line.error].filter(Boolean).join("\n") };
    if (this.isHidden(line)) attributes.title = line.text;
    if (line.isSpoiler) attributes.title = "";
    if (isComment(line)) return element("li", { style, class: classes || null }, element("div", attributes, inside));
    const current = line === this.current ? "step" : null;
    const onclick = () => this.select(line);
    return element(
      "li",
      { style, class: classes || null },
      // Only the current line is a tab stop; the keys n and p reach the others.
      element("button", { ...attributes, tabindex: current ? 0 : -1, "aria-current": current, onclick }, inside),
    );
  }

  /** Makes a line current and scrolls to it. */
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
      const { scrollTop, clientHeight } = this.container;
      const [top, bottom] = [this.tops[line.number], this.tops[line.number] + ROW * line.rows.length];
      if (top < scrollTop + ROW || bottom > scrollTop + clientHeight - ROW) {
        this.container.scrollTop = top - clientHeight / 2;
      }
    }
    this.draw();
    if (focused) moveFocus(this.list.querySelector("[aria-current]"), { preventScroll: true });
  }

  /** Hides the output of the lines that match a predicate, the comments after them, and the comments in *spoilers*. */
  hide(isHidden, spoilers) {
    this.spoilers = new Set(spoilers);
    this.isHidden = isHidden;
    this.measure();
  }
}

export function isComment({ text }) {
  return text.startsWith("#");
}

/** Returns whether a lesson's comment reveals the output of the preceding command. */
export function isAnswer({ text }) {
  return /^# answer\s*:/i.test(text);
}
