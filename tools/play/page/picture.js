// Draws the cluster as SVG: partitions, links, servers and clients.

import {
  CLIENT_RADIUS,
  clockOffset,
  LINE_HEIGHT,
  labelOffset,
  PARTITION_RADIUS,
  SERVER_RADIUS,
} from "./cluster-layout.js";
import { DISK, drawDisk } from "./disk.js";
import { byId, phone, reducedMotion, shortId, svgElement, update } from "./elements.js";
import { ringPairs } from "./fixed-layout.js";
import { alongCurve, between, convexHull, distance, passes, pathThrough } from "./geometry.js";
import { clientLook, linesOfLabel, serverLook } from "./labels.js";
import { heightForClocks, layOutLegibly } from "./legible-layout.js";
import { LinkArrows } from "./link-arrows.js";
import { drawNodeClock } from "./node-clock.js";

const EASING_MS = 110; // the time constant with which nodes approach their positions
const MAX_BROKEN_LINKS = 3; // within a partition, more than this would hide the working ones
const MIN_LABELLED_SCALE = 0.42;
const MAX_DRAWN_SIBLINGS = 3;
const TIMER_RADIUS = SERVER_RADIUS + 5;
const BEND = 0.15; // of a curved link, relative to its length

const text = (kind, y, content) => content && svgElement("text", { class: kind, y }, content);

const pairsOf = (ids) => ids.flatMap((one, position) => ids.slice(position + 1).map((other) => [one, other]));

/** Yields the broken links to draw, as {kind, pairs}. One line may stand for many pairs of servers. */
function* brokenLines(state, partitions, plan) {
  const isBroken = ([one, other]) => !state.servers.get(one).includes(other);
  if (plan) {
    const sides = ringPairs([...plan.keys()].filter((id) => state.servers.get(id)));
    for (const pair of sides.filter(isBroken)) yield { kind: "bridge", pairs: [pair] };
    return;
  }
  for (const [index, members] of partitions.entries()) {
    const broken = pairsOf(members).filter(isBroken);
    if (broken.length <= MAX_BROKEN_LINKS) for (const pair of broken) yield { kind: "gap", pairs: [pair] };
    const across = members.flatMap((one) => (partitions[index + 1] ?? []).map((other) => [one, other]));
    if (across.length) yield { kind: "bridge", pairs: across };
  }
}

/** Yields the lines to draw, as {kind, pairs, isBroken, shape}. */
function* linesOf({ state, plan }, partitions) {
  for (const line of brokenLines(state, partitions, plan)) yield { ...line, isBroken: true };
  for (const pair of partitions.flatMap(pairsOf)) {
    if (state.servers.get(pair[0]).includes(pair[1]))
      yield { kind: "link", pairs: [pair], shape: state.shape(...pair) };
  }
  for (const [client, connections] of state.clients) {
    for (const [index, server] of (connections ?? []).entries()) {
      const kind = `connection${index ? " fallback" : ""}${state.servers.get(server) ? "" : " unusable"}`;
      yield { kind, pairs: [[client, server]], shape: state.shape(client, server) };
    }
  }
}

export class Picture {
  nodes = new Map(); // id → its element
  positions = new Map(); // id → where it is
  targets = new Map(); // id → where it is heading
  lines = []; // those of linesOf, each with its element as `node`, and its `halves` as segments
  drawn = null; // the latest view, but without clocks if they don't fit
  dragged = null; // the id of a client that follows the pointer

  constructor(stage) {
    const names = ["partitions", "lines", "nodes", "arrows", "overlay"];
    this.stage = stage;
    this.layers = Object.fromEntries(names.map((name) => [name, svgElement("g")]));
    this.svg = svgElement("svg", { class: "picture" }, Object.values(this.layers));
    this.arrows = new LinkArrows(this);
    stage.prepend(this.svg);
    this.size = stage.getBoundingClientRect(); // cached, because measuring forces a layout of the page
    new ResizeObserver(([{ contentRect }]) => {
      this.size = contentRect;
      if (this.view) this.render(this.view);
    }).observe(stage);
  }

  render(view) {
    const { state, plan } = view;
    const isSameTopology =
      ["servers", "clients", "shapes"].every((part) => this.view?.state[part] === state[part]) &&
      !this.view.plan === !plan;
    this.view = view;
    const { positions, scale, labels, view: drawn } = layOutLegibly(view, this.size);
    Object.assign(this, { targets: positions, scale, labelSizes: labels, drawn });
    byId("cramped").hidden = drawn === view;
    if (phone.matches) this.stage.style.setProperty("--height-for-clocks", `${heightForClocks(view, this.size)}px`);
    this.stage.classList.toggle("ring", plan?.size > 2);
    this.renderNodes();
    this.renderTimers();
    if (!isSameTopology) this.renderLines();
    this.settle();
  }

