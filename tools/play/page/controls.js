// The menu of a server or a client, the dialogs that edit and open a script, and the buttons of the toolbar.

import { byId, element } from "./elements.js";
import { ask, Refusal } from "./requests.js";

// -- the menu of a server or a client -----------------------------------------------------------------------

const TOP = 58; // pixels: the room of the sentence above the picture
const [BESIDE_SERVER, BESIDE_CLIENT] = [14, 62]; // pixels: the answer above a client stays in sight

/** Returns the line that connects a client or a server with a server. A client that has died begins anew. */
export function connecting({ clients }, id, server) {
  return `${clients[id] === null ? "joinClient" : "createConnection"} ${id} ${server}`;
}

export class Menu {
  /** *place*: what the picture is in. *run* carries out lines. *focus* gives the keys back to the picture. */
  constructor(place, run, focus) {
    this.place = place;
    this.run = run;
    this.focus = focus;
    this.box = element("div", { id: "menu", role: "dialog", hidden: "" });
    place.append(this.box);
    this.box.addEventListener("keydown", (event) => {
      if (event.key !== "Escape") return;
      event.stopPropagation();
      this.close();
      this.focus(this.id);
    });
  }

  get isOpen() {
    return !this.box.hidden;
  }

  close() {
    this.box.hidden = true;
  }

  /** Opens at a node of the picture, which is at *spot*. *key*: the one whose values are shown. */
  open(id, spot, cluster, key) {
    this.id = id;
    this.spot = spot;
    this.box.hidden = false;
    this.fill(cluster, key);
    this.box.querySelector("[data-first]")?.focus();
  }

  /** Shows what there is to do now. What has been typed stays. */
  refresh(cluster, key) {
    if (!this.isOpen) return;
    if (!(this.id in cluster.servers || this.id in cluster.clients)) this.close();
    else if (this.state !== this.stateOf(cluster)) {
      const typed = [...this.box.querySelectorAll("input")].map(({ value }) => value);
      const active = [...this.box.querySelectorAll("input, button")].indexOf(document.activeElement);
      this.fill(cluster, key);
      typed.forEach((value, index) => {
        const input = this.box.querySelectorAll("input")[index];
        if (input) input.value = value;
      });
      if (active >= 0) [...this.box.querySelectorAll("input, button")][active]?.focus();
    }
  }

  stateOf({ servers, clients }) {
    const running = Object.keys(servers).filter((id) => servers[id]);
    return JSON.stringify([servers[this.id], clients[this.id], running]);
  }

  fill(cluster, key) {
    this.state = this.stateOf(cluster);
    const isServer = this.id in cluster.servers;
    this.box.setAttribute("aria-label", `${isServer ? "server" : "client"} ${this.id}`);
    this.box.replaceChildren(...(isServer ? this.server(cluster) : this.client(cluster, key)));
    const { width, height } = this.place.getBoundingClientRect();
    const { offsetWidth, offsetHeight } = this.box;
    const { x, y, radius } = this.spot;
    const gap = radius + (isServer ? BESIDE_SERVER : BESIDE_CLIENT);
    const left = x + gap + offsetWidth < width ? x + gap : x - gap - offsetWidth;
    this.box.style.left = `${Math.max(8, Math.min(left, width - offsetWidth - 8))}px`;
    this.box.style.top = `${Math.max(TOP, Math.min(y - offsetHeight / 2, height - offsetHeight - 8))}px`;
  }

  button(text, lines, attributes = {}) {
    return element("button", { type: "button", ...attributes, onclick: () => this.run(lines) }, text);
  }

  server(cluster) {
    const { id } = this;
    const { servers } = cluster;
    const links = servers[id];
    if (!links)
      return [
        element("h2", {}, `Server ${id} is killed`),
        this.button("revive it", [`joinServer ${id}`], { "data-first": "" }),
      ];
    const others = Object.keys(servers).filter((other) => other !== id && servers[other]);
    const chips = others.map((other) => this.link(cluster, other, links.includes(Number(other))));
    const cut = links.map((other) => `breakConnection ${id} ${other}`);
    return [
      element("h2", {}, `Server ${id}`),
      this.button("kill it", [`killServer ${id}`], { "data-first": "" }),
      ...(others.length ? [element("p", {}, "linked to"), element("div", { class: "chips" }, ...chips)] : []),
      ...(links.length > 1 ? [this.button("cut all links", cut)] : []),
    ];
  }

  /** What connects this one with a server, or cuts it from there. */
  link(cluster, server, isLinked) {
    const line = isLinked ? `breakConnection ${this.id} ${server}` : connecting(cluster, this.id, server);
    const title = isLinked ? `cut from server ${server}` : `connect to server ${server}`;
    return this.button(server, [line], { "aria-pressed": String(isLinked), "aria-label": `server ${server}`, title });
  }

