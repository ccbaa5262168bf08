// What the user has chosen to see, or has typed. The server has the script; each tab has its own view of it, which it
// keeps in sessionStorage across a reload.

const STORAGE_KEY = "view";

/** Returns the choices that hold until another script is opened. */
const scriptChoices = () => ({
  key: null, // {key, line}: the key to show, until the next put or get
  node: null, // the id of the server or client whose controls are shown
  query: null, // {name, words}; see queries.js
  detail: null, // what the lesson's directions said to show, at the latest redraw
  cards: {}, // a card's name → whether the user has opened it or folded it
  unfolded: {}, // the first line of a run of similar lines → whether the user has unfolded it
  legend: false, // whether the user has opened the legend, which a lesson folds
  place: {
    reached: -1, // the lesson's last step that has begun to run
    dismissed: -1, // the last step whose answer the user has read
    pages: [], // for each step, the paragraph of its question that the user has reached
    answerPages: [], // the same for its answer
  },
});

export const viewState = {
  ...scriptChoices(),
  drafts: {}, // a field's name → the text that the user has typed into it, until a command has used that
  sections: [], // the ids of the panel's sections that the user has opened, the latest last
  saveWarning: null, // {text, generation}: what is wrong with the latest saved file; see saver.js
  editions: {}, // an edition of the script → the {line, place, key} at which the user left it
};

export const forgetScriptChoices = () => Object.assign(viewState, scriptChoices());

/** Remembers where the user is in an edition of the script. `line` is the earlier line on the screen, or null. */
export function leaveEdition(edition, line) {
  viewState.editions[edition] = structuredClone({ line, place: viewState.place, key: viewState.key });
}

/** Returns to where the user has left an edition, and returns the `line` that `leaveEdition` got. */
export function returnToEdition(edition) {
  const { line, ...choices } = viewState.editions[edition];
  Object.assign(viewState, choices);
  return line;
}

/** Stores the view, with the `bookmark` of playback.js. `status` is the latest update from the server. */
export function saveViewState({ token }, bookmark) {
  try {
    sessionStorage.setItem(STORAGE_KEY, JSON.stringify({ token, viewState, bookmark }));
  } catch {} // the browser's storage is blocked or full
}

/** Restores the stored view if it is of this script, and returns its bookmark. Otherwise returns null. */
export function restoreViewState({ token }) {
  try {
    const saved = JSON.parse(sessionStorage.getItem(STORAGE_KEY));
    if (saved?.token !== token) return null;
    Object.assign(viewState, saved.viewState);
    return saved.bookmark;
  } catch {
    return null; // the browser's storage is blocked
  }
}
