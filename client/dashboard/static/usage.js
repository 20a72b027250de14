// CPU, memory and disk usage of nodes and services. usage.go describes the figures.

import { h } from "./dom.js";
import { get } from "./model.js";
import { count, meter, size } from "./parts.js";

const nearlyFull = 0.85;

const percent = (share) => `${Math.round(100 * share)}%`;
const measured = (o) => !get("usage", o.id)?.missing && get("usage", o.id);
const cpuShare = (u) => u.cpu / 1000 / u.cpus;

// nodeGauges shows the fullest of a node's disks.
export function nodeGauges(n) {
  const u = n.ready && measured(n);
  const gauge = (name, share) => Number.isFinite(share) && h("div",
    h("span", h("span.dim", name), " ", percent(share)),
    meter(share < nearlyFull ? "busy" : "warning", share, 1, name));
  return u && h("div.usage", { key: "usage" },
    gauge("CPU", cpuShare(u)),
    gauge("Mem", u.memory / u.memoryTotal),
    gauge("Disk", Math.max(...u.disks.map((d) => d.used / d.size))));
}

export function nodeUsage(n) {
  const u = measured(n);
  const why = get("usage", n.id)?.missing || get("usage", "self")?.missing;
  return !u ? { Usage: why && `unknown: ${why}` } : {
    CPU: `${percent(cpuShare(u))} of ${count(u.cpus, "processor")}`,
    Memory: `${size(u.memory)} of ${size(u.memoryTotal)}`,
    Disk: u.disks.map((d) => h("div", `${size(d.used)} of ${size(d.size)} `, h("span.dim", d.dir))),
  };
}

// serviceUsage returns the sums over the tasks. They are lower bounds if some tasks were not measured.
export function serviceUsage(s) {
  const u = s.running > 0 && measured(s);
  const figure = (text) => h("span.figure",
    { title: `${count(u.tasks, "task")} measured` }, u.tasks < s.running && "≥ ", text);
  return u ? { CPU: figure(percent(u.cpu / 1000)), Memory: figure(size(u.memory)) } : {};
}
