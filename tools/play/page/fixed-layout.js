// The layout of a lesson, in which servers stay in place whatever happens to their links. Two servers form a row, and
// more form a ring, on which neighbours in a chain are adjacent and no partition can enclose another's server.

import { CLIENT_DISTANCE, LINE_HEIGHT, measure, pack, row, SLOW_LINK_LENGTH } from "./cluster-layout.js";
import { compareIds } from "./state.js";

const MAX_SERVERS = 6;
const LABEL = { width: 112, height: 3 * LINE_HEIGHT }; // the largest: a value, its siblings and a clock
const SEAT_HEIGHT = 124; // of a client with its labels
const NARROW_STAGE = 480; // pixels

/** Returns a line's command in lower case, and its arguments. A line that has not run yet has only its text. */
function wordsOf({ text, f, ids = [] }) {
  const [name, ...rest] = f ? [f, ...ids] : text.trim().split(/\s+/);
  return [name.toLowerCase(), ...rest];
}

/** Reads a whole script, and returns a map from each server to the clients that ever use it, as {id, isSlow}.
 *  Returns null if there are no servers or too many, or if the plan has no place for a node of this state. */
export function planLayout(entries, state) {
  const commands = entries.filter(({ type }) => type !== "error").map(wordsOf);
  const servers = commands.flatMap(([name, id]) => (name === "joinserver" && id) || []);
  const plan = new Map(servers.sort(compareIds).map((id) => [id, []]));
  const seated = new Set();
  for (const [name, one, other] of commands.filter(([name]) => /^(joinclient|(create|shape)connection)$/.test(name))) {
    const [id, server] = plan.has(one) ? [other, one] : [one, other];
    if (plan.has(id) || !plan.has(server)) continue;
    const clients = plan.get(server);
    if (!clients.some((client) => client.id === id)) clients.push({ id });
    clients.find((client) => client.id === id).isSlow ||= name === "shapeconnection";
    seated.add(id);
  }
  const fits =
    [...state.servers.keys()].every((id) => plan.has(id)) && [...state.clients.keys()].every((id) => seated.has(id));
  return fits && plan.size && plan.size <= MAX_SERVERS ? plan : null;
}

/** Returns the pairs of servers that are next to each other on a ring. */
export const ringPairs = (ids) =>
  ids.flatMap((id, index) => (index ? [[ids[index - 1], id]] : ids.length > 2 ? [[id, ids.at(-1)]] : []));

/** Like layOut in cluster-layout.js. Each client is at the seat that the plan reserves for it at its first server. */
export function layOutFixed(state, plan, { width, height }) {
  const seat = (client, server) => `${client} at ${server}`;
  const seats = (server) => plan.get(server).map(({ id, isSlow }) => ({ id: seat(id, server), isSlow }));
  const servers = [...plan.keys()];
  const nodes =
    servers.length > 2
      ? ring(servers, seats, width < NARROW_STAGE)
      : row(servers, (server) => seats(server).map(({ id }) => id), SLOW_LINK_LENGTH, LABEL);
  const { positions: all, scale } = pack([measure(nodes, LABEL)], width, height);
  const positions = new Map([...state.servers.keys()].map((id) => [id, all.get(id)]));
  for (const [id, connections] of state.clients) {
    const places = [...(connections ?? []), ...servers].map((server) => all.get(seat(id, server)));
    positions.set(id, { ...places.find(Boolean), id });
  }
  return { positions, scale };
}

/** Places the servers anticlockwise, with the first and the last on top. Clients are beside their server or, to save
 *  width on a narrow stage, above those two. */
function ring(servers, seats, isNarrow) {
  const step = (2 * Math.PI) / servers.length;
  const radius = (servers.length > 4 ? 172 : 220) / 2 / Math.sin(step / 2);
  return servers.flatMap((id, position) => {
    const angle = (position + 0.5) * step;
    const [x, y] = [-radius * Math.sin(angle), -radius * Math.cos(angle)];
    const side = x > 1 ? 1 : -1;
    const isOnTop = position === 0 || position === servers.length - 1;
    const place = ({ isSlow }, index) => {
      const distance = isSlow ? SLOW_LINK_LENGTH + 40 : LABEL.width + 44;
      if (isNarrow && isOnTop) return { x: x - side * index * LABEL.width, y: y - CLIENT_DISTANCE };
      if (Math.abs(x) < 1) return { x: x - (-1) ** index * distance, y: y + (index >> 1) * SEAT_HEIGHT };
      return { x: x + side * distance, y: y + index * SEAT_HEIGHT };
    };
    return [{ id, x, y }, ...seats(id).map((seat, index) => ({ id: seat.id, isClient: true, ...place(seat, index) }))];
  });
}
