// The cluster over time: its state after each line of the script, which state is shown, and the way to the next one.
// A state is made of what has changed, and is never changed itself.

export const DONE = 3; // the state of an entry (tools/play/live_cluster.py)

const EMPTY = { servers: {}, clients: {}, stores: {}, seen: {}, shapes: {} };

/** Returns the cluster after a change. *entry*: the line that has made it, or null if it happened by itself. */
export function changed(before, change, entry) {
  const after = { ...before, stores: { ...before.stores }, seen: { ...before.seen } };
  for (const part of ["servers", "clients", "shapes"]) {
    if (change[part]) after[part] = { ...before[part], ...change[part] };
  }
  for (const [server, entries] of Object.entries(change.stores ?? {})) {
    const isWhole = change.whole.includes(Number(server));
    after.stores[server] = isWhole ? entries : { ...before.stores[server], ...entries };
  }
  for (const [client, connections] of Object.entries(change.clients ?? {})) {
    if (connections === null) delete after.seen[client];
  }
  if (entry?.type === "ok" && entry.version) {
    const [client] = entry.ids;
    const seen = after.seen[client] ?? {};
    after.seen[client] = { ...seen, [entry.key]: Math.max(seen[entry.key] ?? 0, entry.version) };
  }
  return after;
}

/** Returns the cluster after one server has told another what it has under some keys. */
function told(before, [source, target, keys]) {
  const [from, to] = [before.stores[source] ?? {}, { ...before.stores[target] }];
  for (const key of keys) to[key] = Math.max(to[key] ?? 0, from[key] ?? 0);
  return { ...before, stores: { ...before.stores, [target]: to } };
}

/** The script with what has come of it, and the cluster after each change. */
export class Past {
  constructor() {
    this.entries = [];
    this.moments = []; // for each line, the cluster after each of its changes
    this.known = null; // key → the values that it has had, once somebody asks
  }

  /** Takes in what the server says; returns the first line that is another one now. */
  take({ count, entries }) {
    this.known = null;
    let first = count;
    for (const [index, entry] of Object.entries(entries)) {
      this.entries[index] = entry;
      first = Math.min(first, Number(index));
    }
    this.entries.length = count;
    this.moments.length = Math.min(this.moments.length, first);
    for (let index = this.moments.length; index < count && this.entries[index].state === DONE; index++) {
      let cluster = this.after(index - 1);
      const entry = this.entries[index];
      const moments = entry.changes.map((change, at) => {
        cluster = changed(cluster, change, at ? null : entry);
        return cluster;
      });
      this.moments.push(moments);
    }
    return first;
  }

  /** The cluster after a line, and what happened by itself until the next one; *change* ends that earlier. */
  after(line, change = -1) {
    return this.moments[line]?.at(change) ?? EMPTY;
  }

  /** How many lines are done. */
  get done() {
    return this.moments.length;
  }

  /** The value of a version, which is named by the line that has put it. */
  value(version) {
    return version ? (this.entries[version - 1]?.value ?? "?") : null;
  }

  /** The values that a key has had, in order. */
  values(key) {
    if (!this.known) {
      const found = new Map();
      for (const entry of this.entries) {
        if (entry.f === "put") found.set(entry.key, (found.get(entry.key) ?? new Set()).add(entry.value));
      }
      this.known = new Map([...found].map(([name, values]) => [name, [...values]]));
    }
    return this.known.get(key) ?? [];
  }

  /** The keys that have been written up to a line, in that order. */
  keys(line) {
    const keys = new Set();
    for (const entry of this.entries.slice(0, line + 1))
      if (entry.key && entry.f !== "shapeConnection") keys.add(entry.key);
    return [...keys];
  }
}

/** Returns the running servers in parts that can reach each other, each in order. */
export function partitions({ servers }) {
  const left = new Set(Object.keys(servers).filter((id) => servers[id]));
  const parts = [];
  for (const first of left) {
    const part = [first];
    left.delete(first);
    for (const id of part) {
      for (const other of servers[id].map(String)) if (left.delete(other)) part.push(other);
    }
    parts.push(part.sort((a, b) => a - b));
  }
  return parts;
}