  client(cluster, key) {
    const { id } = this;
    const { clients, servers } = cluster;
    const connections = clients[id] ?? [];
    const field = (name, value) =>
      element("input", { name, value, autocomplete: "off", autocapitalize: "off", spellcheck: "false" });
    const [name, value] = [field("key", key ?? "colour"), field("value", "")];
    value.setAttribute("data-first", "");
    value.placeholder = "gold";
    const word = () => name.value.trim().split(/\s+/).join("-") || "colour";
    const get = () => this.run([`get ${id} ${word()}`]);
    const put = (event) => {
      event.preventDefault();
      if (!value.value.trim()) return value.focus();
      this.run([`put ${id} ${word()} ${value.value.trim()}`]);
      value.value = "";
      value.focus();
    };
    const chips = Object.keys(servers)
      .filter((server) => servers[server] || connections.includes(Number(server)))
      .map((server) => this.link(cluster, server, connections.includes(Number(server))));
    return [
      element("h2", {}, clients[id] ? `Client ${id}` : `Client ${id} has died`),
      element(
        "form",
        { onsubmit: put },
        element("label", {}, "key", name),
        element("label", {}, "value", value),
        element(
          "div",
          { class: "row" },
          element("button", { type: "submit" }, "put"),
          element("button", { type: "button", onclick: get }, "get"),
        ),
      ),
      element("p", {}, "asks server"),
      element("div", { class: "chips" }, ...chips),
    ];
  }
}

// -- dialogs ------------------------------------------------------------------------------------------------

const button = (text, onclick, more = {}) => element("button", { type: "button", ...more, onclick }, text);

/** Shows a dialog. *parts* is given a function that asks the server for something, and then ends the dialog. */
function show(dialog, title, parts) {
  const refusal = element("p", { class: "refusal", role: "alert" });
  const then = async (path, body) => {
    try {
      await ask(path, body);
      dialog.close();
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      refusal.textContent = error.message;
    }
  };
  dialog.replaceChildren(element("h2", {}, title), ...parts(then), refusal);
  dialog.onclick = (event) => event.target === dialog && dialog.close(); // beside it
  dialog.showModal();
}

/** Has a button open the script as a text. */
export function offerEditing(opener, dialog, text) {
  opener.onclick = () => {
    const field = element("textarea", { "aria-label": "the script", spellcheck: "false" });
    field.value = text();
    show(dialog, "The script", (then) => {
      const write = () => then("write", { text: field.value });
      const buttons = [button("cancel", () => dialog.close()), button("run it", write, { class: "main" })];
      return [field, element("div", { class: "row" }, ...buttons)];
    });
    field.focus();
  };
}

/** Has a button open the list of lessons: name, title and number of exercises of each. */
export function offerOpening(opener, dialog, lessons) {
  const row = (then, name, title, count) => {
    const exercise = (number) => {
      const label = `exercise ${number + 1} of ${title}`;
      return button(`${number + 1}`, () => then("exercise", { name, number }), { "aria-label": label });
    };
    const exercises = Array.from({ length: count }, (_, number) => exercise(number));
    const word = ["", "exercise", "exercises"][Math.min(2, count)];
    return element(
      "li",
      {},
      button(title, () => then("lesson", { name })),
      word,
      ...exercises,
    );
  };
  opener.onclick = () =>
    show(dialog, "Open", (then) => {
      const file = element("input", { type: "file", hidden: "", onchange: () => then("open", file.files[0]) });
      const others = [button("a new script", () => then("new")), button("a file …", () => file.click())];
      return [
        element("ul", {}, ...lessons.map((lesson) => row(then, ...lesson))),
        element(
          "div",
          { class: "row" },
          file,
          ...others,
          button("cancel", () => dialog.close()),
        ),
      ];
    });
}

// -- the toolbar --------------------------------------------------------------------------------------------

const FIRST_CLIENT = 10;

/** Returns an id that nobody has, nor will have by a line that waits to be carried out. */
function free(past, from) {
  const taken = new Set(past.entries.map(({ text }) => Number(text.match(/^\s*join\w+\s+(\d+)/i)?.[1])));
  let id = from;
  while (taken.has(id)) id++;
  return id;
}

/** Has the buttons for a new server, a new client and stabilize carry out their lines. */
export function offerCommands(past, stage, run) {
  byId("add-server").onclick = () => run([`joinServer ${free(past, 0)}`]);
  byId("add-client").onclick = () => {
    const { servers, clients } = stage.now;
    const guests = (id) => Object.values(clients).filter((connections) => connections?.[0] === Number(id)).length;
    const [server] = Object.keys(servers)
      .filter((id) => servers[id])
      .sort((a, b) => guests(a) - guests(b));
    if (server === undefined) return;
    run([`joinClient ${free(past, FIRST_CLIENT)} ${server}`]);
  };
  byId("stabilize").onclick = () => run(["stabilize"]);
}

/** Has a button save the script, which *text* returns. *tell* says something above the picture. */
export function offerSaving(text, tell) {
  byId("save").onclick = () => {
    const link = element("a", {
      href: URL.createObjectURL(new Blob([text()], { type: "text/plain" })),
      download: "script.txt",
    });
    link.click();
    setTimeout(() => URL.revokeObjectURL(link.href), 1000);
    tell("Saved as script.txt. Its first line says how to run it.");
  };
}
