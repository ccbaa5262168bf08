// Turns clicks, drags and keys in the picture into commands.

import { isSecondClick } from "../../report/page/clicks.js";
import { SERVER_RADIUS } from "./cluster-layout.js";
import { cut, gossip, link, moveClient } from "./commands.js";
import { svgElement } from "./elements.js";
import { distance, intersect, pathThrough } from "./geometry.js";

const MIN_DRAG = 6; // pixels
const DIRECTIONS = { ArrowLeft: [-1, 0], ArrowRight: [1, 0], ArrowUp: [0, -1], ArrowDown: [0, 1] };

/** Cuts a line, or restores it if it is broken. */
const toggle = ({ pairs, isBroken }) => (isBroken ? link : cut)(pairs);

/** Returns the id of the node that an event hit, or null. */
const nodeOf = ({ target }) => target.closest("[data-id]")?.dataset.id ?? null;

/** A finger on a client drags it. Anywhere else it may scroll the page, which cancels the gesture (see picture.css).
 *
 *  A tap must not click too, because the page may have scrolled a button under the finger by then. A sideways stroke
 *  must not become a fling, because Chromium would use the next tap to stop that. The listeners are on the touched
 *  element, since its events reach no ancestor if a redraw has replaced it. */
function onTouch(touch) {
  const cancel = (event) => event.cancelable && event.preventDefault();
  if (touch.target.closest(".client")) return cancel(touch);
  const [start] = touch.changedTouches;
  const onMove = (move) => {
    const [{ clientX, clientY }] = move.changedTouches;
    const isSideways = Math.abs(clientX - start.clientX) > Math.abs(clientY - start.clientY);
    if (isSideways && move.touches.length === 1) cancel(move);
  };
  const onEnd = (end) => {
    cancel(end);
    touch.target.removeEventListener("touchmove", onMove);
  };
  touch.target.addEventListener("touchmove", onMove, { passive: false });
  touch.target.addEventListener("touchend", onEnd, { once: true });
}

export class Gestures {
  /** `run` takes a builder (see commands.js). `select` is called with the id of a node, or with null. */
  constructor(picture, run, select) {
    Object.assign(this, { picture, run, select });
    picture.svg.addEventListener("pointerdown", (event) => this.onPress(event));
    picture.svg.addEventListener("mousedown", (event) => event.preventDefault()); // leave the focus to `select`
    picture.svg.addEventListener("touchstart", onTouch, { passive: false });
    picture.svg.addEventListener("keydown", (event) => this.onKey(event));
  }

  point({ clientX, clientY }) {
    const { left, top } = this.picture.svg.getBoundingClientRect();
    return { x: clientX - left, y: clientY - top };
  }

  onPress(press) {
    const { svg, lines, view } = this.picture;
    if (press.button || !press.isPrimary || !view || press.target.closest(".message")) return;
    const start = this.point(press);
    const id = nodeOf(press);
    const line = lines.find(({ node }) => node.contains(press.target));
    const ends = press.target.closest(".carry")?.dataset.ends.split(" "); // see link-arrows.js
    const clicked = ends ? gossip(...ends) : line && toggle(line);
    const listeners = new AbortController();
    const on = (type, listener) => svg.addEventListener(type, listener, { signal: listeners.signal });
    let drag = null; // {move(point), commands(point), end()}
    const end = () => {
      listeners.abort();
      drag?.end();
    };
    svg.setPointerCapture(press.pointerId);
    on("pointermove", (event) => {
      if (!drag && !view.state.servers.has(id) && distance(start, this.point(event)) > MIN_DRAG) {
        drag = id === null ? this.startCut(start) : this.startMove(id);
      }
      drag?.move(this.point(event));
    });
    on("pointercancel", end);
    on("pointerup", (event) => {
      const commands = drag ? drag.commands(this.point(event)) : clicked;
      end();
      if (!drag && isSecondClick()) return;
      document.activeElement.closest("input")?.blur(); // it would keep the presenter's keys
      if (commands) this.run(commands);
      else if (!drag) this.select(id);
    });
  }

  /** Starts a stroke that cuts every link it crosses. */
  startCut(start) {
    const { picture } = this;
    const stroke = picture.layers.overlay.appendChild(svgElement("path", { class: "stroke" }));
    const crosses = (line, point) => !line.isBroken && line.halves.some((half) => intersect(start, point, ...half));
    return {
      move(point) {
        stroke.setAttribute("d", pathThrough([start, point]));
        for (const line of picture.lines) line.node.classList.toggle("crossed", crosses(line, point));
      },
      commands: (point) => {
        const pairs = picture.lines.filter((line) => crosses(line, point)).flatMap((line) => line.pairs);
        return pairs.length > 0 && cut(pairs);
      },
      end() {
        stroke.remove();
        for (const { node } of picture.lines) node.classList.remove("crossed");
      },
    };
  }

  /** Starts dragging a client. The server on which it is dropped becomes its only one. */
  startMove(client) {
    const { picture } = this;
    const reach = (SERVER_RADIUS + 16) * picture.scale;
    const serverAt = (point) =>
      picture.view.playback.target.running.find(
        (id) => picture.positions.has(id) && distance(picture.positions.get(id), point) < reach,
      );
    const highlight = (server) => {
      for (const [id, node] of picture.nodes) node.classList.toggle("drop-target", id === server);
    };
    picture.dragged = client;
    return {
      move(point) {
        picture.positions.set(client, point);
        picture.place();
        highlight(serverAt(point));
      },
      commands(point) {
        const server = serverAt(point);
        return server && moveClient(client, server);
      },
      end() {
        highlight(null);
        picture.dragged = null;
        picture.settle();
      },
    };
  }

  onKey(event) {
    const { id } = event.target.dataset;
    if (id === undefined || event.ctrlKey || event.altKey || event.metaKey) return;
    if (event.key === "Enter" || event.key === " ") this.select(id);
    else if (event.key in DIRECTIONS) this.picture.focus(this.neighbour(id, DIRECTIONS[event.key]));
    else return;
    event.preventDefault();
  }

  /** Returns the nearest node in a direction, or `id` itself if there is none. */
  neighbour(id, [right, down]) {
    const here = this.picture.targets.get(id);
    let best = { id, cost: Infinity };
    for (const [other, { x, y }] of this.picture.targets) {
      const ahead = (x - here.x) * right + (y - here.y) * down;
      const cost = ahead + 2 * Math.abs((x - here.x) * down + (y - here.y) * right);
      if (ahead > 1 && cost < best.cost) best = { id: other, cost };
    }
    return best.id;
  }
}
