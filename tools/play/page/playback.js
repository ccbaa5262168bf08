// Plays the frames of the timeline, with pause, single step and speed. The cluster itself never waits for this.
//
// Gossip timers count down in real time between the frames, and stand still while messages travel.

import { isComment } from "./script.js";
import { GOSSIP_STEP, QUEUED, RUNNING, START } from "./timeline.js";

const TRAVEL_MS = 650; // of a message on an ordinary link
const READING_MS = 450; // after a frame with messages
const COMMAND_MS = 350; // for a lesson's command without messages
const MAX_BACKLOG = 40; // outside lessons, more lines than this at once are not animated

export class Playback {
  position = -1; // the index of the last frame that has been played
  rewound = null; // the index of an earlier frame that the user has selected
  active = null; // the frame whose messages are in flight
  midway = null; // the cluster as those messages have changed it so far
  speed = 1;
  showsClocks = false;
  isPaused = false;
  isLesson = false;
  isBusy = false;
  isCommandSlow = false; // whether the cluster has been running its current line for a while
  replayed = null; // the number of lines that a new cluster is still replaying
  #generation = 0;
  #edition = 0; // of the script
  #isOpened = false; // whether the latest change was Open, outside a lesson
  #destination = null; // the earlier line to show once Undo or Redo has replayed the script
  #gossips = false; // whether the switch is on
  #countdown = {}; // the `time` that the timers have reached `since` the time of a state
  #isLoading = false; // whether a long script is running
  #steps = 0; // frames to play in spite of the pause
  #lastRepeated = -1; // after Step from an earlier line, the index of the last frame that is played again
  #jumps = 0; // a jump cancels the frame in progress

  /** `launch` draws a message and returns {move(progress), remove()}. `render()` redraws the page, and
   *  `tick()` only the gossip timers. */
  constructor(timeline, { launch, render, tick }) {
    Object.assign(this, { timeline, launch, render, tick });
  }

  get index() {
    return this.rewound ?? this.position;
  }

  /** Whether the screen shows an earlier line, because the user has selected it or is playing on from there. */
  get showsPast() {
    return this.rewound !== null || this.position < this.#lastRepeated;
  }

