// Shortens lists and texts, and marks what is left out. The page of `daadkvs play` uses this module too.

const same = (one) => one;

/** Counts what is left out, as in "3 more" or "1 more key". */
export function moreOf(number, noun = "") {
  return `${number.toLocaleString("en")} more${noun && ` ${noun}${number === 1 ? "" : "s"}`}`;
}

/**
 * Returns the first *limit* items, each passed through *show*. If there are others, it adds a text such as "and 3 more",
 * passed through *mark*. *total* is the true length of a list that has been shortened before.
 */
export function abridged(items, limit, { show = same, mark = same, noun = "", total = items.length } = {}) {
  const first = items.slice(0, limit).map((item) => show(item));
  return items.length > limit ? [...first, mark(`and ${moreOf(total - limit, noun)}`)] : first;
}

/** Marks the start of a text with the *length* of the whole, if that is given. */
export function withLength(start, length) {
  return length === undefined ? start : `${start}… (${length.toLocaleString("en")} characters)`;
}

/** Removes the sizes from shortened data, before another cut can turn "(5000 bytes)" into "…00 bytes)". */
export function withoutSizes(text) {
  return text.replace(/… \([\d,]+ (bytes|characters)\)/g, "…");
}

/** Shortens a text to *limit* characters, the last of which is then an ellipsis. */
export function withoutEnd(text, limit) {
  const start = (whole) => [...whole.slice(0, 2 * limit + 2)]; // a character has at most two code units
  if (text.length <= limit || start(text).length <= limit) return text;
  const characters = start(withoutSizes(text)).slice(0, Math.max(1, limit - 1));
  return `${characters.join("").replace(/…$/, "")}…`;
}

/** Shortens a text to *limit* characters by replacing its middle with an ellipsis, unless its end is missing already. */
export function withoutMiddle(text, limit) {
  if (text.length <= limit) return text;
  if (text.endsWith("…")) return `${text.slice(0, limit - 1)}…`;
  const end = Math.floor((limit - 1) / 2);
  return `${text.slice(0, limit - 1 - end).replace("…", "")}…${text.slice(text.length - end).replace("…", "")}`;
}
