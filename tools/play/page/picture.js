// The picture: islands of servers with their clients, and what hands do to it.

import { arrange, CLIENT, SERVER } from "./cluster-layout.js";
import { colours } from "./stores.js";

const SVG = "http://www.w3.org/2000/svg";
const EASE = 110; // milliseconds in which a way that is left becomes a third of it
const FAR = 6; // pixels from which on a press is a pull
const MOST_GAPS = 12; // missing links within an island that are shown

function made(name, attributes = {}, ...children) {
  const element = document.createElementNS(SVG, name);
  for (const [attribute, value] of Object.entries(attributes)) element.setAttribute(attribute, value);
  element.append(...children);
  return element;
}

const pairs = (ids) => ids.flatMap((one, index) => ids.slice(index + 1).map((other) => [one, other]));

/** Returns delay, jitter and loss of a link; "" if it has none. */
function shapeOf({ shapes }, ends) {
  const shape = shapes[[...ends].sort((a, b) => a - b).join(" ")];
  return shape && shape !== "0ms" ? shape : "";
}

const short = (value) => (value.length > 12 ? `${value.slice(0, 11)}…` : value);

/** Returns colours and labels of servers and clients. *name*: the key that is shown. *entry*: the last command. */
export function looksOf(cluster, past, name, entry) {
  const others = past.values(name);
  const look = (version) => colours(past.value(version), others);
  return {
    server(id) {
      const value = past.value(cluster.stores[id]?.[name]);
      if (!cluster.servers[id]) return { ...look(0), label: "killed", kind: "dead", said: `server ${id}, killed` };
      const label = value === null ? "" : short(value);
      return {
        ...look(cluster.stores[id]?.[name]),
        label,
        said: `server ${id}, ${name ?? "store"}: ${value ?? "nothing"}`,
      };
    },
    client(id) {
      const version = cluster.seen[id]?.[name];
      const answer = entry?.f === "get" && String(entry.ids[0]) === id ? entry.answer : undefined;
      const kind =
        cluster.clients[id] === null ? "dead" : answer === undefined ? "" : entry.version ? "told" : `told ${answer}`;
      const said = `client ${id}, has seen ${past.value(version) ?? "nothing"}${answer === undefined ? "" : `, was told ${answer}`}`;
      const fill = version ? look(version).fill : "var(--unseen)";
      return { fill, ink: "var(--ink)", label: short(answer ?? ""), kind, said };
    },
  };
}

const calm = matchMedia("(prefers-reduced-motion: reduce)");

export class Sea {
  /** *hands*: what is done by hand: cut(pairs), heal(pairs), move(client, server), open(id, place). */
  constructor(place, hands) {
    this.hands = hands;
    this.place = place;
    this.layers = Object.fromEntries(
      ["grounds", "bridges", "links", "visits", "nodes", "moves", "strokes"].map((name) => [
        name,
        made("g", { class: name }),
      ]),
    );
    this.svg = made("svg", { class: "picture" }, ...Object.values(this.layers));
    place.prepend(this.svg);
    this.at = {}; // id → where it is
    this.targets = {}; // id → where it goes
    this.nodes = new Map();
    this.lines = new Map();
    this.scale = 1;
    this.doomed = []; // the links that a stroke is about to cut
    this.room = place.getBoundingClientRect(); // kept, since to ask for it again has the browser lay out the whole page
    new ResizeObserver(([{ contentRect }]) => {
      this.room = contentRect;
      if (this.cluster) this.draw(this.cluster, this.looks);
    }).observe(place);
    this.svg.addEventListener("pointerdown", (event) => this.press(event));
    this.svg.addEventListener("keydown", (event) => this.steer(event));
  }

  // -- what there is ------------------------------------------------------------------------------------------

