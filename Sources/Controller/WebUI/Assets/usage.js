// Who uses the cluster (as `kv top` shows it), and which keys take its space (as `kv du` does).

import { call, withQuery } from "./api.js";
import { el, link, panel, reconcile, setText } from "./dom.js";
import { bytes, list, number, plural, short, visible } from "./format.js";
import { cluster, may, shouldPoll } from "./live.js";
import { showNotice, showProblem } from "./notice.js";
import { toFlatList, toKey, toNode } from "./route.js";

const pollInterval = 2_000;
const shownRows = 10;
const encoder = new TextEncoder();

/** A table whose first column has names, and whose other columns have numbers. It is hidden while it is empty. */
function table(id, titles) {
  const head = titles.map((textContent, index) => el("th", { scope: "col", className: index ? "number" : "", textContent }));
  const body = el("tbody");
  const element = el("table", { id, className: "usage", hidden: true }, el("thead", {}, el("tr", {}, head)), body);
  const create = ({ name, href, note, cells }) =>
    el(
      "tr",
      {},
      el("th", { scope: "row" }, href ? link(name, href) : name, note && el("span", { className: "quiet" }, ` ${note}`)),
      cells.map(() => el("td", { className: "number" })),
    );
  const update = (row, { cells }) => cells.forEach((text, index) => setText(row.children[index + 1], text));
  const fill = (rows) => {
    element.hidden = rows.length === 0;
    reconcile(body, rows, ({ name, note }) => `${note} ${name}`, create, update);
  };
  return { element, fill };
}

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
    ...table(`top-${field}`, [title, "Reads/s", "Writes/s"]),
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
    setText(status, (top.nodes.length ? `Estimated from samples of ${period}.` : `No operations in ${period}.`) + hidden);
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

/** Adds an item to a list of the largest ones. */
function keep(largest, item) {
  largest.splice(largest.findLastIndex((other) => other.size >= item.size) + 1, 0, item);
  largest.splice(shownRows);
}

/** Lists all keys with the prefix. Yields the totals after each page; keys are ordered, so only one group is open. */
async function* tally(prefix, signal) {
  const found = { keys: 0, size: 0, groups: [], values: [], isDone: false };
  let [cursor, open] = [null, null];
  do {
    const { body } = await call(withQuery("keys", { prefix, limit: 1000, preview: 1, cursor }), { signal });
    if (body.incomplete.length) return yield { ...found, isIncomplete: true };
    for (const { key, size } of body.keys) {
      const total = encoder.encode(key).length + size;
      found.keys += 1;
      found.size += total;
      keep(found.values, { key, size });
      const end = key.slice(prefix.length).search(/[/:}]/);
      if (end < 0) continue;
      const name = key.slice(0, prefix.length + end + 1);
      if (open?.name !== name) {
        if (open) keep(found.groups, open);
        open = { name, keys: 0, size: 0 };
      }
      open.keys += 1;
      open.size += total;
    }
    cursor = body.next_cursor;
    const groups = [...found.groups];
    if (open) keep(groups, open);
    yield { ...found, groups, isDone: !cursor };
  } while (cursor);
}

function largest(signal) {
  const aria = { "aria-label": "Prefix" };
  const prefix = el("input", { id: "usage-prefix", type: "text", placeholder: "All keys", spellcheck: false, aria });
  prefix.value = cluster.who.prefix;
  const start = el("button", { type: "submit", textContent: "Measure" });
  const form = el("form", { className: "filters", autocomplete: "off" }, prefix, start);
  const status = el("p", { id: "usage-status", className: "quiet" }, "The servers read every value with the prefix.");
  const problems = el("div", { className: "answer", aria: { role: "status" } });
  const [groups, values] = [table("usage-prefixes", ["Prefix", "Keys", "Size"]), table("usage-values", ["Value", "Size"])];
  const render = (found) => {
    groups.fill(
      found.groups.map(({ name, keys, size }) => ({ name: visible(name), href: toFlatList(name), cells: [number(keys), bytes(size)] })),
    );
    values.fill(found.values.map(({ key, size }) => ({ name: visible(key), href: toKey(key), cells: [bytes(size)] })));
    setText(status, `${plural(found.keys, "key")} with ${bytes(found.size)}${found.isDone ? ", for one replica." : " so far…"}`);
    if (found.isIncomplete)
      showNotice(problems, { tone: "warn", title: "Stopped, because partitions are unavailable", detail: "Measure again later." });
  };
  let current = null;
  form.addEventListener("submit", async (event) => {
    event.preventDefault();
    current?.abort();
    current = new AbortController();
    const ended = AbortSignal.any([signal, current.signal]);
    problems.replaceChildren();
    render({ keys: 0, size: 0, groups: [], values: [] });
    try {
      for await (const found of tally(prefix.value, ended)) render(found);
    } catch (error) {
      if (!ended.aborted) showProblem(problems, error);
    }
  });
  const grid = el("div", { className: "usage-tables" }, groups.element, values.element);
  return panel("Largest", { aside: [form] }, status, problems, grid);
}

export function show(place, { signal }) {
  // The busiest rows come last, because their number changes, which would move a form below them.
  place.append(el("header", { className: "title" }, el("h1", { tabIndex: -1, textContent: "Usage" })), largest(signal), busiest(signal));
}
