// The steps of a lesson, and how far each has run.

export const [TIMESTAMPS, WRITE_CLOCKS] = ["only timestamps", "the clocks of writes"]; // details, besides "clocks"

/** Returns whether a step has begun by a line. */
export const hasBegun = ({ firstOriginalCommand }, line) => firstOriginalCommand <= line;

/** Returns whether a step is over after a line. */
export const hasEnded = ({ answerLine, lastCommand }, line) => (answerLine ?? lastCommand) <= line;

/** Returns the number that the page gives to the step at an index. A mere setup is not counted, so it has 0. */
export const stepNumber = (steps, index) => index + (steps[0].answer.length ? 1 : 0);

/** Returns the steps of an outline (see ../outline.py). Each has the pages `question` and `answer`, and these indexes:
 *
 *    firstCommand           its first command, which may be the user's
 *    firstOriginalCommand   its first command from the lesson; if a step with text has none, `firstCommand`
 *    lastCommand            its last command
 *    answerLine             the first line of its answer, if it has one
 *
 *  `firstKey` is the key of its first put or get from the lesson. Directions add the `key` and the `puller`
 *  that it is about, and the `detail` to show, which also holds for later steps. */
export function stepsOf(outline, entries) {
  let detail;
  return outline.steps.map(({ question, answer, answer_line: answerLine, commands, directions }) => {
    const own = commands.filter((line) => entries[line].in_lesson);
    const originals = own.length || !(question.length || answer.length) ? own : commands;
    const [firstKey] = originals.flatMap((line) => entries[line].plain.match(/^(?:put|get) \d+ ([^ ]+)/)?.[1] ?? []);
    const lines = { firstCommand: commands[0], firstOriginalCommand: originals[0], lastCommand: commands.at(-1) };
    detail = directions.detail ?? detail;
    return { question, answer, answerLine, ...lines, firstKey, ...directions, detail };
  });
}