  /** Shows a cluster. *looks*: server(id) and client(id) return {fill, ink, label, said, kind}. */
  draw(cluster, looks) {
    const { width, height } = this.room;
    const before = this.cluster;
    const isSame = ["servers", "clients", "shapes"].every((part) => before?.[part] === cluster[part]);
    this.cluster = cluster;
    this.looks = looks;
    if (!isSame || this.width !== width || this.height !== height) this.arrange(cluster, width, height);
    this.drawNodes(cluster, looks);
    if (!isSame) this.drawLines(cluster);
    this.move();
  }

  arrange(cluster, width, height) {
    [this.width, this.height] = [width, height];
    const margin = { top: 58, side: 14, bottom: 14 };
    const room = [Math.max(80, width - 2 * margin.side), Math.max(80, height - margin.top - margin.bottom)];
    const { places, islands, scale } = arrange(cluster, ...room, this.targets);
    for (const spot of Object.values(places)) {
      spot.x += margin.side;
      spot.y += margin.top;
    }
    this.targets = places;
    this.scale = scale;
    this.islands = islands.filter((part) => cluster.servers[part[0]]);
    this.svg.setAttribute("viewBox", `0 0 ${width} ${height}`);
    const most = Math.max(0, ...this.islands.map((part) => part.length));
    this.layers.links.style.setProperty("--thin", Math.min(1, 7 / most) ** 1.5); // or a full mesh would be a disc
  }

  drawNodes(cluster, looks) {
    const wanted = [
      ...Object.keys(cluster.servers).map((id) => [id, "server", looks.server(id)]),
      ...Object.keys(cluster.clients).map((id) => [id, "client", looks.client(id)]),
    ];
    for (const [id, node] of this.nodes) {
      if (!(id in this.targets)) {
        node.remove();
        this.nodes.delete(id);
        delete this.at[id];
      }
    }
    for (const [id, kind, look] of wanted) {
      if (!this.nodes.has(id)) {
        const body =
          kind === "server"
            ? made("circle", { r: SERVER })
            : made("rect", { x: -CLIENT, y: -CLIENT, width: 2 * CLIENT, height: 2 * CLIENT, rx: 8 });
        const texts = ["id", "value"].map((name) => made("text", { class: name }));
        const node = made("g", { role: "button", tabindex: -1, "data-id": id }, made("g", {}, body, ...texts));
        this.layers.nodes.append(node);
        this.nodes.set(id, node);
        this.at[id] = { ...this.targets[id] };
      }
      const node = this.nodes.get(id);
      const isAbove = this.targets[id].isAbove && kind === "client";
      const isLabelled = this.scale > 0.5 || Boolean(look.kind);
      const signature = JSON.stringify([look, isAbove, isLabelled]);
      if (node.signature === signature) continue;
      node.signature = signature;
      const [body, name, value] = node.firstChild.children;
      node.setAttribute("class", `${kind} ${look.kind ?? ""}`);
      node.setAttribute("aria-label", look.said);
      body.style.setProperty("--fill", look.fill);
      name.style.setProperty("--on", look.ink);
      name.textContent = id;
      value.textContent = look.label;
      value.setAttribute("y", isAbove ? -CLIENT - 11 : (kind === "server" ? SERVER : CLIENT) + 19);
      value.setAttribute("visibility", isLabelled ? "visible" : "hidden");
    }
    if (!this.svg.querySelector('[tabindex="0"]')) this.layers.nodes.firstChild?.setAttribute("tabindex", 0);
  }

