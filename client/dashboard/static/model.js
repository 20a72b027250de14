// The page's copy of the cluster. objects.go describes the objects, and stream.go the messages.

const silenceLimit = 10000; // ms; the server sends at least every 3 s
export const retryAfter = 1000; // ms

let tables = Object.create(null);
let cache = new Map(); // lists and indexes, until the next change
export let connection = "connecting"; // or "open" or "lost"
let refusal; // the reason, while the server refuses the stream

// changed has the page drawn again.
export const changed = () => dispatchEvent(new Event("changed"));

export function cached(key, compute) {
  if (!cache.has(key)) cache.set(key, compute());
  return cache.get(key);
}

export const { compare } = new Intl.Collator("en", { numeric: true });

export const get = (kind, id) => tables[kind]?.get(id);

// all returns the objects of a kind, ordered by name.
export const all = (kind) =>
  cached(kind, () => [...(tables[kind]?.values() ?? [])].sort((a, b) => compare(a.name, b.name)));

// tasksOf returns the tasks of a node or a service, including ended ones.
export const tasksOf = ({ kind, id }) =>
  cached(`tasks by ${kind}`, () => Map.groupBy(all("task"), (t) => t[kind])).get(id) ?? [];

// setting returns a parameter of the page's address, or null.
export const setting = (name) => new URLSearchParams(location.search).get(name);

// events returns the events of the cluster and the drift of the nodes, newest first.
export const events = () => cached("events and drift", () => {
  const drift = all("drift").flatMap((d) => d.events.map((e, i) => ({
    ...e, id: `${d.id}-${i}`, kind: "node", object: d.id, name: get("node", d.id).name,
    level: "warning", verb: "repaired drift",
  })));
  return [...all("event"), ...drift].sort((a, b) => b.at - a.at || b.revision - a.revision);
});

function apply(message) {
  for (const [kind, objects] of Object.entries(message)) {
    tables[kind] ??= new Map();
    for (const [id, object] of Object.entries(objects)) {
      if (object === null) tables[kind].delete(id);
      else tables[kind].set(id, { kind, id, ...object });
    }
  }
  cache = new Map();
}

// request asks the server, and returns { answer } or { error }.
export async function request(method, path, parameters) {
  try {
    const response = await fetch(`${path}?${new URLSearchParams(parameters)}`, { method });
    return response.ok ? { answer: await response.json() } : { error: await response.text() || response.statusText };
  } catch {
    return { error: "The dashboard's server does not answer." };
  }
}

let source, timer;

// connect opens the stream again. A hidden page has none, because browsers allow only six connections to a server.
export function connect() {
  disconnect();
  if (document.hidden) return setConnection("connecting");
  source = new EventSource("v1/stream");
  source.onerror = lost;
  timer = setTimeout(lost, silenceLimit);
  let fresh = true;
  source.onmessage = ({ data }) => {
    clearTimeout(timer);
    timer = setTimeout(lost, silenceLimit);
    if (data === "{}") return;
    if (fresh) tables = Object.create(null);
    fresh = false;
    refusal = null;
    apply(JSON.parse(data));
    setConnection("open");
  };
}

function disconnect() {
  source?.close();
  clearTimeout(timer);
}

function lost() {
  if (source.readyState === EventSource.CLOSED) askForRefusal(); // the server has answered with an error
  else refusal = null;
  disconnect();
  timer = setTimeout(connect, retryAfter);
  setConnection("lost");
}

// askForRefusal requests the page itself, because an EventSource shows neither the status nor the text of an error.
async function askForRefusal() {
  try {
    const response = await fetch(".");
    refusal = response.status === 403 && (await response.text()).trim();
  } catch {
    refusal = null;
  }
  changed();
}

function setConnection(state) {
  connection = state;
  changed();
}

// outage returns the reason why the page may be out of date, or nothing.
export function outage() {
  const error = get("feed", "self")?.error;
  const asOf = get("cluster", "self")?.asOf;
  if (connection === "lost" && refusal) return { title: "Access refused", text: refusal };
  if (connection === "lost") {
    const hasSecret = location.pathname !== "/"; // then a new server may also have another port
    const text = "The dashboard's server does not answer. Trying again." +
      (hasSecret ? " If its command was restarted, open the new address that it has printed." : "");
    return { title: "Connection lost", text };
  }
  if (error) return { title: "Cluster unavailable", text: error };
  if (asOf) {
    const text = `This manager cannot reach enough others, and shows its state of ${new Date(asOf).toLocaleString()}. ` +
      "Tasks keep running. If the others have a quorum, they may have changed the cluster since.";
    return { title: "No quorum on this manager", text };
  }
}
