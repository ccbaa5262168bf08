// Plane geometry on {x, y} points.

export const distance = (a, b) => Math.hypot(a.x - b.x, a.y - b.y);

export const between = (a, b, fraction) => ({ x: a.x + (b.x - a.x) * fraction, y: a.y + (b.y - a.y) * fraction });

/** Like `between`, on a parabola whose middle is `bend` to the left of the segment ab. */
export function alongCurve(a, b, bend, fraction) {
  const { x, y } = between(a, b, fraction);
  const aside = (4 * fraction * (1 - fraction) * bend) / (distance(a, b) || 1);
  return { x: x + (b.y - a.y) * aside, y: y - (b.x - a.x) * aside };
}

/** Returns whether the segment ab passes a point, between its ends, at less than this distance. */
export function passes(a, b, point, radius) {
  const fraction = ((point.x - a.x) * (b.x - a.x) + (point.y - a.y) * (b.y - a.y)) / distance(a, b) ** 2;
  return fraction > 0 && fraction < 1 && distance(point, between(a, b, fraction)) < radius;
}

export const pathThrough = (points) => `M${points.map(({ x, y }) => `${x} ${y}`).join("L")}`;

/** Returns 1 or -1 for the side of the line pq on which r lies, or 0 if it is on the line. */
const side = (p, q, r) => Math.sign((q.x - p.x) * (r.y - p.y) - (q.y - p.y) * (r.x - p.x));

/** Returns whether the segments ab and cd intersect. */
export const intersect = (a, b, c, d) => side(a, b, c) !== side(a, b, d) && side(c, d, a) !== side(c, d, b);

/** Returns the corners of the convex hull, by the monotone chain algorithm. */
export function convexHull(points) {
  const half = (sorted) => {
    const corners = [];
    for (const point of sorted) {
      while (corners.length > 1 && side(...corners.slice(-2), point) <= 0) corners.pop();
      corners.push(point);
    }
    return corners.slice(0, -1);
  };
  const sorted = [...points].sort((a, b) => a.x - b.x || a.y - b.y);
  return [...half(sorted), ...half(sorted.reverse())];
}

/** Returns the corners of a box, {left, right, top, bottom}, in order around it. */
const cornersOf = ({ left, right, top, bottom }) => [
  { x: left, y: top },
  { x: right, y: top },
  { x: right, y: bottom },
  { x: left, y: bottom },
];

/** Returns whether two boxes are closer than `gap`. */
export const overlap = (a, b, gap) =>
  Math.max(a.left - b.right, b.left - a.right, a.top - b.bottom, b.top - a.bottom) < gap;

/** Returns whether the segment ab crosses the outline of a box. */
export const crosses = (a, b, box) => cornersOf(box).some((c, index, all) => intersect(a, b, c, all.at(index - 1)));