  drawLines(cluster) {
    this.isNew = true;
    const wanted = new Map(); // name → [layer, class, ids, title, deed]
    for (const part of this.islands) {
      const all = pairs(part);
      const isLinked = ([one, other]) => cluster.servers[one].includes(Number(other));
      const gaps = all.filter((pair) => !isLinked(pair));
      for (const pair of all.filter(isLinked)) {
        const shape = shapeOf(cluster, pair);
        wanted.set(`link ${pair}`, [
          "links",
          shape ? "link slow" : "link",
          pair,
          `cut ${pair.join(" from ")}${shape ? ` (${shape})` : ""}`,
        ]);
      }
      if (gaps.length <= MOST_GAPS) {
        for (const pair of gaps)
          wanted.set(`gap ${pair}`, ["bridges", "gap", pair, `link ${pair.join(" and ")} again`]);
      }
    }
    for (const [index, part] of this.islands.entries()) {
      const next = this.islands[index + 1];
      if (next) wanted.set(`bridge ${part}-${next}`, ["bridges", "bridge", [part, next], "link these islands again"]);
    }
    for (const [client, connections] of Object.entries(cluster.clients)) {
      for (const [index, server] of (connections ?? []).entries()) {
        const name = cluster.servers[server] ? "visit" : "visit lost";
        wanted.set(`visit ${client} ${server}`, [
          "visits",
          index ? `${name} later` : name,
          [client, String(server)],
          `cut client ${client} from server ${server}`,
        ]);
      }
    }
    for (const [name, { group }] of this.lines) {
      if (!wanted.has(name)) {
        group.remove();
        this.lines.delete(name);
      }
    }
    for (const [name, [layer, kind, ends, title]] of wanted) {
      if (!this.lines.has(name)) {
        const parts = [made("path", { class: "hit" }), made("path", { class: "line" }), made("title")];
        const group = made("g", { "data-line": name }, ...parts);
        this.layers[layer].append(group);
        this.lines.set(name, { group, ends });
      }
      const line = this.lines.get(name);
      if (line.kind === kind && line.title === title) continue;
      Object.assign(line, { kind, title });
      line.group.setAttribute("class", this.doomed.includes(name) ? `${kind} doomed` : kind);
      line.group.lastChild.textContent = title;
    }
    const grounds = this.layers.grounds;
    while (grounds.childElementCount > this.islands.length) grounds.lastChild.remove();
    while (grounds.childElementCount < this.islands.length) grounds.append(made("path", { class: "ground" }));
  }

  // -- how it moves -------------------------------------------------------------------------------------------

  move() {
    if (this.frame || this.isThere()) return;
    let last = performance.now();
    const step = (now) => {
      const part = calm.matches || document.hidden ? 1 : 1 - Math.exp((last - now) / EASE);
      last = now;
      for (const [id, target] of Object.entries(this.targets)) {
        const spot = this.at[id];
        if (id === this.pulled) continue;
        spot.x += (target.x - spot.x) * part;
        spot.y += (target.y - spot.y) * part;
      }
      const isThere = this.isThere();
      if (isThere)
        for (const [id, target] of Object.entries(this.targets)) if (id !== this.pulled) this.at[id] = { ...target };
      this.put();
      this.frame = isThere ? null : requestAnimationFrame(step);
      this.place.dataset.still = isThere;
    };
    this.frame = requestAnimationFrame(step);
    this.place.dataset.still = false;
  }

  /** Whether everything is where it should be, and has been drawn there. */
  isThere() {
    const ids = Object.keys(this.targets).filter((id) => id !== this.pulled);
    const far = (id) => Math.abs(this.targets[id].x - this.at[id].x) + Math.abs(this.targets[id].y - this.at[id].y);
    return !this.isNew && ids.every((id) => far(id) < 0.4);
  }

  put() {
    this.isNew = false;
    for (const [id, node] of this.nodes) {
      node.setAttribute("transform", `translate(${this.at[id].x} ${this.at[id].y}) scale(${this.scale})`);
    }
    for (const line of this.lines.values()) {
      const path = this.path(line);
      if (line.path === path) continue;
      line.path = path;
      line.group.children[0].setAttribute("d", path);
      line.group.children[1].setAttribute("d", path);
    }
    this.islands.forEach((part, index) => {
      const ground = this.layers.grounds.children[index];
      ground.setAttribute(
        "d",
        `M${hull(this.shore(part))
          .map(({ x, y }) => `${x} ${y}`)
          .join("L")}Z`,
      );
      ground.style.strokeWidth = `${(2 * SERVER + 58) * this.scale}px`;
    });
  }

