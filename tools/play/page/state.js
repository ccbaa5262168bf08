// The state of the cluster at one moment. States are immutable and share their unchanged parts.
// Ids are strings. Versions, replicas, clocks and changes are defined in ../entries.py.

import { regroup } from "./groups.js";

export const compareIds = (a, b) => a.length - b.length || a.localeCompare(b);

const WRITTEN = { verb: "wrote", guarantee: "Read Your Writes" };
const READ = { verb: "read", guarantee: "Monotonic Reads" };

const linkName = (ends) => [...ends].sort(compareIds).join(" ");

function mergeNodes(nodes, changed) {
  const entries = Object.entries(changed).map(([id, peers]) => [id, peers?.map(String) ?? null]);
  return new Map([...nodes, ...entries].sort(([a], [b]) => compareIds(a, b)));
}

export class ClusterState {
  servers = new Map(); // id → its neighbours, or null if it is dead
  clients = new Map(); // id → its servers in order, or null if it is dead
  groups = []; // the servers that are drawn together
  shapes = new Map(); // link name → delay, jitter and loss
  stores = new Map(); // server → key → its siblings: versions, the winner first
  sessions = new Map(); // client → key → {version, verb, guarantee}
  clocks = new Map(); // id → the node's own vector clock
  writers = new Set(); // the replicas that have accepted a write
  logs = new Map(); // server → the last write that it logged, as {version, previous, count}
  timers = new Map(); // server → when its gossip timer runs out, or last did
  time = 0; // when a timer was last restarted

  copy(fields = {}) {
    return Object.assign(new ClusterState(), this, fields);
  }

  /** Returns the state after a change, except for the stores and the nodes' clocks and timers, which change hop by hop.
   *  `written` is the version that the change's own line would write. */
  withStatus({ servers, clients, shapes, seen, clocks }, written) {
    const next = this.copy({ sessions: new Map(this.sessions) });
    if (servers) {
      next.servers = mergeNodes(this.servers, servers);
      next.groups = regroup(this, next);
    }
    if (clients) next.clients = mergeNodes(this.clients, clients);
    if (shapes) {
      const entries = Object.entries(shapes).map(([ends, shape]) => [linkName(ends.split(" ")), shape]);
      next.shapes = new Map([...this.shapes, ...entries]);
    }
    if (clocks) next.writers = new Set([...this.writers, ...Object.values(clocks).flatMap(Object.keys)]);
    for (const [id, versions] of Object.entries(seen ?? {})) {
      const newer = Object.entries(versions)
        .filter(([key, { version }]) => version !== this.seen(id, key)?.version)
        .map(([key, { version }]) => [key, { version, ...(version === written ? WRITTEN : READ) }]);
      next.sessions.set(id, new Map([...(this.sessions.get(id) ?? []), ...newer]));
    }
    for (const [id, connections] of next.clients) if (!connections) next.sessions.delete(id);
    return next;
  }

  /** Returns the state in which a server holds some [key, siblings] pairs. `isWhole` empties its store first. */
  withSiblings(server, pairs, isWhole = false) {
    const store = new Map([...((!isWhole && this.stores.get(server)) || []), ...pairs]);
    return this.copy({ stores: new Map(this.stores).set(server, store) });
  }

  /** Returns the state after a server has appended some versions to its log. */
  withLogged(server, versions) {
    const last = versions.reduce(
      (previous, version) => ({ version, previous, count: (previous?.count ?? 0) + 1 }),
      this.logs.get(server),
    );
    return this.copy({ logs: new Map(this.logs).set(server, last) });
  }

  /** Returns the last `limit` versions that a server has logged, oldest first. */
  log(server, limit) {
    const versions = [];
    for (let last = this.logs.get(server); last && versions.length < limit; last = last.previous) {
      versions.unshift(last.version);
    }
    return versions;
  }

  /** Returns the state with new clocks for some nodes, given as {id: clock}. */
  withClocks(clocks) {
    return this.copy({ clocks: new Map([...this.clocks, ...Object.entries(clocks)]) });
  }

  /** Returns the state after some gossip timers, given as {server: due}, were restarted at this time. */
  withTimers({ timers, time }) {
    return timers ? this.copy({ timers: new Map([...this.timers, ...Object.entries(timers)]), time }) : this;
  }

  clock(id) {
    return this.clocks.get(id) ?? {};
  }

  get running() {
    return [...this.servers.keys()].filter((id) => this.servers.get(id));
  }

  /** Returns the versions that a server holds, the winner first. */
  siblings(server, key) {
    return this.stores.get(server)?.get(key) ?? [];
  }

  haveSameStore(one, other) {
    const keys = [one, other].flatMap((id) => [...(this.stores.get(id)?.keys() ?? [])]);
    return keys.every((key) => this.siblings(one, key).join() === this.siblings(other, key).join());
  }

  /** Returns the version that a server shows, or 0. */
  held(server, key) {
    return this.siblings(server, key)[0] ?? 0;
  }

  /** Returns the newest version that a client has written or read, if any, as {version, verb, guarantee}. */
  seen(client, key) {
    return this.sessions.get(client)?.get(key);
  }

  /** Returns a client's running servers, in the order in which it asks them. */
  usable(client) {
    return (this.clients.get(client) ?? []).filter((id) => this.servers.get(id));
  }

  /** Returns the {delay, jitter, loss} of a link as texts, or null for an ordinary link. */
  shape(...ends) {
    const text = this.shapes.get(linkName(ends)) ?? "0ms";
    if (text === "0ms") return null;
    const words = text.split(" ");
    const loss = text.endsWith("%") ? words.pop() : undefined;
    const [delay, jitter] = words;
    return { delay, jitter, loss };
  }

  /** Returns the pairs of servers that have a slow link. */
  slowLinks() {
    const pairs = [...this.shapes.keys()].map((name) => name.split(" "));
    return pairs.filter(([one, other]) => this.shape(one, other) && this.servers.get(one)?.includes(other));
  }

  /** Returns the delay of a link in milliseconds. */
  delay(...ends) {
    const { delay = "0ms" } = this.shape(...ends) ?? {};
    return Number.parseFloat(delay) * { us: 0.001, ms: 1, s: 1000 }[delay.match(/[a-z]+$/)];
  }

  /** Returns the lists of running servers that can reach each other. */
  partitions() {
    const unvisited = new Set(this.running);
    const partitions = [];
    for (const first of unvisited) {
      const members = [first];
      unvisited.delete(first);
      for (const id of members) members.push(...this.servers.get(id).filter((other) => unvisited.delete(other)));
      partitions.push(members.sort(compareIds));
    }
    return partitions;
  }
}
