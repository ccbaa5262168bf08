// The entry point of the page: connects its parts, sends the user's commands, and redraws after every change.

import { guardDoubleClicks } from "../../report/page/clicks.js";
import { isFocusChosen } from "../../report/page/focus.js";
import { abridged } from "../../report/page/omissions.js";
import { Caption } from "./caption.js";
import { ClockFormat } from "./clocks.js";
import { bindControls, renderControls } from "./controls.js";
import { Dialogs } from "./dialogs.js";
import { bringToTop, button, byId, element, phone, shorten, update } from "./elements.js";
import { renderExplanations } from "./explanations.js";
import { planLayout } from "./fixed-layout.js";
import { Gestures } from "./gestures.js";
import { Inspector } from "./inspector.js";
import { TIMESTAMPS, WRITE_CLOCKS } from "./lesson-steps.js";
import { Messages } from "./messages.js";
import { Picture } from "./picture.js";
import { Playback } from "./playback.js";
import { bindPresenterKeys } from "./presenter-keys.js";
import { QUERIES, Queries } from "./queries.js";
import { RefusedError, subscribe, updateFetcher } from "./requests.js";
import { bindResultBar, renderResult } from "./result-bar.js";
import { Saver } from "./saver.js";
import { earlierOutputOf, isComment, outputOf, ScriptList } from "./script.js";
import { Sender, showFailure } from "./sender.js";
import { renderKeys, renderStores } from "./stores.js";
import { GOSSIP_STEP, QUEUED, RUNNING, Timeline, WAITING } from "./timeline.js";
import { renderVersionsLine } from "./versions.js";
import {
  forgetScriptChoices,
  leaveEdition,
  restoreViewState,
  returnToEdition,
  saveViewState,
  viewState,
} from "./view-state.js";
import { renderWrites } from "./writes.js";

const SLOW_MS = 500; // a command that takes longer is reported as running
const FLASH_MS = 15_000;
const MAX_CHANGES = 4; // in the notice about a replay

let status = {}; // the latest `Update` from the server (see ../entries.py)
let flash = null; // a temporary notice
let isReplaySlow = false; // whether a new cluster is held up by slow links
let slowTimer;
let timedLine; // identifies the line that this timer is for
let isRenderDue = false;

const isLesson = () => status.lesson && !status.exercise;

/** Whether the old picture stays until a new cluster has caught up. It doesn't stay for a slow replay. */
const isReplayHidden = () => playback.replayed !== null && !isReplaySlow;

const timeline = new Timeline();
const picture = new Picture(byId("stage"));
const messages = new Messages(picture, (isSelected) => (isSelected ? showMessage() : scheduleRender()));
const playback = new Playback(timeline, {
  launch: messages.launch.bind(messages),
  render: scheduleRender,
  tick: () => picture.renderTimers(),
});
const fetchUpdate = updateFetcher(onUpdate);
const sender = new Sender(timeline, playback, { status: () => status, catchUp: fetchUpdate });
const send = sender.send.bind(sender);
const saver = new Saver(timeline, sender, { status: () => status, redraw: scheduleRender, showFlash });
const save = saver.save.bind(saver);
const script = new ScriptList(showLine);
const dialogs = new Dialogs({
  text: () => timeline.text,
  place: placeForEdit,
  isUnsaved: () => sender.settled().then(() => status.unsaved),
  lesson: () => status.name,
  replace: sender.replace.bind(sender),
  save,
});
const inspector = new Inspector(run, () => {
  if (isFocusChosen()) picture.focus(viewState.node);
  select(null);
});
const queries = new Queries(scheduleRender);
const caption = new Caption({
  advance,
  goBack: (lines) => send("go-back", { lines }),
  keepChange,
  nextLesson: () => dialogs.nextLesson(),
  redraw: scheduleRender,
  restoreLesson,
  selectKey,
  showFirstLesson: () => dialogs.replaceScript("lesson", { name: dialogs.lessons[0][0] }),
  showLessons: () => dialogs.showLessons(),
  showSolution: () => dialogs.replaceScript("solution", { name: status.name }),
});

// -- actions --------------------------------------------------------------------------------------------------

/** Executes the user's commands. At an earlier line of a lesson, the user returns to the step on the screen. */
function run(commands) {
  flash = null;
  playback.hold();
  const step = playback.earlierLine !== null && currentView().step;
  return sender.run(commands, step && (() => caption.place.returnTo(step)));
}

