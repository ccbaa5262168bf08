// The page of `daadkvs play`: what its parts have to do with each other, and the notices over the picture.

import { connecting, Menu, offerCommands, offerEditing, offerOpening, offerSaving } from "./controls.js";
import { byId, element } from "./elements.js";
import { looksOf, Sea } from "./picture.js";
import { ask, enter, listen, Refusal } from "./requests.js";
import { announce, hint, Lines, offerTyping, showNext } from "./script.js";
import { Past, Stage } from "./state.js";
import { colours, showKeys, showStores } from "./stores.js";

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
  const command = past.entries.slice(0, shown + 1).findLastIndex(({ f }) => f);
  const entry = past.entries[command];
  sea.draw(cluster, looksOf(cluster, past, name, entry));
  byId("sea").classList.toggle("back", stage.back !== null);
  menu.refresh(cluster, name);
  const keys = past.keys(shown);
  showStores(byId("stores"), cluster, past, keys, name);
  showKeys(byId("keys"), keys, name, (one) => {
    chosen = one;
    show();
  });
  showThen();
  showNext(past, stage);
  hint(byId("hint"), past, stage);
  announce(past, entry, command);
  lines.draw(past, shown, command, stage.back !== null); // last, since it scrolls in the room that the others leave
  document.documentElement.dataset.shown = shown + 1; // for tests
}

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

// -- the tools ------------------------------------------------------------------------------------------------

offerCommands(past, stage, run);
offerSaving(text, tell);
byId("solution").onclick = () => said(() => ask("solution"));
byId("go-on").onclick = () => said(() => ask("go-on"));
offerTyping(run);
offerEditing(byId("edit"), byId("dialog"), text);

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
