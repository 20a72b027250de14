// The details of one task, service, node, network or floating IP, and of a part of the map.

import { h } from "./dom.js";
import { findingsOf } from "./findings.js";
import { partOfMap } from "./map.js";
import { all, changed, events, get, outage, request, tasksOf } from "./model.js";
import {
  badge, blocks, count, date, empty, eventList, hostPort, limited, link, mono, number, onMap, optionsOf, portText, role,
  section, spaced, table, withCode, worstFirst,
} from "./parts.js";
import { flows, party, trafficOf } from "./traffic.js";
import { nodeUsage, serviceUsage } from "./usage.js";
import { volumesOf } from "./volumes.js";

export const views = new Map(Object.entries({ task, service, node, network, address, flows, party }));

export function details(kind, id, close) {
  const ofMap = kind === "flows" || kind === "party";
  const o = ofMap ? partOfMap(id) : get(kind, id);
  return h("div.sheet", { key: id },
    h("header",
      h("div", h("p.dim", ofMap ? "last hour" : [kind, " ", mono(id)]),
        h("h2", { id: "title" }, o?.name ?? "Not found")),
      o?.state && badge(o),
      h("button.close", { onclick: close, "aria-label": "Close" }, "×")),
    outage() && h("p.banner.failed", outage().title, ": these details may be out of date."),
    !o ? empty(ofMap ? "This is not on the map." : `This ${kind} has been stopped or removed.`) : [
      findingsOf(o),
      views.get(kind)(o),
      !ofMap && section("Events", eventList(`events ${id}`, events().filter((e) => concerns(e, o)))),
    ]);
}

// concerns reports whether an event is about an object, or about one of its tasks.
const concerns = (e, o) => e.object === o.id ||
  o.kind === "node" && e.node === o.name ||
  o.kind === "service" && e.kind === "task" && e.name.startsWith(`${o.name}.`);

const facts = (rows) =>
  h("dl.facts", Object.entries(rows).map(([name, value]) => value && [h("dt", name), h("dd", [value])]));

// question is the last request to a node: { about, title } while it runs, and then with answer or error.
let question = {};

async function ask(about, title, path, parameters) {
  const q = question = { about: about.id, title };
  changed();
  Object.assign(q, await request("POST", path, parameters));
  changed();
  requestAnimationFrame(() => document.getElementById("answer")?.scrollIntoView({ block: "nearest" }));
}

export function forgetQuestion() {
  question = {};
}

function answer(about, show) {
  const q = question;
  return h("div", { id: "answer", "aria-live": "polite" }, q.about === about.id && [
    h("p.dim", q.title),
    q.error ? h("p.banner.failed", withCode(q.error)) : q.answer ? show(q.answer) : empty("Asking the node…"),
  ]);
}

const trace = (about, from, to) => ask(about, `From ${from.name} to ${to}`, "v1/trace", { from: from.id, to });
const tcpPort = (s) => s?.ports.find((p) => p.protocol === "tcp")?.target;

function task(t) {
  const s = get("service", t.service);
  const ways = t.ended ? [] : [
    ...(t.backend ? s?.ports ?? [] : []).map((p) => fromOutside(p, [t])),
    ...withoutNetworks(s),
    ...all("network").filter((n) => t.addrs[n.id] && !n.ingress).map((n) => fromNetwork(t, s, n)),
  ];
  return [
    facts({
      Service: link(s), Node: link(get("node", t.node)), Since: date(t.since),
      "Gets traffic": s && t.running && !t.backend && "no",
    }),
    !t.ended && section("Reached from", t.lost ? empty("Its node is down.")
      : ways.length > 0 ? ways : empty("It has no open port and no network.")),
    t.running && section("Trace", traceForm(t), answer(t, ({ steps = [] }) => h("ol.steps", steps.map(step)))),
  ];
}

// withoutNetworks describes a service that has a network mode in the place of networks, as a list of one element.
function withoutNetworks(s) {
  if (!s?.networkMode) return [];
  const owner = all("service").find(({ name }) => `service:${name}` === s.networkMode);
  const text = {
    host: "It shares the network of its host, and listens at the node's addresses.",
    none: "It has no network but loopback.",
  }[s.networkMode] ?? ["It shares the network of ", owner ? link(owner) : mono(s.networkMode), "."];
  return [h("div.way", h("p", text))];
}

// fromOutside describes the nodes at which a published port leads to tasks.
function fromOutside(port, tasks) {
  const nodes = all("node").filter((n) => n.ready && (!port.host || tasks.some((t) => t.node === n.id)));
  const open = nodes.filter((n) => !blocks(n, port));
  const floating = port.host ? [] : all("address").flatMap((a) => a.ips);
  const ways = port.hostIP ? [port.hostIP] : [...floating, ...open.map((n) => n.addr)];
  const listed = (shown) => spaced(shown.map((addr) => mono(hostPort(addr, port.published))));
  return h("div.way",
    h("h4", port.private ? "Privately, through " : "Outside, through ", mono(portText(port))),
    port.private
      ? h("p", "Only at the nodes' own addresses in ", mono(port.private))
      : limited(`port ${portText(port)}`, ways, 6, listed),
    open.length < nodes.length &&
      spaced(h("span.badge.warning", "not on"), nodes.filter((n) => blocks(n, port)).map(link)));
}

function namesOn(s, networkID) {
  const on = s?.networks.find((n) => n.id === networkID);
  return on && {
    Names: spaced([s.name, ...(on.aliases ?? [])].map(mono)),
    "Virtual IP": on.vips && spaced(on.vips.map(mono)),
  };
}

