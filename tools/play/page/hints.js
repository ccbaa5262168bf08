// The hints that lead a newcomer to a first ERR_DEP. Each is derived from the state on the screen, so it stays true.

import { shorten } from "./elements.js";

const EXPLORE = "Cut links, kill servers, or write one key on both sides of a cut and see which value wins.";

const finishedCommands = ({ timeline, playback }) =>
  timeline.entries.slice(0, playback.finished + 1).filter(({ type }) => type === "ok");

/** Returns whether the script has done nothing but start servers and clients. */
export const isUntouched = (view) => finishedCommands(view).every(({ f }) => f.startsWith("join"));

/** Returns whether an exercise's sample solution has not been shown to its end. */
export const isPlayingSolution = ({ status, timeline, playback }) =>
  status.exercise.is_sample && (timeline.done < status.count || !playback.isAtEnd);

/** Returns whether two servers with a slow link between them have a common neighbour over ordinary links. */
function canBypass(state, ends) {
  const isFast = (id) => ends.every((end) => state.servers.get(end)?.includes(id) && !state.shape(end, id));
  return state.shape(...ends) && state.running.some(isFast);
}

export function hint(view) {
  const { state, status } = view;
  const commands = finishedCommands(view);
  const isRefused = (entry) => entry?.answer === "ERR_DEP" && !entry.version;
  if (isRefused(commands.at(-1))) {
    const { ids, key } = commands.at(-1);
    const { verb, guarantee } = state.seen(ids[0], key) ?? {};
    if (verb)
      return `That is ERR_DEP: the client rejected an answer that was older than what it ${verb} (${guarantee}).`;
  }
  if (!state.running.length) return "No server is running. Start one with “+ Server”.";
  const clients = [...state.clients.keys()].filter((id) => state.usable(id).length);
  if (!clients.length) return "No client can reach a server. Start one with “+ Client”.";
  const { f, ids } = commands.at(-1) ?? {};
  if (f === "shapeConnection" && canBypass(state, ids)) {
    const start = status.gossip ? "Put a value" : "Switch on Gossip, put a value";
    return `The link ${ids.join("–")} is slow. ${start} at one end, and watch for another path to the other.`;
  }
  if (commands.some(isRefused) || state.running.length < 2) return EXPLORE;

  const put = commands.findLast(({ f, ids, key }) => f === "put" && state.seen(ids[0], key));
  if (!put && isUntouched(view))
    return `New here? Take the first lesson, or click client ${clients[0]} and put a value.`;
  if (!put) return `Click client ${clients[0]} and put a value.`;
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
    const advice = status.gossip ? "Watch gossip spread it." : "Press Stabilize to copy it to the others.";
    return `${value} is on ${state.running.length - stale.length} of ${state.running.length} servers. ${advice}`;
  }
  return partitions.length > 1
    ? "Put another value. It cannot cross the cut."
    : `Every ${state.running.length < state.servers.size ? "running " : ""}server has ${value}. Now draw a line across the links to cut the cluster in two.`;
}
