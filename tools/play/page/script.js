// The script: each line with its outcome, the lines that wait, and the field for a command; and the hints that lead
// to a first ERR_DEP.

import { byId, element } from "./elements.js";
import { partitions } from "./state.js";

const [WAITING, , UNDER_WAY, DONE] = [0, 1, 2, 3]; // the states of an entry (tools/play/live_cluster.py)
const ALIKE = 4; // so many lines with the same command are folded
const MOST_IDS = 8; // of folded lines that are named

const FOLDED = /^(joinServer|killServer|joinClient|breakConnection|createConnection)\b/i;

const isComment = (text) => /^\s*#/.test(text);

/** Returns [first, last] of the lines that are shown as one: a paragraph of comments, or what one stroke has done. */
function runs(entries) {
  const found = [];
  for (let first = 0; first < entries.length; ) {
    const { text } = entries[first];
    const command = text.match(FOLDED)?.[1].toLowerCase();
    const goesOn = (other) =>
      isComment(text)
        ? isComment(other) && !/^\s*#\s*$/.test(other) && !/^# Made with/.test(text)
        : other.match(FOLDED)?.[1].toLowerCase() === command;
    let last = first;
    if (command || isComment(text)) while (last + 1 < entries.length && goesOn(entries[last + 1].text)) last++;
    if (isComment(text) || last - first + 1 >= ALIKE) found.push([first, last]);
    first = last + 1;
  }
  return found;
}

export class Lines {
  /** *look* is called with the line that somebody looks back at. */
  constructor(list, look) {
    this.list = list;
    this.look = look;
    this.rows = [];
    this.open = new Set();
    list.addEventListener("keydown", (event) => this.steer(event));
  }

  /** Shows the script; answers are shown up to the line *shown*, and *command* is the last command up to there. */
  draw(past, shown, command, isBack) {
    this.past = past;
    const visible = past.entries.filter(({ state }) => state !== WAITING);
    const heads = new Map();
    const hidden = new Set();
    for (const [first, last] of runs(visible)) {
      const isOpen = this.open.has(first) && !isComment(visible[first].text);
      heads.set(first, [last, isOpen]);
      if (!isOpen) for (let index = first + 1; index <= last; index++) hidden.add(index);
    }
    visible.forEach((entry, index) => {
      const [last, isOpen] = heads.get(index) ?? [index, true];
      const isCurrent = index === command || (!isOpen && index < command && command <= last);
      const isKnown = index <= shown || isBack;
      const revision = isOpen ? entry.revision : Math.max(...visible.slice(index, last + 1).map((one) => one.revision));
      const signature = `${[revision, last, isOpen, hidden.has(index), isCurrent, isKnown]}`;
      if (this.rows[index]?.signature === signature) return;
      const row = hidden.has(index)
        ? element("li", { hidden: "" })
        : this.row(visible, index, heads.get(index), isCurrent, isKnown);
      if (this.rows[index]) this.rows[index].row.replaceWith(row);
      else this.list.append(row);
      this.rows[index] = { row, signature };
    });
    for (const { row } of this.rows.splice(visible.length)) row.remove();
    if (this.shown === shown && this.count === visible.length) return;
    [this.shown, this.count] = [shown, visible.length];
    if (isBack) this.list.querySelector("[aria-current]")?.closest("li").scrollIntoView({ block: "nearest" });
    else this.list.scrollTop = this.list.scrollHeight;
  }

