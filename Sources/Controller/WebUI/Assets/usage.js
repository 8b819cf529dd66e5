// Who uses the cluster (as `kv top` shows it), and which keys take its space (as `kv du` does).

import { call } from "./api.js";
import { el, panel, setText } from "./dom.js";
import { list, short, visible } from "./format.js";
import { largest } from "./largest.js";
import { may, shouldPoll } from "./live.js";
import { showNotice, showProblem } from "./notice.js";
import { toFlatList, toKey, toNode } from "./route.js";
import { usageTable } from "./usagetable.js";

const pollInterval = 2_000;

const busyLists = {
  keys: ["Key", ({ name, kind }) => (kind === "key" ? toKey(name) : kind === "prefix" ? toFlatList(name) : null)],
  partitions: ["Partition"],
  tokens: ["Token"],
  clients: ["Client"],
  nodes: ["Node", ({ name }) => toNode(name)],
};
const notes = { prefix: "prefix", redis: "Redis" };

function busiest(signal) {
  const tables = Object.entries(busyLists).map(([field, [title, hrefOf]]) => ({
    field,
    hrefOf,
    ...usageTable(`top-${field}`, [title, "Keys read/s", "Keys written/s"]),
  }));
  const status = el("p", { id: "top-status", className: "quiet" }, "Loading…");
  const problems = el("div", { className: "answer", aria: { role: "status" } });
  const render = (top) => {
    for (const { field, hrefOf, fill } of tables) {
      fill(
        top[field].map((row) => ({
          name: visible(row.name) || "(empty)",
          href: hrefOf?.(row),
          note: notes[row.kind],
          cells: [short(row.reads), short(row.writes)],
        })),
      );
    }
    const period = `the last ${top.window_seconds} seconds`;
    const hidden = may("admin") ? "" : " Other tokens and client addresses need admin permission.";
    setText(status, (top.nodes.length ? `Estimated from samples of ${period}. Each key of a transaction counts.` : `No operations in ${period}.`) + hidden);
    if (!top.missing.length) return problems.replaceChildren();
    showNotice(problems, { tone: "warn", title: `${list(top.missing)} did not report` });
  };
  const poll = async () => {
    try {
      if (shouldPoll()) render((await call("top", { signal })).body);
    } catch (error) {
      if (!signal.aborted) showProblem(problems, error);
    }
    if (!signal.aborted) setTimeout(poll, pollInterval);
  };
  poll();
  const grid = el("div", { className: "usage-tables" }, tables.map(({ element }) => element));
  return panel("Busiest", {}, status, problems, grid);
}

export function show(place, { name, signal }) {
  // The busiest rows come last, because their number changes, which would move a form below them.
  place.append(el("header", { className: "title" }, el("h1", { tabIndex: -1, textContent: "Usage" })), largest(name, signal), busiest(signal));
}
