// Draws the page whenever the cluster, the search or the address changes. The address #KIND/ID opens details.

import { details, forgetQuestion, views } from "./details.js";
import { h, render } from "./dom.js";
import { problems } from "./findings.js";
import { changed, connect, connection, get, outage, setting } from "./model.js";
import { overview } from "./overview.js";
import { badge, count, goTo } from "./parts.js";

const element = (id) => document.getElementById(id);
const search = element("search");
const dialog = element("details");

function draw() {
  const cluster = get("cluster", "self");
  const out = outage();
  const focused = document.activeElement;
  const trouble = out?.title ?? (problems().length > 0 && count(problems().length, "problem"));
  document.title = trouble ? `${trouble} · swarmnet` : "swarmnet";
  document.body.classList.toggle("outdated", Boolean(out));
  render(element("views"), Object.entries({ Overview: null, Map: "map" }).map(([title, view]) =>
    h("a", { ...goTo({ view, around: null }), "aria-current": setting("view") === view && "page" }, title)));
  render(element("cluster"), cluster && `cluster ${cluster.id}`);
  render(element("connection"), badge(
    out ? { level: "failed", state: "out of date" }
      : connection === "open" ? { level: "good", state: "live" } : { level: "idle", state: "connecting" }));
  render(element("overview"), overview(search.value));

  const [kind, id] = location.hash.slice(1).split("/");
  const open = Boolean(cluster) && views.has(kind);
  if (open) render(dialog, details(kind, id, closeDetails));
  if (document.activeElement !== focused) { // an element loses the focus if it is moved or removed
    (focused.isConnected ? focused : dialog.querySelector("button"))?.focus({ preventScroll: true });
  }
  if (open && !dialog.open) dialog.showModal();
  if (!open && dialog.open) dialog.close();
  if (cluster && performance.getEntriesByName("content").length === 0) performance.mark("content");
}

function closeDetails() {
  history.pushState(null, "", location.pathname + location.search);
  changed();
}

let frame;
addEventListener("changed", () => {
  frame ??= requestAnimationFrame(() => {
    frame = null;
    draw();
  });
});
addEventListener("hashchange", () => {
  forgetQuestion();
  dialog.scrollTop = 0;
  changed();
});
addEventListener("keydown", (event) => {
  if (event.key === "/" && !dialog.open && event.target !== search) {
    event.preventDefault();
    search.focus();
    search.select();
  }
});
addEventListener("popstate", changed);
addEventListener("resize", changed);
search.addEventListener("input", changed);
dialog.addEventListener("cancel", closeDetails);
dialog.addEventListener("mousedown", (event) => {
  if (event.clientX < dialog.getBoundingClientRect().left) closeDetails();
});
document.addEventListener("visibilitychange", connect);
connect();
changed();
