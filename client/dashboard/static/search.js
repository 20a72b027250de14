// The search. An object matches if it has each word of the query. A word may also be a value as the command line prints
// or accepts it: HOST:PORT, :PORT, a published port, an address with its prefix length, or the full name of a task.

import { all, get } from "./model.js";

const isNodeAddress = (host) =>
  all("node").some((n) => n.addr === host) || all("address").some((a) => a.ips.includes(host));

// hasPort reports whether a text has a published port, a target port or the port of a flow.
const hasPort = (text, port) => RegExp(`(^|[ :→])${port}[→/]`).test(text);

// testFor returns the test of a text for one word.
function testFor(word) {
  const published = word.match(/(\d+)(?:-\d+)?->(\d+)(?:-\d+)?(\/\w+)?/); // as in *:8080-8081->80-81/tcp
  if (published) return (text) => hasPort(text, published[1]) && text.includes(`→${published[2]}${published[3] ?? ""}`);
  const [, v6, name, port] = word.match(/^(?:\[(.+)\]|([^:]*)):(\d+)(?:\/\w+)?$/) ?? [];
  const host = v6 ?? name ?? word.match(/^([\da-f.:]+)\/\d+$/)?.[1];
  const atNodes = port && (["", "*", "localhost"].includes(host) || isNodeAddress(host));
  return (text) => host !== "" && text.includes(word) ||
    host && text.split(" ").includes(host) || atNodes && hasPort(text, port);
}

export function searchFor(query) {
  const words = query.toLowerCase().split(/[\s,]+/).map((word) => word.replace(/^\((host|private)\)$/, "$1"))
    .filter(Boolean);
  const tests = words.map(testFor);
  const has = (...texts) => {
    const text = texts.flat(3).join(" ").toLowerCase();
    return tests.every((test) => test(text));
  };
  // Random ids contain many short words, so only the beginning of an id counts. A task's full name ends with its id.
  const id = words[0]?.replace(/:\d+$/, "").split(".").at(-1) ?? "";
  const isID = (short) => id.length >= 6 && short && short.startsWith(id.slice(0, short.length));
  const matches = (o, ...texts) => has(o.name, o.state, ...texts) || isID(o.id);
  return {
    words,
    has,
    isID,
    matches,
    task: (t) => (t.ended ? isID(t.id) : matches(t, get("node", t.node)?.name, Object.values(t.addrs)) ||
      isID(t.node) && words[0].startsWith(`${t.name.toLowerCase().split(".")[0]}.`)), // SERVICE.NODE of a global one
    // dnsNames returns the longer names of a service. They count only as whole words, or "tasks" would find all.
    dnsNames: (s) => s.networks.flatMap((n) => [s.name, ...(n.aliases ?? [])]
      .flatMap((name) => [name, `tasks.${name}`]).flatMap((name) => [name, `${name}.${get("network", n.id)?.name}`]))
      .filter((name) => words.some((word) => word.replace(/:.*/, "") === name.toLowerCase())),
  };
}
