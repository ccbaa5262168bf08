// The commands of gestures and buttons. Each function here is, or returns, a *builder*: a function that takes the state
// in which the commands will run, and the timeline, and returns the commands that are still needed and possible.

const FIRST_CLIENT = 10;

const peersOf = ({ servers, clients }, id) => servers.get(id) ?? clients.get(id) ?? [];

/** Returns an id that no line uses, including the lines that have not run yet. */
function freeId({ entries }, from) {
  const taken = new Set(entries.map(({ text }) => Number(text.match(/^\s*join\w+\s+(\d+)/i)?.[1])));
  let id = from;
  while (taken.has(id)) id++;
  return id;
}

export const addServer = (_, timeline) => [`joinServer ${freeId(timeline, 0)}`];

/** Starts a client at the least used server. */
export function addClient({ running, clients }, timeline) {
  const load = (id) => [...clients.values()].filter((connections) => connections?.[0] === id).length;
  const [server] = running.sort((a, b) => load(a) - load(b));
  return server ? [`joinClient ${freeId(timeline, FIRST_CLIENT)} ${server}`] : [];
}

export const kill = (id) => (state) => (state.servers.get(id) ? [`killServer ${id}`] : []);

export const restart = (id) => (state) => (state.servers.get(id) ? [] : [`joinServer ${id}`]);

/** Cuts the links of some [node, server] pairs. */
export const cut = (pairs) => (state) =>
  pairs
    .filter(([id, server]) => peersOf(state, id).includes(server))
    .map((pair) => `breakConnection ${pair.join(" ")}`);

/** Links some [node, server] pairs. A dead client has to join again. */
export const link = (pairs) => (state) =>
  pairs.flatMap(([id, server]) => {
    const isPossible = state.servers.get(server) && (state.servers.get(id) || state.clients.has(id));
    if (!isPossible || peersOf(state, id).includes(server)) return [];
    return `${state.clients.get(id) === null ? "joinClient" : "createConnection"} ${id} ${server}`;
  });

/** Cuts all links of a node, except any to the server `kept`. */
export const isolate = (id, kept) => (state) =>
  peersOf(state, id).flatMap((server) => (server === kept ? [] : `breakConnection ${id} ${server}`));

/** Makes a server pull once from a neighbour. */
export const gossip = (from, to) => (state) => (state.servers.get(from)?.includes(to) ? [`gossip ${from} ${to}`] : []);

/** Makes a server the only one of a client. */
export const moveClient = (client, server) => (state) =>
  state.servers.get(server) ? [...link([[client, server]])(state), ...isolate(client, server)(state)] : [];