  /** Returns the points that an island lies around: its servers, with their labels. */
  shore(part) {
    return part.flatMap((id) => [this.at[id], { x: this.at[id].x, y: this.at[id].y + 18 * this.scale }]);
  }

  path({ kind, ends }) {
    let [from, to] = ends.map((end) => this.at[end]);
    if (kind === "bridge") [from, to] = this.shores(...ends);
    if (kind !== "gap") return `M${from.x} ${from.y}L${to.x} ${to.y}`;
    const bend = 0.28; // a missing link of a chain would lie under the others
    const [x, y] = [(from.x + to.x) / 2 - (to.y - from.y) * bend, (from.y + to.y) / 2 + (to.x - from.x) * bend];
    return `M${from.x} ${from.y}Q${x} ${y} ${to.x} ${to.y}`;
  }

  /** Returns where the bridge between two islands begins and ends. */
  shores(one, other) {
    let nearest = null;
    for (const a of one) {
      for (const b of other) {
        const far = Math.hypot(this.at[a].x - this.at[b].x, this.at[a].y - this.at[b].y);
        if (!nearest || far < nearest.far) nearest = { far, from: this.at[a], to: this.at[b] };
      }
    }
    const { far, from, to } = nearest;
    const off = Math.min(0.4, ((SERVER + 31) * this.scale) / far);
    const between = (part) => ({ x: from.x + (to.x - from.x) * part, y: from.y + (to.y - from.y) * part });
    return [between(off), between(1 - off)];
  }

  /** Has something go from one to another; returns when it is there. */
  async travel(from, to, fill, milliseconds) {
    const [start, end] = [this.at[from], this.at[to]];
    if (!start || !end || calm.matches || document.hidden) return;
    const dot = made("circle", { r: 9 * Math.max(0.6, this.scale), class: "message" });
    dot.style.setProperty("--fill", fill);
    this.layers.moves.append(dot);
    const place = ({ x, y }) => ({ transform: `translate(${x}px, ${y}px)` });
    await dot.animate([place(start), place(end)], { duration: milliseconds, easing: "ease-in-out", fill: "forwards" })
      .finished;
    dot.remove();
  }

  // -- hands --------------------------------------------------------------------------------------------------

  spot(event) {
    const { left, top } = this.svg.getBoundingClientRect();
    return { x: event.clientX - left, y: event.clientY - top };
  }

  press(event) {
    if (event.button) return;
    const start = this.spot(event);
    const id = event.target.closest("[data-id]")?.dataset.id;
    const line = event.target.closest("[data-line]")?.dataset.line;
    const isClient = id !== undefined && id in this.cluster.clients;
    let far = false;
    const stroke = made("path", { class: "stroke" });
    this.svg.setPointerCapture(event.pointerId);
    const drag = (moved) => {
      const now = this.spot(moved);
      far ||= Math.hypot(now.x - start.x, now.y - start.y) > FAR;
      if (!far) return;
      if (isClient) {
        this.pulled = id;
        this.at[id] = now;
        this.mark(this.near(now));
        this.put();
      } else if (id === undefined) {
        this.layers.strokes.append(stroke);
        stroke.setAttribute("d", `M${start.x} ${start.y}L${now.x} ${now.y}`);
        this.doom(this.crossed(start, now));
      }
    };
    const end = (up) => {
      this.svg.removeEventListener("pointermove", drag);
      for (const name of ["pointerup", "pointercancel"]) this.svg.removeEventListener(name, end);
      stroke.remove();
      this.mark(null);
      this.pulled = undefined;
      this.doom([]);
      this.move();
      if (up.type === "pointercancel") return;
      const now = this.spot(up);
      if (!far) {
        if (id !== undefined) this.open(id);
        else if (line) this.touch(line);
        else this.hands.open(null);
      } else if (isClient) {
        const server = this.near(now);
        if (server !== null) this.hands.move(id, server);
      } else if (id === undefined) {
        const crossed = this.crossed(start, now);
        if (crossed.length) this.hands.cut(crossed.map((name) => this.lines.get(name).ends));
      }
    };
    this.svg.addEventListener("pointermove", drag);
    for (const name of ["pointerup", "pointercancel"]) this.svg.addEventListener(name, end);
  }

