// The nodes' backends side by side: one table per measurement, with all its bars on one linear scale.

import { el, panel, reconcile, setText } from "./dom.js";
import { backendOf, bytes, latency, short } from "./format.js";
import { cluster, watch } from "./live.js";

/** A table of the percentiles of one kind of operation. `detail` gives the text of its last column. */
const timing = (kind, title, note, detailTitle, detail) => ({
  kind,
  title,
  note,
  columns: ["p50", "p99", detailTitle],
  bars: (node) => [node.storage_latency?.[kind]?.p50_ns ?? 0, 0],
  texts({ storage_latency: recent }) {
    const summary = recent?.[kind];
    if (!summary) return [recent ? "idle" : "–", "", ""];
    return [latency(summary.p50_ns), latency(summary.p99_ns), detail(summary, recent)];
  },
});

const rate = (summary, recent) => `${short((summary.count * 1000) / recent.window_ms)}/s`;
const batchSize = (summary, recent) => short(recent.committed_operations / summary.count);
const liveBytes = (node) => node.bytes_on_disk - (node.bytes_reusable ?? 0);

const measurements = [
  timing("commit", "Backend commit", "One batch of operations, in the background.", "Batch", batchSize),
  timing("read", "Backend read", "One key that is not in the write buffer.", "Rate", rate),
  timing("journal_sync", "Journal sync", "Writes wait for this fsync, with any backend.", "Rate", rate),
  {
    kind: "space",
    title: "Disk space",
    note: "Free pages and SQLite’s log are reusable (outlined).",
    columns: ["Live", "Reusable", "Per record"],
    bars: (node) => [liveBytes(node), node.bytes_reusable ?? 0],
    texts: (node) => [
      bytes(liveBytes(node)),
      bytes(node.bytes_reusable),
      node.keys ? bytes(Math.round(liveBytes(node) / node.keys)) : "",
    ],
  },
];

const createRow = (node) =>
  el(
    "tr",
    {},
    el("th", { scope: "row" }, el("strong", { textContent: node.name }), " ", el("span", { className: "quiet" })),
    el("td", { aria: { "aria-hidden": "true" } }, el("div", { className: "bar" }, el("span"), el("span"))),
    [0, 1, 2].map(() => el("td", { className: "number" })),
  );

function table({ kind, title, note, columns, bars, texts }) {
  const rows = el("tbody");
  const head = el(
    "tr",
    {},
    el("th", { scope: "col", textContent: "Node" }),
    el("td", { aria: { "aria-hidden": "true" } }),
    columns.map((textContent) => el("th", { scope: "col", className: "number", textContent })),
  );
  const render = () => {
    const longest = Math.max(1, ...cluster.nodes.map(bars).map(([solid, outlined]) => solid + outlined));
    const update = (row, node) => {
      const [name, bar, ...cells] = row.children;
      setText(name.lastElementChild, backendOf(node));
      bars(node).forEach((value, index) => {
        const part = bar.firstElementChild.children[index];
        part.hidden = !value;
        part.style.width = `${((100 * value) / longest).toFixed(1)}%`;
      });
      texts(node).forEach((text, index) => {
        setText(cells[index], text);
      });
    };
    reconcile(rows, cluster.nodes, (node) => node.name, createRow, update);
  };
  const place = panel(
    title,
    { aside: el("p", { className: "quiet", textContent: note }) },
    el("table", { data: { measurement: kind } }, el("thead", {}, head), rows),
  );
  return { place, render };
}

export function backends(signal) {
  const tables = measurements.map(table);
  const render = () => {
    for (const each of tables) each.render();
  };
  signal.addEventListener("abort", watch(render));
  render();
  return el(
    "section",
    { className: "stack", aria: { "aria-labelledby": "backends-title" } },
    el(
      "header",
      { className: "panel-head" },
      el("h2", { id: "backends-title", textContent: "Backends" }),
      el("p", { className: "quiet", textContent: "Times cover the last minute, and their bars show the median (p50)." }),
    ),
    el(
      "div",
      { className: "backends" },
      tables.map((each) => each.place),
    ),
  );
}
