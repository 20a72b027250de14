// The overview: problems, totals, services, nodes, networks, volumes and events.

import { h } from "./dom.js";
import { expiryNotes, problemList } from "./findings.js";
import { map } from "./map.js";
import { all, events, get, outage, setting, tasksOf } from "./model.js";
import {
  badge, blocks, breakable, card, count, empty, eventList, href, limited, link, meter, mono, number, onMap, optionsOf,
  portText, role, severity, spaced, sum, table, withCode, worstFirst,
} from "./parts.js";
import { searchFor } from "./search.js";
import { nodeGauges, serviceUsage } from "./usage.js";
import { volumeCard } from "./volumes.js";

const namedTasksUpTo = 100; // more tasks are drawn as squares
const tasksPerNode = 120;

export function overview(query) {
  const out = outage();
  const banner = out &&
    h("section.banner.failed", { id: "outage", role: "alert" }, h("h2", out.title), h("p", out.text));
  if (!get("cluster", "self")) return banner || empty("Reading the cluster…");
  const search = searchFor(query);
  if (setting("view") === "map") return [banner, problemList(2), map(search)];
  return [
    banner,
    problemList(5),
    expiryNotes(),
    totals(),
    h("div.columns",
      h("div.stack", services(search), addresses(search), nodes(search), networks(search), volumeCard(search)),
      eventCard(search)),
  ];
}

// listCard shows the objects of a kind that the search has found, those with problems first.
function listCard(title, kind, found, limit, show) {
  const total = all(kind).length;
  const none = total > 0 ? `No ${kind} matches the search.` : `No ${kind}s yet. Start with: swarmnet ${kind} create`;
  return card(title, found.length < total ? `${found.length} of ${total}` : total,
    found.length > 0 ? limited(kind, worstFirst(found), limit, show) : empty(none));
}

// eventCard folds each series of tasks, so that a crash loop hides nothing. A search and the details have all events.
function eventCard(search) {
  const found = (e) => search.has(e.kind, e.name, e.verb, e.detail, e.by) || search.isID(e.object);
  const shown = (e) => (search.words.length > 0 ? found(e) : !e.folded);
  return card("Events", "", eventList("events", events().filter(shown)));
}

function totals() {
  const tile = (title, value, of, level, note) => h(`div.card.tile.${outage() ? "idle" : level}`,
    h("dt", title),
    h("dd.value", number(value), of !== null && h("span.dim", ` / ${number(of)}`)),
    h("dd.note", note));
  const lack = (title, value, of, word, fine) => value < of
    ? tile(title, value, of, "warning", `${number(of - value)} ${word}`)
    : tile(title, value, of, "good", fine);
  const voters = all("node").filter((n) => n.voter);
  const leader = voters.find((n) => n.leader);
  const reachable = voters.filter((n) => n.reachable).length;
  const drifting = all("drift").filter((d) => d.repaired > 0);
  const unknown = all("node").filter((n) => n.ready && get("drift", n.id)?.error !== "").length;
  const ready = all("node").filter((n) => n.ready);
  const faulty = ready.filter(severity).length;
  return h("dl.totals", { id: "totals" },
    faulty > 0 ? tile("Nodes ready", ready.length, all("node").length, "failed", `${number(faulty)} faulty`)
      : lack("Nodes ready", ready.length, all("node").length, "not ready", "all connected"),
    tile("Managers", reachable, voters.length, !leader ? "failed" : reachable < voters.length ? "warning" : "good",
      leader ? `quorum, ${leader.name} leads` : "no leader"),
    lack("Tasks running", sum(all("service"), (s) => Math.min(s.running, s.expected)),
      sum(all("service"), (s) => s.expected), "missing", "none missing"),
    drifting.length > 0
      ? tile("Drift repaired", sum(drifting, (d) => d.repaired), null, "busy", `on ${count(drifting.length, "node")}`)
      : tile("Drift repaired", 0, null, unknown ? "idle" : "good",
        unknown ? `no data from ${count(unknown, "node")}` : "none found"));
}