  renderNodes() {
    for (const [id, node] of this.nodes) {
      if (this.targets.has(id)) continue;
      node.remove();
      this.nodes.delete(id);
      this.positions.delete(id);
    }
    for (const [id, target] of this.targets) {
      if (!this.nodes.has(id)) {
        const node = svgElement("g", { role: "button", tabindex: -1, "data-id": id });
        this.nodes.set(id, this.layers.nodes.appendChild(node));
        this.positions.set(id, target);
      }
      this.renderNode(target);
    }
    if (!this.svg.querySelector('[tabindex="0"]')) this.layers.nodes.firstChild?.setAttribute("tabindex", 0);
  }

  renderNode({ id, isClient, isCrowded, isAbove, side }) {
    const { state, earlier, format, showsNodeClocks, showsTimers, selected, timeline, command } = this.view;
    const look = (isClient ? clientLook : serverLook)(this.view, id, this.labelSizes.maxLength);
    const { kind, write, losers = [], labels = [], answer, description } = look;
    const isRunning = (isClient ? state.clients : state.servers).get(id);
    const clock = showsNodeClocks && isRunning && state.clock(id);
    const isLabelled = !isCrowded && this.scale > MIN_LABELLED_SCALE;
    const hasBadge = clock && isLabelled && this.drawn.showsClocks;
    const lines = isLabelled ? labels.flatMap((label) => linesOfLabel(label, this.drawn, this.labelSizes)) : [];
    if (answer) lines.unshift([`answer ${answer}`, answer]);
    const offset = labelOffset({ isClient, isAbove }, this.labelSizes);
    const top = (isAbove ? -offset - lines.length * LINE_HEIGHT : offset) + 15; // the first baseline
    const beyondLabels = offset + Math.max(1, lines.length) * LINE_HEIGHT + 4;
    const diskPlace = { x: ((side ?? 0) * DISK.width) / 2, y: isAbove ? -beyondLabels - DISK.height : beyondLabels };
    const size = 2 * CLIENT_RADIUS;
    const body = isClient
      ? svgElement("rect", { class: "body", x: -CLIENT_RADIUS, y: -CLIENT_RADIUS, width: size, height: size, rx: 8 })
      : svgElement("circle", { class: "body", r: SERVER_RADIUS });
    const entry = timeline.entries[command];
    const isPrinting = entry?.store && entry.server === id && this.view.playback.isBusy;
    const node = this.nodes.get(id);
    node.setAttribute("class", id === selected || isPrinting ? `${kind} selected` : kind);
    node.style.setProperty("--fill", write?.fill ?? null);
    node.style.setProperty("--on-fill", write?.ink ?? null);
    update(
      node,
      svgElement("title", {}, [description, clock && format.text(clock), answer].filter(Boolean).join(", ")),
      losers
        .slice(0, MAX_DRAWN_SIBLINGS)
        .map(({ fill }, index) =>
          svgElement("circle", { class: "loser", r: SERVER_RADIUS - 4, cx: 17 + 10 * index, "--fill": fill }),
        )
        .reverse(),
      this.view.status.disks && isLabelled && !isClient && drawDisk(this.view, id, diskPlace),
      body,
      showsTimers && isRunning && !isClient && svgElement("circle", { class: "timer", r: TIMER_RADIUS, pathLength: 1 }),
      hasBadge && drawNodeClock(format, clock, earlier.clock(id), clockOffset({ isClient })),
      text(id.length > 2 ? "id long" : "id", 0, shortId(id)),
      svgElement(
        "g",
        { class: "labels", "text-anchor": ["end", "middle", "start"][1 + (side ?? 0)] },
        lines.map(([name, content], index) => text(name, top + index * LINE_HEIGHT, content)),
      ),
    );
  }

  /** Draws the time that each gossip timer has left, as an arc around its server. */
  renderTimers() {
    if (!this.view?.showsTimers) return;
    const { playback, status } = this.view;
    for (const [id, node] of this.nodes) {
      const left = (playback.state.timers.get(id) ?? 0) - playback.time;
      node.style.setProperty("--timer", Math.max(0, left / status.interval));
    }
  }

