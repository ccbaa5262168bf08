// Draws messages as arrows, and highlights the replication paths of the selected writes.

import { joinData, PLAIN, pixels, plate, shorten, writeLabels } from "./elements.js";
import { ROW } from "./layout.js";
import { describeEvent, describeMessage } from "./tooltip.js";

const DENSE = 1000; // with more arrows on the screen, only those that carry writes are drawn, and fewer labels

/** Draws the arrows between two y coordinates. Returns whether they are too {dense}, and how many it has {omitted}. */
export function drawArrows(diagram, layer, top, bottom) {
  const { run, layout } = diagram;
  const { y } = layout;
  const drawn = new Set();
  const crossing = layout.arrows.filter((one) => layout.crosses(one, top, bottom));
  const dense = !diagram.isOffscreen && crossing.length > DENSE;
  const wanted = dense ? crossing.filter((one) => one.writes.length || isFollowed(diagram, one)) : crossing;
  const visible = wanted.filter((message) => {
    if (isFollowed(diagram, message)) return true;
    const pixels = [...run.endsOf(message), y[message.departed] >> 1, y[message.received] >> 1].join();
    if (drawn.has(pixels)) return false;
    drawn.add(pixels);
    return true;
  });
  const markStyle = (message) => {
    const kind = message.merged ? "moved" : run.kindOfMessage(message) === "operations" ? "operation" : "call";
    return `${kind}${message.answer ? " answer" : ""}${isFollowed(diagram, message) ? " on" : ""}`;
  };
  const path = (message) => line(layout, message);
  joinData(layer, "path.message", visible)
    .attr("class", (message) => `message ${markStyle(message)}`)
    .attr("d", path);
  joinData(layer, "path.tip", dense ? [] : visible)
    .attr("class", (message) => `tip ${markStyle(message)}`)
    .attr("d", "M0,0L-8,-3.2L-8,3.2Z")
    .attr("transform", (message) => {
      const [[x1, y1], [x2, y2]] = layout.ends(message);
      return `translate(${x2},${y2}) rotate(${(Math.atan2(y2 - y1, x2 - x1) * 180) / Math.PI}) translate(-5,0)`;
    });
  joinData(layer, "path.reach", dense || diagram.isOffscreen ? [] : visible)
    .attr("class", "reach")
    .attr("d", path)
    .attr("data-message", ({ number }) => number)
    .call((reach) =>
      diagram.listen(
        reach,
        (message) => describeMessage(run, message),
        ({ received }) => diagram.onselect(layout.nextMark(received)),
      ),
    );
  return { dense, omitted: crossing.length - wanted.length };
}

/** Draws each lost message as a line that stops short, at a cross. */
export function drawLosses(diagram, layer, top, bottom) {
  const { run, layout } = diagram;
  const isVisible = ({ event, sender, receiver }) => {
    const y = layout.y[event];
    return y >= top - ROW && y <= bottom && layout.x.has(sender) && layout.x.has(receiver);
  };
  const lost = layout.losses.filter(isVisible);
  const end = ({ event, sender, receiver }) => [
    0.4 * layout.x.get(sender) + 0.6 * layout.x.get(receiver),
    layout.y[event] + 9,
  ];
  joinData(layer, "path.message", lost)
    .attr("class", ({ answer }) => `message lost${answer ? " answer" : ""}`)
    .attr("d", (loss) => `M${layout.x.get(loss.sender)},${layout.y[loss.event]}L${end(loss)}`);
  joinData(layer, "path.cross", lost)
    .attr("class", "cross")
    .attr("d", (loss) => `M${end(loss)}m-5,-5l10,10m0,-10l-10,10`)
    .call((crosses) => diagram.listen(crosses, ({ event }) => describeEvent(run, event)));
}

/** Draws the replication paths of the followed writes. */
export function drawFollowed(diagram, layer) {
  const { run, layout } = diagram;
  const paths = [...diagram.followed]
    .flatMap((write) => run.writes[write].arrivals)
    .filter(({ message, event }) => message !== null && run.isRevealed(event))
    .map(({ message }) => run.messages[message])
    .filter((message) => run.endsOf(message).every((process) => layout.x.has(process)));
  joinData(layer, "path", paths)
    .attr("class", "followed")
    .attr("d", (message) => line(layout, message));
}

/** Draws the cause of the selected ERR_DEP: a line from a server with the missing write that stops short.
 *  Returns the labels. */
export function drawMissing(diagram, layer) {
  const { run, layout, selected } = diagram;
  const get = run.operations[run.events[selected]?.operation];
  const isWanted = get?.outcome === "ERR_DEP" && get.seen !== null && run.isResultRevealed(get.event ?? selected);
  const paths = (isWanted ? get.asked : []).flatMap(({ server, event, verdict }) => {
    const holders = holdersOf(run, run.writes[get.seen], event).filter(({ holder }) => layout.x.has(holder));
    if (verdict !== "ERR_DEP" || !holders.length || !layout.x.has(server)) return [];
    const running = run.runningAt(event);
    const to = layout.x.get(server);
    const cost = ({ holder, isLater }) =>
      (isLater ? 2e6 : 0) + (running.has(holder) ? 0 : 1e6) + Math.abs(layout.x.get(holder) - to);
    const { holder: source, write } = d3.least(holders, cost);
    const [, partitions] = run.partitions.findLast(([begin]) => begin <= event) ?? [0, []];
    const apart = !partitions.some((one) => one.includes(source) && one.includes(server));
    const why = !running.has(source) ? "its server is dead" : apart ? "partitioned" : "not sent yet";
    const from = layout.x.get(source);
    const text = `${shorten(write.value, 16)}: ${why}`;
    const width = pixels(text, PLAIN);
    const [y, stop] = [layout.y[event] + 13, from + 0.6 * (to - from)];
    const middle = (from + stop) / 2;
    return [{ from: middle - width / 2, to: middle + width / 2, y: y + 12, line: [from, stop, to], text }];
  });
  const path = (name, d) =>
    joinData(layer, `path.${name}`, paths)
      .attr("class", name)
      .attr("d", ({ line, y }) => d(line, y - 12));
  path("needed", ([from, stop], y) => `M${from},${y}H${stop}`);
  path("rest", ([, stop, to], y) => `M${stop},${y}H${to}`);
  path("stop", ([, stop], y) => `M${stop},${y - 8}v16`);
  joinData(layer, "rect", paths).call(plate);
  joinData(layer, "text", paths).attr("class", "why").call(writeLabels);
  return paths;
}

/** Returns each server that has a write after an event, or else a later one, as {holder, write, isLater}. */
function holdersOf(run, required, event) {
  const { key, timestamp } = required;
  return [...run.storesAt(event)].flatMap(([holder, store]) => {
    const held = [store.get(key) ?? [], run.siblingsAt(holder, key, event)].flat().map((one) => run.writes[one]);
    const write = held.find((one) => one.timestamp === timestamp) ?? held[0];
    return write?.timestamp >= timestamp ? { holder, write, isLater: write.timestamp > timestamp } : [];
  });
}

function line(layout, message) {
  return `M${layout.ends(message).join("L")}`;
}

function isFollowed(diagram, message) {
  const { run, followed } = diagram;
  const { operation = null } = run.events[diagram.selected] ?? {};
  if (message.writes.some((write) => followed.has(write))) return true;
  if (operation !== null && message.operations.includes(operation)) return true;
  return message.operations.some((one) => run.operations[one].is_write && followed.has(run.operations[one].write));
}
