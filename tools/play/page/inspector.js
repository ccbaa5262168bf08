// The controls of the selected server or client, docked at the top of the panel. Its values and clocks are those of the
// picture, but its links and buttons are those of the cluster on which the buttons act.

import { isFocusChosen, moveFocus } from "../../report/page/focus.js";
import { swatch } from "./colours.js";
import { cut, gossip, isolate, kill, link, restart } from "./commands.js";
import { bringToTop, button, byId, element, nameServers, shorten, update } from "./elements.js";
import { interceptLines } from "./paste.js";
import { showFailure } from "./sender.js";
import { DONE, WAITING } from "./timeline.js";
import { viewState } from "./view-state.js";

const DEFAULT_KEY = "colour";
const SUGGESTED_VALUES = ["gold", "skyblue", "tomato", "lightgreen", "orchid", "orange"];

/** Returns whether a key enters or pastes text. AltGr, and Option on a Mac, make characters such as @. */
function isTyping(event) {
  const { key, altKey, ctrlKey, metaKey } = event;
  if (!/^\S$/u.test(key)) return false;
  if (event.getModifierState("AltGraph")) return true;
  return ctrlKey || metaKey ? key.toLowerCase() === "v" : !(altKey && /\w/.test(key));
}

function field(name) {
  const input = element("input", {
    name,
    required: "",
    autocomplete: "off",
    autocapitalize: "off",
    spellcheck: "false",
  });
  interceptLines(input, () => {
    const message = `a ${name} must be one line, but this text has several`;
    showFailure(message);
    input.setCustomValidity(message); // or the Enter after a paste would use the old text
    input.reportValidity();
  });
  input.onblur = () => input.setCustomValidity("");
  input.oninput = () => {
    input.setCustomValidity("");
    viewState.drafts[name] = input.value;
  };
  return input;
}

export class Inspector {
  box = byId("inspector");
  title = element("span");
  details = element("div");
  key = field("key");
  value = field("value");
  awaitingRender = []; // functions to call at the next redraw

  /** `run` is that of sender.js. `onClose` is called when the user dismisses the inspector. */
  constructor(run, onClose) {
    this.run = run;
    Object.assign(this.key, { pattern: "\\s*\\S+\\s*", title: "A key is one word" });
    this.key.addEventListener("keydown", (event) => event.key === "Enter" && !event.isComposing && this.get(event));
    this.form = element(
      "form",
      { onsubmit: (event) => this.put(event) },
      element("label", {}, "Key", this.key),
      button("Get", (event) => this.get(event)),
      element("label", {}, "Value", this.value),
      element("button", { type: "submit", class: "main" }, "Put"),
    );
    const close = button("×", onClose, { "aria-label": "Close" });
    this.box.append(element("h2", {}, this.title, close), this.form, this.details);
    this.box.addEventListener("keydown", (event) => {
      const isForValue = event.target === this.box && !this.form.hidden;
      if (isForValue && event.key === "Enter") this.form.requestSubmit();
      else if (isForValue && isTyping(event)) this.focusValue(); // which then gets the key
      if (event.key !== "Escape" || this.box.hidden) return;
      event.stopPropagation();
      onClose();
    });
  }

  get id() {
    return viewState.node;
  }

  /** Shows the controls of a node and moves the focus there. With null, hides them. */
  select(id, view) {
    viewState.node = id;
    this.render(view);
    if (this.id === null) return;
    bringToTop(this.box);
    this.fillFields(view);
    if (this.form.hidden) moveFocus(isFocusChosen() ? this.details.querySelector("button") : this.box);
    else this.offerValue();
  }

  /** Fills in what the user has typed, or else the key on the screen and a suggested value. */
  fillFields(view) {
    this.key.value = viewState.drafts.key || (view.key ?? DEFAULT_KEY);
    this.fillValue(view);
  }

  fillValue({ timeline }, previous) {
    const used = new Set([previous, ...timeline.entries.map(({ value }) => value)]);
    const unused = SUGGESTED_VALUES.find((value) => !used.has(value)) ?? `v${timeline.entries.length}`;
    this.value.value = viewState.drafts.value || unused;
    this.value.setCustomValidity("");
  }

  /** Moves the focus so that Enter puts the value. After a click in a lesson, the field gets the focus only when the
   *  user types, because it would take the presenter's keys. */
  offerValue() {
    if (this.view.step && !isFocusChosen()) moveFocus(this.box);
    else this.focusValue();
  }

  /** Focuses the value, so that typing replaces a suggestion but continues the user's own text. */
  focusValue() {
    const { length } = this.value.value;
    moveFocus(this.value);
    this.value.setSelectionRange(viewState.drafts.value ? length : 0, length);
  }

  get(event) {
    event.preventDefault();
    if (this.key.reportValidity()) this.submit(`get ${this.id} ${this.key.value.trim()}`);
  }

