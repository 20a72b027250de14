// Places the boxes of the map in columns, with clients to the left of their servers. A place is an area
// { first, last, y, height }: its columns, and its middle and height in pixels.

import { sum } from "./parts.js";

export const boxHeight = 52;
const rowHeight = 80; // arrows pass between two boxes
const frameTitle = 22;
const maxColumns = 8;

const mean = (list) => (list.length > 0 ? sum(list, (x) => x) / list.length : undefined);
const cell = (column, y) => ({ first: column, last: column, y, height: rowHeight });

// occupy moves an area to the nearest height at which it overlaps none of those taken, and takes it.
export function occupy(taken, area, top = -Infinity) {
  const beside = taken.filter((t) => t.first <= area.last && area.first <= t.last);
  const distance = (t) => (t.height + area.height) / 2;
  const least = top + area.height / 2;
  area.y = [Math.max(area.y, least), ...beside.flatMap((t) => [t.y + distance(t), t.y - distance(t)])]
    .sort((a, b) => Math.abs(a - area.y) - Math.abs(b - area.y))
    .find((y) => y >= least && beside.every((t) => Math.abs(y - t.y) > distance(t) - 0.01));
  taken.push(area);
  return area;
}

const clients = (arrows, b) => arrows.filter((a) => a.to === b && a.from !== b).map((a) => a.from);
const servers = (arrows, b) => arrows.filter((a) => a.from === b && a.to !== b).map((a) => a.to);
const neighbours = (arrows, b) => [...clients(arrows, b), ...servers(arrows, b)];

// columnsOf ranks the boxes by their longest chain of clients. A cycle begins where a client enters it.
function columnsOf(boxes, arrows) {
  const rank = new Map();
  const waiting = (b) => clients(arrows, b).filter((c) => !rank.has(c)).length;
  const entered = (b) => waiting(b) < clients(arrows, b).length;
  const cost = (b) =>
    waiting(b) * (entered(b) ? 1 : 50) / (servers(arrows, b).filter((s) => !rank.has(s)).length + 0.01);
  while (rank.size < boxes.length) {
    const next = boxes.filter((b) => !rank.has(b)).reduce((a, b) => (cost(b) < cost(a) ? b : a));
    rank.set(next, Math.max(-1, ...clients(arrows, next).map((c) => rank.get(c) ?? -1)) + 1);
  }
  for (const b of [...rank.keys()].reverse()) { // a box with more servers than clients moves up to them
    const ranks = servers(arrows, b).map((s) => rank.get(s) - 1);
    if (ranks.length > clients(arrows, b).length && !["outside", "address"].includes(b.sort)) {
      rank.set(b, Math.max(rank.get(b), Math.min(...ranks)));
    }
  }
  const squeeze = Math.min(1, (maxColumns - 1) / Math.max(...rank.values()));
  return new Map(boxes.map((b) => [b.key, cell(Math.ceil(rank.get(b) * squeeze - 0.01), 0)]));
}

// arrange returns the places of all boxes by their keys, those of the stacks' frames by their names, and the number of
// columns.
export function arrange(boxes, arrows) {
  const places = columnsOf(boxes, arrows);
  const at = (b) => places.get(b.key);
  const pull = (b) => mean(neighbours(arrows, b).map((n) => at(n).y)) ?? 0;
  const columns = (list) => Object.values(Object.groupBy(list, (b) => at(b).first));
  const line = (column, middle) => column.sort((a, b) => pull(a) - pull(b))
    .forEach((b, i) => at(b).y = middle + (i - (column.length - 1) / 2) * rowHeight);
  const sweep = (list, middle) => { // ordering by the neighbours' mean height removes most crossings
    for (let round = 0; round < 4; round++) columns(list).forEach((column) => line(column, middle));
  };
  sweep(boxes, 0);

  const taken = [];
  const frames = new Map();
  const stacks = [...Map.groupBy(boxes.filter((b) => b.frame), (b) => b.frame)];
  for (const [name, members] of stacks.sort((a, b) => b[1].length - a[1].length)) {
    const used = members.map((b) => at(b).first);
    frames.set(name, occupy(taken, {
      first: Math.min(...used), last: Math.max(...used), y: mean(members.map((b) => at(b).y)),
      height: Math.max(...columns(members).map((c) => c.length)) * rowHeight + frameTitle + 14,
    }));
  }
  for (const [name, members] of [...stacks, ...stacks]) sweep(members, frames.get(name).y + frameTitle / 2);
  for (const column of columns(boxes.filter((b) => !b.frame))) {
    if (frames.size > 0) line(column, mean(column.map(pull)));
    column.forEach((b) => occupy(taken, at(b)));
  }
  const top = Math.min(...taken.map((t) => t.y - t.height / 2));
  for (const area of [...places.values(), ...frames.values()]) area.y -= top;
  return { places, frames, columns: Math.max(0, ...taken.map((t) => t.last)) + 1 };
}

// extend finds places for new boxes beside their neighbours, and moves no others. A new box stays outside the frames.
export function extend({ places, frames, columns }, boxes, arrows) {
  for (const key of places.keys()) if (!boxes.some((b) => b.key === key)) places.delete(key);
  for (const name of frames.keys()) if (!boxes.some((b) => b.frame === name)) frames.delete(name);
  const placed = (list) => list.map((b) => places.get(b.key)).filter(Boolean);
  for (const b of boxes.filter(({ key }) => !places.has(key))) {
    const [before, behind] = [placed(clients(arrows, b)), placed(servers(arrows, b))];
    const column = before.length > 0 ? Math.max(...before.map((p) => p.first + 1))
      : behind.length > 0 ? Math.min(...behind.map((p) => p.first - 1)) : 0;
    const wanted = cell(Math.max(0, Math.min(column, columns - 1)), mean([...before, ...behind].map((p) => p.y)) ?? 0);
    places.set(b.key, { ...occupy([...places.values(), ...frames.values()], wanted, 0), added: true });
  }
}
