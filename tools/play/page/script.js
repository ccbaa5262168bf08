// The list of the script's lines, each with its output.

import { moveFocus } from "../../report/page/focus.js";
import { abridged, moreOf, withLength } from "../../report/page/omissions.js";
import { button, byId, element, nameServers, shorten, update } from "./elements.js";
import { GOSSIP_STEP, QUEUED } from "./timeline.js";
import { viewState } from "./view-state.js";

const MIN_FOLDED = 4; // this many consecutive lines with the same command are shown as one
const MAX_FOLDED_IDS = 8;
const MAX_MOVED_KEYS = 4;
const MAX_LINE_LENGTH = 200;

// These take the plain spelling of a line (see ../entries.py).
export const isComment = (plain) => plain.startsWith("#");
export const isHeader = (plain) => plain.startsWith("# Made with daadkvs play");
export const isNote = (plain) => /^#>( |$)/.test(plain); // see ../lessons.py
export const commentText = (plain) => plain.replace(isNote(plain) ? /^#> ?/ : /^#\s?/, "");

/** Returns the name of a line on the page. */
export const labelOf = (entry) => (entry.gossip === GOSSIP_STEP ? "wait for gossip" : entry.text);

/** Says which keys a `gossip` has moved. */
function describeGossip({ ids, changes: [{ messages = [] }] }) {
  const own = messages.filter(({ from, to, lost }) => !lost && `${from} ${to}` === ids.join(" "));
  const names = abridged([...new Set(own.flatMap(({ keys }) => keys))], MAX_MOVED_KEYS, {
    show: (key) => shorten(key),
  });
  return names.length ? `(moved ${names.join(", ")})` : "(nothing to move)";
}

/** Returns what a line printed or moved, its error, and any deaths noticed meanwhile, as a list of {text, kind}. */
export function outputOf(entry) {
  const { f, type, key, answer, length, version, store, lengths, error, changes } = entry;
  const errors = [error ?? [], changes.flatMap(({ events = [] }) => events)].flat();
  const line = (name, value, whole) => `${shorten(name, 40)}:${withLength(value, whole)}`;
  const output = (store ?? []).map(([name, value], index) => ({
    text: line(name, value, lengths?.[index]),
    kind: "answer",
  }));
  if (store?.length === 0) output.push({ text: "(empty)", kind: "faint" });
  if (f === "gossip" && type === "ok") output.push({ text: describeGossip(entry), kind: "faint" });
  if (answer !== undefined) output.push({ text: line(key, answer, length), kind: `answer ${version ? "" : answer}` });
  return [...output, ...errors.map((text) => ({ text, kind: "error" }))];
}

/** Returns the output that a replay has changed. */
export const earlierOutputOf = ({ key, memory }) => outputOf({ key, changes: [], ...memory.earlier });

/** Returns the lines below a command: its output, and then any that a replay has changed. */
function linesBelow(entry) {
  if (!entry.memory.earlier) return outputOf(entry);
  const earlier = earlierOutputOf(entry).map(({ text }) => text);
  return [...outputOf(entry), { text: `before the replay: ${earlier.join(", ") || "no error"}`, kind: "faint" }];
}

/** Returns what consecutive lines must share to be shown as one row, if this line can be. */
function foldingKind({ plain }) {
  if (isComment(plain)) return commentText(plain) && !isHeader(plain) && !isNote(plain) ? "#" : undefined;
  return plain.match(/^(join\w+|killServer|(break|create)Connection)\b/)?.[1];
}

function foldedText(entries) {
  const words = entries.map(({ plain }) => plain.split(" "));
  const ids = words.map(([, ...rest]) => rest.join("\u2060–\u2060")); // word joiners keep a pair on one line
  if (ids.length > MAX_FOLDED_IDS) ids.splice(3, ids.length - 4, moreOf(ids.length - 4));
  return [`${words[0][0]} `, element("span", { class: "faint" }, ids.join(", "))];
}

/** Says in one sentence why a get returned ERR_DEP. */
function refusalSummary(timeline, line) {
  const { ids, key } = timeline.entries[line];
  const { state } = timeline.finalFrame(line);
  const { version, verb } = state.seen(ids[0], key) ?? {};
  const { value } = timeline.write(version);
  return `Client ${ids[0]} ${verb} ${shorten(value)}, which ${nameServers(state.usable(ids[0]))} did not have.`;
}

export class ScriptList {
  list = byId("lines");
  rows = []; // {signature, node}

  /** `onSelect` is called with the index of a line that the user clicks. */
  constructor(onSelect) {
    this.onSelect = onSelect;
    this.list.addEventListener("keydown", (event) => this.onKey(event));
  }

  /** Draws the lines up to `lastLine`. The comments of lessons and exercises are left to the caption, except
   *  the user's notes. */
  render(view, lastLine) {
    Object.assign(this, { view, lastLine });
    const { timeline, playback, status, command } = view;
    const focused = document.activeElement?.dataset.index;
    const finished = playback.linesWithOutput - 1;
    const ranges = [...this.ranges(timeline.entries.slice(0, lastLine + 1))];
    for (const [index, range] of ranges.entries()) {
      const entries = timeline.entries.slice(range.first, range.last + 1);
      const row = {
        ...range,
        isCurrent: range.first <= command && command <= range.last,
        isFinished: range.last <= finished,
        showsComments: !status.lesson && !status.exercise,
      };
      const signature = JSON.stringify([row, entries.map(({ revision }) => revision)]);
      if (this.rows[index]?.signature === signature) continue;
      const node = this.row(row, entries);
      if (this.rows[index]) this.rows[index].node.replaceWith(node);
      else this.list.append(node);
      this.rows[index] = { signature, node };
    }
    for (const { node } of this.rows.splice(ranges.length)) node.remove();
    if (focused) moveFocus(this.list.querySelector(`[data-index="${focused}"]`), { preventScroll: true });
    const isHeldUp = ({ state, in_lesson }) => view.isStalled && state === QUEUED && !in_lesson;
    const heldUp = ranges.findLastIndex(({ last }) => isHeldUp(timeline.entries[last]));
    const progress = `${finished} ${command} ${lastLine} ${heldUp}`;
    if (progress !== this.progress && playback.rewound === null) this.scrollDown(this.rows[heldUp]?.node);
    this.progress = progress;
    if (command >= 0 && command <= finished) this.announce(command);
  }

  /** Scrolls to the end, or as far as leaves a row in view: the user's latest command if a slow one holds it up, and
   *  otherwise the current line. */
  scrollDown(heldUp) {
    const row = heldUp ?? this.list.querySelector("[aria-current]");
    this.list.scrollTop = row ? row.offsetTop - this.list.firstChild.offsetTop : this.list.scrollHeight;
  }

  /** Yields the lines of each row as {first, last, canFold}. */
  *ranges(entries) {
    for (let first = 0, last = 0; first < entries.length; first = ++last) {
      const kind = foldingKind(entries[first]);
      while (kind && entries[last + 1] && foldingKind(entries[last + 1]) === kind) last++;
      const canFold = kind !== "#" && last - first + 1 >= MIN_FOLDED;
      if (kind === "#" || (canFold && !viewState.unfolded[first])) yield { first, last, canFold };
      else
        for (let line = first; line <= last; line++)
          yield { first: line, last: line, canFold: canFold && line === first };
    }
  }

  row({ first, last, canFold, isCurrent, isFinished, showsComments }, entries) {
    const [{ plain, why }] = entries;
    const output =
      isFinished &&
      entries.flatMap(linesBelow).map((line) => element("p", { class: `output ${line.kind}` }, line.text));
    if (!plain || isComment(plain)) {
      const paragraph = (showsComments || isNote(plain)) && entries.map((entry) => commentText(entry.plain)).join(" ");
      return element("li", { class: isHeader(plain) ? "comment header" : "comment" }, paragraph, output);
    }
    const label = [
      element("span", { class: "number" }, `${first + 1}`),
      element("code", {}, first < last ? foldedText(entries) : shorten(labelOf(entries[0]), MAX_LINE_LENGTH)),
    ];
    const attributes = { tabindex: isCurrent ? 0 : -1, "aria-current": isCurrent ? "step" : null, "data-index": first };
    return element(
      "li",
      { class: isFinished || isCurrent ? null : "faint" },
      button(label, () => this.onSelect(last), attributes),
      canFold && this.foldButton(first),
      output,
      isFinished && why && this.reasons(first, why),
    );
  }

  foldButton(line) {
    const isUnfolded = Boolean(viewState.unfolded[line]);
    const toggle = () => {
      viewState.unfolded[line] = !isUnfolded;
      this.render(this.view, this.lastLine);
    };
    const attributes = { class: "fold", tabindex: -1, "aria-label": "Show each line", "aria-expanded": isUnfolded };
    return button(isUnfolded ? "▾" : "▸", toggle, attributes);
  }

  reasons(line, sentences) {
    const summary = element("summary", {}, refusalSummary(this.view.timeline, line));
    return element("details", { class: "why" }, summary, ...sentences.map((text) => element("p", {}, text)));
  }

  /** Tells screen readers the result of a line. */
  announce(line) {
    const entry = this.view.timeline.entries[line];
    const output = outputOf(entry).map(({ text }) => text);
    const reason = entry.why ? refusalSummary(this.view.timeline, line) : "";
    update(byId("announcement"), `Line ${line + 1}, ${labelOf(entry)}: ${output.join(", ") || "done"}. ${reason}`);
  }

  onKey(event) {
    const direction = { ArrowUp: -1, ArrowDown: 1 }[event.key];
    const buttons = [...this.list.querySelectorAll("[data-index]")];
    const next = buttons.includes(event.target) && buttons[buttons.indexOf(event.target) + direction];
    if (!next) return;
    event.preventDefault();
    next.focus();
    next.click();
  }
}