  /** Marks the links that a stroke would cut. */
  doom(names) {
    for (const name of this.doomed) if (!names.includes(name)) this.lines.get(name)?.group.classList.remove("doomed");
    for (const name of names) this.lines.get(name).group.classList.add("doomed");
    this.doomed = names;
  }

  open(id) {
    const { x, y } = this.targets[id];
    this.focus(id);
    this.hands.open(id, { x, y, radius: (id in this.cluster.servers ? SERVER : CLIENT) * this.scale });
  }

  touch(name) {
    const { ends } = this.lines.get(name);
    if (name.startsWith("bridge")) this.hands.heal(ends[0].flatMap((one) => ends[1].map((other) => [one, other])));
    else if (name.startsWith("gap")) this.hands.heal([ends]);
    else this.hands.cut([ends]);
  }

  near({ x, y }) {
    const within = (id) => Math.hypot(this.at[id].x - x, this.at[id].y - y) < (SERVER + 16) * this.scale;
    return Object.keys(this.cluster.servers).find((id) => this.cluster.servers[id] && within(id)) ?? null;
  }

  mark(server) {
    for (const [id, node] of this.nodes) node.classList.toggle("goal", id === server);
  }

  /** Returns the names of the links that a stroke cuts. */
  crossed(a, b) {
    const side = (p, q, r) => Math.sign((q.x - p.x) * (r.y - p.y) - (q.y - p.y) * (r.x - p.x));
    const found = [];
    for (const [name, { ends }] of this.lines) {
      if (!/^(link|visit)/.test(name)) continue;
      const [c, d] = ends.map((id) => this.at[id]);
      if (side(a, b, c) !== side(a, b, d) && side(c, d, a) !== side(c, d, b)) found.push(name);
    }
    return found;
  }

  // -- keys ---------------------------------------------------------------------------------------------------

  focus(id) {
    for (const node of this.nodes.values()) node.setAttribute("tabindex", -1);
    const node = this.nodes.get(id);
    node?.setAttribute("tabindex", 0);
    node?.focus({ preventScroll: true });
  }

  steer(event) {
    const id = event.target.dataset.id;
    const ways = { ArrowLeft: [-1, 0], ArrowRight: [1, 0], ArrowUp: [0, -1], ArrowDown: [0, 1] };
    if (id === undefined || event.ctrlKey || event.altKey || event.metaKey) return;
    if (event.key === "Enter" || event.key === " ") this.open(id);
    else if (event.key in ways) {
      const [right, down] = ways[event.key];
      const here = this.targets[id];
      let best = null;
      for (const [other, { x, y }] of Object.entries(this.targets)) {
        const along = (x - here.x) * right + (y - here.y) * down;
        const aside = Math.abs((x - here.x) * down) + Math.abs((y - here.y) * right);
        if (other !== id && along > 1 && (!best || along + 2 * aside < best.cost))
          best = { other, cost: along + 2 * aside };
      }
      if (best) this.focus(best.other);
    } else return;
    event.preventDefault();
  }
}

/** Returns the corners of the smallest convex shape around points. */
function hull(points) {
  const sorted = [...points].sort((a, b) => a.x - b.x || a.y - b.y);
  const half = (all) => {
    const found = [];
    for (const p of all) {
      while (found.length > 1) {
        const [q, r] = found.slice(-2);
        if ((r.x - q.x) * (p.y - q.y) - (r.y - q.y) * (p.x - q.x) > 0) break;
        found.pop();
      }
      found.push(p);
    }
    return found.slice(0, -1);
  };
  return points.length < 3 ? points : [...half(sorted), ...half(sorted.reverse())];
}