/** Replaces the user's run with the one that the `answer` in a line describes, at the step on the screen. */
async function restoreLesson(answer) {
  const { earlierLine } = playback;
  const { step } = currentView();
  const place = earlierLine === null ? status.count : earlierLine + 1;
  const isRestored = await send("restore-lesson", { place, answer });
  if (isRestored) selectKey(null);
  if (isRestored && earlierLine !== null) caption.place.returnTo(step);
  byId("narration").focus({ preventScroll: true }); // the button is gone
}

async function keepChange() {
  await send("keep-changes");
  byId("narration").focus({ preventScroll: true }); // the button is gone
}

/** Returns the user's place in a lesson, as fields of the request "write". */
function placeForEdit() {
  const { linesPassed, read } = caption.place;
  return { place: linesPassed, is_at_question: read.dismissed >= read.reached };
}

/** Runs the next step of a lesson. Until the server has answered, the button still says Run, and must not run another. */
async function advance() {
  if (status.isAdvancing) return;
  status.isAdvancing = true;
  viewState.query = null;
  if (!(await send("go-on"))) status.isAdvancing = false;
}

/** Moves "forward" or "back" in a lesson, and returns whether there is one. */
function moveInLesson(direction) {
  if (isReplayHidden()) return status.lesson;
  const content = caption.content(currentView());
  if (content.step) showFailure("");
  content[direction]?.();
  return Boolean(content.step);
}

/** Shows the cluster after a line. On a phone, the diagram is far above the script. */
function showLine(line) {
  playback.rewind(line);
  if (phone.matches) byId("stage").scrollIntoView({ block: "nearest" });
}

function showMessage() {
  playback.setPaused(true);
  bringToTop(byId("message"));
}

/** Escape returns to the present, unless it is meant for a dialog. */
function onKey({ key }) {
  if (key === "Escape" && !byId("dialog").open) playback.resume();
}

function undo() {
  return sender.move("undo");
}

function redo() {
  return sender.move("redo");
}

function toggleGossip() {
  return send("gossip", { on: !status.gossip });
}

function toggleClocks() {
  playback.showsClocks = !playback.showsClocks;
  scheduleRender();
}

async function ask(name, words) {
  await sender.settled(); // `why` may refer to a get that has only just been sent
  return showFailure(queries.ask(name, words));
}

function select(id) {
  if (id !== null) playback.hold();
  scheduleRender();
  inspector.select(id, currentView());
}

function selectKey(key, line = timeline.done - 1) {
  viewState.key = { key, line };
  scheduleRender();
}

function showFlash(notice) {
  flash = notice;
  scheduleRender();
  if (notice) setTimeout(() => flash === notice && showFlash(null), FLASH_MS);
}

// -- drawing --------------------------------------------------------------------------------------------------

/** Returns the key to show: the user's choice, or else the key that a lesson's step names or is about to use, or else
 *  the key of the latest put, get or meeting of two writes. */
function currentKey(entries, keys, step) {
  const lastUse = entries.findLastIndex(({ key }) => key);
  if (keys.includes(viewState.key?.key) && viewState.key.line >= lastUse) return viewState.key.key;
  if (step?.key && (lastUse < step.firstCommand || entries[lastUse].in_lesson)) return step.key;
  if (step?.firstKey && lastUse < step.firstCommand) return step.firstKey;
  const frames = timeline.frames.slice(timeline.endOf(lastUse) + 1, timeline.endOf(entries.length - 1) + 1);
  const [meeting] = frames.flatMap(({ notes }) => notes.flatMap(({ meetings = [] }) => meetings));
  return meeting ? timeline.write(meeting.incoming).key : entries[lastUse]?.key;
}

