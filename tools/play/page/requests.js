// Requests to the web server, authenticated with the secret in the URL's fragment.

const HEARTBEAT_MS = 60_000; // between the polls of a hidden tab, which keeps no connection open
const RETRY_MS = 1000;
const TIMEOUT_MS = 35_000; // longer than the server holds a poll

/** The server understood the request and refused it. */
export class RefusedError extends Error {}

/** The server could not be reached, or something else answered in its place. */
export class ConnectionError extends Error {}

/** Posts a request and returns the reply. Throws RefusedError or ConnectionError. */
export async function request(path, body = {}, { controller = new AbortController(), timeout = TIMEOUT_MS } = {}) {
  const timer = setTimeout(() => controller.abort(), timeout);
  let reply;
  try {
    const response = await fetch(`/${path}`, {
      method: "POST",
      headers: { "Daadkvs-Secret": location.hash.slice(1) },
      body: body instanceof Blob ? body : JSON.stringify(body),
      signal: controller.signal,
    });
    reply = await response.json();
    if (!response.ok && !reply.refused) throw new Error(response.statusText);
  } catch (cause) {
    throw new ConnectionError("no connection to daadkvs play", { cause });
  } finally {
    clearTimeout(timer);
  }
  if (reply.refused) throw new RefusedError(reply.refused);
  return reply;
}

/** Replaces a one-time ticket in the URL with the secret, so that reloading works. */
async function redeemTicket() {
  const [, ticket] = location.hash.match(/^#ticket=(.+)/) ?? [];
  if (ticket) history.replaceState(null, "", `#${(await request("ticket", { ticket })).secret}`);
}

/** Returns a function that fetches what has changed, and passes it to `onUpdate` unless another call was faster. */
export function updateFetcher(onUpdate) {
  let seen = 0;
  return async (wait = false, controller = undefined) => {
    const update = await request("news", { seen, wait }, { controller });
    if (update.revision <= seen) return;
    seen = update.revision;
    onUpdate(update);
  };
}

/** Polls for updates forever, retrying after failures. Throws RefusedError if the secret is wrong. */
export async function subscribe({ onHello, fetchUpdate, onConnection }) {
  let isConnected = false;
  let poll = null;
  document.addEventListener("visibilitychange", () => document.hidden && poll?.abort());
  while (true) {
    poll = new AbortController();
    try {
      if (!isConnected) {
        await redeemTicket();
        onHello(await request("hello"));
      }
      await fetchUpdate(isConnected && !document.hidden, poll);
      isConnected = true;
    } catch (error) {
      if (!(error instanceof ConnectionError)) throw error;
      isConnected = false;
    }
    if (document.hidden) await sleep(HEARTBEAT_MS);
    else {
      onConnection(isConnected);
      if (!isConnected) await sleep(RETRY_MS);
    }
  }
}

/** Waits for some time, or until the tab is shown or hidden. */
function sleep(milliseconds) {
  return new Promise((resolve) => {
    const wake = () => {
      clearTimeout(timer);
      document.removeEventListener("visibilitychange", wake);
      resolve();
    };
    const timer = setTimeout(wake, milliseconds);
    document.addEventListener("visibilitychange", wake);
  });
}
