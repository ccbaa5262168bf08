// The toolbar, the playback bar and the command field.

import { addClient, addServer } from "./commands.js";
import { byId, element, shorten, update } from "./elements.js";
import { interceptLines } from "./paste.js";
import { QUERIES } from "./queries.js";
import { labelOf } from "./script.js";
import { viewState } from "./view-state.js";

export function download(text) {
  const href = URL.createObjectURL(new Blob([text], { type: "text/plain" }));
  element("a", { href, download: "script.txt" }).click();
  setTimeout(() => URL.revokeObjectURL(href), 1000);
}

function parseQuery(line) {
  const [name, ...words] = line.trim().split(/\s+/);
  return [name.toLowerCase(), words];
}

/** Returns whether the page answers a line itself. Of several lines, it answers those after the others have run, and
 *  leaves `versions` to the script. */
function isForPage(line, lines) {
  const [name] = parseQuery(line);
  return name === "versions" ? lines.length === 1 : name === "help" || QUERIES.has(name);
}

/** Attaches the handlers. `actions` has the functions ask, run, save, undo, redo, toggleGossip and toggleClocks. */
export function bindControls(playback, dialogs, actions) {
  const { run } = actions;
  const handlers = {
    "add-server": () => run(addServer),
    "add-client": () => run(addClient),
    stabilize: () => run(["stabilize"]),
    gossip: actions.toggleGossip,
    clocks: actions.toggleClocks,
    lessons: () => dialogs.showLessons(),
    open: () => dialogs.showOpen(),
    edit: () => dialogs.showEditor(),
    save: actions.save,
    undo: actions.undo,
    redo: actions.redo,
    pause: () => playback.setPaused(!playback.isPaused),
    step: () => playback.step(),
  };
  for (const [id, handler] of Object.entries(handlers)) byId(id).onclick = handler;
  byId("speed").onchange = ({ target }) => {
    playback.speed = Number(target.value);
  };
  byId("legend").firstElementChild.onclick = () => {
    viewState.legend = !byId("legend").open;
  };
  const field = byId("command");
  const fill = (text) => {
    field.value = viewState.drafts.command = text;
  };
  field.oninput = () => {
    viewState.drafts.command = field.value;
    playback.hold();
  };
  const submit = async (text) => {
    const typed = field.value;
    fill(""); // at once, because the user may already be typing the next command
    if (!(await execute(text)) && !field.value) fill(typed);
  };
  const execute = async (text) => {
    const lines = text.split(/\r\n?|\n/);
    const commands = lines.filter((line) => !isForPage(line, lines));
    if (commands.some(Boolean) && !(await run([commands.join("\n")]))) return false;
    for (const [name, words] of lines.filter((line) => isForPage(line, lines)).map(parseQuery)) {
      if (name === "help") dialogs.showHelp(words[0]);
      else if (!(await actions.ask(name, words))) return commands.length > 0; // they must not be run again
    }
    return true;
  };
  byId("type").onsubmit = (event) => {
    event.preventDefault();
    submit(field.value.trim());
  };
  interceptLines(field, submit);
}

export function renderControls({ timeline, playback, status, format, showsClocks, showsNodeClocks, command }) {
  byId("gossip").setAttribute("aria-checked", Boolean(status.gossip));
  byId("clocks").setAttribute("aria-checked", showsClocks);
  byId("add-client").disabled = !playback.target.running.length;
  byId("undo").disabled = !status.can_undo;
  byId("redo").disabled = !status.can_redo;
  byId("pause").classList.toggle("main", playback.isPaused);
  update(byId("pause"), playback.isPaused ? "Play" : "Pause");
  update(byId("columns"), showsClocks && format.legend(showsNodeClocks));
  byId("gossiping").hidden = !playback.isWaitingForGossip && !playback.isCrossingSlowLink;
  update(byId("gossiping"), status.gossip ? "Gossip is crossing a slow link" : "Gossip is running");
  const text = command >= 0 && `line ${command + 1}: ${shorten(labelOf(timeline.entries[command]), 60)}`;
  update(byId("playing"), status.gossip && playback.active?.isGossip ? "gossip" : text);
}
