// The two arrows on a link between servers. A click on one makes the server that it points at pull from the other.
// They appear on the link under the mouse, and on those of the selected server.

import { svgElement, update } from "./elements.js";
import { alongCurve, distance } from "./geometry.js";

const MAX_LINKS = 9; // with more, the arrows of a server would cover each other
const POSITION = 0.68; // on the way from the sender to the receiver
const RADIUS = 12; // pixels, at any scale
const MIN_LENGTH = 7 * RADIUS; // the arrows would hide a shorter link, so they go beside it

export class LinkArrows {
  hovered = null; // one of the picture's lines

  constructor(picture) {
    this.picture = picture;
    picture.svg.addEventListener("pointermove", (event) => this.onMove(event));
    picture.svg.addEventListener("pointerleave", () => this.hover(null));
  }

  get links() {
    return this.picture.lines.filter(({ kind }) => kind === "link");
  }

  /** A link keeps its arrows where another one crosses it. */
  onMove({ pointerType, buttons, target, clientX, clientY }) {
    if (pointerType === "touch" || buttons || target.closest(".carry")) return;
    const under = document.elementsFromPoint(clientX, clientY).map(({ parentNode }) => parentNode);
    if (!under.includes(this.hovered?.node)) this.hover(this.links.find(({ node }) => node.contains(target)) ?? null);
  }

  hover(line) {
    if (line === this.hovered) return;
    this.hovered = line;
    this.render();
  }

  render() {
    const { links, picture } = this;
    const selected = links.filter(({ pairs: [pair] }) => pair.includes(picture.view.selected));
    const shown = links.filter(
      (line) => line === this.hovered || (selected.length <= MAX_LINKS && selected.includes(line)),
    );
    const arrows = shown.flatMap(({ pairs: [[one, other]] }) => {
      const bend = picture.bend(one, other);
      return [this.draw(one, other, bend), this.draw(other, one, -bend)];
    });
    update(picture.layers.arrows, arrows);
  }

  draw(from, to, bend) {
    const [start, end] = [from, to].map((id) => this.picture.positions.get(id));
    const isShort = distance(start, end) < MIN_LENGTH;
    const { x, y } = isShort
      ? alongCurve(start, end, bend + 1.7 * RADIUS, 0.5)
      : alongCurve(start, end, bend, POSITION);
    const degrees = (Math.atan2(end.y - start.y, end.x - start.x) * 180) / Math.PI;
    return svgElement(
      "g",
      { class: "carry", "data-ends": `${from} ${to}`, transform: `translate(${x} ${y}) rotate(${degrees})` },
      svgElement("title", {}, `Gossip from ${from} to ${to}`),
      svgElement("circle", { r: RADIUS }),
      svgElement("path", { d: "M-6 0H6M1 -5L6 0L1 5" }),
    );
  }
}
