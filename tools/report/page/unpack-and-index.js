// The story of a run: how it is unpacked, and what is looked up in it often. Nothing here draws.
//
// tools/report/builder.py has told it; tools/report/html_page.py has packed it, where the format stands.

// -- unpacking ----------------------------------------------------------------------------------------------

const EMPTY = Object.freeze([]);

const COLUMNS = {
  numbers: (values) => summed(values),
  times: (values) => summed(values).map((value) => value / 10),
  texts: (values) => values,
  names: (names, numbers) => numbers.map((number) => names[number]),
  flags: (values) => values.map(Boolean),
  lists: (sizes, values) => {
    const numbers = summed(values);
    let end = 0;
    return sizes.map((size) => {
      if (!size) return EMPTY;
      end += size;
      return numbers.slice(end - size, end);
    });
  },
};

/** Returns the story that a text stands for. Its records have their lists again: an operation has *asked* and *why*. */
export async function unpack(text) {
  const stream = new Blob([decoded(text)]).stream().pipeThrough(new DecompressionStream("deflate"));
  const story = JSON.parse(await new Response(stream).text());
  for (const [name, table] of Object.entries(story.tables)) story[name] = records(table);
  delete story.tables;
  gather(story.asked, story.operations, "asked");
  gather(story.reasons, story.operations, "why", ({ text: reason }) => reason);
  gather(story.arrivals, story.writes, "arrivals");
  return story;
}

function decoded(text) {
  if (Uint8Array.fromBase64) return Uint8Array.fromBase64(text);
  const letters = atob(text.trim());
  const bytes = new Uint8Array(letters.length);
  for (let index = 0; index < letters.length; index++) bytes[index] = letters.charCodeAt(index);
  return bytes;
}

function summed(differences) {
  let sum = 0;
  return differences.map((difference) => {
    if (difference === null) return null;
    sum += difference;
    return sum;
  });
}

function records(table) {
  const columns = Object.entries(table).map(([name, [kind, ...data]]) => [name, COLUMNS[kind](...data)]);
  const rows = new Array(columns[0][1].length);
  for (let row = 0; row < rows.length; row++) {
    const record = {};
    for (const [name, values] of columns) record[name] = values[row];
    rows[row] = record;
  }
  return rows;
}

/** Give each owner the list of what belongs to it. */
function gather(owned, owners, name, get = (one) => one) {
  for (const owner of owners) owner[name] = [];
  for (const one of owned) owners[one.owner][name].push(get(one));
}

// -- the run ------------------------------------------------------------------------------------------------

/** What can be shown: its name, whether it is shown at first, and its explanation. */
export const KINDS = {
  operations: ["puts and gets", true, "what clients ask and servers answer"],
  exchanges: ["exchanges", true, "messages that bring writes from one server to another"],
  links: ["links", true, "servers are linked, or cut from each other"],
  empty: ["empty exchanges", false, "messages between servers that bring nothing new"],
  calls: ["other calls", false, "calls from the master to servers and clients, and their answers"],
};

const ERRORS = ["refused", "uncertain", "unusable", "undone", "lost"];
const OWN_LOOK = ["command", "error", "warning", "learnt", "started", "killed"];

export class Run {
  constructor(story) {
    Object.assign(this, story);
    this.kindOf = this.processes.map((name) => name.split(" ")[0]);
    this.servers = d3.range(this.processes.length).filter((process) => this.kindOf[process] === "server");
    this.byProcess = this.processes.map(() => []);
    this.events.forEach((event, number) => {
      event.number = number;
      this.byProcess[event.process].push(number);
    });
    this.keys = [...new Set([...this.operations, ...this.writes].map(({ key }) => key))].sort();
    // The events at which a get ended in ERR_DEP.
    this.missed = this.operations
      .filter(({ outcome, event }) => outcome === "ERR_DEP" && event !== null)
      .map(({ event }) => event)
      .sort(d3.ascending);
    this.pairExchanges();
    this.stores = { position: 0, last: -1, held: new Map() };
    this.lines.forEach((line, number) => {
      line.number = number;
    });
    this.ran = this.lines.filter(({ text }) => !text.startsWith("#"));
  }

