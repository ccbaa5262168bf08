// Keeps the reader's place in a lesson: the step, and how much of its question and answer has been read.

import { hasBegun, hasEnded, stepsOf } from "./lesson-steps.js";
import { isComment, isNote } from "./script.js";
import { WAITING } from "./timeline.js";
import { viewState } from "./view-state.js";

export class LessonPlace {
  steps = [];
  entries = [];

  /** `actions` has the functions advance, goBack and selectKey. */
  constructor(actions) {
    this.actions = actions;
  }

  /** How far the user has read, as {reached, dismissed, pages, answerPages}. */
  get read() {
    return viewState.place;
  }

  /** Reads the steps again, after the script has changed or moved on. */
  follow(entries, outline) {
    const steps = stepsOf(outline, entries);
    const lastRun = entries.findLastIndex(({ state }) => state !== WAITING);
    const reached = steps.findLastIndex((step) => hasBegun(step, lastRun));
    if (this.steps.length && steps.length !== this.steps.length) this.renumber(reached - this.read.reached);
    else if (reached < Math.min(this.read.reached, this.read.dismissed)) {
      this.returnTo({ index: Math.max(reached, 0), isOver: true }); // after Back in another tab
    }
    Object.assign(this, { steps, entries, opening: outline.opening });
    Object.assign(this.read, { reached, dismissed: Math.min(this.read.dismissed, steps.length - 2) });
  }

  /** Returns the step that is on the screen, with its `index`, unless the script has no commands. `isOpen` says that its
   *  question awaits Run, `isOver` that its end is shown, and `taught` is the detail of the latest step that is not open.
   *
   *  That is the latest step that has begun by `line`, or whose question the user has asked for. In the past, that
   *  question waits for the step's first command. */
  locate(playback, line) {
    const { steps } = this;
    const isAsked = (index) =>
      this.read.dismissed >= index - 1 &&
      (playback.showsPast ? steps[index].firstCommand <= line : hasEnded(steps[index - 1], playback.finished));
    const index = steps.findLastIndex((step, index) => index === 0 || hasBegun(step, line) || isAsked(index));
    const step = steps[index];
    if (!step) return null;
    const isOpen = index > 0 && this.entries[step.firstOriginalCommand]?.state === WAITING;
    const isOver = hasEnded(step, playback.finished);
    return { ...step, index, isOpen, isOver, taught: steps[index - isOpen].detail };
  }

  /** Moves what the user has read along with its steps, after an edit has added or removed some. An edit keeps the
   *  place, so the step that was reached has moved by as many steps as were added before it: that is the `shift`. */
  renumber(shift) {
    const moved = (pages) => (shift < 0 ? pages.slice(-shift) : [...Array(shift), ...pages]);
    this.read.dismissed += shift;
    this.read.pages = moved(this.read.pages);
    this.read.answerPages = moved(this.read.answerPages);
  }

  /** The number of lines that the user has passed, which an edit keeps. Usually these are all the lines that have run.
   *  But a step runs together with the comments of the next question, which count only once it has been asked. */
  get linesPassed() {
    const [step, next] = [this.steps[this.read.reached], this.steps[this.read.reached + 1]];
    const isAtAnswer = step && next && this.read.dismissed < this.read.reached && !this.hasRun(next.firstCommand);
    if (!isAtAnswer) return this.entries.length; // the server counts no line that is waiting
    // Without an answer, the line after the commands is passed too, so that a command that is added to them runs.
    const lastPassed = step.answerLine ?? step.lastCommand + 1;
    return lastPassed + 1;
  }

  /** Returns the commands and notes in a range of lines. A question or a direction may lie between them. */
  commands(first, last) {
    return this.entries.slice(first, last + 1).filter(({ plain }) => plain && (!isComment(plain) || isNote(plain)));
  }

  hasRun(line) {
    return this.entries[line]?.state > WAITING;
  }

  /** Shows the question of a step, and the key that it is about. */
  ask(index) {
    const { key, firstKey, firstCommand, firstOriginalCommand } = this.steps[index];
    const before = this.entries.slice(0, firstOriginalCommand ?? firstCommand);
    const lastRun = before.findLastIndex(({ state }) => state !== WAITING);
    this.read.dismissed = index - 1;
    this.actions.selectKey(key ?? firstKey, lastRun);
  }

  run(index) {
    this.read.dismissed = index - 1;
    this.actions.advance();
  }

  /** Forgets what the user has read beyond a step that `locate` has returned, so that going on skips no page. */
  returnTo({ index, isOver }) {
    this.read.dismissed = index - 1;
    this.read.pages.splice(index + 1);
    this.read.answerPages.splice(isOver ? index + 1 : index);
    this.actions.selectKey(null);
  }

  /** Goes from a step's answer to its question, or from its question to the previous answer. */
  back(index) {
    const { firstCommand, firstOriginalCommand } = this.steps[index];
    this.returnTo({ index, isOver: false });
    if (this.hasRun(firstOriginalCommand)) {
      this.ask(index);
      this.actions.goBack(index > 0 ? firstOriginalCommand : this.opening);
    } else {
      this.read.dismissed = index - 2;
      if (this.hasRun(firstCommand)) this.actions.goBack(firstCommand);
    }
  }
}
