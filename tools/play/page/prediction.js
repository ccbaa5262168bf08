// Predicts the nodes and links after lines that have yet to run, so that a gesture need not wait for a slow command.

import { compareIds } from "./state.js";

const COMMAND = /^(\w+Server \d{1,18}|(joinClient|\w+Connection) \d{1,18} \d{1,18})$/;

/** Returns the state after some entries, but for its stores and clocks. As in the master, an error changes nothing. */
export function predict(state, entries) {
  const [servers, clients] = [new Map(state.servers), new Map(state.clients)];
  const running = () => [...servers.keys()].filter((id) => servers.get(id));
  const add = (id, server) => {
    if (servers.has(id)) servers.set(id, [...new Set([...servers.get(id), server])].sort(compareIds));
    else clients.set(id, [...new Set([...(clients.get(id) ?? []), server])]);
  };
  const remove = (id, server) => {
    const nodes = servers.has(id) ? servers : clients;
    const peers = nodes.get(id)?.filter((peer) => peer !== server);
    if (peers) nodes.set(id, peers);
  };
  for (const { plain } of entries) {
    const [name, one, other] = COMMAND.test(plain) ? plain.split(" ") : [];
    if (name === "joinServer" && !servers.get(one) && !clients.has(one)) {
      const peers = running().sort(compareIds);
      for (const peer of peers) add(peer, one);
      servers.set(one, peers);
    } else if (name === "killServer" && servers.get(one)) {
      for (const peer of servers.get(one)) remove(peer, one);
      servers.set(one, null);
    } else if (name === "joinClient" && !servers.has(one) && servers.get(other)) {
      add(one, other);
    } else if (name === "createConnection" && one !== other) {
      if (servers.get(other) && (servers.get(one) || clients.get(one))) add(one, other);
      if (servers.get(one) && (servers.get(other) || clients.get(other))) add(other, one);
    } else if (name === "breakConnection") {
      remove(one, other);
      remove(other, one);
    }
  }
  return state.withStatus({ servers: Object.fromEntries(servers), clients: Object.fromEntries(clients) });
}
