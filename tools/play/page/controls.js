// The toolbar, the playback bar and the command field.

import { addClient, addServer } from "./commands.js";
import { byId, element, shorten, update } from "./elements.js";
import { interceptLines } from "./paste.js";
import { labelOf } from "./script.js";

export function download(text) {
  const href = URL.createObjectURL(new Blob([text], { type: "text/plain" }));
  element("a", { href, download: "script.txt" }).click();
  setTimeout(() => URL.revokeObjectURL(href), 1000);
}

/** Attaches the handlers. `actions` has the functions run, save, showVersions, toggleGossip and toggleClocks. */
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
    pause: () => playback.setPaused(!playback.isPaused),
    step: () => playback.step(),
  };
  for (const [id, handler] of Object.entries(handlers)) byId(id).onclick = handler;
  byId("speed").onchange = ({ target }) => {
    playback.speed = Number(target.value);
  };
  const field = byId("command");
  const submit = async (execute) => {
    const typed = field.value;
    field.value = ""; // at once, because the user may already be typing the next command
    if (!(await execute()) && !field.value) field.value = typed;
  };
  const executeLine = (line) => {
    const [name, ...words] = line.split(/\s+/);
    if (name.toLowerCase() === "help") dialogs.showHelp(words[0]);
    else if (line) return name.toLowerCase() === "versions" ? actions.showVersions(words) : run([line]);
    return true;
  };
  byId("type").onsubmit = (event) => {
    event.preventDefault();
    const line = field.value.trim();
    submit(() => executeLine(line));
  };
  interceptLines(field, (lines) => submit(() => run(lines)));
}

export function renderControls({ timeline, playback, status, format, showsClocks, showsNodeClocks, command }) {
  byId("gossip").setAttribute("aria-checked", Boolean(status.gossip));
  byId("clocks").setAttribute("aria-checked", showsClocks);
  byId("add-client").disabled = !playback.target.running.length;
  byId("pause").classList.toggle("main", playback.isPaused);
  update(byId("pause"), playback.isPaused ? "Play" : "Pause");
  update(byId("columns"), showsClocks && format.legend(showsNodeClocks));
  byId("gossiping").hidden = !playback.isWaitingForGossip && !playback.isCrossingSlowLink;
  update(byId("gossiping"), status.gossip ? "Gossip is crossing a slow link" : "Gossip is running");
  const text = command >= 0 && `line ${command + 1}: ${shorten(labelOf(timeline.entries[command]), 60)}`;
  update(byId("playing"), status.gossip && playback.active?.isGossip ? "gossip" : text);
}
