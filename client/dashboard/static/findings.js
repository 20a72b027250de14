// The findings of `swarmnet doctor`. The page judges nothing itself.

import { h } from "./dom.js";
import { all, get } from "./model.js";
import { badge, count, limited, link, withCode } from "./parts.js";

const findings = () => all("finding").toSorted((a, b) => b.wrong - a.wrong || a.place - b.place);

export const problems = () => findings().filter((f) => f.wrong);

const text = (f) =>
  [h("p.found", withCode(f.found)), f.cure && h("p.cure", h("b", "Fix: "), h("span", withCode(f.cure)))];

export function problemList(limit) {
  const { missing } = get("doctor", "self");
  if (missing) return h("p.banner.warning", { id: "unexamined" }, `No findings, so problems are unknown: ${missing}.`);
  const list = problems();
  const item = (f) => h("li", { key: f.id },
    h("span", h("span.dim", f.about, " "), link(get(f.about, f.object)) ?? (f.about !== "cluster" && f.name)),
    badge({ level: "failed", state: f.check }),
    h("div.reason", text(f)));
  return list.length > 0 && h("section.banner.failed", { id: "problems" },
    h("h2", { "aria-live": "polite" }, count(list.length, "problem")),
    limited("problems", list, limit, (shown) => h("ul", shown.map(item))));
}

// expiryNotes shows the certificates that end soon. A browser gives no reason when its own has expired.
export function expiryNotes() {
  const list = findings().filter((f) => !f.wrong && ["admin-cert", "root-ca"].includes(f.check));
  return list.length > 0 && h("section.banner.warning", { key: "expiry", id: "expiry" },
    limited("expiry", list, 2, (shown) => shown.map((f) => [h("h3.note", "Note: ", f.check), text(f)])));
}

// findingsOf shows the faults and notes of an object. Without a fault, it also shows the message of its status.
export function findingsOf(o) {
  const own = findings().filter((f) => f.about === o.kind && f.object === o.id);
  const level = (f) => (f.wrong ? "failed" : o.kind === "node" ? "idle" : "warning");
  return [
    o.message && !own[0]?.wrong && h(`p.banner.${o.level === "good" ? "idle" : o.level}`, withCode(o.message)),
    own.map((f) => h(`div.banner.${level(f)}`, h("h3.note", f.wrong ? "Problem: " : "Note: ", f.check), text(f))),
  ];
}
