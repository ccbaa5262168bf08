// Keeps the page's view state in the URL fragment, so that a reload or a link restores it. view-state.js lists its fields.

import { element } from "./elements.js";

// Browsers reject frequent URL changes, as when a key is held down. But a change that waits is lost in a reload.
const BURST = 30; // changes that may follow each other at once
const INTERVAL = 500; // milliseconds between the ones after them

let fields = [];
let isScheduled = false;
let nextChange = -Infinity; // the earliest time for the next change of the URL

/**
 * Declares the view state, restores it from the URL, and follows the links that are opened later.
 *
 * Each field has a string as its value, and the methods *get* and *set*, which must tolerate any string. *usual* returns
 * the value that the URL omits, by default the current one. A field that has another value already was changed while the
 * page loaded, and keeps it. If a field *refuses* a later link, that link is ignored.
 */
export function keepInUrl(named) {
  fields = Object.entries(named).map(([name, field]) => {
    const current = field.get();
    return { name, usual: () => current, ...field };
  });
  const link = linkOf(location.href);
  if (new URLSearchParams(location.search).has("quiz")) {
    link.set("quiz", "1");
    link.delete("at");
  }
  restore(link, fields.filter(isUsual));
  addEventListener("hashchange", ({ newURL }) => {
    const opened = linkOf(newURL);
    restore(opened, fields.some(({ refuses }) => refuses?.(opened)) ? [] : fields);
  });
}

const linkOf = (url) => new URLSearchParams(new URL(url).hash.slice(1));

const isUsual = ({ get, usual }) => get() === usual();

/** Sets some fields, in their order, as a link has them. */
function restore(link, chosen) {
  for (const { name, get, set, usual } of chosen) {
    const value = link.get(name) ?? usual();
    if (value !== get()) set(value);
  }
  saveViewState();
}

/** Updates the URL, once the running handler is done. Call this whenever a field may have changed. */
export async function saveViewState() {
  if (isScheduled) return;
  isScheduled = true;
  const wait = nextChange - performance.now();
  await (wait > 0 && new Promise((resolve) => setTimeout(resolve, wait)));
  isScheduled = false;
  changeUrl("replaceState");
}

/** Returns a link within the page, which calls *go*. The browser's Back button returns from it, as from any link. */
export function pageLink(text, go) {
  const onclick = () => {
    changeUrl("replaceState"); // a change may still be waiting
    go();
    changeUrl("pushState");
  };
  return element("button", { class: "link", onclick }, text);
}

/** Calls a *method* of `history` with the URL of the current view, unless the page has that URL already. */
function changeUrl(method) {
  const url = new URL(location.href);
  const changed = fields.filter((field) => !isUsual(field));
  url.hash = new URLSearchParams(changed.map(({ name, get }) => [name, get()]));
  if (url.searchParams.has("quiz")) url.searchParams.delete("quiz"); // it only starts the quiz
  if (url.href === location.href) return;
  nextChange = Math.max(nextChange, performance.now() - BURST * INTERVAL) + INTERVAL;
  try {
    history[method](null, "", url);
  } catch {
    // The URL keeps the previous state, and the page works anyway.
  }
}