function services(search) {
  const networksOf = (s) => s.networks.map((n) => get("network", n.id));
  const found = all("service").filter((s) =>
    search.matches(s, s.ports.map(portText), s.networks.map((n) => [n.vips, n.aliases].flat()),
      networksOf(s).map((n) => n?.name), s.networkMode, s.mode, search.dnsNames(s)) ||
    search.has(s.stack) || search.has(s.image) || tasksOf(s).some(search.task));
  const port = (p) => all("node").some((n) => blocks(n, p))
    ? h("span.badge.mono.warning", { title: "Not published on every node" }, portText(p))
    : mono(portText(p));
  return listCard("Services", "service", found, 10, (shown) => table(shown, {
    Name: (s) => spaced(link(s), s.mode !== "replicated" && h("span.tag", s.mode),
      s.stack && h("a.tag", onMap(`stack:${s.stack}`), `stack ${s.stack}`)),
    Health: badge,
    Tasks: (s) => h("span.gauge", meter(s.level, s.running + s.completed, s.desired, "Running or completed"),
      `${s.running + s.completed} / ${s.desired}`),
    "Published ports": (s) => s.ports.length > 0 && spaced(s.ports.map(port)),
    Networks: (s) => (s.networkMode ? mono(s.networkMode) : s.networks.length > 0 && spaced(networksOf(s).map(link))),
    ...(found.some((s) => s.image) && { Image: (s) => s.image && h("span.mono", breakable(s.image, /(?<=\/)/)) }),
    ...(!get("usage", "self")?.missing && { CPU: (s) => serviceUsage(s).CPU, Memory: (s) => serviceUsage(s).Memory }),
  }));
}

function addresses(search) {
  const found = all("address").filter((a) => search.matches(a, a.ips, get("node", a.node)?.name));
  return all("address").length > 0 && listCard("Addresses", "address", found, 10, (shown) => table(shown, {
    Name: link,
    Health: badge,
    "Floating IP": (a) => spaced(a.ips.map(mono)),
    Holder: (a) => link(get("node", a.node)),
  }));
}

function nodes(search) {
  const tasks = new Map();
  for (const n of all("node")) {
    const whole = search.matches(n, n.addr, n.availability, n.role, role(n), n.conditions?.map((c) => c.part));
    const found = tasksOf(n).filter((t) => (whole ? !t.ended : search.task(t)));
    if (whole || found.length > 0) tasks.set(n, found);
  }
  const dense = sum([...tasks.values()], (list) => list.length) > namedTasksUpTo;
  // The keyboard skips the squares. The details of a node list the same tasks.
  const task = (t) => h(`a.task.${t.level}`,
    { key: t.id, href: href(t), title: `${t.name}: ${t.state}`, tabindex: dense && -1 }, !dense && t.name);
  const node = (n) => {
    const list = tasks.get(n);
    const repaired = get("drift", n.id)?.repaired;
    return h(`li.node.${n.level}`, { key: n.id },
      h("header", link(n), badge(n)),
      h("p.dim", role(n), " · ", n.addr, repaired > 0 && ` · drift ${number(repaired)}`),
      n.conditions?.slice(0, 4).map((c) => h("p.condition.failed", h("b.note", c.part, ": "), c.why)),
      nodeGauges(n),
      h("div.tasks", { key: "tasks" },
        worstFirst(list).slice(0, tasksPerNode).map(task),
        list.length > tasksPerNode && h("a", { href: href(n) }, `+${number(list.length - tasksPerNode)}`),
        list.length === 0 && h("span.dim", "no tasks")));
  };
  return listCard("Nodes", "node", [...tasks.keys()], 120,
    (shown) => h(dense ? "ul.nodes.dense" : "ul.nodes", shown.map(node)));
}

function networks(search) {
  const found = all("network").filter((n) =>
    search.matches(n, n.vni, n.driver, optionsOf(n), n.subnets.map((s) => [s.prefix, s.gateway])));
  found.sort((a, b) => (b.level === "busy") - (a.level === "busy")); // a change must not hide behind "Show more"
  return listCard("Networks", "network", found, 10, (shown) => table(shown, {
    Name: (n) => [
      spaced(link(n), ["internal", "encrypted"].map((key) => n[key] && h("span.tag", key)), n.level !== "good" && badge(n)),
      n.message && h("div.detail", { title: n.message }, withCode(n.message)),
    ],
    Addresses: (n) => n.subnets.length > 0 && h("span.gauge",
      meter(severity(n) ? n.level : "busy", n.used, n.used + n.free, "Used"), `${number(n.free)} free`),
    Subnets: (n) => spaced(n.subnets.map((s) => mono(s.prefix))),
    VNI: (n) => h("span.mono.figure", n.vni || ""),
  }));
}
