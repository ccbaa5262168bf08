// The side panel, which explains the selected event.

import { allClocks, clockSection, stepSection } from "./clocks.js";
import { count, duration, element, joined, listItem, paragraph, shorten } from "./elements.js";
import { abridged } from "./omissions.js";
import { pageLink, saveViewState } from "./permalink.js";
import { siblingSections } from "./siblings.js";
import { describeMessage } from "./tooltip.js";

const MAX_LEARNT = 100;
const MAX_READS = 12;
const MAX_MESSAGES = 10;

export class Details {
  constructor(run, container, select) {
    this.run = run;
    this.container = container;
    this.select = select;
    this.pinned = []; // elements that stay at the top
    this.areClocksOpen = false;
    this.isRawOpen = false;
  }

  /** Returns a link to an event. */
  link(number, text) {
    return pageLink(text, () => this.select(number));
  }

  /** Turns each "line N" in the explanation of an operation into a link, unless it is a line of another script. */
  linked(sentence, { where }) {
    const { run } = this;
    return sentence.split(/(\(?\bline \d+\b(?! of |, typed)[.):,]*)/).map((part, index) => {
      const [before, name, after] = part.split(/(line \d+)/);
      const place = where.replace(/line \d+$/, () => name);
      const line = index % 2 ? run.ran.find(({ event }) => run.events[event].where === place) : undefined;
      if (line === undefined) return part;
      // Browsers may break a line beside a button, so keep the punctuation with it.
      return element("span", { class: "nowrap" }, before, this.link(run.eventOf(line), name), after);
    });
  }

  welcome() {
    const missed = this.run.errDeps;
    const paragraphs = [
      "Each vertical line is a process, and time runs downwards. A solid arrow is a call, a dashed one is a reply, and one that ends in a cross was lost. During a network partition, each partition has its own colour.",
      "Select a script line, a mark in the diagram or a value in the stores, and the other panels follow. The arrow keys step through events, n and p step through lines, and the space bar plays the run.",
      "Select a put to see every server that it reached, or an ERR_DEP to see what the client required and what the server had.",
    ];
    const parts = [element("h2", {}, "What this shows"), ...paragraphs.map((text) => paragraph(text))];
    if (missed.length) {
      const first = this.link(missed[0], "the first one");
      parts.push(paragraph(`${count(missed.length, "get")} ended in ERR_DEP; `, first, "."));
    }
    this.container.replaceChildren(...this.pinned, ...parts);
  }

  /** Shows everything that is known about an event. */
  show(number) {
    const { run } = this;
    const event = run.events[number];
    const operation = event.operation === null ? null : run.operations[event.operation];
    const heading = element("p", { class: "big" }, event.text || event.kind);
    const own = run.lineAt(number);
    const line = run.placeOf(own?.result === number ? run.events[own.event] : event.where ? event : (operation ?? {}));
    const origin = [run.processes[event.process], line].filter(Boolean).join(" · ");
    const parts = [heading, element("p", { class: "place" }, origin)];
    if (event.printed) parts.push(element("pre", { tabindex: 0, "aria-label": "printed" }, event.printed));
    if (operation) {
      if (operation.why.length) {
        const missed = operation.outcome === "ERR_DEP";
        const reasons = operation.why.map((sentence) => paragraph(this.linked(sentence, operation)));
        parts.push(element("h2", {}, "Why"), element("div", { class: missed ? "why dependency" : "why" }, reasons));
      }
      parts.push(this.related(operation, number));
    }
    if (event.kind === "learnt" && event.writes.length > 1) {
      const show = (write) => listItem(this.writeLink(run.writes[write]));
      parts.push(element("ul", {}, abridged(event.writes, MAX_LEARNT, { show, mark: listItem })));
    }
    parts.push(...siblingSections(run, event, (write, text) => this.writeLink(write, text)));
    if (event.step) parts.push(stepSection(run, event.step));
    for (const write of this.writesOf(event)) parts.push(...this.write(write));
    if (run.steps.length) parts.push(this.clocks(number));
    parts.push(this.raw(number, operation));
    this.container.replaceChildren(...this.pinned, ...parts);
    this.container.scrollTop = 0;
  }

  /** Returns the write that an event concerns, as a list that is empty if it concerns several. */
  writesOf(event) {
    if (event.writes.length > 1) return [];
    const of = event.operation === null ? null : this.run.operations[event.operation].write;
    return [...new Set([of, ...event.writes])].filter((write) => write !== null);
  }

  /** Returns links to the other events of an operation. */
  related(operation, here) {
    const { run } = this;
    const related = [[operation.command, "the command"]];
    for (const { event, server } of operation.asked) related.push([event, `at ${run.processes[server]}`]);
    if (operation.event !== null) related.push([operation.event, "the answer"]);
    const seen = operation.seen_by === null ? null : run.operations[operation.seen_by].event;
    if (seen !== null) related.push([seen, "what the session had seen"]);
    const links = related.filter(([event]) => event !== here).map(([event, text]) => this.link(event, text));
    return paragraph(joined(links, " · "));
  }

