// The map: who has talked to whom. graph.js chooses its boxes and arrows; layout.js and routes.js place them.

import { h } from "./dom.js";
import { graph, verdictOf, verdicts } from "./graph.js";
import { arrange, boxHeight, extend } from "./layout.js";
import { changed, get, setting } from "./model.js";
import { count, empty, goTo, href, limited, severity, sum } from "./parts.js";
import { headOf, labelSpot, pathOf, routes } from "./routes.js";
import { gaps } from "./traffic.js";

const portsUpTo = 16; // with more arrows, only those under the pointer show their ports

let current = { boxes: [], arrows: [] };
let layout; // kept while the data changes
let pointed; // the id of the box or arrow that has the pointer or the focus

export const partOfMap = (id) => [...current.boxes, ...current.arrows].find((part) => part.id === id);

export function map(search) {
  const filters = { search, around: setting("around"), failed: setting("failed") };
  const { boxes, arrows, quiet, rest, omitted } = current = graph(filters);
  const traffic = get("traffic", "self");
  const view = JSON.stringify([filters, !traffic]);
  const fresh = boxes.filter((b) => !layout?.places.has(b.key) || layout.places.get(b.key).added).length;
  if (layout?.view !== view) pointed = null; // a removed element gets no mouseleave
  if (layout?.view !== view || fresh > boxes.length / 4) layout = { view, ...arrange(boxes, arrows) };
  else extend(layout, boxes, arrows);

  const filtered = filters.around || filters.failed || search.words.length > 0;
  return h("section.card", { id: "map", key: "map", "aria-label": "Map" },
    toolbar(filters),
    !traffic ? empty("Asking the nodes…") : boxes.length > 0 ? drawing(current)
      : !traffic.missing && empty(filtered ? "No connection matches."
        : traffic.gaps.length > 0 ? "No connections are known." : "No connections in the last hour."),
    shelf("rest", `${rest.length} more, not drawn`, rest, (b) => goTo({ around: b.key })),
    traffic && shelf("quiet", filters.failed ? "Other problems" : "No connections seen", quiet,
      (p) => ({ href: href(p.object), title: p.object.state })),
    omitted > 0 && h("p.shelf.dim", `${count(omitted, "more arrow")} not drawn: search, or open a group.`),
    gaps());
}

function shelf(id, title, list, link) {
  const chip = (p) => h(`a.task.${p.level ?? "idle"}`, { key: p.key, ...link(p) }, p.name);
  return list.length > 0 &&
    h("div.shelf", { key: id, id }, h("span.dim", title), limited(id, list, 20, (shown) => shown.map(chip)));
}

function toolbar({ around, failed }) {
  const sample = (classes, text) => h(`span.arrow.${classes}`,
    h("svg", { width: 26, height: 8, "aria-hidden": "true" }, h("path.line", { d: "M1,4H25" })), text);
  const tidy = () => {
    layout = null;
    changed();
  };
  return h("header",
    h("h2", around ? [h("a", goTo({ around: null }), "All"), " › ", around.replace(/^all:|:/, " ")] : "Connections"),
    h("span.dim", "last hour"),
    h("div.legend",
      [...Map.groupBy(Object.values(verdicts), (v) => v.level)].reverse()
        .map(([level, alike]) => sample(level, alike.length > 1 ? "failing" : alike[0].state)),
      current.arrows.some((a) => !a.level) && sample("published", "floating IP")),
    [...layout.places.values()].some((p) => p.added) && h("button", { id: "tidy", onclick: tidy }, "Tidy up"),
    h("button", { id: "failed", "aria-pressed": String(Boolean(failed)), onclick: goTo({ failed: !failed }).onclick },
      "Only failures"));
}

// gridFor spreads columns over the page's width. If they do not fit, the map shrinks a little, and then scrolls.
function gridFor(columns) {
  const [margin, room] = [44, Math.min(document.body.clientWidth - 50, 1758)];
  const pitch = Math.max(216, Math.min(330, (room - 2 * margin) / (columns - 0.42)));
  const box = Math.round(pitch * 0.58);
  const left = (column) => Math.floor(margin + column * pitch);
  const width = left(columns - 1) + box + margin - 1;
  return { box, left, width, zoom: Math.max(0.75, Math.min(1, room / width)) };
}

const style = (sizes) => Object.entries(sizes).map(([name, value]) => `${name}:${Math.round(value)}px`).join(";");

// pointing returns the attributes with which a part of the map brings out its neighbours.
function pointing({ id }) {
  const point = (at) => () => {
    pointed = at;
    changed();
  };
  const onfocus = (event) => event.target.matches(":focus-visible") && point(id)();
  return { key: id, onmouseenter: point(id), onmouseleave: point(), onfocus, onblur: point() };
}

