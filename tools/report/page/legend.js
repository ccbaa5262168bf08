// The legend of the diagram.

import { COLOURS, shapeOf } from "./diagram.js";
import { byId, element } from "./elements.js";

const MARKS = [
  ["command", "a command of the script"],
  ["error", "an error, or a failed put or get"],
  ["warning", "a warning"],
  ["put", "a put: at its client, and at each server that stored it"],
  ["get", "a get that returned a value"],
  ["dependency", "ERR_DEP, or an answer that is older than what the client has seen"],
  ["missing", "ERR_KEY: no value"],
  ["learnt", "a server receives writes from another, and merges its clock"],
  ["conflict", "a conflict: a server keeps concurrent writes as siblings"],
  ["resolved", "a write replaces all siblings at a server, which resolves its conflict"],
  ["started", "a server starts, or is revived"],
  ["killed", "a server is dead"],
  ["other", "a link is made or cut, a batch is discarded, or stabilize is done"],
];

const LINES = [
  ["message operation", "a put or get request"],
  ["message operation answer", "its reply"],
  ["message moved", "a message that replicated writes or changed a clock"],
  ["message lost", "a message dropped by a lossy link"],
  ["followed", "the replication path of the selected write"],
  ["needed", "the missing write that caused an ERR_DEP"],
  ["stable", "the end of a stabilize"],
];

/** Shows the legend below a *panel* at the side, where it takes nothing from the diagram. A phone has it at the end. */
export function showLegend(panel) {
  const box = byId("legend");
  const footer = box.parentElement;
  const isNarrow = matchMedia("(max-width: 900px)"); // as in layout.css
  const place = () => (isNarrow.matches ? footer.append(box) : panel.after(box));
  isNarrow.addEventListener("change", place);
  place();
  box.append(legend());
}

function legend() {
  const drawn = (make, text) => {
    const svg = d3
      .create("svg")
      .attr("class", "diagram")
      .attr("viewBox", "-14 -9 28 18")
      .attr("width", 28)
      .attr("height", 18)
      .attr("aria-hidden", "true");
    make(svg);
    return element("li", {}, svg.node(), element("span", {}, text));
  };
  const box = (svg, name, width) =>
    svg.append("rect").attr("class", name).attr("x", -12).attr("width", width).attr("y", -6).attr("height", 12);
  const band = (svg) => {
    box(svg, "partition", 24).attr("fill", COLOURS[0]);
    box(svg, "edge", 5).attr("fill", COLOURS[0]);
  };
  const items = [
    ...MARKS.map(([markStyle, text]) =>
      drawn((svg) => svg.append("path").attr("class", `mark ${markStyle}`).attr("d", shapeOf(markStyle)), text),
    ),
    drawn((svg) => svg.append("circle").attr("class", "ring").attr("r", 7), "the selected event"),
    ...LINES.map(([markStyle, text]) =>
      drawn((svg) => svg.append("path").attr("class", markStyle).attr("d", "M-13,0H13"), text),
    ),
    drawn(band, "servers in the same partition share a colour"),
    drawn((svg) => box(svg, "sum put", 24), "many events, with the width showing how many; click to zoom in"),
  ];
  return element("ul", {}, items);
}