// fromNetwork describes how the other members of a network reach a task. It offers a trace from one task of each
// service, on another node if possible, because that path has more steps that can fail.
function fromNetwork(t, s, n) {
  const others = all("task").filter((o) => o.running && o.id !== t.id && o.addrs[n.id]);
  const clients = [...Map.groupBy(others, (o) => o.service || o.id).values()]
    .map((group) => group.find((o) => o.node !== t.node) ?? group[0]);
  const to = hostPort(t.addrs[n.id][0], tcpPort(s));
  const button = (from) => h("button.client", { key: from.id, onclick: () => trace(t, from, to) }, from.name);
  return h("div.way",
    h("h4", "Network ", link(n)),
    facts({
      ...namesOn(s, n.id),
      Address: spaced(t.addrs[n.id].map(mono)),
      "Trace from": t.running && clients.length > 0 &&
        limited(`clients ${n.id}`, clients, 8, (shown) => spaced(shown.map(button))),
    }));
}

function traceForm(t) {
  const onsubmit = (event) => {
    event.preventDefault();
    trace(t, t, event.target.elements.to.value.trim());
  };
  const neighbours = all("service").filter((s) => s.networks.some((n) => t.addrs[n.id]));
  return h("form", { onsubmit },
    h("label.dim", { for: "to" }, "From here to"),
    h("input", { id: "to", required: true, list: "targets", placeholder: "service:port", autocapitalize: "off" }),
    h("datalist", { id: "targets" }, neighbours.map((s) => h("option", { value: hostPort(s.name, tcpPort(s)) }))),
    h("button.primary", "Trace"));
}

function step(s) {
  return h("li",
    badge({ level: { ok: "good", note: "warning" }[s.verdict] ?? "failed", state: s.verdict }),
    h("b", s.step),
    h("div", s.found, s.why && h("p.dim", withCode(s.why))));
}

function taskTable(title, owner, tasks, columns) {
  return tasks.length > 0 && section(title, limited(`${title} ${owner.id}`, worstFirst(tasks), 25,
    (shown) => table(shown, { Task: link, State: badge, ...columns })));
}

const nodeOf = (t) => link(get("node", t.node));

function tasks(owner, columns) {
  const ended = tasksOf(owner).filter((t) => t.ended).sort((a, b) => b.since - a.since);
  return [
    taskTable("Tasks", owner, tasksOf(owner).filter((t) => !t.ended), columns),
    taskTable("Ended tasks", owner, ended, { Reason: (t) => t.message }),
  ];
}

function service(s) {
  const ways = [
    ...s.ports.map((p) => fromOutside(p, tasksOf(s).filter((t) => t.backend))),
    ...withoutNetworks(s),
    ...s.networks.map(({ id }) => h("div.way", h("h4", "Network ", link(get("network", id))), facts(namesOn(s, id)))),
  ];
  return [
    facts({
      Stack: s.stack && h("a", onMap(`stack:${s.stack}`), s.stack),
      Image: s.image && mono(s.image),
      Mode: s.mode,
      Tasks: `${s.running} of ${s.desired} running${s.completed > 0 ? `, ${s.completed} completed` : ""}`,
      ...serviceUsage(s),
      "Health check": s.checked ? "yes" : "none: a running process counts as healthy",
      Balancing: s.balancing,
      "Last update": s.update,
    }),
    trafficOf(s),
    ways.length > 0 && section("Reached from", ways),
    volumesOf(s),
    tasks(s, { Node: nodeOf }),
  ];
}

function node(n) {
  const drift = get("drift", n.id);
  const onclick = () => ask(n, "", "v1/diff", { node: n.id });
  return [
    facts({
      Role: role(n), Availability: n.availability, Since: date(n.since), Address: mono(n.addr),
      "Data path": n.vtep && mono(`${n.vtep}, MTU ${n.mtu}`), Balancer: n.balancer,
      "Outbound only": n.outboundOnly ? `from ${n.seenFrom || n.addr}` : "", Paths: n.ready ? n.paths?.join(", ") : "",
      Version: n.version, Kernel: n.kernel, ...nodeUsage(n),
    }),
    n.ready && section("Drift",
      h("p", drift && (drift.error || `${count(drift.repaired, "kernel object")} repaired since the daemon started.`)),
      h("p", h("button", { id: "compare", onclick }, "Compare with the desired state")),
      answer(n, ({ lines }) =>
        lines.length > 0 ? h("pre.mono", lines.join("\n")) : h("p.banner.good", "No differences."))),
    tasks(n, { Service: (t) => link(get("service", t.service)) }),
    volumesOf(n),
  ];
}

function address(a) {
  const services = all("service").filter((s) => s.ports.some((p) => !p.private && a.ips.includes(p.hostIP)));
  return facts({
    Addresses: spaced(a.ips.map(mono)), Holder: link(get("node", a.node)), Interface: a.interface,
    Since: date(a.since), Constraints: a.constraints && spaced(a.constraints.map(mono)),
    "Ports of its own": services.length > 0 && spaced(services.map(link)),
  });
}

function network(n) {
  const services = all("service").filter((s) => s.networks.some(({ id }) => id === n.id));
  return [
    facts({
      Driver: n.driver,
      VNI: mono(n.vni),
      Options: optionsOf(n).join(", "),
      Services: services.length > 0 && spaced(services.map(link)),
    }),
    section("Subnets", table(n.subnets, {
      Subnet: (s) => mono(s.prefix),
      Gateway: (s) => mono(s.gateway),
      Addresses: (s) => `${number(s.used)} used, ${number(s.free)} free`,
      State: (s) => ["adding", "removing"].find((key) => s[key]) ?? "open",
    })),
    taskTable("Tasks", n, all("task").filter((t) => t.addrs[n.id]), {
      Node: nodeOf, Address: (t) => spaced(t.addrs[n.id].map(mono)),
    }),
  ];
}