  /** If an exchange has moved anything, both of its messages are shown. */
  pairExchanges() {
    const asked = new Map();
    this.messages.forEach((message, number) => {
      message.number = number;
      message.moves = false;
      if (message.name !== "pull") return;
      message.moves = message.writes.length > 0;
      const [from, to] = this.endsOf(message);
      if (!message.answer) asked.set(`${from} ${to}`, message);
      else if (message.moves && asked.has(`${to} ${from}`)) asked.get(`${to} ${from}`).moves = true;
    });
  }

  /** Returns the processes that a message goes from and to. */
  endsOf({ sent, received }) {
    return [this.events[sent].process, this.events[received].process];
  }

  /** Returns which of KINDS a message is. */
  kindOfMessage(message) {
    if (message.name === "execute" || message.name === "execute_batch") return "operations";
    if (message.name === "pull") return message.moves ? "exchanges" : "empty";
    return "calls";
  }

  /** Returns which of KINDS a lost message is: that of those that arrive, though none moved anything. */
  kindOfLoss({ name }) {
    return name === "pull" ? "exchanges" : this.kindOfMessage({ name });
  }

  /** Returns the whole vector clock of an event, as pairs of the number of a process and its count. */
  clockAt(number) {
    const clock = new Map();
    for (const earlier of this.byProcess[this.events[number].process]) {
      if (earlier > number) break;
      const changed = this.events[earlier].clock;
      for (let index = 0; index < changed.length; index += 2) clock.set(changed[index], changed[index + 1]);
    }
    return [...clock].sort(([one], [other]) => one - other);
  }

  /** Returns the keys that an event or a message is about, if any. */
  keysOf({ operation, operations, writes }) {
    const about = operation === null || operation === undefined ? (operations ?? []) : [operation];
    return [...about.map((one) => this.operations[one].key), ...(writes ?? []).map((one) => this.writes[one].key)];
  }

  /** Returns what all servers hold once this event has happened: server -> key -> write. */
  storesAt(number) {
    const stores = this.stores;
    if (number < stores.last || stores.last < 0) {
      stores.position = 0;
      stores.held = new Map(this.servers.map((server) => [server, new Map()]));
    }
    stores.last = number;
    for (; stores.position < this.changes.length && this.changes[stores.position][0] <= number; stores.position++) {
      const [, server, key, write] = this.changes[stores.position];
      if (write === null) stores.held.get(server).delete(key);
      else stores.held.get(server).set(key, write);
    }
    return stores.held;
  }

  /** Returns the servers that run once this event has happened. */
  runningAt(number) {
    return new Set(
      this.uptimes
        .filter(({ began, ended }) => began <= number && (ended === null || ended > number))
        .map(({ process }) => process),
    );
  }

  /** Returns the class of the mark of an event, which decides how it looks. */
  lookOf(event) {
    const { kind, operation, number } = event;
    if (kind === "operated" || kind === "executed") {
      const { put, outcome, asked } = this.operations[operation] ?? { put: event.writes.length > 0, asked: [] };
      const answer = kind === "operated" ? outcome : asked.find((one) => one.event === number)?.answer;
      if (answer === "ERR_DEP") return "dependency";
      if (answer === "ERR_KEY") return "missing";
      if (ERRORS.includes(outcome) && kind === "operated") return "error";
      return put ? "put" : "get";
    }
    return OWN_LOOK.includes(kind) ? kind : "other";
  }

  /** Returns the last line of the script that had begun when an event happened, or the line that the event is about. */
  lineAt(number) {
    const { operation } = this.events[number];
    const command = operation === null ? null : this.operations[operation].command;
    const upTo = command ?? number;
    const index = d3.bisector(({ event }) => event).right(this.ran, upTo) - 1;
    return this.ran[index] ?? null;
  }

  /** Returns the event that shows best what came of a line: the answer of its operation, or else the command. */
  eventOf(line) {
    const { operation } = this.events[line.event];
    return (operation === null ? null : this.operations[operation].event) ?? line.event;
  }
}