function drawing({ boxes, arrows }) {
  const { places, frames } = layout;
  const areas = [...places.values(), ...frames.values()];
  const grid = gridFor(layout.columns);
  const routeOf = routes(arrows, places, grid);
  const height = Math.max(...areas.map((a) => a.y + a.height / 2), ...[...routeOf.values()].flat(2).map(([, y]) => y));
  const near = new Set(arrows.map((a) => [a, a.from, a.to]).filter((x) => x.some(({ id }) => id === pointed)).flat());
  const mood = (part) => (near.size === 0 ? "" : near.has(part) ? ".near" : ".far");
  const at = (b) => places.get(b.key);
  const taken = boxes.map((b) =>
    ({ x: grid.left(at(b).first) + grid.box / 2, y: at(b).y, width: grid.box, height: boxHeight }));
  taken.push({ x: grid.width, y: 0, width: 0, height: Infinity }); // the right edge
  const labelled = (a) => a.level && (severity(a) || arrows.length <= portsUpTo || near.has(a));
  return h("div.canvas", h("div.drawing", { style: `${style({ width: grid.width, height })};zoom:${grid.zoom}` },
    [...frames].map(([name, area]) => frame(name, area, grid)),
    boxes.toSorted((a, b) => at(a).first - at(b).first || at(a).y - at(b).y).map((b) => box(b, at(b), grid, mood(b))),
    h("svg", { key: "arrows", width: grid.width, height },
      arrows.toReversed().map((a) => arrow(a, routeOf.get(a), mood(a)))),
    arrows.filter(labelled).map((a) => label(a, routeOf.get(a), taken, mood(a)))));
}

function frame(name, { first, last, y, height }, grid) {
  const left = grid.left(first) - 14;
  const sizes = { left, top: y - height / 2 + 7, width: grid.left(last) + grid.box + 14 - left, height: height - 14 };
  return h("div.frame", { key: `frame ${name}`, style: style(sizes) },
    h("a", goTo({ around: `stack:${name}` }), h("span.dim", "stack "), name));
}

function box(b, place, grid, mood) {
  const many = b.members.length > 1;
  const link = many ? goTo({ around: b.key }) : { href: b.object ? href(b.object) : `#party/${b.id}` };
  const shape = many ? "group" : b.sort === "service" && b.object ? "service"
    : b.sort === "address" ? "address" : "other";
  const framed = b.frame && !place.added && b.name.startsWith(`${b.frame}_`);
  const state = b.object && (b.sort === "service" || severity(b)) ? ` ${b.object.state}` : "";
  const holder = b.sort === "address" && get("node", b.object.node);
  const tag = holder ? `on ${holder.name}` : ["stack", "network"].includes(b.sort) && b.sort;
  const sizes = { left: grid.left(place.first), top: place.y - boxHeight / 2, width: grid.box, height: boxHeight };
  return h(`a.box.${shape}.${b.level ?? "idle"}${b.chosen ? ".chosen" : ""}${mood}`,
    { ...link, ...pointing(b), title: b.name, style: style(sizes) },
    h("b", framed ? b.name.slice(b.frame.length + 1) : b.name, tag && h("small", " ", tag)),
    h(b.level ? "span.note" : "span", b.note, state));
}

function arrow(a, route, mood) {
  const d = pathOf(route);
  if (!a.level) return h(`g.arrow.published${mood}`, { key: a.id }, h("path.line", { d: `${d}h9` }));
  const connections = sum(a.flows, (f) => f.connections);
  const width = severity(a) ? 2 : Math.min(3, 1.2 + Math.log10(connections + 1) / 3);
  return h(`a.arrow.${a.level}${mood}`, { ...pointing(a), href: `#flows/${a.id}` },
    h("title", `${a.name}: ${count(connections, "connection")}, ${share(a)} ${a.state}`),
    h("path.reach", { d }), h("path.line", { d, "stroke-width": width }), h("path.head", { d: headOf(route) }));
}

// share returns the part of an arrow's connections that have its worst verdict, or "" if all have it.
function share({ flows, state }) {
  const part = sum(flows, (f) => (verdictOf(f).state === state ? f.connections : 0)) / sum(flows, (f) => f.connections);
  return part < 0.01 ? "<1%" : part < 1 ? `${Math.floor(100 * part)}%` : "";
}

const ruler = new OffscreenCanvas(1, 1).getContext("2d");
ruler.font = "550 10.5px Inter, system-ui, sans-serif"; // that of a label

// label shows the ports of an arrow, or its failure. If there is little room, a failure has only its sign.
function label(a, route, taken, mood) {
  const ports = [...new Set(a.flows.map((f) => f.port.replace("/tcp", "")))];
  const texts = severity(a) ? [`${share(a)} ${a.state}`.trim(), share(a), ""]
    : [ports.length > 1 ? count(ports.length, "port") : ports[0]];
  for (const text of texts) {
    const spot = labelSpot(route, ruler.measureText(text).width + (severity(a) ? 26 : 16), taken);
    if (!spot) continue;
    return h(`a.label.${a.level}${severity(a) ? ".note" : ""}${mood}`,
      { ...pointing(a), href: `#flows/${a.id}`, tabindex: -1, style: style({ left: spot.x, top: spot.y }) }, text);
  }
}
