// Leads the arrows of the map around its boxes. A route is a list of Bézier curves of four points [x, y] each.

import { boxHeight, occupy } from "./layout.js";

const laneHeight = 7;
const headLength = 8;

// routes returns the route of each arrow. grid has the width of a box, and the left edge of a column.
export function routes(arrows, places, grid) {
  const taken = [...places.values()].map((p) => ({ ...p, height: boxHeight + 12 }));
  const lanes = new Map();
  const edge = (column, side) => grid.left(column) + (side > 0 ? grid.box : 0);
  const plans = arrows.map((arrow) => {
    const [from, to] = [places.get(arrow.from.key), places.get(arrow.to.key)];
    const step = Math.sign(to.first - from.first);
    const bundle = `${arrow.to.key} ${arrow.level} ${step}`; // like arrows to one box share their lanes and their head
    const via = [];
    for (let column = to.first - step; column !== from.first; column -= step) {
      const key = `${bundle} ${column}`;
      const next = via[0]?.[1] ?? to.y + Math.sign(from.y - to.y);
      const lane = { first: column, last: column, y: next, height: laneHeight };
      if (!lanes.has(key)) lanes.set(key, occupy(taken, lane, 0));
      via.unshift([edge(column, -step), lanes.get(key).y], [edge(column, step), lanes.get(key).y]);
    }
    const start = { x: edge(from.first, step || 1), y: from.y, towards: via[0]?.[1] ?? to.y, bundle: arrow.id };
    const end = { x: edge(to.first, -step || 1), y: to.y, towards: via.at(-1)?.[1] ?? from.y, bundle };
    return { arrow, step, start, via, end };
  });
  spread(plans.flatMap((p) => [p.start, p.end]));
  return new Map(plans.map(({ arrow, step, start, via, end }) => {
    const points = [[start.x, start.y], ...via, [end.x - (step || -1) * (headLength + 1), end.y]];
    return [arrow, points.slice(1).map(([x, y], i) => {
      const [x0, y0] = points[i];
      const bend = step ? (x0 + x) / 2 : x + Math.min(40, 22 + Math.abs(y - y0) / 16);
      return [[x0, y0], [bend, y0], [bend, y], [x, y]];
    })];
  }));
}

// spread moves the ends at each side of a box apart, in the order of their directions.
function spread(ends) {
  for (const side of Map.groupBy(ends, (e) => `${e.x} ${e.y}`).values()) {
    const bundles = [...Map.groupBy(side.sort((a, b) => a.towards - b.towards), (e) => e.bundle).values()];
    const distance = Math.min(13, (boxHeight - 12) / bundles.length);
    bundles.forEach((bundle, i) => bundle.forEach((e) => e.y += (i - (bundles.length - 1) / 2) * distance));
  }
}

export const pathOf = (route) => `M${route[0][0]}${route.map((curve) => `C${curve.slice(1).join(" ")}`).join("")}`;

export function headOf(route) {
  const [, , [bend], [x, y]] = route.at(-1);
  return `M${x},${y - 4.5}v9l${Math.sign(x - bend) * headLength},-4.5z`;
}

function pointOn([a, b, c, d], t) {
  const s = 1 - t;
  return [0, 1].map((i) => s ** 3 * a[i] + 3 * s * t * (s * b[i] + t * c[i]) + t ** 3 * d[i]);
}

// labelSpot takes a free spot { x, y, width, height } on a route, or returns nothing. Only the first curve belongs to
// this arrow alone.
export function labelSpot(route, width, taken) {
  const apart = (a, b) =>
    Math.abs(a.x - b.x) * 2 >= a.width + b.width || Math.abs(a.y - b.y) * 2 >= a.height + b.height;
  const spot = [0.5, 0.6, 0.4, 0.7, 0.3, 0.8, 0.2].map((t) => pointOn(route[0], t))
    .map(([x, y]) => ({ x, y, width, height: 20 })).find((s) => taken.every((t) => apart(s, t)));
  if (spot) taken.push(spot);
  return spot;
}
