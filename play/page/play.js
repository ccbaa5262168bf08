// The page of `daadkvs play`: what its parts have to do with each other.

import { Sea } from "./cluster-picture.js";
import { byId, element } from "./elements.js";
import { connecting, Menu, offerEditing, offerOpening } from "./menus-and-dialogs.js";
import { ask, enter, listen, Refusal } from "./requests.js";
import { hint, Lines } from "./script-and-hints.js";
import { Past, Stage } from "./state-and-animation.js";
import { colours, showKeys, showStores } from "./stores-and-colours.js";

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
const FIRST_CLIENT = 10;

const past = new Past();
let chosen = null; // the key whose values are shown, if somebody has chosen one
let isSlow = false; // whether the next line, if it doesn't wait for somebody (state 0), takes long

// -- what is done ---------------------------------------------------------------------------------------------

/** Carries out lines: after those that are there, or after the one that somebody looks back at. Returns whether it can. */
async function run(lines) {
  const after = stage.back === null ? null : stage.back + 1;
  const before = text();
  const isDone = await said(() => ask("do", { lines, after }));
  if (isDone && after !== null) offer(before, after);
  return isDone;
}

/** Asks the server; returns whether it has agreed. What it says against it is shown below the command. */
async function said(request) {
  const refusal = byId("refusal");
  try {
    await request();
    refusal.hidden = true;
    return true;
  } catch (error) {
    if (!(error instanceof Refusal)) return gone();
    refusal.textContent = error.message;
    refusal.hidden = false;
    return false;
  }
}

const text = () => past.entries.map((entry) => `${entry.text}\n`).join("");

/** Lines that came after the one that somebody has gone on from are gone: they can be had back. */
function offer(before, line) {
  const back = () => {
    byId("undo")?.remove();
    said(() => ask("write", { text: before }));
  };
  byId("undo")?.remove();
  const dropped = `This goes on from line ${line}; what came after it is gone. `;
  byId("sea").append(
    element("p", { id: "undo" }, dropped, element("button", { type: "button", onclick: back }, "bring it back")),
  );
  setTimeout(() => byId("undo")?.remove(), 20_000);
}

function gone() {
  tell("The cluster has ended. Start daadkvs play again.");
  return false;
}

const pairsOf = (name, pairs) => pairs.map(([one, other]) => `${name} ${one} ${other}`);

const sea = new Sea(byId("sea"), {
  cut: (pairs) => run(pairsOf("breakConnection", pairs)),
  heal: (pairs) => run(pairsOf("createConnection", pairs)),
  move(client, server) {
    menu.close();
    const connections = stage.now.clients[client];
    const others = (connections ?? []).filter((other) => String(other) !== server);
    const isThere = connections?.includes(Number(server));
    const lines = others.map((other) => `breakConnection ${client} ${other}`);
    if (!isThere) lines.unshift(connecting(stage.now, client, server));
    if (lines.length) run(lines);
  },
  open: (id, spot) => (id === null ? menu.close() : menu.open(id, spot, stage.now, key())),
});
const menu = new Menu(byId("sea"), run, (id) => sea.focus(id));
const lines = new Lines(byId("lines"), (line) => stage.look(line));
lines.redraw = () => show();
const stage = new Stage(past, sea, () => show());
stage.colour = (version, name) => colours(past.value(version), past.values(name)).fill;

// -- what is shown --------------------------------------------------------------------------------------------

/** The key whose values are shown: the chosen one, or that of the last put or get. */
function key() {
  const keys = past.keys(stage.shown);
  return keys.includes(chosen)
    ? chosen
    : (past.entries.slice(0, stage.shown + 1).findLast(({ f }) => f === "put" || f === "get")?.key ?? null);
}

function show() {
  if (stage.waits && !stage.trouble) return showThen(); // a new cluster catches up with what is shown
  const { now: cluster, shown } = stage;
  const name = key();
  stage.key = name;
  const others = past.values(name);
  const command = past.entries.slice(0, shown + 1).findLastIndex(({ f }) => f);
  const entry = past.entries[command];
  const look = (version) => colours(past.value(version), others);
  sea.draw(cluster, {
    server(id) {
      const value = past.value(cluster.stores[id]?.[name]);
      if (!cluster.servers[id]) return { ...look(0), label: "killed", kind: "dead", said: `server ${id}, killed` };
      const label = value === null ? "" : short(value);
      return {
        ...look(cluster.stores[id]?.[name]),
        label,
        said: `server ${id}, ${name ?? "store"}: ${value ?? "nothing"}`,
      };
    },
    client(id) {
      const version = cluster.seen[id]?.[name];
      const answer = entry?.f === "get" && String(entry.ids[0]) === id ? entry.answer : undefined;
      const kind =
        cluster.clients[id] === null ? "dead" : answer === undefined ? "" : entry.version ? "told" : `told ${answer}`;
      const said = `client ${id}, has seen ${past.value(version) ?? "nothing"}${answer === undefined ? "" : `, was told ${answer}`}`;
      const fill = version ? look(version).fill : "var(--unseen)";
      return { fill, ink: "var(--ink)", label: short(answer ?? ""), kind, said };
    },
  });
  byId("sea").classList.toggle("back", stage.back !== null);
  menu.refresh(cluster, name);
  const keys = past.keys(shown);
  showStores(byId("stores"), cluster, past, keys, name);
  showKeys(byId("keys"), keys, name, (one) => {
    chosen = one;
    show();
  });
  showThen();
  showNext();
  hint(byId("hint"), past, stage);
  announce(entry, command);
  lines.draw(past, shown, command, stage.back !== null); // last, since it scrolls in the room that the others leave
  document.documentElement.dataset.shown = shown + 1; // for tests
}

