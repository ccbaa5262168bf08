// The layout of a lesson, in which servers stay in place whatever happens to their links. Two servers form a row, and
// more form a ring, on which neighbours in a chain are adjacent and no partition can enclose another's server.

import { LINK_LENGTH, measure, onCircle, pack, ring, row } from "./cluster-layout.js";
import { compareIds } from "./state.js";

const MAX_SERVERS = 6;
const SPACING = 230; // of up to four servers
const WIDE_SPACING = 320; // of two servers on a wide stage
export const NARROW_STAGE = 480; // pixels
const MAX_STRETCH = 1.5; // of a ring, sideways

/** Reads a whole script, and returns a map from each server to the clients that ever use it, as {id, isSlow}.
 *  Returns null if there are no servers or too many, or if the plan has no place for a node of this state. */
export function planLayout(entries, state) {
  const commands = entries.filter(({ type }) => type !== "error").map(({ plain }) => plain.split(" "));
  const servers = commands.flatMap(([name, id]) => (name === "joinServer" && id) || []);
  const plan = new Map(servers.sort(compareIds).map((id) => [id, []]));
  const seated = new Set();
  for (const [name, one, other] of commands.filter(([name]) => /^(joinClient|(create|shape)Connection)$/.test(name))) {
    const [id, server] = plan.has(one) ? [other, one] : [one, other];
    if (plan.has(id) || !plan.has(server)) continue;
    const clients = plan.get(server);
    if (!clients.some((client) => client.id === id)) clients.push({ id });
    clients.find((client) => client.id === id).isSlow ||= name === "shapeConnection";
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
export function layOutFixed(state, plan, { width, height }, labels, squeeze) {
  const seat = (client, server) => `${client} at ${server}`;
  const seats = (server) => plan.get(server).map(({ id, isSlow }) => ({ id: seat(id, server), isSlow }));
  const servers = [...plan.keys()];
  const angleOf = (turn) => -2 * Math.PI * (turn + 0.5 / servers.length) - Math.PI / 2; // the first and last on top
  const circle = onCircle(servers, servers.length > 4 ? LINK_LENGTH : SPACING, angleOf);
  const [first, last] = [circle[0], circle.at(-1)];
  const stretch = Math.max(
    1,
    Math.min(MAX_STRETCH, (0.75 * width) / height),
    (labels.server.width + 18) / (last.x - first.x),
  );
  const ellipse = circle.map((server) => ({ ...server, x: server.x * stretch }));
  const spacing = Math.max(labels.server.width + 18, width < NARROW_STAGE ? SPACING : WIDE_SPACING);
  const nodes =
    servers.length > 2
      ? ring(ellipse, seats, labels, width < height, squeeze)
      : row(servers, (server) => seats(server).map(({ id }) => id), spacing, labels, squeeze);
  const { positions: all, scale } = pack([measure(nodes, labels)], width, height);
  const positions = new Map([...state.servers.keys()].map((id) => [id, all.get(id)]));
  for (const [id, connections] of state.clients) {
    const places = [...(connections ?? []), ...servers].map((server) => all.get(seat(id, server)));
    positions.set(id, { ...places.find(Boolean), id });
  }
  return { positions, scale };
}
