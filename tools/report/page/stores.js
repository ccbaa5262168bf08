// The table of every server's store at the current event.

import { areConcurrent } from "./clocks.js";
import { count, element, paragraph, shorten } from "./elements.js";
import { moveFocus } from "./focus.js";
import { abridged } from "./omissions.js";
import { saveViewState } from "./permalink.js";

const MAX_KEYS = 100; // in the table
const MAX_LOSERS = 3; // siblings listed below a winner
const FEW_KEYS = 3; // with more keys, only those of the selected event are shown until the table is expanded

export class Stores {
  constructor(run, layout, container, select) {
    this.run = run;
    this.layout = layout; // it has the filters
    this.container = container;
    this.select = select;
    this.about = new Set(); // the writes that the selected event concerns
    this.askedKey = undefined; // the key of its put or get
    this.isOpen = false; // whether all keys are shown
  }

  /** Shows all stores as they were after an event. */
  show(number) {
    const { run, layout } = this;
    const stores = run.storesAt(number);
    const running = run.runningAt(number);
    const servers = run.servers.filter((server) => !layout.hidden.has(server));
    const all = [...new Set([...stores.values()].flatMap((store) => [...store.keys()]))]
      .filter((key) => !layout.key || key === layout.key || key === this.askedKey)
      .sort();
    if (!all.length) {
      const missing = layout.key && `No store has ${this.askedKey ?? layout.key}.`;
      this.container.replaceChildren(paragraph(missing || "The stores are empty."));
      return;
    }
    const heads = servers.map((server) => {
      const down = running.has(server) ? "" : " (down)";
      return element("th", { scope: "col", class: down ? "dead" : null }, `${run.processes[server]}${down}`);
    });
    // The selected event's keys come first, so that they are visible in a long table.
    const about = new Set([...this.about].map((write) => run.writes[write].key)).add(this.askedKey);
    const first = all.filter((key) => about.has(key));
    const others = all.filter((key) => !about.has(key));
    const isFolded = all.length > FEW_KEYS && !this.isOpen;
    const shown = isFolded ? (first.length ? first : others.slice(0, FEW_KEYS)) : [...first, ...others];
    const row = (key) => {
      const held = servers.map((server) => stores.get(server).get(key));
      const known = [...stores.values()].map((store) => store.get(key)).filter((write) => write !== undefined);
      const newest = d3.greatest(known, (write) => run.writes[write].rank);
      const cells = servers.map((server, index) =>
        this.cell(held[index], run.siblingsAt(server, key, number).slice(1), newest, server, running.has(server)),
      );
      return element("tr", {}, element("th", { scope: "row", title: key }, key), cells);
    };
    const mark = (text) => paragraph(`${text}; filter by key to see them`);
    const rows = abridged(shown, MAX_KEYS, { show: row, mark, noun: "key" });
    const toggle = () => {
      this.isOpen = !this.isOpen;
      this.show(number);
      saveViewState();
      moveFocus(this.container.querySelector(".fold"));
    };
    const left = isFolded ? `${count(all.length - shown.length, "other key")}` : "fewer keys";
    const more = [
      all.length > FEW_KEYS && (shown.length < all.length || this.isOpen)
        ? element("button", { class: "link fold", "aria-expanded": String(!isFolded), onclick: toggle }, left)
        : null,
      ...rows.splice(MAX_KEYS), // the mark goes below the table
    ].filter(Boolean);
    const head = element("thead", {}, element("tr", {}, element("th", { scope: "col" }, "key"), heads));
    this.container.replaceChildren(
      element("table", { style: `--columns: ${servers.length + 1}` }, head, element("tbody", {}, rows)),
      ...more,
    );
  }

  /** Returns how a write relates to the winning write of its key: "older", "concurrent", or "" if it is that write. */
  relation(write, newest) {
    const [held, winner] = [this.run.writes[write], this.run.writes[newest]];
    if (held.timestamp === winner.timestamp) return "";
    return areConcurrent(this.run, held, winner) ? "concurrent" : "older";
  }

  /** Returns the cell of a key at a server: the winning write, and below it the siblings that lose to it. */
  cell(write, losers, newest, server, running) {
    const relation = write === undefined ? "none" : this.relation(write, newest);
    const isAbout = [write, ...losers].some((one) => this.about.has(one));
    const classes = [running ? "" : "dead", relation && "behind", relation, isAbout ? "about" : ""];
    const attributes = { class: classes.join(" ").trim() || null };
    if (write === undefined) return element("td", attributes, "—");
    const entries = abridged(losers, MAX_LOSERS, { show: (loser) => this.entry(loser, server, "sibling") });
    const siblings = entries.map((entry) => element("div", { class: "sibling" }, entry));
    return element("td", attributes, this.entry(write, server, relation), siblings);
  }

  /** Returns a write's value with a remark, as a button that selects its arrival if it arrived in this run. */
  entry(write, server, remark) {
    const { value, arrivals } = this.run.writes[write];
    const origin = arrivals.find((arrival) => arrival.server === server) ?? arrivals[0];
    const text = element("span", { class: "value" }, shorten(value, 40));
    const note = remark && element("span", { class: "relation" }, ` (${remark})`);
    if (!origin) return element("span", { title: value }, text, note);
    return element("button", { class: "cell", title: value, onclick: () => this.select(origin.event) }, text, note);
  }
}
