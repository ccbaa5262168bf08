// The steps of a lesson, and how far each has run.

export const [TIMESTAMPS, WRITE_CLOCKS] = ["only timestamps", "the clocks of writes"]; // details, besides "clocks"

/** Returns whether a step has begun by a line. The user's commands begin none, unless they have an answer. */
export function hasBegun({ firstOriginalCommand, lastCommand, answer }, line) {
  if (firstOriginalCommand !== undefined) return firstOriginalCommand <= line;
  return answer.length > 0 && lastCommand <= line;
}

/** Returns whether a step is over after a line. */
export const hasEnded = ({ answerLine, lastCommand }, line) => (answerLine ?? lastCommand) <= line;

/** Returns the steps of an outline (see ../outline.py). Each has the pages `question` and `answer`, and these indexes:
 *
 *    firstCommand           its first command, which may be the user's
 *    firstOriginalCommand   its first command from the original lesson, if it has any
 *    lastCommand            its last command
 *    answerLine             the first line of its answer, if it has one
 *
 *  `firstKey` is the key of its first put or get from the original lesson. Directions add the `key` and the `puller`
 *  that it is about, and the `detail` to show, which also holds for later steps. */
export function stepsOf(outline, entries) {
  let detail;
  return outline.steps.map(({ question, answer, answer_line: answerLine, commands, directions }) => {
    const originals = commands.filter((line) => entries[line].origin !== null);
    const [firstKey] = originals.flatMap((line) => entries[line].plain.match(/^(?:put|get) \d+ ([^ ]+)/)?.[1] ?? []);
    const lines = { firstCommand: commands[0], firstOriginalCommand: originals[0], lastCommand: commands.at(-1) };
    detail = directions.detail ?? detail;
    return { question, answer, answerLine, ...lines, firstKey, ...directions, detail };
  });
}