const GO = 260; // milliseconds from a client to its server, and back
const HOP = 420; // from one server to another
const LIVELY = 3; // with more lines to be shown, what moves isn't

/** Returns what servers have told each other, in rounds: whoever tells has heard it in an earlier one. */
function rounds(hops) {
  const found = [];
  const heard = new Map(); // server → the round in which it last heard something
  for (const hop of hops) {
    const [source, target] = hop;
    const round = Math.max(heard.get(source) ?? 0, (heard.get(target) ?? 1) - 1);
    found[round] = [...(found[round] ?? []), hop];
    heard.set(target, Math.max(heard.get(target) ?? 0, round + 1));
  }
  return found;
}

export class Stage {
  /** *show* draws `cluster`; `line` is the last line whose answer may be seen. */
  constructor(past, sea, show) {
    this.past = past;
    this.sea = sea;
    this.show = show;
    this.cluster = EMPTY;
    this.line = -1;
    this.change = 0;
    this.back = null; // the line that somebody looks back at
    this.kept = 0;
    this.age = 0;
  }

  /** The line whose answer and cluster are shown. */
  get shown() {
    return this.back ?? this.line;
  }

  /** The script has changed. In a new cluster, the lines that it had before are not shown again. */
  take({ age, kept }) {
    if (age !== this.age) {
      this.age = age;
      this.kept = kept;
      this.waits = this.line >= 0;
      this.back = null;
    }
    this.play();
  }

  async play() {
    if (this.playing) return;
    this.playing = true;
    try {
      while (this.step()) await this.step()();
    } finally {
      this.playing = false;
    }
    this.show();
  }

  /** Returns what shows the next change; null if there is none. */
  step() {
    const { past } = this;
    if (this.waits) {
      if (past.done < this.kept) return null;
      return async () => {
        this.waits = false;
        this.jump(this.kept - 1);
      };
    }
    if (this.line >= past.done) return null;
    if (this.change + 1 < (past.moments[this.line]?.length ?? 0)) return () => this.pass(this.line, this.change + 1);
    return this.line + 1 < past.done ? () => this.pass(this.line + 1, 0) : null;
  }

  jump(line) {
    this.line = line;
    this.change = Math.max(0, (this.past.moments[line]?.length ?? 0) - 1);
    this.cluster = this.past.after(line);
    this.show();
  }

  /** Shows how a change comes about, and then what it has led to. */
  async pass(line, change) {
    const { age } = this;
    const entry = this.past.entries[line];
    if (this.back === null && this.past.done - line <= LIVELY) {
      if (change === 0 && entry.type === "ok" && (entry.f === "put" || entry.f === "get")) await this.ask(entry);
      for (const round of rounds(entry.changes[change].told ?? [])) {
        if (age !== this.age || this.back !== null || this.past.done - line > LIVELY) break;
        await Promise.all(round.map((hop) => this.sea.travel(hop[0], hop[1], this.fill(hop), HOP)));
        this.cluster = round.reduce(told, this.cluster);
        this.show();
      }
    }
    if (age !== this.age) return;
    this.line = line;
    this.change = change;
    this.cluster = this.past.after(line, change);
    if (this.past.done - line <= LIVELY || line === this.past.done - 1) this.show();
  }

  async ask(entry) {
    const [client] = entry.ids;
    const server = entry.server ?? this.cluster.clients[client]?.[0];
    const fill = this.colour(entry.version, entry.key);
    await this.sea.travel(client, server, entry.f === "put" ? fill : "var(--paper)", GO);
    if (entry.f === "get") await this.sea.travel(server, client, entry.version ? fill : "var(--dependency)", GO);
  }

  fill([source, , keys]) {
    const key = keys.includes(this.key) ? this.key : keys[0];
    return this.colour(this.cluster.stores[source]?.[key], key);
  }

  /** Looks back at a line, or with null at what is now. */
  look(line) {
    this.back = line === null || line >= this.past.done - 1 ? null : line;
    if (this.back === null) this.jump(this.past.done - 1);
    else this.show();
  }

  /** The cluster that is shown. */
  get now() {
    return this.back === null ? this.cluster : this.past.after(this.back);
  }
}
