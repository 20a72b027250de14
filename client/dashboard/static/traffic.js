// Tables of flows, for the details of a service, and of an arrow or a box of the map.

import { h } from "./dom.js";
import { partyOf, verdictOf } from "./graph.js";
import { all, compare, get } from "./model.js";
import { badge, empty, limited, link, mono, number, onMap, section, table, withCode, worstFirst } from "./parts.js";

const partyLink = (p) => link(p.object) ?? h("span", p.name);

function flowTable(list) {
  const rows = worstFirst(list.map((f) => ({ ...f, ...verdictOf(f) })).sort((a, b) => compare(a.id, b.id)));
  return h("div.flows", limited("flows", rows, 12, (shown) => table(shown, {
    From: (f) => partyLink(partyOf(f.from)),
    To: (f) => partyLink(partyOf(f.to)),
    Port: (f) => mono(f.port),
    Verdict: badge,
    Count: (f) => number(f.connections),
    Last: (f) => mono(new Date(f.last).toTimeString().slice(0, 8)),
  })));
}

const flowsOf = (key) => all("flow").filter((f) => f.from === key || f.to === key);

// gaps shows why flows may be missing.
export function gaps() {
  const { missing, gaps: list = [] } = get("traffic", "self") ?? {};
  const lines = missing ? [`${all("flow").length > 0 ? "These flows are old" : "No flows"}: ${missing}.`] : list;
  return lines.length > 0 && h("div.gaps.warning", { key: "gaps" },
    limited("gaps", lines, 3, (shown) => shown.map((line) => h("p.note", withCode(line)))));
}

export function trafficOf(service) {
  const key = `service:${service.name}`;
  const list = flowsOf(key);
  return section("Connections of the last hour",
    list.length > 0 ? [flowTable(list), h("a", { ...onMap(key), id: "around" }, "Show these on the map")]
      : empty("None seen."),
    gaps());
}

export function flows(arrow) {
  const servers = (verdict) => [...new Set(arrow.flows.filter((f) => f.verdict === verdict).map((f) => partyOf(f.to)))]
    .filter((p) => p.sort === "service").slice(0, 3).map((p) => p.name);
  const unserved = arrow.flows.filter((f) => ["reset", "unanswered", "unresolved"].includes(f.verdict));
  const clients = [...new Set(unserved.map((f) => partyOf(f.from)))].filter((p) => p.sort === "service").slice(0, 3);
  return [
    clients.map(({ name }) => h("p.banner.warning", `Some connections of ${name} have failed. If they still do, `,
      h("code.mono", `swarmnet doctor ${name}`), " looks for the cause.")),
    servers("refused").map((name) => h("p.banner.failed", `The policy of ${name} has refused connections. `,
      h("code.mono", `swarmnet service policy suggest ${name}`), " prints the flags that would admit its clients.")),
    servers("no-backend").map((name) => h("p.banner.warning", `No task of ${name} was ready for some connections. `,
      h("code.mono", `swarmnet service ps ${name}`), " shows its tasks.")),
    flowTable(arrow.flows),
    h("p.dim", withCode("`swarmnet flows` has the single tasks and outside addresses.")),
  ];
}

export const party = ({ key }) => section("Connections", flowTable(flowsOf(key)));