  put(event) {
    event.preventDefault();
    const value = this.value.value.trim();
    this.submit(`put ${this.id} ${this.key.value.trim()} ${value}`, viewState.drafts.value);
    viewState.drafts.value = ""; // at once, because the user may already be typing the next value
    this.fillValue(this.view, value);
    this.offerValue();
  }

  /** Runs a command. If it fails, the typed `value` returns, unless the user has typed another. */
  async submit(line, value) {
    const { drafts } = viewState;
    const { key } = drafts;
    if ((await this.run([line])) && (await this.succeeds(line))) {
      if (drafts.key === key) drafts.key = "";
    } else if (value && !drafts.value) {
      this.value.value = drafts.value = value;
    }
  }

  /** Waits until the latest line with this text has run, and returns whether it has succeeded. */
  async succeeds(line) {
    while (true) {
      const entry = this.view.timeline.entries.findLast(({ text, state }) => text === line && state !== WAITING);
      if (!entry || entry.state === DONE) return entry?.type === "ok";
      await new Promise((resolve) => this.awaitingRender.push(resolve));
    }
  }

  render(view) {
    this.view = view;
    for (const resolve of this.awaitingRender.splice(0)) resolve();
    const { servers, clients } = view.playback.target;
    const isServer = servers.has(this.id);
    const peers = (isServer ? servers : clients).get(this.id);
    if (peers === undefined) viewState.node = null;
    this.box.hidden = this.id === null;
    if (this.box.hidden) return;
    this.form.hidden = isServer;
    update(this.title, `${isServer ? "Server" : "Client"} ${this.id}${peers ? "" : " is not running"}`);
    const buttons = () => [...this.details.querySelectorAll("button")];
    const focused = buttons().indexOf(document.activeElement);
    update(this.details, isServer ? this.server(peers) : this.client(peers ?? []));
    if (focused >= 0) moveFocus(buttons()[focused] ?? buttons()[0]);
  }

  server(links) {
    const { id } = this;
    const { state, key, playback } = this.view;
    if (!links) return this.action("Restart", restart(id));
    const others = playback.target.running.filter((other) => other !== id);
    const actions = [this.action("Kill", kill(id)), links.length > 0 && this.action("Cut all links", isolate(id))];
    return [
      element("div", { class: "row" }, actions),
      this.clocks("Holds", state.held(id, key)),
      this.view.showsSiblings &&
        state
          .siblings(id, key)
          .slice(1)
          .map((version) => this.sibling(version)),
      element("p", {}, links.length ? `Linked to ${nameServers(links)}.` : "Isolated: it has no links."),
      this.linkButtons(others, links),
      links.length > 0 && [element("p", {}, "Gossip once over a link:"), this.gossipButtons(links)],
    ];
  }

  client(connections) {
    const { state, key } = this.view;
    const { target } = this.view.playback;
    const servers = [...target.servers.keys()].filter((id) => target.servers.get(id) || connections.includes(id));
    const seen = state.seen(this.id, key);
    return [
      state.clients.get(this.id) && this.clocks(`Last ${seen?.verb}`, seen?.version),
      element("p", {}, connections.length ? `Asks server ${connections.join(", then ")}.` : "Not connected."),
      this.linkButtons(servers, connections),
    ];
  }

  /** Returns the node's own clock, and the clock of the write that it has for the selected key. */
  clocks(verb, version) {
    const { state, timeline, format, showsClocks } = this.view;
    if (!showsClocks) return null;
    const write = timeline.write(version);
    const stamp = [`${verb} ${shorten(write.key)}: `, swatch(write), " ", format.element(write.clock)];
    return [element("p", {}, "Its clock: ", format.element(state.clock(this.id))), version && element("p", {}, stamp)];
  }

  sibling(version) {
    const { timeline, format, showsClocks } = this.view;
    const write = timeline.write(version);
    return element("p", {}, "Also keeps the sibling ", swatch(write), " ", showsClocks && format.element(write.clock));
  }

  linkButtons(servers, linked) {
    const toggle = (server) =>
      linked.includes(server)
        ? this.action(`Cut ${server}`, cut([[this.id, server]]), "outlined")
        : this.action(`Link ${server}`, link([[this.id, server]]));
    return element("div", { class: "chips" }, servers.map(toggle));
  }

  gossipButtons(links) {
    const carry = (from, to) => this.action(`${from} → ${to}`, gossip(from, to));
    const pairs = links.map((other) => [carry(this.id, other), carry(other, this.id)]);
    return element("div", { class: "chips" }, pairs);
  }

  action(label, builder, kind = null) {
    return button(label, () => this.run(builder), {
      title: builder(this.view.playback.target).join("\n"),
      class: kind,
    });
  }
}
