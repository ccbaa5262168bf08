// Draws the messages in flight, and shows the contents of the one that the user has clicked.
//
// A message is {from, to, kind, label}, and what it carries: a `key`, `writes` (versions), a version `vector`, and the
// sender's vector `clock`.

import { abridged } from "../../report/page/omissions.js";
import { radiusOf } from "./cluster-layout.js";
import { swatch } from "./colours.js";
import { byId, element, listItem, reducedMotion, shorten, svgElement, update } from "./elements.js";
import { alongCurve, distance } from "./geometry.js";
import { drawNodeClock } from "./node-clock.js";

const HALF_HEIGHT = 13;
const ARROW_LENGTH = 18;
const MAX_WRITES = 8;

const DESCRIPTIONS = {
  put: "A put: store this value.",
  ok: "The reply to a put: the value is stored.",
  get: "A get: send the value of this key.",
  value: "The reply to a get. The client checks that this is not older than what it wrote or read.",
  none: "The reply to a get: the server has no value for this key.",
  pull: "A pull: send the writes that this server is missing.",
  prompt: "A pull, because the sender’s gossip timer ran out. It shows the receiver that it is missing a write.",
  updates: "The answer to a pull.",
  lost: "The link loses this message.",
};

/** Returns the distance from the middle of a message to its outline, in a direction. `margin` widens the outline. */
function reach(angle, halfWidth, margin = 0) {
  const [straight, radius] = [halfWidth - HALF_HEIGHT, HALF_HEIGHT + margin]; // its ends are semicircles
  const [along, across] = [Math.abs(Math.cos(angle)), Math.abs(Math.sin(angle))];
  return radius * along < straight * across
    ? radius / across
    : straight * along + Math.sqrt(radius ** 2 - (straight * across) ** 2);
}

function contents({ kind, key, writes = [], vector, clock }, { timeline, format, showsClocks, showsVectors }) {
  const row = (name, ...value) => element("li", {}, element("span", { class: "faint" }, `${name}: `), ...value);
  const write = (version) => {
    const one = timeline.write(version);
    const stamp = showsClocks && kind !== "put" && [" ", format.element(one.clock)];
    return row("Write", `${shorten(one.key)} = `, swatch(one), ` (line ${version})`, stamp);
  };
  return [
    key !== undefined && !writes.length && row("Key", shorten(key)),
    abridged(writes, MAX_WRITES, { show: write, mark: listItem }),
    kind === "updates" && !writes.length && row("Writes", "none"),
    showsVectors && vector && row("Version vector", format.element(vector)),
    showsClocks && kind !== "lost" && row("Sender’s clock", clock ? format.element(clock) : "not sent"),
  ];
}

export class Messages {
  selected = null;

  /** `onChange` is called with true when the user selects a message, and with false when that message arrives. */
  constructor(picture, onChange) {
    Object.assign(this, { picture, onChange });
  }

  /** Draws a message, and returns {move(progress), remove()}. It stays between the two nodes, and with reduced motion
   *  it rests there. With `hasOncoming`, it keeps to the right of its link. */
  launch(message, hasOncoming) {
    const { picture } = this;
    if (!picture.view) return { move() {}, remove() {} };
    const { timeline, format, showsClocks, showsNodeClocks } = picture.view;
    const { from, to, kind, label, writes = [] } = message;
    const carried = writes.length === 1 && kind !== "put" && timeline.write(writes[0]).clock; // a put has none yet
    const caption = svgElement("text", { class: "label" }, label);
    const clock = showsNodeClocks
      ? message.clock && drawNodeClock(format, message.clock)
      : carried && svgElement("text", { class: "write-clock", y: 5 }, format.text(carried));
    const stamp = svgElement("g", {}, showsClocks && clock);
    const arrow = svgElement("path", { class: "arrow", d: `M3 -9L${ARROW_LENGTH} 0L3 9Z` });
    const { fill = null, ink = null } = writes.length ? timeline.write(writes[0]) : {};
    const select = () => {
      this.selected = message;
      this.onChange(true);
    };
    const node = svgElement("g", {
      class: `message ${kind}`,
      role: "button",
      tabindex: 0,
      "aria-label": `Message from ${from} to ${to}: ${label}`,
      "data-from": from,
      "data-to": to,
      "--fill": fill,
      "--on-fill": ink,
      onpointerdown: select,
      onkeydown: ({ key }) => ["Enter", " "].includes(key) && select(),
    });
    picture.layers.overlay.appendChild(node).append(caption, stamp);
    const width = Math.max(2 * HALF_HEIGHT, caption.getComputedTextLength() + 20);
    const stampWidth = stamp.getBBox().width;
    const box = { x: -width / 2, y: -HALF_HEIGHT, width, height: 2 * HALF_HEIGHT, rx: HALF_HEIGHT };
    node.prepend(arrow, svgElement("rect", box));
    const move = (progress) => {
      const [start, end] = [from, to].map((id) => picture.positions.get(id));
      node.setAttribute("visibility", start && end ? "visible" : "hidden");
      if (!start || !end) return;
      const scale = Math.max(0.7, picture.scale);
      const angle = Math.atan2(end.y - start.y, end.x - start.x);
      const ahead = reach(angle, width / 2);
      const radius = (id) => ((radiusOf(picture.targets.get(id)) + 4) * picture.scale) / scale;
      const length = distance(start, end) / scale || 1;
      const first = reach(angle, width / 2, radius(from)) / length;
      const last = 1 - Math.max(reach(angle, width / 2, radius(to)), ahead + ARROW_LENGTH + radius(to)) / length;
      const part = reducedMotion.matches || first > last ? 0.5 : Math.min(progress, kind === "lost" ? 0.5 : 1);
      const { x, y } = alongCurve(start, end, picture.bend(from, to), first + (last - first) * part);
      const aside = hasOncoming ? scale * (2 + reach(angle + Math.PI / 2, width / 2)) : 0;
      picture.moveTo(node, { x: x - aside * Math.sin(angle), y: y + aside * Math.cos(angle) }, scale);
      arrow.setAttribute("transform", `rotate(${(angle * 180) / Math.PI}) translate(${ahead} 0)`);
      // The clock goes beside the link, clear of an oncoming message, or else of the nodes' own clocks.
      const isSteep = Math.abs(Math.sin(angle)) > 0.7;
      const stampX = -Math.sign(Math.sin(angle)) * (width / 2 + 4 + stampWidth / 2);
      const stampY = hasOncoming && Math.cos(angle) > 0 ? 26 : -26;
      stamp.setAttribute("transform", isSteep ? `translate(${stampX} 0)` : `translate(0 ${stampY})`);
    };
    const remove = () => {
      node.remove();
      if (this.selected !== message) return;
      this.selected = null;
      this.onChange(false);
    };
    return { move, remove };
  }

  render(view) {
    const message = this.selected;
    byId("message").hidden = !message;
    if (!message) return;
    const name = (id) => `${view.state.clients.has(id) ? "client" : "server"} ${id}`;
    update(
      byId("message"),
      element("h2", {}, `From ${name(message.from)} to ${name(message.to)}`),
      element("p", {}, DESCRIPTIONS[message.kind]),
      element("ul", {}, contents(message, view)),
    );
  }
}