  writeLink({ key, value, arrivals }, text = `${key} = ${value}`) {
    return arrivals.length ? this.link(arrivals[0].event, text) : text;
  }

  /** Describes a write: its replication path, its readers and its vector clock. */
  write(number) {
    const { run } = this;
    const { key, value, timestamp, arrivals, reads } = run.writes[number];
    // List only the first arrival at each server.
    const firsts = arrivals.filter((one) => arrivals.find(({ server }) => server === one.server) === one);
    const effect = (server, event, won) => {
      const isSibling = run.siblingsAt(server, key, event).some((one) => run.writes[one].timestamp === timestamp);
      if (isSibling) return won ? " (wins a conflict)" : " (loses a conflict, kept as a sibling)";
      return won ? "" : " (already had a later write)";
    };
    const route = firsts.map(({ server, event, source, won }) =>
      listItem(
        this.link(event, run.processes[server]),
        source === null ? ", from the client" : `, from ${run.processes[source]}`,
        effect(server, event, won),
      ),
    );
    return [
      element("h2", {}, `Replication of ${shorten(key, 40)} = ${shorten(value, 60)}`),
      arrivals.length
        ? element("ol", { class: "route" }, route)
        : paragraph("It was recovered from the data of an earlier run."),
      ...(reads.length ? [list([["read by", this.readers(reads)]])] : []),
      clockSection(run, run.writes[number], (write, text) => this.writeLink(write, text)),
    ];
  }

  /** Returns links to some gets. If they are too many, each client's first one comes before the repetitions. */
  readers(reads) {
    const { run } = this;
    const gets = reads.map((one) => run.operations[one]);
    const byClient = d3.group(gets, ({ client }) => client);
    const ordered = gets.length > MAX_READS ? d3.sort(gets, (get) => byClient.get(get.client)[0] !== get) : gets;
    const show = ({ event, client }) => this.link(event, run.processes[client]);
    return joined(abridged(ordered, MAX_READS, { show, noun: "read" }), ", ");
  }

  /** Returns the collapsed section with every process's vector clock. It is filled when it is open. */
  clocks(number) {
    const summary = element("summary", {}, "all vector clocks at this moment");
    const section = element("details", { class: "all-clocks vectors", open: this.areClocksOpen }, summary);
    const fill = () => {
      this.areClocksOpen = section.open;
      saveViewState();
      if (section.open && section.childElementCount === 1) section.append(...allClocks(this.run, number));
    };
    section.addEventListener("toggle", fill);
    fill();
    return section;
  }

  /** Returns the collapsed section with times, the tracing clock and messages. */
  raw(number, operation) {
    const { run } = this;
    const event = run.events[number];
    const facts = [["time", duration(event.time)]];
    if (operation && operation.ended > operation.began)
      facts.push(["took", duration(operation.ended - operation.began)]);
    for (const write of this.writesOf(event)) {
      const { dot, timestamp } = run.writes[write];
      facts.push(["write's dot", `server ${dot}`], ["write's timestamp", String(timestamp)]);
    }
    const tracing = [
      element("h2", {}, "Tracing clock"),
      paragraph("Counts the events of each process that precede this one. The store does not use it."),
      element("p", { class: "tracing" }, formatTracingClock(run, number)),
    ];
    const show = (message) => {
      const lines = describeMessage(run, message);
      return listItem([lines[0], lines.at(-1)].join(", "));
    };
    const messages = abridged(this.messagesOf(event), MAX_MESSAGES, { show, mark: listItem });
    const inside = [list(facts), messages.length ? element("ul", { class: "messages" }, messages) : null, tracing];
    return element(
      "details",
      {
        class: "raw",
        open: this.isRawOpen,
        ontoggle: ({ target }) => {
          this.isRawOpen = target.open;
          saveViewState();
        },
      },
      element("summary", {}, "details: times, messages, tracing clock"),
      inside,
    );
  }

  /** Returns the messages that belong to an event. */
  messagesOf(event) {
    const { run } = this;
    if (event.operation !== null) return run.messages.filter(({ operations }) => operations.includes(event.operation));
    const delivered = event.writes
      .flatMap((write) => run.writes[write].arrivals)
      .filter(({ event: at, message }) => at === event.number && message !== null);
    return [...new Set(delivered.map(({ message }) => run.messages[message]))];
  }
}

/** Formats an event's tracing clock, with no-break spaces inside each entry. */
function formatTracingClock(run, number) {
  return run
    .clockAt(number)
    .map(([process, events]) => `${run.processes[process]}: ${events}`.replaceAll(" ", "\u00a0"))
    .join(", ");
}

function list(facts) {
  return element(
    "dl",
    {},
    facts.map(([name, value]) => [element("dt", {}, name), element("dd", {}, value)]),
  );
}
