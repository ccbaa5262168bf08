// Sends the user's requests one at a time, to keep their order, and shows why one has failed. No request waits for the
// cluster, so a slow command holds up none of them.

import { byId } from "./elements.js";
import { request } from "./requests.js";

const OUTDATED = "nothing to do: the cluster has already changed";
const REPLACED = "nothing was done: another script has been opened";

/** Shows a failure next to the command field, and returns whether there is none. */
export function showFailure(failure) {
  Object.assign(byId("refusal"), { textContent: failure, hidden: !failure });
  return !failure;
}

/** Shows why a request has failed, or removes the previous failure, and returns whether it has succeeded. */
const reported = (result) =>
  result.then(
    () => showFailure(""),
    (error) => showFailure(error.message),
  );

export class Sender {
  #pending = Promise.resolve();

  /** `status()` returns the latest update, and `catchUp()` fetches the effects of all requests so far. */
  constructor(timeline, playback, { status, catchUp }) {
    Object.assign(this, { timeline, playback, status, catchUp });
  }

  /** Sends a request that replaces the script or its cluster, and waits until the page has the result. May throw. */
  replace(path, body) {
    return this.#enqueue(async () => {
      await request(path, body);
      await this.catchUp();
    });
  }

  /** Sends a request about the current script, and returns whether it succeeded. */
  send(path, body) {
    return this.#enqueueForScript(() => request(path, body));
  }

  /** Sends "undo" or "redo", which may lead from one script to another, and returns whether it succeeded. */
  move(path) {
    return reported(this.replace(path));
  }

  /** Waits until the requests so far have been answered or have failed. The page then has the lines of any command. */
  settled() {
    return this.#pending;
  }

  /** Executes commands after the line on the screen, and returns whether they were accepted. `commands` is a list of
   *  texts or a builder (see commands.js). The timeline then has their lines.
   *
   *  The lines after an earlier one are removed. With `onReturn`, they wait instead, and it is called once they do. */
  run(commands, onReturn) {
    const { timeline, playback } = this;
    const { generation, edition } = this.status();
    const { earlierLine, shownPulls } = playback;
    const shown = earlierLine === null ? playback.frame.state : playback.target;
    const linesIn = (state) => (Array.isArray(commands) ? commands : commands(state, timeline));
    if (earlierLine === null) playback.skip();
    return this.#enqueueForScript(async () => {
      // A new cluster, or a change of the script, has returned the page to the present.
      const isEarlier =
        earlierLine !== null && generation === this.status().generation && edition === this.status().edition;
      const lines = linesIn(isEarlier ? shown : timeline.expected);
      if (!lines.length) {
        if (linesIn(shown).length) throw new Error(OUTDATED);
      } else if (isEarlier && onReturn) {
        await request("do", { lines, back_to: earlierLine + 1, shown_pulls: shownPulls });
        onReturn();
      } else await request("do", { lines, after: isEarlier ? earlierLine + 1 : null, shown_pulls: shownPulls });
      await this.catchUp();
    });
  }

  /** Queues a task for the script on the screen, and returns whether it succeeded. It fails in any other script. */
  #enqueueForScript(task) {
    const { token } = this.status();
    const result = this.#enqueue(async () => {
      await this.catchUp();
      if (token && token !== this.status().token) throw new Error(REPLACED);
      await task();
    });
    return reported(result);
  }

  #enqueue(task) {
    const result = this.#pending.then(task);
    this.#pending = result.catch(() => {}); // the caller reports it
    return result;
  }
}