/** Returns everything that the parts of the page draw from. */
function currentView() {
  const { state } = playback;
  const { line } = playback.active ?? playback.frame;
  const step = isLesson() ? caption.place.locate(playback, line) : null;
  if (step?.detail && step.detail !== viewState.detail) playback.showsClocks = step.detail !== TIMESTAMPS;
  viewState.detail = step?.detail;
  const { showsClocks } = playback;
  const showsSiblings = step?.detail === TIMESTAMPS ? showsClocks : step?.taught !== TIMESTAMPS;
  const plan = isLesson() ? planLayout(timeline.entries, state) : null;
  const entries = timeline.entries.slice(0, line + 1);
  const keys = [...new Set([...timeline.keys(line), step?.key ?? step?.firstKey ?? []].flat())];
  const key = currentKey(entries, keys, step);
  const command = entries.findLastIndex(({ type }) => type !== "skipped");
  const format = new ClockFormat(state);
  const earlier = timeline.stateAfter(command - 1); // before the latest command
  return {
    timeline,
    playback,
    status,
    state,
    earlier,
    line,
    command,
    keys,
    key,
    format,
    isStalled: playback.isCommandSlow || isReplaySlow,
    showsClocks,
    showsSiblings,
    showsTimers: status.gossip || playback.isWaitingForGossip,
    showsNodeClocks: showsClocks && step?.detail !== WRITE_CLOCKS,
    showsVectors: showsClocks && (!step || step.puller !== undefined),
    showsVerdicts: !step?.isOpen,
    selected: viewState.node,
    plan,
    step,
  };
}

function scheduleRender() {
  if (isRenderDue) return;
  isRenderDue = true;
  delete document.documentElement.dataset.shown;
  requestAnimationFrame(render);
}

function render() {
  isRenderDue = false;
  renderNotices([branchNotice(), changeNotice(), saver.notice(), currentNotice()]);
  if (isReplayHidden()) return;
  const view = currentView();
  const hasStep = Boolean(view.step);
  byId("legend").open = !hasStep || Boolean(viewState.legend);
  document.body.classList.toggle("lesson", hasStep);
  caption.render(view);
  byId("stage").classList.toggle("rewound", playback.earlierLine !== null);
  byId("stage").classList.toggle("waiting", view.isStalled || playback.isCrossingSlowLink);
  picture.render(view);
  messages.render(view);
  inspector.render(view);
  queries.render(view);
  renderVersionsLine(view);
  renderControls(view);
  renderResult(view);
  renderWrites(view);
  renderExplanations(view);
  renderStores(view);
  renderKeys(view, selectKey);
  const released = timeline.entries.findLastIndex(({ state }) => state !== WAITING);
  script.render(view, Math.max(released, view.step?.lastCommand ?? -1));
  const isAtRest = !playback.isBusy && playback.replayed === null;
  if (isAtRest) document.documentElement.dataset.shown = playback.finished + 1; // tests wait for this
}

/** Draws the notices, each given as {text, label, action} or null. One that stays keeps its button. */
function renderNotices(notices) {
  byId("notice").hidden = !notices.some(Boolean);
  for (const [index, notice] of notices.entries()) {
    update(
      byId("notice").children[index],
      notice && [notice.text, notice.action && button(notice.label, notice.action)],
    );
  }
}

function branchNotice() {
  if (!Number.isInteger(status.branch)) return null;
  return { text: `The lines after line ${status.branch} were removed.`, label: "Undo", action: undo };
}

/** Names the lines whose output a replay has changed. The script has both outputs of each in full. */
function changeNotice() {
  const played = playback.replayed === null ? timeline.entries.slice(0, playback.linesWithOutput) : [];
  const changed = played.flatMap((entry, line) => (entry.memory.earlier ? { entry, line } : []));
  const describe = (output) => shorten(output.map(({ text }) => text).join(", ") || "no error", 60);
  const show = ({ entry, line }) =>
    `line ${line + 1} from ${describe(earlierOutputOf(entry))} to ${describe(outputOf(entry))}`;
  const text = `The replay has changed ${abridged(changed, MAX_CHANGES, { show }).join("; ")}.`;
  return changed.length ? { text, label: "OK", action: () => send("acknowledge") } : null;
}

/** Returns the most important notice about the cluster and the animation, or null. */
function currentNotice() {
  if (status.failure) {
    const action = () => send("do", { lines: [] });
    return { text: `The cluster has stopped: ${status.failure}.`, label: "Restart", action };
  }
  const replaying = { text: "Replaying the script in a new cluster…" };
  if (playback.replayed !== null) return replaying;
  const backToNow = { label: "Back to now", action: () => playback.resume() };
  if (playback.rewound !== null) return { text: `After line ${playback.frame.line + 1}.`, ...backToNow };
  const { earlierLine, isPaused, isAtEnd, isCommandSlow } = playback;
  if (isCommandSlow && isAtEnd) return { text: describeWait(timeline.entries[timeline.done]) };
  const at = earlierLine === null ? "" : ` at line ${earlierLine + 1}`;
  if (isPaused && !isAtEnd) return { text: `Paused${at}. Press Step or Play.`, ...backToNow };
  if (at) return { text: `Playing${at}.`, ...backToNow };
  if (isReplaySlow && isAtEnd) return replaying;
  return flash;
}

