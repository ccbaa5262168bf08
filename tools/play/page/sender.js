// Sends the user's requests one at a time, to keep their order, and shows why one has failed.

import { byId } from "./elements.js";
import { request } from "./requests.js";
import { WAITING } from "./timeline.js";

const OUTDATED = "nothing to do: the cluster has already changed";

/** Shows a failure next to the command field, and returns whether there is none. */
export function showFailure(failure) {
  Object.assign(byId("refusal"), { textContent: failure, hidden: !failure });
  return !failure;
}

export class Sender {
  #pending = Promise.resolve();
  #status = { revision: 0 };
  #wake = () => {};

  constructor(timeline, playback) {
    Object.assign(this, { timeline, playback });
  }

  /** Takes note of an update that the timeline has received. */
  follow(status) {
    this.#status = status;
    this.#wake();
  }

  /** Sends a request, and returns whether it succeeded. */
  send(path, body) {
    return this.#enqueue(() => request(path, body));
  }

  /** Executes commands at the end of the script, or after the earlier line that is selected, and returns whether they
   *  were accepted. `commands` is a list of lines or a builder (see commands.js), which waits for the earlier lines. */
  run(commands) {
    const { playback } = this;
    const { age, opened } = this.#status;
    const { frame, rewound } = playback;
    if (rewound === null && !playback.isPaused) playback.skip();
    return this.#enqueue(async () => {
      await this.#catchUp();
      // In a new cluster, an earlier command has already made the branch.
      const after = rewound !== null && age === this.#status.age ? frame.line + 1 : null;
      const lines = Array.isArray(commands) ? commands : await this.#build(commands, frame.state, after, opened);
      if (lines.length) await request("do", { lines, after });
    });
  }

  /** Waits until the timeline has the effects of all earlier requests. */
  async #catchUp() {
    const { revision } = await request("news", { seen: this.#status.revision });
    await this.#until(() => this.#status.revision >= revision);
  }

  /** Returns a builder's lines. Throws if it has none left, although it had some in the state that the user saw. */
  async #build(builder, seen, after, opened) {
    const { timeline } = this;
    if (after === null) await this.#until(() => this.#isIdle);
    const lines = opened === this.#status.opened ? builder(after === null ? timeline.state : seen, timeline) : [];
    if (!lines.length && builder(seen, timeline).length) throw new Error(OUTDATED);
    return lines;
  }

  get #isIdle() {
    const { entries, done } = this.timeline;
    return Boolean(this.#status.trouble) || (entries[done]?.state ?? WAITING) === WAITING;
  }

  async #until(condition) {
    while (!condition()) {
      await new Promise((resolve) => {
        this.#wake = resolve;
      });
    }
  }

  #enqueue(task) {
    this.#pending = this.#pending.then(task).then(
      () => showFailure(""),
      (error) => showFailure(error.message),
    );
    return this.#pending;
  }
}
