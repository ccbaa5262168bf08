// Computes where servers and clients go. A group (see groups.js) becomes a ring, or a row if it is a chain that fits.
//
// A node is {id, x, y, isClient, isCrowded, isAbove, side}. Its label is above or below it, and is centred (side 0) or
// extends to the left (-1) or right (1). `labels` has the sizes from measureLabels in labels.js. A `squeeze` is
// the factors {x, y} for the distances between nodes (see legible-layout.js).

import { crosses, distance, overlap } from "./geometry.js";
import { NODE_CLOCK_HEIGHT } from "./node-clock.js";

export const SERVER_RADIUS = 30;
export const PARTITION_RADIUS = SERVER_RADIUS + 10; // around each server
export const CLIENT_RADIUS = 19;
export const LINE_HEIGHT = 21; // of a label

export const LINK_LENGTH = 170; // leaves room for a message
const SLOW_LINK_LENGTH = 220; // and for the link's label
const CLIENT_DISTANCE = 136; // from its server in a row
const LABEL_GAP = 6; // between a client or its label, and any other node or label
const PARTITION_GAP = 34;
const MAX_LABELLED_RING = 10; // larger rings are packed tightly, without labels
const MAX_ROWS = 12;
const MAX_SCALE = 1.45;
export const MIN_SCALE = 11.1 / 16; // a write's clock, which has 16 px in picture.css, must keep 11 px
const MIN_GAIN = 1.15; // a less orderly layout must be this much larger

/** Returns {positions, scale} for a stage of this size, where positions maps ids to nodes. */
export function layOut(state, size, labels, squeeze) {
  const canCurl = ({ members, isChain }) => isChain && members.length > 3;
  const straight = layOutGroups(state, state.groups, size, labels, squeeze);
  if (straight.scale >= MIN_SCALE || !state.groups.some(canCurl)) return straight;
  const rings = state.groups.map((group) => (canCurl(group) ? { ...group, isChain: false } : group));
  const curled = layOutGroups(state, rings, size, labels, squeeze);
  return curled.scale > straight.scale * MIN_GAIN ? curled : straight;
}

function layOutGroups(state, groups, { width, height }, labels, squeeze) {
  const clientsOf = (server) => [...state.clients.keys()].filter((id) => state.clients.get(id)?.[0] === server);
  const seats = (server) => clientsOf(server).map((id) => ({ id, isSlow: state.shape(id, server) }));
  const blocks = groups.map(({ members, isChain }) => {
    const isSlow = members.some((id) => members.some((other) => state.shape(id, other)));
    const spacing = Math.max(labels.server.width + 18, isSlow ? SLOW_LINK_LENGTH : LINK_LENGTH);
    if (isChain) return row(members, clientsOf, spacing, labels, squeeze);
    return members.length > MAX_LABELLED_RING
      ? crowdedRing(members, clientsOf)
      : ring(onCircle(members, spacing), seats, labels, width < height, squeeze);
  });
  for (const id of clientsOf(undefined))
    blocks.push([{ id, x: 0, y: -CLIENT_DISTANCE, isClient: true, isAbove: true }]);
  return pack(
    blocks.map((nodes) => measure(nodes, labels)),
    width,
    height,
  );
}

export const radiusOf = ({ isClient }) => (isClient ? CLIENT_RADIUS : SERVER_RADIUS);

/** Returns the distance from the centre of a node to that of its clock, which covers its lower edge. */
export const clockOffset = (node) => radiusOf(node) + (node.isClient ? 4 : -2);

/** Returns the distance from the centre of a node to its label, which clears its clock and a server's partition. */
export function labelOffset(node, { clockWidth }) {
  if (clockWidth && !node.isAbove) return clockOffset(node) + NODE_CLOCK_HEIGHT / 2 + 5;
  return radiusOf(node) + (node.isClient ? 5 : 12);
}

