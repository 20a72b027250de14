// Small pieces that the overview and the details share.

import { h } from "./dom.js";
import { changed, get } from "./model.js";

const numbers = new Intl.NumberFormat("en");
export const number = (n) => (n < 1e9 ? numbers.format(n) : n.toExponential(1));
export const count = (n, noun) => `${number(n)} ${noun}${n === 1 ? "" : "s"}`;
export const date = (ms) => ms > 0 && new Date(ms).toLocaleString();
export const sum = (list, of) => list.reduce((total, x) => total + of(x), 0);
export const hostPort = (host, port) => (!port ? host : host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`);

export function size(bytes) {
  const rounded = Number(bytes.toPrecision(3));
  const power = Math.floor((String(rounded).length - 1) / 3);
  return `${rounded / 1000 ** power} ${["B", "kB", "MB", "GB", "TB", "PB", "EB"][power]}`;
}

export const href = (o) => `#${o.kind}/${o.id}`;
export const link = (o) => o && h("a", { key: o.id, href: href(o) }, o.name);
export const badge = (o) => h(`span.badge.${o.level}`, o.state);
const isIPv6 = (text) => /^\[?[\da-f]{0,4}:[\da-f]{0,4}:.*[:\da-f]/.test(text);
export const mono = (text) => (isIPv6(text) ? h("span.mono.ipv6", breakable(text, /(?<=:)(?!:)/)) : h("span.mono", text));
// breakable lets a text that is too long for its line break where a pattern matches.
export const breakable = (text, at) => text.split(at).flatMap((part) => [part, h("wbr")]);
export const spaced = (...items) => h("span.spaced", items);
export const empty = (text) => h("p.empty", text);
export const role = (node) => (node.leader ? "leader" : node.role);
export const optionsOf = (network) =>
  ["ingress", "internal", "attachable", "encrypted", "multicast"].filter((key) => network[key]);

export const section = (title, ...content) => h("section", { key: title }, h("h3", title), content);

export function card(title, note, ...content) {
  return h("section.card", { id: title.toLowerCase(), "aria-label": title },
    h("header", h("h2", title), h("span.dim", note)), content);
}

// goTo returns the attributes of a link that changes settings without loading the page. null removes a setting.
export function goTo(settings) {
  const merged = { ...Object.fromEntries(new URLSearchParams(location.search)), ...settings };
  const target = `?${new URLSearchParams(Object.entries(merged).filter(([, value]) => value))}`;
  const onclick = (event) => {
    if (event.ctrlKey || event.metaKey || event.shiftKey) return;
    event.preventDefault();
    history.pushState(null, "", target);
    changed();
  };
  return { href: target, onclick };
}

export const onMap = (key) => goTo({ view: "map", around: key, failed: null });

// withCode shows the parts of a text between backquotes as code.
export const withCode = (text) => text.split(/`([^`]+)`/).map((part, i) => (i % 2 ? h("code.mono", part) : part));

export const severity = (o) => ({ failed: 2, warning: 1 })[o.level] ?? 0;
export const worstFirst = (list) => list.toSorted((a, b) => severity(b) - severity(a));

export const meter = (level, value, max, label) =>
  h(`progress.${level}`, { max: Math.max(max, 1), value, "aria-label": label });

export const blocks = (node, port) =>
  node.ready && node.degraded.some((d) => d.published === port.published && d.protocol === port.protocol);

export function portText(p) {
  const addrs = p.private ?? p.hostIP;
  const kind = p.private ? " private" : p.host ? " host" : "";
  return `${addrs ? hostPort(addrs, p.published) : p.published}→${p.target}/${p.protocol}${kind}`;
}

// table shows a row for each object. columns maps each heading to the function for its cell.
export function table(objects, columns) {
  const cells = (o) => Object.entries(columns).map(([heading, cell]) => h("td", { "data-heading": heading }, [cell(o)]));
  return h("table",
    h("thead", h("tr", Object.keys(columns).map((heading) => h("th", { scope: "col" }, heading)))),
    h("tbody", objects.map((o) => h("tr", { key: o.id }, cells(o)))));
}

const limits = new Map(); // of the lists that the user has extended

// limited shows the beginning of a list, and a button for more.
export function limited(name, list, initial, show) {
  const limit = limits.get(name) ?? initial;
  const onclick = () => {
    limits.set(name, limit * 5);
    changed();
  };
  return [
    show(list.slice(0, limit)),
    list.length > limit && h("button.more", { onclick }, `Show more (${number(list.length - limit)})`),
  ];
}

function moment(ms) {
  const at = new Date(ms);
  const time = at.toTimeString();
  return at.toDateString() === new Date().toDateString() ? time.slice(0, 8)
    : `${at.toDateString().slice(4, 10)} ${time.slice(0, 5)}`;
}

const event = (e) => h(`li.${e.level}`, { key: e.id },
  h("time.mono.dim", { title: new Date(e.at).toString() }, moment(e.at)),
  h("div",
    h("span.dim", e.kind, " "), e.name && (link(get(e.kind, e.object)) ?? e.name), " ", h("span.verb", e.verb),
    e.detail && h("div.detail", { title: e.detail }, e.detail),
    e.by && h("div.detail", `by ${e.by}`),
    e.since && h("div.detail", `latest of several since ${moment(e.since)}`)));

export const eventList = (name, list) =>
  list.length > 0 ? limited(name, list, 14, (shown) => h("ol.events", shown.map(event))) : empty("No recent events.");