/** Says what a slow line is waiting for. */
function describeWait({ text, plain, gossip }) {
  if (gossip === GOSSIP_STEP) return "Waiting for gossip…";
  return !plain || isComment(plain) ? "Waiting for the cluster…" : `Running ${shorten(text, 40)}…`;
}

function showConnectionProblem(text) {
  byId("connection").hidden = !text;
  update(byId("connection"), text);
}

// -- updates from the server ----------------------------------------------------------------------------------

function onHello({ report, lessons, with_gossip, commands: scriptCommands }) {
  const commands = [...scriptCommands, ...[...QUERIES.values()].map(({ usage, summary }) => [usage, summary])];
  byId("report").href = report;
  Object.assign(dialogs, { lessons, withGossip: with_gossip, commands });
  update(
    byId("commands"),
    commands.map(([usage]) => element("option", { value: usage.split(" ")[0] })),
  );
}

function onUpdate(latest) {
  const isChanged = Boolean(status.token) && latest.edition !== status.edition;
  if (isChanged) leaveEdition(status.edition, playback.earlierLine);
  if (latest.token !== status.token) {
    if (latest.lesson || latest.exercise) playback.showsClocks = latest.clocks;
    flash = null;
    forgetScriptChoices();
    caption.reset();
  }
  const isReturn = isChanged && latest.edition in viewState.editions; // by Undo or Redo
  const destination = isReturn ? returnToEdition(latest.edition) : null;
  if (isReturn) caption.reset();
  const bookmark = !status.token && restoreViewState(latest);
  status = latest;
  document.title = `${latest.title} – Daadkvs`;
  timeline.apply(latest);
  if (isLesson()) caption.place.follow(timeline.entries, latest.outline);
  timeNextLine();
  playback.follow(latest, destination);
  if (bookmark) restoreControls(bookmark);
}

function restoreControls(bookmark) {
  playback.restore(bookmark);
  for (const id of viewState.sections) byId("panel").prepend(byId(id));
  byId("speed").value = playback.speed;
  byId("command").value ||= viewState.drafts.command ?? "";
  inspector.fillFields(currentView());
}

/** Sets `isCommandSlow` or `isReplaySlow` if the next line takes long. */
function timeNextLine() {
  const state = timeline.entries[timeline.done]?.state;
  const line = `${status.generation} ${timeline.done} ${state}`;
  if (line === timedLine) return;
  timedLine = line;
  playback.isCommandSlow = isReplaySlow = false;
  clearTimeout(slowTimer);
  if (state !== QUEUED && state !== RUNNING) return;
  slowTimer = setTimeout(() => {
    const isReplaying = playback.replayed !== null;
    playback.isCommandSlow = state === RUNNING && !isReplaying;
    isReplaySlow = !playback.isCommandSlow && timeline.state.shapes.size > 0;
    if (isReplaySlow && isReplaying) playback.skip();
    scheduleRender();
  }, SLOW_MS);
}

function onConnection(isConnected) {
  showConnectionProblem(isConnected ? "" : "Connection lost. Retrying… Is daadkvs play still running?");
}

function saveView() {
  if (status.token) saveViewState(status, playback.bookmark);
}

guardDoubleClicks();
bindResultBar();
new Gestures(picture, run, select);
bindControls(playback, dialogs, { ask, run, save, undo, redo, toggleGossip, toggleClocks });
bindPresenterKeys(moveInLesson);
for (const id of ["moves", "playback", "lines"]) byId(id).addEventListener("click", () => showFailure(""));
addEventListener("keydown", onKey);
addEventListener("resize", scheduleRender);
addEventListener("pagehide", saveView);
addEventListener("visibilitychange", saveView); // a browser discards a hidden tab without any further event
addEventListener("hashchange", () => location.reload()); // a new secret means a new cluster

try {
  await subscribe({ onHello, fetchUpdate, onConnection });
} catch (error) {
  if (!(error instanceof RefusedError)) throw error;
  showConnectionProblem(`Not connected: ${error.message}`);
}