  /** Whether the animation is that of a script that the user has opened. */
  get #playsScript() {
    return this.#isOpened && !this.#isLoading;
  }

  /** The index of the line on the screen if it is an earlier one, or else null. An animation that is only catching up
   *  with the user's commands, an edit or a lesson's step counts as the present, unless it is paused. */
  get earlierLine() {
    const { line } = this.active ?? this.frame;
    const isBehind = this.showsPast || this.isPaused || this.#playsScript;
    return isBehind && this.replayed === null && this.#isEarlier(line) ? line : null;
  }

  /** The [source, target] of each pull that has been shown since the command at `earlierLine`, or null if the screen
   *  has reached the end of that line. The next command must not follow gossip that the user hasn't seen. */
  get shownPulls() {
    const { timeline, earlierLine } = this;
    if (earlierLine === null || this.index >= timeline.endOf(earlierLine)) return null;
    const command = timeline.entries.slice(0, earlierLine + 1).findLastIndex(({ type }) => type !== "skipped");
    const frames = timeline.frames.slice(timeline.endOf(command - 1) + 1, this.index + 1);
    const exchanges = frames.flatMap(({ notes }) => notes).filter(({ kind }) => kind === "exchange");
    return exchanges.map(({ from, to }) => [from, to]);
  }

  /** Returns whether a later command has run, or is one of a script that a slow command holds up. */
  #isEarlier(line) {
    const { entries, done } = this.timeline;
    if (entries.slice(line + 1, done).some(({ type }) => type !== "skipped")) return true;
    const isQueuedCommand = ({ state, plain }) => state === QUEUED && plain && !isComment(plain);
    return this.#playsScript && this.isCommandSlow && entries.some(isQueuedCommand);
  }

  get frame() {
    return this.timeline.frames[this.index] ?? START;
  }

  get state() {
    return this.midway ?? this.frame.state;
  }

  /** The cluster in which the next command will run. The animation may be behind it. */
  get target() {
    const { timeline, earlierLine } = this;
    return earlierLine === null ? timeline.expected : timeline.stateAfter(earlierLine);
  }

  /** The cluster's time, as far as the gossip timers on the screen have run. */
  get time() {
    return this.#countdown.since === this.state.time ? this.#countdown.time : this.state.time;
  }

  /** Whether the screen shows a lesson's line that waits for gossip. */
  get isWaitingForGossip() {
    const { entries, frames, done } = this.timeline;
    const isByGossip = (line) => entries[line].gossip === GOSSIP_STEP;
    if (this.rewound === null && this.isAtEnd) return entries[done]?.state === RUNNING && isByGossip(done);
    return frames[this.index + 1]?.line === this.frame.line && isByGossip(this.frame.line);
  }

  /** Whether gossip is on its way over a slow link. Servers report an exchange only when it ends, so this looks for a
   *  slow link between two servers that still differ although their timers have run out. */
  get isCrossingSlowLink() {
    const { state } = this.frame; // not `midway`, in which a put has yet to restart its timer
    const isCrossing = (ends) => !ends.some((id) => state.timers.get(id) > this.time) && !state.haveSameStore(...ends);
    return this.#gossips && this.rewound === null && state.slowLinks().some(isCrossing);
  }

  /** The index of the last line whose output may be shown. */
  get finished() {
    return this.frame.line - (this.frame.isFinal ? 0 : 1);
  }

  /** The number of lines whose output the script shows. Selecting an earlier line hides none. */
  get linesWithOutput() {
    return this.rewound === null ? this.finished + 1 : this.timeline.done;
  }

  get isAtEnd() {
    return this.position >= this.timeline.frames.length - 1;
  }

  /** What a reload needs to show the same. An animation that only catches up with the present is skipped. */
  get bookmark() {
    const { speed, showsClocks, isPaused, position, rewound } = this;
    const isHeld = (isPaused || rewound !== null || this.earlierLine !== null) && this.replayed === null;
    const place = {
      position,
      rewound,
      lastRepeated: this.#lastRepeated,
      generation: this.#generation,
      edition: this.#edition,
    };
    return { speed, showsClocks, isPaused, place: isHeld ? place : null };
  }

  /** Returns to a bookmark after the first update. Its place counts only in the same script and cluster. */
  restore({ place, ...settings }) {
    Object.assign(this, settings);
    if (place?.generation !== this.#generation || place.edition !== this.#edition) return;
    Object.assign(this, { position: place.position, rewound: place.rewound });
    this.#lastRepeated = place.lastRepeated;
    this.#countdown = {};
    this.#play();
  }

  /** Continues after an update. Lines that ran before the page was opened, or are replayed, are not animated. A change
   *  of the script ends any pause, as does a new cluster. Both return to the present, or to the line `destination`. */
  follow({ generation, edition, rewritten, replayed, lesson, count, gossip }, destination) {
    const { frames, done } = this.timeline;
    this.isLesson = lesson;
    this.#isOpened = rewritten === "open" && !lesson;
    this.#gossips = gossip;
    if (edition !== this.#edition || generation !== this.#generation) {
      if (this.showsPast || this.isPaused) this.#jump(frames.length - 1);
      this.isPaused = false;
      this.#destination = destination;
    }
    this.#edition = edition;
    if (!this.#generation) {
      this.#jump(frames.length - 1);
      this.#countdown = { since: this.state.time, time: Infinity };
    } else if (generation !== this.#generation) {
      this.#jump(-1);
      this.replayed = replayed;
    } else if (this.replayed !== null) this.replayed = replayed;
    this.#generation = generation;
    if (this.replayed !== null && done >= this.replayed) {
      this.#jump(frames.findLastIndex((one) => one.line < this.replayed && (!one.isGossip || one.isRepeated)));
      this.replayed = null;
    }
    this.#isLoading ||= !lesson && this.replayed === null && count - this.frame.line > MAX_BACKLOG;
    if (this.#isLoading && !this.isPaused && this.rewound === null) this.skip();
    this.#isLoading &&= !lesson && done < count;
    if (this.#destination !== null && done >= replayed) this.rewind(this.#destination);
    this.#play();
  }

  setPaused(isPaused) {
    this.isPaused = isPaused;
    this.#steps = 0;
    this.#play();
  }

  /** Pauses at an earlier line, so that the controls that the user is about to use keep referring to it. */
  hold() {
    if (this.earlierLine !== null && this.rewound === null) this.setPaused(true);
  }

  /** Plays one more frame and pauses. From an earlier line, this plays the script again from there. */
  step() {
    if (this.rewound !== null) {
      const present = this.position;
      this.#jump(this.rewound);
      this.#lastRepeated = present;
      this.#countdown = {};
    }
    this.isPaused = true;
    this.#steps++;
    this.#play();
  }

  /** Jumps to the present. */
  skip() {
    this.#jump(this.timeline.frames.length - 1);
    this.render();
  }

  /** Jumps to the present, and ends any pause. */
  resume() {
    this.skip();
    this.setPaused(false);
  }

  /** Shows the cluster after an earlier line. */
  rewind(line) {
    this.#destination = null;
    this.#jump(this.timeline.frames.length - 1);
    if (this.#isEarlier(line)) this.rewound = this.timeline.endOf(line);
    this.render();
  }

  #jump(position) {
    this.#jumps++;
    this.#steps = 0;
    this.#lastRepeated = -1;
    Object.assign(this, { position, rewound: null, active: null, midway: null });
  }

  get #isFrozen() {
    return this.isPaused && !this.#steps;
  }

  async #play() {
    this.render();
    if (this.isBusy) return;
    this.isBusy = true;
    while (this.replayed === null && this.rewound === null) {
      if (this.isAtEnd) {
        if (!this.#gossips || this.isPaused || this.time >= this.#lastDue) break;
        await this.#countDown(Infinity, () => !this.isAtEnd || this.isPaused || this.rewound !== null);
        continue;
      }
      const frame = this.timeline.frames[this.position + 1];
      const isSkipped = this.timeline.entries[frame.line].type === "skipped";
      if (!this.#visibleLegs(frame).length && (isSkipped || !frame.isFinal || frame.isGossip)) this.position++;
      else if (this.#isFrozen) break;
      else await this.#playFrame(frame);
    }
    this.#steps = Math.min(1, this.#steps); // spare ones would play the user's later commands
    this.isBusy = false;
    this.render();
  }

  /** Whether a frame is gossip that the user has been waiting for in real time. Its delays are not played again. */
  #isLive({ isGossip }) {
    return isGossip && this.#gossips;
  }

  /** Returns how long a message is shown. Slow links are not to scale, since 50 ms would go unnoticed. */
  #travelTime(frame, { from, to }) {
    return frame.state.shape(from, to) && !this.#isLive(frame) ? 2 * TRAVEL_MS : TRAVEL_MS;
  }

  #visibleLegs(frame) {
    const { legs, state } = frame;
    const isLongPast = ({ kind, from, to }) =>
      this.#isLive(frame) && ["prompt", "pull"].includes(kind) && state.delay(from, to) > TRAVEL_MS;
    const isVisible = (message) => (this.showsClocks || !message.isClockOnly) && !isLongPast(message);
    return legs.map((leg) => leg.filter(isVisible)).filter((leg) => leg.length);
  }

  async #playFrame(frame) {
    const legs = this.#visibleLegs(frame);
    const jumps = this.#jumps;
    const isCancelled = () => jumps !== this.#jumps;
    if (frame.start) await this.#countDown(frame.start, isCancelled);
    if (isCancelled()) return;
    this.active = frame;
    this.render();
    for (const leg of legs) {
      if (frame.midway && leg[0] === frame.legs.at(-1)[0]) {
        this.midway = frame.midway;
        this.render();
      }
      const flights = leg.map(async (message) => {
        const hasOncoming = leg.some(({ from, to }) => from === message.to && to === message.from);
        const sprite = this.launch(message, hasOncoming);
        await this.#elapse(this.#travelTime(frame, message), isCancelled, sprite.move);
        sprite.remove();
      });
      await Promise.all(flights);
      if (isCancelled()) return;
    }
    this.active = this.midway = null;
    this.position++;
    this.#steps = Math.max(0, this.#steps - 1);
    const rest = legs.length ? READING_MS : this.isLesson ? COMMAND_MS : 0;
    this.render();
    await this.#elapse(rest, () => isCancelled() || this.isPaused);
  }

  get #lastDue() {
    return Math.max(...this.state.timers.values());
  }

  /** Lets the gossip timers run until a time, or until all have run out. */
  async #countDown(until, isInterrupted) {
    const [since, from, to] = [this.state.time, this.time, Math.min(until, this.#lastDue)];
    const isOver = () => this.state.time !== since || isInterrupted();
    const advance = (time) => {
      this.#countdown = { since, time };
      this.tick();
    };
    await this.#elapse(to - from, isOver, (progress) => advance(from + (to - from) * progress));
    if (!isOver()) advance(Math.max(from, to));
  }

  /** Waits for some animation time, which follows the speed and stands still during a pause. */
  async #elapse(duration, isOver, onProgress) {
    let last = performance.now();
    for (let elapsed = 0; elapsed < duration && !isOver(); ) {
      onProgress?.(elapsed / duration);
      await new Promise(requestAnimationFrame);
      const now = performance.now();
      if (!this.#isFrozen) elapsed += (now - last) * this.speed;
      last = now;
    }
  }
}