/** Returns the boxes that a node with its clock, and its label, take up. */
function boxesOf(node, labels) {
  const { x, y, isClient, isCrowded, isAbove, side = 0 } = node;
  const radius = radiusOf(node);
  const hasClock = labels.clockWidth && !isCrowded;
  const [half, below] = hasClock
    ? [Math.max(radius, labels.clockWidth / 2), clockOffset(node) + NODE_CLOCK_HEIGHT / 2]
    : [radius, radius];
  const body = { left: x - half, right: x + half, top: y - radius, bottom: y + below };
  const crowded = { width: 2 * radius, height: isClient ? LINE_HEIGHT : 0 }; // a client still shows its answer
  const { width, height } = isCrowded ? crowded : labels[isClient ? "client" : "server"];
  const left = x + ((side - 1) * width) / 2;
  const top = isAbove ? y - labelOffset(node, labels) - height : y + labelOffset(node, labels);
  return [body, { left, right: left + width, top, bottom: top + height }];
}

/** Returns whether any two nodes of a layout, with their clocks and labels, touch each other. */
export function hasCollisions({ positions, scale }, labels) {
  const nodes = [...positions.values()].filter(({ isCrowded }) => !isCrowded);
  const boxes = nodes.map((node) => boxesOf({ ...node, x: node.x / scale, y: node.y / scale }, labels));
  const touch = (own, others) => own.some((one) => others.some((other) => overlap(one, other, LABEL_GAP - 1)));
  return boxes.some((own, index) => touch(own, boxes.slice(0, index).flat()));
}

/** Returns an item's offset from the middle of a list. */
const centred = (index, list) => index - (list.length - 1) / 2;

export function row(servers, clientsOf, spacing, labels, squeeze) {
  const clientSpacing = labels.client.width + 24;
  let x = 0;
  return servers.flatMap((id, position) => {
    const clients = clientsOf(id);
    const neighbours = position ? clientsOf(servers[position - 1]).length : 0;
    x += Math.max(spacing * squeeze.x, (clientSpacing * (clients.length + neighbours)) / 2);
    const place = (client, index) => ({
      id: client,
      x: x + centred(index, clients) * clientSpacing,
      y: -CLIENT_DISTANCE * squeeze.y,
      isClient: true,
      isAbove: true,
    });
    return [{ id, x, y: 0 }, ...clients.map(place)];
  });
}

/** Places servers on a circle, clockwise from the top or at the angle `angleOf(fraction of the circle)`. */
export function onCircle(servers, spacing, angleOf = (turn) => 2 * Math.PI * turn - Math.PI / 2) {
  const radius = spacing / 2 / Math.sin(Math.PI / servers.length);
  return servers.map((id, index) => {
    const angle = angleOf(index / servers.length);
    return { id, angle, x: radius * Math.cos(angle), y: radius * Math.sin(angle) };
  });
}

/** Puts the labels of servers on a circle outside it, and adds their clients. `seats(id)` lists those as {id, isSlow}. */
export function ring(circle, seats, labels, isNarrow, squeeze) {
  const servers = circle.map((server) => {
    const isAbove = server.y < -1;
    const isOutermost = circle.every(({ y }) => (isAbove ? server.y - y : y - server.y) < 1);
    const [x, y] = [server.x * squeeze.x, server.y * squeeze.y];
    return { ...server, x, y, isAbove, side: isOutermost ? 0 : Math.sign(server.x) };
  });
  const boxes = servers.flatMap((server) => boxesOf(server, labels));
  const outline = servers.map(({ x, y, angle }) => ({
    x: x + PARTITION_RADIUS * Math.cos(angle),
    y: y + PARTITION_RADIUS * Math.sin(angle),
  }));
  const lines = outline.map((corner, index) => [corner, outline.at(index - 1)]); // which no client may cover
  const clients = [];
  const shortening = Math.min(1, squeeze.x, squeeze.y);
  for (const [index, server] of servers.entries()) {
    const body = boxes[2 * index];
    for (const { id, isSlow } of seats(server.id)) {
      const places = placesAround(server, isSlow ? SLOW_LINK_LENGTH : LINK_LENGTH * shortening, isNarrow);
      const isFree = (place) =>
        !boxesOf(place, labels).some((own) => boxes.some((box) => overlap(own, box, LABEL_GAP)));
      const isClear = (place) =>
        clients.every((other) => distance(other, place) > 4 * CLIENT_RADIUS) &&
        !boxes.some((box) => box !== body && crosses(server, place, box)) &&
        !boxesOf(place, labels).some((own) => lines.some((line) => crosses(...line, own)));
      const place = places.find((one) => isFree(one) && isClear(one)) ?? places.find(isFree) ?? places.at(-1);
      clients.push({ ...place, id });
      boxes.push(...boxesOf(place, labels));
      lines.push([server, place]);
    }
  }
  return [...servers, ...clients];
}

