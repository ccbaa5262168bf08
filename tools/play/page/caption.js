// The large text above the picture: a lesson's question or answer, an exercise, or a hint.
//
// Its content is {topic, warning, context, sentence, facts, label}, the `result` of the user's latest command after a
// lesson's step, and what the buttons do: `forward` and `back` move through a lesson, and any other use of the main
// button is an `action`.

import { abridged } from "../../report/page/omissions.js";
import { byId, element, update } from "./elements.js";
import { hint, isPlayingSolution, isUntouched } from "./hints.js";
import { lessonCaption } from "./lesson-caption.js";
import { LessonPlace } from "./lesson-place.js";

const MAX_FACTS = 6;

/** Returns a text in which the parts between backticks are code. */
const withCode = (text = "") =>
  text.split(/`([^`]+)`/).map((part, index) => (index % 2 ? element("code", {}, part) : part));

export class Caption {
  /** `actions` has the functions showFirstLesson and showSolution, and those that LessonPlace and lessonCaption need. */
  constructor(actions) {
    this.actions = actions;
    this.reset();
  }

  /** Forgets the progress in the previous script. */
  reset() {
    this.place = new LessonPlace(this.actions);
    this.progress = null;
  }

  content(view) {
    const { exercise, lesson } = view.status;
    if (exercise) return this.exercise(view);
    return (lesson && lessonCaption(view, this.place, this.actions)) || this.hint(view);
  }

  render(view) {
    const content = this.content(view);
    const { topic, warning, context, sentence, facts = [], result, label, action, forward, back, step } = content;
    update(byId("topic"), withCode(topic));
    update(byId("deviation"), warning);
    update(byId("context"), withCode(context));
    update(byId("sentence"), topic ? withCode(sentence) : sentence); // a hint may quote the user's values
    update(byId("facts"), abridged(facts, MAX_FACTS), result);
    byId("caption").classList.toggle("guided", Boolean(topic));
    update(byId("go-on"), label);
    Object.assign(byId("go-on"), { hidden: !label, onclick: forward ?? action });
    Object.assign(byId("go-back"), { hidden: !step, disabled: !back, onclick: back });
  }

  hint(view) {
    const offer = isUntouched(view) && { label: "First lesson", action: this.actions.showFirstLesson };
    return { sentence: hint(view), ...offer };
  }

  exercise(view) {
    const { status, playback } = view;
    if (playback.isAtEnd || !this.progress) this.progress = status.exercise; // not before the picture shows it
    const { task, missing, is_sample: isSolution } = this.progress;
    const solved = missing === null;
    let verdict;
    if (solved) verdict = `✓ Solved${isSolution ? " by the sample solution" : ""}`;
    else if (isPlayingSolution(view)) verdict = "This is the sample solution.";
    else verdict = [element("b", {}, "Not solved yet. "), withCode(missing)];
    const next =
      solved || isSolution
        ? { label: "More", action: this.actions.showLessons }
        : { label: "Solution", action: this.actions.showSolution };
    const facts = [element("span", { id: "verdict", class: solved ? "solved" : null }, verdict)];
    return { topic: status.title, sentence: task, facts, ...next };
  }
}
