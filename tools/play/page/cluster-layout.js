// Computes where servers and clients go. A partition that is a chain becomes a row; any other becomes a ring.

export const SERVER_RADIUS = 30;
export const CLIENT_RADIUS = 19;
export const LINE_HEIGHT = 20; // of a label

export const CLIENT_DISTANCE = 104; // from its server
export const SLOW_LINK_LENGTH = 200; // leaves room for the label
const PARTITION_GAP = 34;
const MAX_ROW = 7;
const MAX_LABELLED_RING = 10; // larger rings are packed tightly, without labels
const MAX_ROWS = 12;
const MAX_SCALE = 1.6;

/** Returns {positions, scale} for a stage of this size, where positions maps ids to {x, y, isCrowded}.
 *  `label` is the {width, height} of a node's label. */
export function layOut(state, { width, height }, label) {
  const clientsOf = (server) => [...state.clients.keys()].filter((id) => state.clients.get(id)?.[0] === server);
  const dead = [...state.servers.keys()].filter((id) => !state.servers.get(id));
  const partitions = [...state.partitions(), ...dead.map((id) => [id])].sort(([a], [b]) => a - b);
  const blocks = partitions.map((members) => {
    const isSlow = members.some((id) => state.servers.get(id)?.some((other) => state.shape(id, other)));
    const spacing = Math.max(label.width + 18, isSlow ? SLOW_LINK_LENGTH : members.length > 3 ? 0 : 140);
    const chain = asChain(members, state.servers);
    if (chain) return row(chain, clientsOf, spacing, label);
    return members.length > MAX_LABELLED_RING
      ? crowdedRing(members, clientsOf)
      : ring(state, members, clientsOf, spacing, label);
  });
  for (const id of clientsOf(undefined)) blocks.push([{ id, x: 0, y: -CLIENT_DISTANCE, isClient: true }]);
  return pack(
    blocks.map((nodes) => measure(nodes, label)),
    width,
    height,
  );
}

/** Returns the servers in the order of their chain, or null if they do not form a short one. */
function asChain(members, links) {
  if (members.length < 3) return members;
  const end = members.find((id) => links.get(id).length === 1);
  if (!end || members.length > MAX_ROW || members.some((id) => links.get(id).length > 2)) return null;
  const chain = [end];
  while (chain.length < members.length) chain.push(links.get(chain.at(-1)).find((id) => id !== chain.at(-2)));
  return chain;
}

/** Returns an item's offset from the middle of a list. */
const centred = (index, list) => index - (list.length - 1) / 2;

export function row(servers, clientsOf, spacing, label) {
  const clientSpacing = label.width + 24;
  let x = 0;
  return servers.flatMap((id, position) => {
    const clients = clientsOf(id);
    const neighbours = position ? clientsOf(servers[position - 1]).length : 0;
    x += Math.max(spacing, (clientSpacing * (clients.length + neighbours)) / 2);
    const place = (client, index) => ({
      id: client,
      x: x + centred(index, clients) * clientSpacing,
      y: -CLIENT_DISTANCE,
      isClient: true,
    });
    return [{ id, x, y: 0 }, ...clients.map(place)];
  });
}

function onCircle(servers, spacing) {
  const radius = spacing / 2 / Math.sin(Math.PI / servers.length);
  return servers.map((id, index) => {
    const angle = (2 * Math.PI * index) / servers.length - Math.PI / 2;
    return { id, angle, x: radius * Math.cos(angle), y: radius * Math.sin(angle) };
  });
}

/** Places clients to the left and right of the ring, where they do not cover the labels below the servers. */
function ring(state, servers, clientsOf, spacing, label) {
  const nodes = onCircle(servers, Math.max(spacing, 112 + label.height));
  const clientHeight = 2 * CLIENT_RADIUS + label.height + LINE_HEIGHT + 6;
  const clients = [];
  for (const server of [...nodes].sort((a, b) => a.y - b.y)) {
    for (const [index, id] of clientsOf(server.id).entries()) {
      const side = Math.abs(server.x) > 1 ? Math.sign(server.x) : (-1) ** index;
      const length = state.shape(id, server.id) ? SLOW_LINK_LENGTH : label.width + 24;
      const client = { id, x: server.x + side * length, y: server.y, isClient: true };
      const clearance = ({ isClient, y }) =>
        isClient ? clientHeight : y < client.y ? clientHeight + label.height + 10 : 64;
      const overlaps = (other) =>
        Math.abs(other.x - client.x) < label.width && Math.abs(other.y - client.y) < clearance(other);
      while ([...nodes, ...clients].some(overlaps)) {
        client.x += side * 8;
        client.y += index ? 8 : 0;
      }
      clients.push(client);
    }
  }
  return [...nodes, ...clients];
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
  return nodes.map((node) => ({ ...node, isCrowded: true }));
}

/** Returns the nodes with their bounding box. Labels are above clients and below servers. */
export function measure(nodes, label) {
  const above = ({ isClient, isCrowded }) =>
    (isClient ? CLIENT_RADIUS + LINE_HEIGHT + (isCrowded ? 0 : label.height) : SERVER_RADIUS) + 12;
  const below = ({ isClient }) => (isClient ? CLIENT_RADIUS : SERVER_RADIUS + label.height) + 16;
  const left = Math.min(...nodes.map(({ x }) => x)) - label.width / 2 - 10;
  const right = Math.max(...nodes.map(({ x }) => x)) + label.width / 2 + 10;
  const top = Math.min(...nodes.map((node) => node.y - above(node)));
  const bottom = Math.max(...nodes.map((node) => node.y + below(node)));
  return { nodes, left, top, bottom, width: right - left };
}

/** Arranges the boxes in the number of rows that allows the largest scale, preferring fewer rows. */
export function pack(boxes, width, height) {
  let best = { rows: [], scale: 0 };
  for (let count = 1; count <= Math.min(boxes.length, MAX_ROWS); count++) {
    const rows = splitIntoRows(boxes, count);
    const totalHeight = span(rows.map(({ top, bottom }) => bottom - top));
    const scale = Math.min(MAX_SCALE, width / Math.max(...rows.map((one) => one.width + 12)), height / totalHeight);
    if (scale > best.scale * 1.15) best = { rows, totalHeight, scale };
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
