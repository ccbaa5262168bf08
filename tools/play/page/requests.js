// Requests to the server behind the page. It answers whoever has the secret of this start, from the page's address.

let secret = "";

/** Finds the secret. An address with a ticket works once; then the address gets the secret itself, for a reload. */
export async function enter() {
  const [, ticket] = location.hash.match(/^#ticket=(.+)/) ?? [];
  if (ticket) {
    secret = (await ask("ticket", { ticket })).secret;
    history.replaceState(null, "", `#${secret}`);
  } else {
    secret = location.hash.slice(1);
  }
}

/** Asks for something; returns the answer. Throws an Error with what the server says against it. */
export async function ask(path, body = {}, signal = undefined) {
  const raw = body instanceof Blob;
  const response = await fetch(`/${path}`, {
    method: "POST",
    headers: { "Daadkvs-Secret": secret },
    body: raw ? body : JSON.stringify(body),
    signal,
  });
  const answer = await response.json();
  if (answer.refused) throw new Refusal(answer.refused);
  return answer;
}

/** The server has understood a request, and says no. */
export class Refusal extends Error {}

const SIGN = 60_000; // milliseconds between signs of a tab that nobody sees, which holds no connection open

/** Calls *hear* with all news, as long as the server is there. A hidden tab only says that it is still open. */
export async function listen(hear) {
  let seen = 0;
  let waiting = null;
  document.addEventListener("visibilitychange", () => document.hidden && waiting?.abort());
  while (true) {
    waiting = new AbortController();
    try {
      const news = await ask("news", { seen, wait: !document.hidden }, waiting.signal);
      if (news.revision !== seen) hear(news);
      seen = news.revision;
    } catch (error) {
      if (error.name !== "AbortError") throw error;
    }
    if (document.hidden) await shownOrAfter(SIGN);
  }
}

/** Waits until the tab is shown, or for some time. */
function shownOrAfter(milliseconds) {
  return new Promise((go) => {
    const end = () => {
      clearTimeout(timer);
      document.removeEventListener("visibilitychange", end);
      go();
    };
    const timer = setTimeout(end, milliseconds);
    document.addEventListener("visibilitychange", end);
  });
}
