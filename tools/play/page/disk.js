// Draws a server's disk, with the latest writes in its write-ahead log.

import { moreOf } from "../../report/page/omissions.js";
import { shorten, svgElement } from "./elements.js";

const ROWS = 3;
const ROW_HEIGHT = 17;
const RIM = 7; // half the height of the cylinder's top

export const DISK = { width: 140, height: (ROWS + 1) * ROW_HEIGHT + 3 * RIM };

/** Returns the disk of a server, with the middle of its top edge at (x, y). */
export function drawDisk({ state, timeline }, server, { x, y }) {
  const log = state.log(server, ROWS + 1).map((version) => timeline.write(version));
  const rows = log.map(({ key, value }) => `${shorten(key, 6)}: ${shorten(value, 8)}`);
  if (rows.length > ROWS) rows.splice(0, 2, `… ${moreOf(state.logs.get(server).count - (ROWS - 1))}`);
  const [half, side] = [DISK.width / 2, DISK.height - 2 * RIM];
  const arc = (sweep, dx) => `a${half} ${RIM} 0 0 ${sweep} ${dx} 0`;
  const outline = `M${-half} ${RIM}v${side}${arc(0, 2 * half)}v${-side}${arc(0, -2 * half)}Z`;
  const line = (kind, index, content) =>
    svgElement("text", { class: kind, y: 2 * RIM + (index + 1) * ROW_HEIGHT - 2 }, content);
  return svgElement(
    "g",
    { class: "disk", transform: `translate(${x} ${y})` },
    svgElement("path", { d: `${outline}M${-half} ${RIM}${arc(0, 2 * half)}` }),
    line("heading", 0, "log on disk"),
    rows.map((row, index) => line("record", index + 1, row)),
  );
}
