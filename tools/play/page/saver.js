// Save: downloads the file that the server has composed and checked (see ../saved_script.py), and says what it found.

import { abridged } from "../../report/page/omissions.js";
import { download } from "./controls.js";
import { conjunction } from "./elements.js";
import { stepNumber } from "./lesson-steps.js";
import { ConnectionError, request } from "./requests.js";
import { showFailure } from "./sender.js";
import { viewState } from "./view-state.js";

const SLOW_MS = 500; // a Save that takes longer is reported as in progress
const TIMEOUT_MS = 300_000; // a replay over slow links can take minutes
const MAX_DIFFERENCES = 3; // in the notice; the file has a comment for each
const SAVE_NOTE = "#> Save: the next command gave "; // see ../saved_script.py
const SAVED = "Saved as script.txt";

export class Saver {
  #pending = null; // the {edition, result} of the latest Save, while it is in progress
  #isSlow = false;

  /** `page` has the functions status, redraw and showFlash. */
  constructor(timeline, sender, page) {
    Object.assign(this, { timeline, sender, page });
  }

  /** Downloads the script, and returns {warning} if it has, or else false. Other requests don't wait for this. */
  async save() {
    await this.sender.settled();
    const { token, edition } = this.page.status();
    if (this.#pending?.edition === edition) return this.#pending.result;
    const pending = { edition, result: this.#download(token) };
    this.#pending = pending;
    const timer = setTimeout(() => this.#setSlow(true), SLOW_MS);
    try {
      return await pending.result;
    } finally {
      clearTimeout(timer);
      if (this.#pending === pending) this.#pending = null;
      this.#setSlow(false);
    }
  }

  /** Returns the notice about Save, or null. A warning compares the file with the cluster on the page, so it goes with
   *  that cluster, unless it is dismissed or a Save replaces it first. */
  notice() {
    if (this.#isSlow) return { text: "Saving: the script is being checked…" };
    const { text, generation } = viewState.saveWarning ?? {};
    if (!text || generation !== this.page.status().generation) return null;
    return { text, label: "OK", action: () => this.#warn(null) };
  }

  async #download(token) {
    let saved;
    const unchecked = this.#uncheckedText();
    const { outdated, outline } = this.page.status();
    try {
      saved = await request("save", { token }, { timeout: TIMEOUT_MS });
    } catch (error) {
      if (!(error instanceof ConnectionError)) return showFailure(error.message);
      saved = { text: unchecked, failure: error.message, warned: Object.keys(outdated).map(Number) };
    }
    download(saved.text);
    const warning = warningAbout(saved, outline.steps);
    this.#warn(warning);
    this.page.showFlash(warning ? null : { text: `${SAVED}.` });
    if (saved.edition) await this.sender.replace("saved", { edition: saved.edition }).catch(() => {}); // it has the file
    return { warning };
  }

  /** Returns the file as far as the page knows it, so that no work is lost with the server. */
  #uncheckedText() {
    const { header, lesson_file } = this.page.status();
    if (lesson_file) return lesson_file;
    const entries = this.timeline.entries.filter(({ plain }) => !plain.startsWith(SAVE_NOTE));
    const pullsOf = ({ memory: { pulls = [] } }) => pulls.map((ends) => `gossip ${ends.join(" ")}`);
    const lines = entries.flatMap((entry) => [entry.text, ...pullsOf(entry)]);
    if (header) lines.unshift(header);
    return `${lines.join("\n")}\n`;
  }

  #warn(text) {
    viewState.saveWarning = { text, generation: this.page.status().generation };
    this.page.redraw();
  }

  #setSlow(isSlow) {
    this.#isSlow = isSlow;
    this.page.redraw();
  }
}

/** Returns what the user must know about a `SavedScript` (see ../entries.py), or null if the file is right. */
function warningAbout({ failure, differences, unfinished, warned }, steps) {
  const lessonWarning = describeWarnedSteps(warned, steps);
  if (failure) return `${SAVED}, but its answers could not be checked: ${failure}. ${lessonWarning}`.trim();
  const sentences = abridged(differences, MAX_DIFFERENCES, { show: describeDifference });
  const parts = lessonWarning ? [lessonWarning] : [];
  if (differences.length) parts.push(`The file differs from the page: ${sentences.join("; ")}.`);
  if (unfinished) parts.push(`Line ${unfinished} had not finished, so the file is unchecked from there on.`);
  return parts.length ? `${SAVED}. ${parts.join(" ")}` : null;
}

/** Names the steps of a lesson that have a warning, or returns "". Only the steps with text have numbers on the page. */
function describeWarnedSteps(warned, steps) {
  const hasText = (index) => steps[index]?.question.length || steps[index]?.answer.length;
  const numbers = warned.filter(hasText).flatMap((index) => stepNumber(steps, index) || []);
  const named = conjunction.format(numbers.map(String));
  const subject = numbers.length > 1 ? `Steps ${named} still have` : numbers.length ? `Step ${named} still has` : "";
  return warned.length ? `${subject || "The lesson still has"} a warning, which the file’s readers will see too.` : "";
}

function describeDifference({ line, file_line, shown, printed }) {
  const there = file_line === line ? "" : ` (line ${file_line} of the file)`;
  return `line ${line}${there} gives ${printed} instead of ${shown}`;
}
