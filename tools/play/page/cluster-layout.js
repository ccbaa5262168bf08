// Where everything is: each partition is an island, a chain lies in a row, any other one is a ring. Pure geometry.

import { partitions } from "./state.js";

export const SERVER = 36; // the radius of a server
export const CLIENT = 17; // half the side of a client
const GAP = 62; // between the edges of two servers of a small ring; a large one has less
const LEAST_GAP = 22;
const STEP = 132; // between the centres of two servers in a row
const REACH = 84; // from a server to its clients
const SHORE = 34; // from an outermost server to the edge of its island
const SEA = 46; // between two islands
const LABEL = 24; // of a server or a client
const NEARLY = 40; // pixels: islands whose middles are no farther apart stand in the order of their servers
const LARGEST = 1.8; // how much is enlarged at most

/** Returns the places of servers and clients for a room of this size: {places: id → {x, y}, islands, scale}.
 *  *before*: the places that they have had, so that an island stays on its side. */
export function arrange(cluster, width, height, before) {
  const { clients, servers } = cluster;
  const guests = {}; // server → the clients that ask it first
  const alone = [];
  for (const [client, connections] of Object.entries(clients)) {
    if (connections?.length) guests[connections[0]] = [...(guests[connections[0]] ?? []), client];
    else alone.push(client);
  }
  const dead = Object.keys(servers).filter((id) => !servers[id]);
  const parts = [...partitions(cluster), ...dead.map((id) => [id])];
  const islands = parts.map((part) => island(part, cluster, guests));
  islands.push(...alone.map((client) => boxed({ members: [], places: { [client]: { x: 0, y: 0 } } })));
  const where = (one) => {
    const known = Object.keys(one.places).filter((id) => before[id]);
    if (!known.length) return Number.POSITIVE_INFINITY;
    return Math.round(known.reduce((sum, id) => sum + before[id].x, 0) / known.length / NEARLY);
  };
  const order = new Map(islands.map((one, index) => [one, [where(one), index]]));
  islands.sort((a, b) => order.get(a)[0] - order.get(b)[0] || order.get(a)[1] - order.get(b)[1]);
  return pack(islands, width, height);
}

function island(members, cluster, guests) {
  const links = Object.fromEntries(members.map((id) => [id, (cluster.servers[id] ?? []).map(String)]));
  const chain = inRow(members, links);
  const places = {};
  const outward = {};
  if (chain) {
    chain.forEach((id, index) => {
      places[id] = { x: index * STEP, y: 0 };
      outward[id] = -Math.PI / 2;
    });
  } else {
    const gap = Math.max(LEAST_GAP, GAP - 4 * Math.max(0, members.length - 5));
    const radius = (2 * SERVER + gap) / 2 / Math.sin(Math.PI / members.length);
    members.forEach((id, index) => {
      const angle = (2 * Math.PI * index) / members.length - Math.PI / 2;
      places[id] = { x: radius * Math.cos(angle), y: radius * Math.sin(angle) };
      outward[id] = angle;
    });
  }
  for (const id of members) {
    const around = guests[id] ?? [];
    const spread = Math.min(0.62, 2.4 / around.length);
    around.forEach((client, index) => {
      const angle = outward[id] + (index - (around.length - 1) / 2) * spread;
      const reach = REACH + (around.length > 4 && index % 2 ? 44 : 0);
      const place = { x: places[id].x + reach * Math.cos(angle), y: places[id].y + reach * Math.sin(angle) };
      places[client] = { ...place, isAbove: place.y < places[id].y - 20 };
    });
  }
  return boxed({ members, places });
}

/** Returns the servers in the order of their chain; null if they are none. */
function inRow(members, links) {
  if (members.length < 3) return members;
  const ends = members.filter((id) => links[id].length === 1);
  if (ends.length !== 2 || members.some((id) => links[id].length > 2)) return null;
  const row = [ends[0]];
  while (row.length < members.length) row.push(links[row.at(-1)].find((id) => id !== row.at(-2)));
  return row.length > 7 ? null : row;
}

/** Adds the box around an island. */
function boxed(one) {
  const all = Object.entries(one.places);
  const edge = (id) => (one.members.includes(id) ? SERVER + SHORE : CLIENT + 8);
  one.left = Math.min(...all.map(([id, { x }]) => x - edge(id)));
  one.right = Math.max(...all.map(([id, { x }]) => x + edge(id)));
  one.top = Math.min(...all.map(([id, { y, isAbove }]) => y - edge(id) - (isAbove ? LABEL : 0)));
  one.bottom = Math.max(...all.map(([id, { y, isAbove }]) => y + edge(id) + (isAbove ? 0 : LABEL)));
  return one;
}

/** Puts islands into rows, as large as they can be. */
function pack(islands, width, height) {
  let best = null;
  for (let rows = 1; rows <= Math.max(1, Math.min(islands.length, 12)); rows++) {
    const found = inRows(islands, rows, width, height);
    if (!best || found.scale > best.scale * 1.08) best = found;
  }
  const places = {};
  let y = (height / best.scale - best.height) / 2;
  for (const row of best.rows) {
    let x = (width / best.scale - row.width) / 2;
    for (const one of row.islands) {
      const middle = y + (row.height - (one.bottom - one.top)) / 2;
      for (const [id, place] of Object.entries(one.places)) {
        const [right, down] = [place.x - one.left + x, place.y - one.top + middle];
        places[id] = { ...place, x: right * best.scale, y: down * best.scale };
      }
      x += one.right - one.left + SEA;
    }
    y += row.height + SEA;
  }
  return { places, islands: islands.filter((one) => one.members.length).map((one) => one.members), scale: best.scale };
}

function inRows(islands, count, width, height) {
  const total = islands.reduce((sum, one) => sum + one.right - one.left + SEA, 0);
  const rows = [];
  let filled = 0;
  for (const one of islands) {
    const index = Math.min(count - 1, Math.floor(((filled + (one.right - one.left) / 2) / total) * count));
    rows[index] = [...(rows[index] ?? []), one];
    filled += one.right - one.left + SEA;
  }
  const made = rows.filter(Boolean).map((row) => ({
    islands: row,
    width: row.reduce((sum, one) => sum + one.right - one.left + SEA, -SEA),
    height: Math.max(...row.map((one) => one.bottom - one.top)),
  }));
  const tall = made.reduce((sum, row) => sum + row.height + SEA, -SEA);
  const wide = Math.max(0, ...made.map((row) => row.width));
  return { rows: made, height: tall, scale: Math.min(LARGEST, width / wide, height / tall) };
}