  row(entries, index, head, isCurrent, isKnown) {
    const entry = entries[index];
    const number = element("span", { class: "number" }, `${index + 1}`);
    if (isComment(entry.text)) {
      const text = entries.slice(index, head[0] + 1).map(({ text }) => text.replace(/^\s*#\s?/, ""));
      const kind = /^Made with/.test(text[0])
        ? "comment made"
        : /^Answer: /.test(text[0])
          ? "comment answer"
          : "comment";
      return element("li", { class: kind }, element("p", {}, text.join(" ")));
    }
    if (!entry.text.trim()) return element("li", { class: "empty" });
    const state = entry.state === UNDER_WAY ? "under-way" : entry.state === DONE ? "" : "queued";
    const row = element("li", { class: `line ${state}` });
    const folded = head && !head[1];
    const text = folded ? summary(entries.slice(index, head[0] + 1)) : [element("code", {}, entry.text)];
    const press = () => this.look(folded ? head[0] : index);
    const button = element(
      "button",
      {
        type: "button",
        tabindex: isCurrent ? 0 : -1,
        "aria-current": isCurrent ? "step" : null,
        "data-index": index,
        onclick: press,
      },
      number,
      ...text,
    );
    row.append(button);
    if (head) {
      const toggle = () => {
        if (!this.open.delete(index)) this.open.add(index);
        this.redraw();
      };
      const title = folded ? "show each line" : "fold these lines";
      row.append(
        element(
          "button",
          {
            type: "button",
            class: "fold",
            tabindex: -1,
            title,
            "aria-label": title,
            "aria-expanded": String(!folded),
            onclick: toggle,
          },
          folded ? "▸" : "▾",
        ),
      );
    }
    const outcomes = entries.slice(index, folded ? head[0] + 1 : index + 1).flatMap((one) => outcome(one));
    if (isKnown) row.append(...outcomes);
    if (isKnown && entry.why) {
      const details = element("ul", {}, ...entry.why.map((sentence) => element("li", {}, sentence)));
      row.append(element("details", { class: "why" }, element("summary", {}, reason(this.past, index)), details));
    }
    return row;
  }

  steer(event) {
    const step = { ArrowUp: -1, ArrowDown: 1 }[event.key];
    const here = event.target.closest("li");
    if (!step || !here) return;
    let next = here;
    do next = step < 0 ? next.previousElementSibling : next.nextElementSibling;
    while (next && !next.querySelector("[data-index]"));
    const button = next?.querySelector("[data-index]");
    if (!button) return;
    event.preventDefault();
    const { index } = button.dataset;
    button.click();
    this.list.querySelector(`[data-index="${index}"]`)?.focus();
  }
}

function summary(entries) {
  const name = entries[0].text.match(FOLDED)[1];
  const ids = entries.map(({ text }) => text.trim().split(/\s+/).slice(1).join("–"));
  if (ids.length > MOST_IDS) ids.splice(3, ids.length - 4, "…");
  const all = ids.flatMap((id, index) => [
    index ? " " : "",
    element("span", {}, index < ids.length - 1 && id !== "…" ? `${id},` : id),
  ]);
  return [element("code", {}, name, " ", element("span", { class: "ids" }, ...all))];
}

/** Returns what a line has printed, its error, and what has happened meanwhile. */
function outcome(entry) {
  const found = [];
  if (entry.answer !== undefined) {
    const kind = entry.version ? "" : entry.answer;
    found.push(element("p", { class: `answer ${kind}` }, `${entry.key}:${entry.answer}`));
  }
  if (entry.store) {
    const lines = entry.store.map(([key, value]) => element("p", { class: "answer" }, `${key}:${value}`));
    found.push(...(lines.length ? lines : [element("p", { class: "nothing" }, "nothing")]));
  }
  if (entry.error) found.push(element("p", { class: "error" }, entry.error));
  const events = entry.changes.flatMap(({ events = [] }) => events);
  for (const event of events) found.push(element("p", { class: "error" }, event));
  return found;
}

/** Says in one sentence why the get in a line was answered ERR_DEP. */
function reason(past, line) {
  const { ids, key } = past.entries[line];
  const { seen, clients, servers } = past.after(line, 0);
  const value = past.value(seen[ids[0]]?.[key]) ?? "a newer value";
  const asked = (clients[ids[0]] ?? []).filter((server) => servers[server]);
  const nobody = asked.length > 1 ? `none of the servers ${asked.join(", ")} has` : `server ${asked[0]} has not`;
  return `Client ${ids[0]} has already seen ${value}, and ${nobody} heard of it yet.`;
}

let announced = -1;

/** Tells a screen reader what has come of the last line. */
export function announce(past, entry, shown) {
  if (shown === announced || !entry?.f) return;
  announced = shown;
  const answer = entry.answer === undefined ? (entry.error ?? "done") : `${entry.key}: ${entry.answer}`;
  byId("said").textContent = `Line ${shown + 1}, ${entry.text}: ${answer}. ${entry.why ? reason(past, shown) : ""}`;
}

// -- below the script ---------------------------------------------------------------------------------------

/** In a lesson, the commands that come next wait until somebody wants to see what they do. */
export function showNext(past, stage) {
  const next = past.entries.slice(past.done).filter(({ state }) => state === WAITING);
  const end = next.findIndex(({ text }) => !text.trim() || text.trim().startsWith("#"));
  const commands = next.slice(0, end < 0 ? next.length : end).map(({ text }) => text);
  const few = commands.length > 6 ? [...commands.slice(0, 4), `… and ${commands.length - 4} more`] : commands;
  byId("next").hidden = !commands.length || stage.back !== null;
  byId("coming").textContent = few.join("\n");
  const begins = (start) => past.entries.some(({ text }) => text.startsWith(start));
  byId("solution").hidden = !begins("# Exercise: ") || begins("# A solution:");
}

const COMMANDS = [
  "put",
  "get",
  "stabilize",
  "printStore",
  "breakConnection",
  "createConnection",
  "killServer",
  "joinServer",
  "joinClient",
  "shapeConnection",
];

/** Has the field for a command suggest names, and *run* what is typed. */
export function offerTyping(run) {
  byId("type").onsubmit = async (event) => {
    event.preventDefault();
    const field = byId("command");
    const line = field.value.trim();
    field.value = ""; // at once, since somebody may type the next one already
    if (line && !(await run([line])) && !field.value) field.value = line;
  };
  byId("commands").append(...COMMANDS.map((value) => element("option", { value })));
}

// -- hints --------------------------------------------------------------------------------------------------

/** Returns what to do next, or "" if nothing has to be said. */
function next(past, stage) {
  const cluster = stage.now;
  const done = past.entries.slice(0, stage.line + 1);
  const puts = done.filter(({ f, type }) => f === "put" && type === "ok");
  const client = puts.at(-1)?.ids[0];
  if (done.some(({ answer }) => answer === "ERR_DEP")) {
    return stage.line - done.findIndex(({ answer }) => answer === "ERR_DEP") < 3
      ? "There it is, and the script says why. “save” keeps it."
      : "";
  }
  if (!puts.length) return "Make a server refuse to answer, with ERR_DEP. First click client 10, and put a value.";
  if (!done.some(({ f }) => f === "stabilize")) return "One server has it. Let the others hear of it: stabilize.";
  if (partitions(cluster).length < 2) return "Now draw a line across the links, to cut the servers into two islands.";
  const versions = new Set(
    Object.entries(cluster.stores)
      .filter(([id]) => cluster.servers[id])
      .map(([, store]) => store[puts.at(-1).key] ?? 0),
  );
  if (versions.size < 2) return "Put another value: the other island can’t hear of it.";
  const server = cluster.clients[client]?.[0];
  const isBehind = (cluster.stores[server]?.[puts.at(-1).key] ?? 0) < (cluster.seen[client]?.[puts.at(-1).key] ?? 0);
  return isBehind
    ? `What will client ${client} be told there? Click it, and get.`
    : `Drag client ${client} to a server of the other island.`;
}

/** Shows the sentence, in a cluster that somebody plays with; a lesson has its own. */
export function hint(place, past, stage) {
  const isLarge = Object.keys(stage.now.servers).length > 8;
  const isLesson = past.entries.some(({ state, text }) => state === 0 || /^# (Answer|Exercise): /.test(text));
  const text = isLarge || isLesson || stage.back !== null || !past.done ? "" : next(past, stage);
  place.hidden = !text;
  if (place.textContent !== text) place.textContent = text;
}