  renderLines() {
    this.partitions = this.view.state.partitions();
    this.layers.partitions.replaceChildren(...this.partitions.map(() => svgElement("path", { class: "partition" })));
    this.lines = [...linesOf(this.view, this.partitions)].map((line) => {
      const { kind, pairs, isBroken, shape } = line;
      const title = pairs.length > 1 ? "Heal the partition" : `${isBroken ? "Restore" : "Cut"} ${pairs[0].join("–")}`;
      const paths = ["hit", "line"].map((name) => svgElement("path", { class: name }));
      const delay = shape && (shape.jitter ? `${shape.delay} ± ${shape.jitter}` : shape.delay);
      const label =
        shape &&
        svgElement(
          "g",
          { class: "shape" },
          text("delay", -8, delay),
          text("loss", 17, shape.loss && `${shape.loss} loss`),
        );
      const node = svgElement(
        "g",
        { class: shape ? `${kind} slow` : kind },
        svgElement("title", {}, title),
        paths,
        label,
      );
      return { ...line, node, paths, label };
    });
    this.layers.lines.replaceChildren(...this.lines.map(({ node }) => node));
    const largest = Math.max(0, ...this.partitions.map((members) => members.length));
    this.layers.lines.style.setProperty("--weight", Math.min(1, 7 / largest) ** 2); // or a full mesh would be a disc
  }

  /** Moves the nodes smoothly to their targets. */
  async settle() {
    this.place();
    if (this.stage.dataset.still === "false") return;
    this.stage.dataset.still = false;
    const moving = () =>
      [...this.targets].filter(([id, target]) => id !== this.dragged && distance(this.positions.get(id), target) > 0.4);
    while (moving().length) {
      const start = performance.now();
      await new Promise(requestAnimationFrame);
      const fraction = reducedMotion.matches ? 1 : 1 - Math.exp((start - performance.now()) / EASING_MS);
      for (const [id, target] of moving()) this.positions.set(id, between(this.positions.get(id), target, fraction));
      this.place();
    }
    this.stage.dataset.still = true;
  }

  /** Draws everything at the nodes' current positions. */
  place() {
    for (const [id, node] of this.nodes) this.moveTo(node, this.positions.get(id));
    for (const line of this.lines) {
      const pair = this.closestPair(line);
      const [from, to] = pair.map((id) => this.positions.get(id));
      const bend = this.bend(...pair);
      const [middle, control] = [bend, 2 * bend].map((aside) => alongCurve(from, to, aside, 0.5));
      const d = bend ? `M${from.x} ${from.y}Q${control.x} ${control.y} ${to.x} ${to.y}` : pathThrough([from, to]);
      if (d !== line.d) for (const path of line.paths) path.setAttribute("d", d);
      line.d = d;
      line.halves = [
        [from, middle],
        [middle, to],
      ];
      line.label?.classList.toggle("upright", Math.abs(to.y - from.y) > Math.abs(to.x - from.x));
      if (line.label) this.moveTo(line.label, line.kind === "link" ? middle : between(from, to, 0.46));
    }
    for (const [index, members] of this.partitions.entries()) {
      const path = this.layers.partitions.children[index];
      const centres = members.map((id) => this.positions.get(id));
      path.setAttribute("d", `${pathThrough(centres.length > 1 ? convexHull(centres) : centres)}Z`);
      path.setAttribute("stroke-width", 2 * PARTITION_RADIUS * this.scale);
    }
    this.arrows.render();
  }

  moveTo(node, { x, y }, scale = this.scale) {
    node.setAttribute("transform", `translate(${x} ${y}) scale(${scale})`);
  }

  /** Returns the two nodes between which a line is drawn. */
  closestPair({ pairs }) {
    const length = (pair) => distance(...pair.map((id) => this.positions.get(id)));
    return [...pairs].sort((a, b) => length(a) - length(b))[0];
  }

  /** Returns how far to the left the line between two servers curves. It arches over any server that is in its way. */
  bend(...pair) {
    const [from, to] = pair.map((id) => this.targets.get(id));
    if ([from, to].some(({ isClient, isCrowded }) => isClient || isCrowded)) return 0;
    const radius = SERVER_RADIUS * this.scale;
    const isInTheWay = (node) => !node.isClient && !pair.includes(node.id) && passes(from, to, node, radius);
    return [...this.targets.values()].some(isInTheWay)
      ? Math.sign(to.x - from.x || to.y - from.y) * BEND * distance(from, to)
      : 0;
  }

  focus(id) {
    for (const [other, node] of this.nodes) node.setAttribute("tabindex", other === id ? 0 : -1);
    this.nodes.get(id)?.focus({ preventScroll: true });
  }
}
