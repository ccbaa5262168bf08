// The labels of servers and clients, and the room that they need. A write's clock is plain text beside its value.

import { LINE_HEIGHT } from "./cluster-layout.js";
import { DISK } from "./disk.js";
import { count, shorten, svgElement, textWidth } from "./elements.js";
import { NARROW_STAGE } from "./fixed-layout.js";
import { nodeClockWidth } from "./node-clock.js";

const [LARGE, SMALL] = ["600 18px", "16px"]; // the fonts of a server's value and of the rest, as in picture.css
const MIN_WIDTH = 100;
const MAX_MEASURED = 20; // of the longest values
const LABELS_ACROSS = 3.2; // if fewer would fit across the stage, a write's clock goes below its value

/** The lengths to which a value may be cut, from the one that always fits. */
export const MAX_LENGTHS = [12, 20, 28, 40];

const siblingText = (value, maxLength) => `sibling: ${shorten(value, maxLength > MAX_LENGTHS[0] ? maxLength : 8)}`;

/** Returns the {kind, write, losers, labels, description} of a server. A label is [its class, text, a write's clock]. */
export function serverLook({ state, timeline, key, showsSiblings }, id, maxLength) {
  if (!state.servers.get(id))
    return { kind: "server dead", labels: [["value", "killed"]], description: `server ${id}, killed` };
  const version = state.held(id, key);
  if (!version) return { kind: "server empty", description: `server ${id}, no value` };
  const [write, ...losers] = (showsSiblings ? state.siblings(id, key) : [version]).map((one) => timeline.write(one));
  const parts = [`server ${id}, ${key}: ${write.value}`, ...losers.map(({ value }) => `sibling ${value}`)];
  const labels = [["value", shorten(write.value, maxLength), write.clock]];
  if (losers.length > 1) labels.push(["siblings", count(losers.length, "sibling")]);
  else if (losers.length) labels.push(["siblings", siblingText(losers[0].value, maxLength), losers[0].clock]);
  return { kind: "server", write, losers, labels, description: parts.join(", ") };
}

/** Like serverLook. If the latest command is this client's get and returned no value, there is also its `answer`. */
export function clientLook({ state, timeline, playback, key, command }, id, maxLength) {
  if (!state.clients.get(id))
    return { kind: "client dead", labels: [["value", "dead"]], description: `client ${id}, dead` };
  const entry = timeline.entries[command];
  const isAnswered = command <= playback.finished && entry?.key === key && entry?.ids?.[0] === id;
  const answer = isAnswered && !entry.version ? entry.answer : undefined;
  const seen = state.seen(id, key);
  if (!seen) return { kind: "client empty", answer, description: `client ${id}, has not written or read a value` };
  const write = timeline.write(seen.version);
  const labels = [["value", `${seen.verb} ${shorten(write.value, maxLength)}`, write.clock]];
  return { kind: "client", write, labels, answer, description: `client ${id}, ${seen.verb} ${write.value}` };
}

/** Returns the lines of a label, as [class, content]. */
export function linesOfLabel([kind, text, clock], { format, showsClocks }, { isStacked }) {
  if (!clock || !showsClocks) return [[kind, text]];
  const stamp = svgElement("tspan", { class: "write-clock" }, format.text(clock));
  return isStacked
    ? [
        [kind, text],
        [null, stamp],
      ]
    : [[kind, [text, " ", stamp]]];
}

/** Returns the {width, height} of the labels of a `server` and a `client`, the `clockWidth` of a node's own clock, and
 *  whether each write's clock `isStacked` below its value. A lesson reserves room for all its steps,
 *  except on a phone. Values are cut to `maxLength`, and `isWhole` says that none is longer. */
export function measureLabels(view, stage, maxLength = MAX_LENGTHS[0]) {
  const { state, status, timeline, format, key, plan, showsClocks, showsNodeClocks } = view;
  const written = timeline.entries.flatMap(({ text }) => text.match(/^\s*put\s+\S+\s+\S+\s+(.{1,50})/i)?.[1] ?? []);
  const values = [...new Set(written)].sort((a, b) => b.length - a.length).slice(0, MAX_MEASURED);
  const widest = (texts, font) => Math.max(0, ...texts.map((text) => textWidth(text, font)));
  const isReserving = Boolean(plan) && stage.width >= NARROW_STAGE;
  const hasSiblings = isReserving || [...state.servers.keys()].some((id) => state.siblings(id, key).length > 1);
  const texts = values.map((value) => shorten(value, maxLength));
  const siblingTexts = hasSiblings ? values.map((value) => siblingText(value, maxLength)) : [];
  const isWhole = values.every((value, index) =>
    [texts, siblingTexts].every((all) => all[index]?.endsWith(value) ?? true),
  );
  const serverWidth = Math.max(widest(texts, LARGE), widest(siblingTexts, SMALL));
  const clientWidth = textWidth("wrote ", SMALL) + widest(texts, SMALL);

  const hasClocks = showsClocks || (isReserving && status.clocks);
  const clocks = hasClocks ? [{}, ...state.clocks.values()].map((clock) => format.text(clock)) : [];
  const stampWidth = widest(clocks, SMALL);
  const isStacked = hasClocks && LABELS_ACROSS * (Math.max(serverWidth, clientWidth) + stampWidth) > stage.width;
  const size = (width, writes, extraHeight) => ({
    width: Math.max(MIN_WIDTH, isStacked ? Math.max(width, stampWidth) : width + stampWidth),
    height: LINE_HEIGHT * writes * (isStacked ? 2 : 1) + extraHeight,
  });
  const server = size(serverWidth, hasSiblings ? 2 : 1, status.disks ? DISK.height : 0);
  if (status.disks) server.width = Math.max(server.width, DISK.width);
  const clockWidth = showsNodeClocks ? Math.max(...clocks.map(nodeClockWidth)) : 0;
  return { server, client: size(clientWidth, 1, LINE_HEIGHT), clockWidth, isStacked, maxLength, isWhole };
}