const short = (value) => (value.length > 12 ? `${value.slice(0, 11)}…` : value);

function showThen() {
  const next = past.entries[past.done];
  if (stage.trouble) {
    const again = () => said(() => ask("write", { text: text() }));
    tell(`The cluster has ended: ${stage.trouble}.`, "begin anew", again);
  } else if (stage.waits && stage.kept > 1) tell(`A new cluster carries out lines 1 to ${stage.kept} again …`);
  else if (stage.back !== null) tell(`After line ${stage.back + 1}.`, "back to now", () => stage.look(null));
  else if (next?.state && isSlow) tell(`${next.text} is under way …`);
  else tell("");
}

/** Says something above the picture, with a button for what can be done about it. */
function tell(what, label, onclick) {
  const place = byId("then");
  place.hidden = !what;
  if (place.dataset.what === what) return; // the button may be pressed just now
  place.dataset.what = what;
  place.replaceChildren(`${what} `, ...(label ? [element("button", { type: "button", onclick }, label)] : []));
}

/** In a lesson, the commands that come next wait until somebody wants to see what they do. */
function showNext() {
  const next = past.entries.slice(past.done).filter(({ state }) => state === 0);
  const end = next.findIndex(({ text }) => !text.trim() || text.trim().startsWith("#"));
  const commands = next.slice(0, end < 0 ? next.length : end).map(({ text }) => text);
  const few = commands.length > 6 ? [...commands.slice(0, 4), `… and ${commands.length - 4} more`] : commands;
  byId("next").hidden = !commands.length || stage.back !== null;
  byId("coming").textContent = few.join("\n");
  const begins = (start) => past.entries.some(({ text }) => text.startsWith(start));
  byId("solution").hidden = !begins("# Exercise: ") || begins("# A solution:");
}

let announced = -1;

/** Tells a screen reader what has come of the last line. */
function announce(entry, shown) {
  if (shown === announced || !entry?.f) return;
  announced = shown;
  const answer = entry.answer === undefined ? (entry.error ?? "done") : `${entry.key}: ${entry.answer}`;
  byId("said").textContent = `Line ${shown + 1}, ${entry.text}: ${answer}. ${entry.why ? past.reason(shown) : ""}`;
}

// -- the tools ------------------------------------------------------------------------------------------------

/** Returns an id that nobody has, nor will have by a line that waits to be carried out. */
function free(from) {
  const taken = new Set(past.entries.map(({ text }) => Number(text.match(/^\s*join\w+\s+(\d+)/i)?.[1])));
  let id = from;
  while (taken.has(id)) id++;
  return id;
}

byId("add-server").onclick = () => run([`joinServer ${free(0)}`]);
byId("add-client").onclick = () => {
  const { servers, clients } = stage.now;
  const guests = (id) => Object.values(clients).filter((connections) => connections?.[0] === Number(id)).length;
  const [server] = Object.keys(servers)
    .filter((id) => servers[id])
    .sort((a, b) => guests(a) - guests(b));
  if (server === undefined) return;
  run([`joinClient ${free(FIRST_CLIENT)} ${server}`]);
};
byId("solution").onclick = () => said(() => ask("solution"));
byId("go-on").onclick = () => said(() => ask("go-on"));
byId("stabilize").onclick = () => run(["stabilize"]);
byId("save").onclick = () => {
  const link = element("a", {
    href: URL.createObjectURL(new Blob([text()], { type: "text/plain" })),
    download: "script.txt",
  });
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 1000);
  tell("Saved as script.txt. Its first line says how to run it.");
};

byId("type").onsubmit = async (event) => {
  event.preventDefault();
  const field = byId("command");
  const line = field.value.trim();
  field.value = ""; // at once, since somebody may type the next one already
  if (line && !(await run([line])) && !field.value) field.value = line;
};
offerEditing(byId("edit"), byId("dialog"), text);
byId("commands").append(...COMMANDS.map((value) => element("option", { value })));

document.addEventListener("keydown", (event) => {
  if (event.key === "Escape" && stage.back !== null) stage.look(null);
});

// -- the beginning --------------------------------------------------------------------------------------------

const SLOW = 400; // milliseconds after which a command is said to be under way
let timer;

function hear(news) {
  past.take(news);
  stage.trouble = news.trouble;
  clearTimeout(timer);
  isSlow = false;
  if (past.entries[past.done]?.state) {
    timer = setTimeout(() => {
      isSlow = true;
      showThen();
    }, SLOW);
  }
  stage.take(news);
}

try {
  await enter();
  const hello = await ask("hello");
  byId("report").href = hello.report;
  offerOpening(byId("open"), byId("dialog"), hello.lessons);
  await listen(hear);
} catch (error) {
  if (error instanceof Refusal) tell(`${error.message[0].toUpperCase()}${error.message.slice(1)}.`);
  else if (error instanceof TypeError) gone();
  else throw error;
}