/** Returns the places for a client on the outer side of a server. Those that need less of the stage's scarce dimension
 *  come first. */
function placesAround(server, minLength, isNarrow) {
  const places = [];
  for (let length = minLength; length < minLength + 3 * LINK_LENGTH; length += 30) {
    for (let angle = 0; angle < 360; angle += 15) {
      const [dx, dy] = [Math.cos, Math.sin].map((part) => Math.round(length * part((angle * Math.PI) / 180)));
      const [x, y] = [server.x + dx, server.y + dy];
      const cost = length + (isNarrow ? 2 * Math.abs(x) : Math.abs(dy) + Math.max(0, Math.abs(y) - Math.abs(server.y)));
      const isAbove = dy ? dy < 0 : server.isAbove;
      if (dx * server.x + dy * server.y > -1) places.push({ x, y, isClient: true, isAbove, cost: Math.round(cost) });
    }
  }
  return places.sort((a, b) => a.cost - b.cost || b.x - a.x);
}

function crowdedRing(servers, clientsOf) {
  const nodes = onCircle(servers, 2 * SERVER_RADIUS + 10).flatMap((server) => {
    const clients = clientsOf(server.id).map((id, index, all) => {
      const angle = server.angle + centred(index, all) * Math.min(0.62, 2.4 / all.length);
      const distance = all.length > 4 && index % 2 ? 120 : 76;
      return { id, x: server.x + distance * Math.cos(angle), y: server.y + distance * Math.sin(angle), isClient: true };
    });
    return [server, ...clients];
  });
  return nodes.map((node) => ({ ...node, isCrowded: true, isAbove: node.isClient }));
}

/** Returns the nodes with the bounding box of them and their labels. */
export function measure(nodes, labels) {
  const boxes = nodes.flatMap((node) => boxesOf(node, labels));
  const [left, top] = ["left", "top"].map((edge) => Math.min(...boxes.map((box) => box[edge])) - 10);
  const [right, bottom] = ["right", "bottom"].map((edge) => Math.max(...boxes.map((box) => box[edge])) + 10);
  return { nodes, left, top, bottom, width: right - left };
}

/** Arranges the boxes in the number of rows that allows the largest scale, preferring fewer rows. */
export function pack(boxes, width, height) {
  let best = { rows: [], scale: 0 };
  for (let count = 1; count <= Math.min(boxes.length, MAX_ROWS); count++) {
    const rows = splitIntoRows(boxes, count);
    const totalHeight = span(rows.map(({ top, bottom }) => bottom - top));
    const scale = Math.min(MAX_SCALE, width / Math.max(...rows.map((one) => one.width)), height / totalHeight);
    if (scale > best.scale * MIN_GAIN) best = { rows, totalHeight, scale };
  }
  const { rows, totalHeight, scale } = best;
  const positions = new Map();
  let y = (height / scale - totalHeight) / 2;
  for (const one of rows) {
    let x = (width / scale - one.width) / 2;
    for (const box of one.boxes) {
      for (const node of box.nodes) {
        positions.set(node.id, { ...node, x: (x + node.x - box.left) * scale, y: (y + node.y - one.top) * scale });
      }
      x += box.width + PARTITION_GAP;
    }
    y += one.bottom - one.top + PARTITION_GAP;
  }
  return { positions, scale };
}

const span = (sizes) => sizes.reduce((sum, size) => sum + size + PARTITION_GAP, -PARTITION_GAP);

function splitIntoRows(boxes, count) {
  const total = span(boxes.map(({ width }) => width));
  const rows = [];
  let filled = 0;
  for (const box of boxes) {
    const index = Math.floor(((filled + box.width / 2) / total) * count);
    rows[index] = [...(rows[index] ?? []), box];
    filled += box.width + PARTITION_GAP;
  }
  return rows.filter(Boolean).map((members) => ({
    boxes: members,
    width: span(members.map(({ width }) => width)),
    top: Math.min(...members.map(({ top }) => top)),
    bottom: Math.max(...members.map(({ bottom }) => bottom)),
  }));
}
