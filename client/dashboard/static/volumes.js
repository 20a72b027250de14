// Tables of volumes. The server has the list and selects the rows; volumes.go describes them.

import { h } from "./dom.js";
import { all, changed, get, request, retryAfter } from "./model.js";
import { badge, card, date, empty, limited, link, number, section, size, spaced, table } from "./parts.js";

const summary = () => get("volumes", "self") ?? { total: 0 }; // an open page may outlive a downgrade

// find returns the last answer for a table, and asks for a new one if that is out of date.
function find(last, filter) {
  const key = JSON.stringify([filter, summary()]);
  if (last.key !== key && !last.busy) {
    last.busy = true;
    request("GET", "v1/volumes", filter).then(({ answer }) => {
      if (answer) Object.assign(last, { key, answer });
      setTimeout(() => {
        last.busy = false;
        changed();
      }, answer ? 0 : retryAfter);
    });
  }
  return last.answer;
}

const inOverview = {};
let inDetails = {};

export function volumeCard(search) {
  const { total, missing } = summary();
  if (total === 0) return missing && card("Volumes", "", empty(`The volumes are unknown: ${missing}.`));
  const answer = find(inOverview, { search: search.words.join(" ") });
  return answer && card("Volumes", [answer.found < total && `${number(answer.found)} of `, number(total)],
    answer.found > 0 ? volumeTable("volumes", answer) : empty("No volume matches the search."));
}

// volumesOf shows the volumes of a node or a service, without the column that would repeat its name.
export function volumesOf(o) {
  if (inDetails.id !== o.id) inDetails = { id: o.id };
  const [filter, without] = o.kind === "node" ? [{ node: o.id }, "Node"] : [{ service: o.name }, "Needed by"];
  const answer = summary().total > 0 && find(inDetails, filter);
  return answer?.found > 0 && section("Volumes", volumeTable(`volumes ${o.id}`, answer, without));
}

let measuring = {}; // { busy } during the request, and then with answer or error

async function measure() {
  if (measuring.busy) return;
  measuring = { busy: true };
  changed();
  measuring = await request("POST", "v1/sizes");
  changed();
}

const levels = { current: "good", "per-node": "good", diverged: "warning", missing: "warning" };
const serviceLink = (name) => link(all("service").find((s) => s.name === name)) ?? h("span", name);

function volumeTable(name, { rows, found }, without) {
  const { measured, missing } = summary();
  const columns = {
    Name: (v) => v.name,
    State: (v) => badge({ level: levels[v.state] ?? "idle", state: v.state }),
    Node: (v) => link(get("node", v.node)) ?? v.nodeName,
    "Needed by": (v) => v.services && spaced(v.services.map(serviceLink)),
    "Last write": (v) => [v.writing ? "in use" : date(v.written), v.writer && h("span.dim", " by ", v.writer)],
  };
  if (measured > 0) columns.Size = (v) => h("span.size", v.size === null ? h("span.dim", "unknown") : size(v.size));
  delete columns[without];
  return [
    limited(name, rows, 10, (shown) => h("div.volumes", table(shown, columns))),
    h("footer.spaced", { "aria-live": "polite" },
      h("button.measure", { onclick: measure }, measuring.busy ? "Measuring…" : "Measure sizes"),
      measured > 0 && h("span.dim", `Sizes as of ${date(measured)}.`),
      found > rows.length && h("span.dim", `The search finds the other ${number(found - rows.length)}.`),
      measuring.error && h("span.note.failed", measuring.error),
      missing && h("span.note.warning", `This list is old: ${missing}.`)),
  ];
}
