// The tooltip, and the short descriptions of events and messages that it shows.

import { byId, duration, element, shorten } from "./elements.js";
import { abridged } from "./omissions.js";

const MAX_ITEMS = 8; // writes or operations listed in one tooltip
const CLICK_RADIUS = 6; // pixels that the pointer must move after a click before the tooltip returns

const tip = byId("tip");
let clicked = null; // the last click, whose target the tooltip must not cover

export function showTip(pointer, lines = []) {
  if (
    pointer &&
    clicked &&
    Math.hypot(pointer.clientX - clicked.clientX, pointer.clientY - clicked.clientY) < CLICK_RADIUS
  )
    return;
  clicked = null;
  tip.hidden = pointer === null;
  if (pointer === null) return;
  const [heading, ...rest] = lines;
  tip.replaceChildren(element("b", {}, heading), ...rest.map((line) => element("small", {}, line)));
  const { offsetWidth: width, offsetHeight: height } = tip;
  tip.style.left = `${Math.max(4, Math.min(pointer.clientX + 16, innerWidth - width - 8))}px`;
  const below = pointer.clientY + 20;
  tip.style.top = `${below + height > innerHeight ? Math.max(4, pointer.clientY - height - 12) : below}px`;
}

document.addEventListener(
  "click",
  (click) => {
    clicked = click;
    tip.hidden = true;
  },
  true,
);

/** Describes an event as lines of text, the first of which is the heading. */
export function describeEvent(run, number) {
  const { text, kind, process, time, line, printed, new_clock: clock, conflicts } = run.events[number];
  const place = line ? `, line ${line}` : "";
  const lines = [text || kind, `${run.processes[process]}, at ${duration(time)}${place}`];
  if (clock) lines.push(`its vector clock is now ${clock}`);
  if (conflicts.length === 1) lines.push(shorten(conflicts[0].sentence, 240));
  return printed && run.isResultRevealed(number) ? [...lines, `printed: ${shorten(printed, 120)}`] : lines;
}

/** Describes a message as lines of text, the first of which is the heading. */
export function describeMessage(run, message) {
  const [sent, received] = [run.events[message.sent], run.events[message.received]];
  const what = message.answer ? "reply" : "call";
  const write = (one) => `carries ${run.writes[one].key} = ${shorten(run.writes[one].value, 60)}`;
  const operation = (one) => {
    const { name, is_write: isWrite, key, value } = run.operations[one];
    return `${name} ${key}${isWrite ? ` ${shorten(value, 60)}` : ""}`;
  };
  return [
    `${message.name}: ${what} from ${run.processes[sent.process]} to ${run.processes[received.process]}`,
    ...abridged(message.writes, MAX_ITEMS, { show: write, noun: "write" }),
    ...abridged(message.operations, MAX_ITEMS, { show: operation, noun: "operation" }),
    `sent at ${duration(sent.time)}, took ${duration(received.time - sent.time)}`,
  ];
}
