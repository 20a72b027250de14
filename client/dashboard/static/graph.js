// Chooses the boxes and arrows of the map. A party is one end of flows, with the key KIND:NAME. A box has one party,
// or a group of them.

import { all, cached, compare, get } from "./model.js";
import { count, severity, sum, worstFirst } from "./parts.js";

const groupAbove = 24; // boxes
const maxBoxes = 32;
const maxArrows = 60;

export const verdicts = {
  refused: { level: "failed", state: "refused" },
  "no-backend": { level: "warning", state: "no backend" },
  reset: { level: "warning", state: "reset" },
  unanswered: { level: "warning", state: "unanswered" },
  unresolved: { level: "warning", state: "unresolved" },
  accepted: { level: "good", state: "accepted" },
};
export const verdictOf = (flow) => verdicts[flow.verdict] ?? { level: "idle", state: flow.verdict };
const hasFailed = (flow) => severity(verdictOf(flow)) > 0;

const group = (sort, name) => ({ key: `${sort}:${name}`, sort, name });
const plurals = { sandbox: "Containers", node: "Nodes", address: "Floating IPs" };

function newParty(key) {
  const [, sort, name] = key.match(/^(.*?):(.*)$/s);
  if (sort === "outside") return { key, sort, name: "Outside", note: name };
  const object = cached(`${sort} by name`, () => new Map(all(sort).map((o) => [o.name, o]))).get(name);
  const p = { key, sort, name, object, level: object?.level, note: sort };
  p.group = group("all", plurals[sort] ?? "Removed");
  if (sort === "address") p.note = object.ips[0];
  if (sort === "service") p.note = object ? `${object.running + object.completed}/${object.desired}` : "removed";
  if (sort === "service" && object) p.group = groupOf(object);
  return p;
}

// groupOf returns a service's stack, or else the first word of its name if three share it, or else its network.
function groupOf(service) {
  if (service.stack) return group("stack", service.stack);
  const word = (s) => !s.stack && s.name.match(/^.+?[-_.]/)?.[0];
  const alike = cached("services by word", () => Map.groupBy(all("service"), word)).get(word(service));
  if (word(service) && alike.length >= 3) return group("services", `${word(service)}*`);
  const network = get("network", service.networks[0]?.id);
  return network ? group("network", network.name) : group("all", "No network");
}

export const partyOf = (key) => cached(`party ${key}`, () => newParty(key));

// publications leads each floating IP to the services with a port of their own there. An address without any
// leads to all services on the mesh.
const publications = () => all("address").flatMap((a) => {
  const withPort = (is) => all("service").filter((s) => s.ports.some(is));
  const own = withPort((p) => !p.private && a.ips.includes(p.hostIP));
  return (own.length > 0 ? own : withPort((p) => !p.host && !p.hostIP))
    .map((s) => ({ from: `address:${a.name}`, to: `service:${s.name}` }));
});

const ends = (link) => [partyOf(link.from), partyOf(link.to)];

// graph returns the boxes and arrows for the filters, the parties without any arrow, the boxes without room, and the
// number of arrows without room.
export function graph({ search, around, failed }) {
  const inside = (p) => !around || p.key === around || p.group?.key === around;
  const found = (p, ...more) => search.has(p.name, p.group?.name, p.object?.state, p.object?.ips, more,
    p.object?.networks?.map((n) => n.vips));
  const chosen = (p) => inside(p) && found(p);
  const links = [...all("flow"), ...publications()].filter((l) => (!failed || hasFailed(l)) &&
    ends(l).some(inside) && ends(l).some((p) => found(p, l.port, verdictOf(l).state)));
  const linked = new Set(links.flatMap(ends));
  const quiet = [...all("address"), ...all("service")].map((o) => partyOf(`${o.kind}:${o.name}`))
    .filter((p) => !linked.has(p) && chosen(p) && (!failed || severity(p)));
  const filtered = around || search.words.length > 0;
  const boxes = pack([...linked].sort((a, b) => compare(a.key, b.key)), (p) => filtered && chosen(p));
  const rest = boxes.length > maxBoxes ? byWeight(boxes, links).splice(groupAbove) : [];
  const arrows = join(links, boxes);
  const omitted = arrows.splice(maxArrows).length;
  return { boxes, arrows, rest, omitted, quiet: worstFirst(quiet) };
}

// pack puts parties into boxes. If they are many, each group gets one box, except for the chosen parties. A group with
// nearly all of them stays open, too.
function pack(parties, chosen) {
  const sizes = Map.groupBy(parties, (p) => p.group?.key);
  const dominant = (p) => p.sort === "service" && sizes.get(p.group.key).length > 0.8 * parties.length;
  const alone = (p) => parties.length <= groupAbove || !p.group || chosen(p) || dominant(p);
  const boxes = [...Map.groupBy(parties, (p) => (alone(p) ? p.key : p.group.key)).values()].map((members) => {
    const [p] = members;
    if (members.length > 1) return groupBox(p.group, members);
    return { ...p, members, chosen: chosen(p), frame: alone(p) && p.group?.sort === "stack" && p.group.name };
  });
  return boxes.map((b) => ({ ...b, id: encodeURIComponent(b.key) }));
}

// byWeight sorts boxes: failures first, then by their links. Numbers of connections play no part, because they change.
function byWeight(boxes, links) {
  const degrees = Map.groupBy(links.flatMap(ends), (p) => p);
  const failing = new Set(links.filter(hasFailed).flatMap(ends));
  const weight = (b) =>
    sum(b.members, (p) => degrees.get(p).length + (failing.has(p) || severity(p) || !p.group ? 1e4 : 0));
  return boxes.sort((a, b) => weight(b) - weight(a));
}

function groupBox(of, members) {
  const note = count(members.length, members.every((p) => p.sort === "service") ? "service" : "member");
  return { ...of, members, note, level: worstFirst(members)[0].level };
}

// join returns one arrow for all links between two boxes, failed ones first. Within a group, only those count.
function join(links, boxes) {
  const boxOf = new Map(boxes.flatMap((b) => b.members.map((p) => [p.key, b])));
  const drawn = links.filter((l) => boxOf.has(l.from) && boxOf.has(l.to));
  const pairs = Map.groupBy(drawn, (l) => `${boxOf.get(l.from).id},${boxOf.get(l.to).id}`);
  return worstFirst([...pairs].sort(([a], [b]) => compare(a, b)).map(([id, list]) => {
    const [from, to] = [boxOf.get(list[0].from), boxOf.get(list[0].to)];
    const flows = list.filter((l) => l.verdict);
    return { id, from, to, flows, name: `${from.name} → ${to.name}`, ...worstFirst(flows.map(verdictOf))[0] };
  })).filter((a) => a.from !== a.to || a.from.members.length === 1 || severity(a));
}
