// All nodes in one table: the same figure of each lies below the other.

import { call } from "./api.js";
import { backends } from "./backends.js";
import { conversions } from "./conversions.js";
import { el, link, reconcile, setAttribute, setData, setText, svg } from "./dom.js";
import { backendOf, bytes, keysOf, lasting, number, short, words } from "./format.js";
import { cluster, shouldPoll, watch } from "./live.js";
import { toNode } from "./route.js";
import { isAway, stateOf } from "./sentence.js";

/** How long to wait after a round of questions, one node after the other, for their traffic. */
const pause = 5_000;
const spark = { width: 72, height: 18 };

const last = (values) => values?.findLast((value) => value !== null);
const rate = (values) => (last(values) === undefined ? "" : `${short(last(values))}/s`);

/** From the newest sample only, as on the overview. A sample without requests has no latency. */
function latency({ writes = [], write_ms = [], read_ms = [] }) {
  const newest = writes.findLastIndex((value) => value !== null);
  const values = [write_ms[newest], read_ms[newest]].filter(Number.isFinite);
  return values.length ? lasting(Math.max(...values)) : "";
}

/** Title, text of a node and its traffic, and whether it is a number. */
const columns = [
  ["State", (node) => (stateOf(node) === "drained" ? "drained: safe to stop" : words(stateOf(node)))],
  ["Backend", (node) => backendOf(node) || "–"],
  ["Zone", (node) => node.zone],
  ["Records", (node) => (node.state === "down" ? "–" : keysOf(node)), true],
  ["Replicas", (node) => number(node.replicas), true],
  ["Leaders", (node) => number(node.leading), true],
  ["On disk", (node) => (node.state === "down" ? "–" : bytes(node.bytes_on_disk)), true],
  [
    "Disk used",
    (_, traffic) => (last(traffic.disk) === undefined ? "" : `${Math.round(last(traffic.disk) * 100)}%`),
    true,
  ],
  ["Reads", (_, traffic) => rate(traffic.reads), true],
  ["Writes", (_, traffic) => rate(traffic.writes), true],
  ["p99", (_, traffic) => latency(traffic), true],
];
const nameOf = (title) => title.toLowerCase().replace(/[^a-z0-9]+/g, "-");

/** Writes in time, all nodes on one scale, so that the busy ones stand out. */
function sparkline(values, highest) {
  const step = spark.width / Math.max(1, values.length - 1);
  const points = values.map((value, index) =>
    value === null
      ? null
      : `${(index * step).toFixed(1)} ${(spark.height - (value / highest) * (spark.height - 1)).toFixed(1)}`,
  );
  return points.map((point, index) => (point === null ? "" : `${points[index - 1] ? "L" : "M"}${point}`)).join("");
}

export function show(place, { signal }) {
  const traffic = new Map();
  const cells = (make) =>
    columns.map(([title, , numeric]) =>
      make(title, { className: numeric ? "number" : "", data: { column: nameOf(title) } }),
    );
  const head = el(
    "tr",
    {},
    el("th", { scope: "col", textContent: "Node" }),
    cells((title, props) => el("th", { scope: "col", textContent: title, ...props })),
    el("th", { scope: "col", textContent: "Writes, 15 min", data: { column: "spark" } }),
  );
  const rows = el("tbody");
  const table = el("table", { className: "nodes", data: { zones: false } }, el("thead", {}, head), rows);
  place.append(
    el("header", { className: "title" }, el("h1", { tabIndex: -1, textContent: "Nodes" })),
    el("section", { className: "panel flush", aria: { "aria-label": "Nodes" } }, table),
    conversions({ signal }),
    backends(signal),
  );

  const create = (node) =>
    el(
      "tr",
      {},
      el("th", { scope: "row" }, link(node.name, toNode(node.name))),
      cells((_, props) => el("td", props)),
      el(
        "td",
        { data: { column: "spark" } },
        svg("svg", { ...spark, class: "spark", "aria-hidden": "true" }, svg("path")),
      ),
    );
  const render = () => {
    const highest = Math.max(1, ...[...traffic.values()].flatMap((series) => series.writes ?? []));
    setData(
      table,
      "zones",
      cluster.nodes.some((node) => node.zone),
    );
    reconcile(
      rows,
      cluster.nodes,
      (node) => node.name,
      create,
      (row, node) => {
        const series = isAway(node) ? {} : (traffic.get(node.name) ?? {});
        setData(row, "state", isAway(node) ? "away" : node.state);
        columns.forEach(([, textOf], index) => {
          setText(row.children[index + 1], textOf(node, series));
        });
        setAttribute(row.querySelector("path"), "d", sparkline(traffic.get(node.name)?.writes ?? [], highest));
      },
    );
  };

  async function ask() {
    while (!signal.aborted) {
      for (const { name } of shouldPoll() ? cluster.nodes : []) {
        try {
          const { body } = await call("history", { query: { range: "15m", node: name }, signal });
          traffic.set(name, body.series);
        } catch {
          // The banner reports a lost connection, and the next round tries again.
          if (signal.aborted) return;
        }
      }
      render();
      await new Promise((resolve) => {
        setTimeout(resolve, cluster.nodes.length ? pause : 200);
      });
    }
  }
  signal.addEventListener("abort", watch(render));
  render();
  ask();
}
