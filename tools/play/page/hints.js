// The hints that lead a newcomer to a first ERR_DEP. Each is derived from the state on the screen, so it stays true.

import { shorten } from "./elements.js";

const EXPLORE = "Cut links, kill servers, or write one key in two partitions and compare the clocks.";

export function hint({ timeline, playback, state, status }) {
  const commands = timeline.entries.slice(0, playback.finished + 1).filter(({ type }) => type === "ok");
  const isRefused = (entry) => entry?.answer === "ERR_DEP" && !entry.version;
  if (isRefused(commands.at(-1))) return "That is ERR_DEP: the server was behind what the client had already seen.";
  if (!state.running.length) return "No server is running. Start one with “+ Server”.";
  const clients = [...state.clients.keys()].filter((id) => state.usable(id).length);
  if (!clients.length) return "No client can reach a server. Start one with “+ Client”.";
  if (commands.some(isRefused) || state.running.length < 2) return EXPLORE;

  const put = commands.findLast(({ f, ids, key }) => f === "put" && state.seen(ids[0], key));
  if (!put) return `Can you make a server answer ERR_DEP? First click client ${clients[0]} and put a value.`;
  const [client] = put.ids;
  const value = `“${shorten(put.value)}”`;
  if (!clients.includes(client)) return `Client ${client} has no running server. Drag it to one.`;
  const stale = state.running.filter((id) => state.held(id, put.key) < put.version);
  if (state.usable(client).every((id) => stale.includes(id))) {
    return `Client ${client} wrote ${value}, but its server does not have it. Click the client and get ${shorten(put.key)}.`;
  }
  const partitions = state.partitions();
  const cutOff = partitions.find((members) => members.every((id) => stale.includes(id)));
  if (cutOff) return `Drag client ${client} to server ${cutOff[0]}, which ${value} cannot reach.`;
  if (stale.length) {
    const advice = status.gossip ? "Watch gossip spread it." : "Stabilize or gossip spreads it.";
    return `${value} is on ${state.running.length - stale.length} of ${state.running.length} servers. ${advice}`;
  }
  return partitions.length > 1
    ? "Put another value. It cannot cross the partition."
    : `Every server has ${value}. Now draw a line across the links to partition the cluster.`;
}
