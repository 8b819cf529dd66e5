// The picture of nodes by partitions. Places are fixed: a row is a node, a column a partition, whatever happens.

import { describe, drawRow, legend, roles, rowPicture } from "./cells.js";
import { activityOf } from "./conversions.js";
import { el, reconcile, setAttribute, setData, setText } from "./dom.js";
import { backendOf, number, short, words } from "./format.js";
import { cluster, watch } from "./live.js";
import { toNode } from "./route.js";
import { awayNames, role, stateOf } from "./sentence.js";

/** The least width of a column in pixels; narrower ones are put together. */
const leastColumn = 3;
const leastMark = 56;

/** For each node what stands in each of its columns. */
function kindsOf(size, away) {
  const all = new Map(cluster.nodes.map((node) => [node.name, []]));
  cluster.partitions.forEach((partition, index) => {
    const column = Math.floor(index / size);
    for (const name of new Set([...partition.members, ...(partition.previous ?? [])])) {
      const kinds = all.get(name);
      const kind = role(partition, name, away);
      if (kinds && (!kinds[column] || roles.indexOf(kind) < roles.indexOf(kinds[column]))) kinds[column] = kind;
    }
  });
  return all;
}

/** Shows all nodes, or the one named `only`, until `signal` aborts. Returns the element. */
export function matrix({ only = null, signal }) {
  const rows = el("div", { className: "matrix-rows" });
  const beam = el("div", { className: "beam", hidden: true });
  const unserved = el("div", { className: "unserved", aria: { "aria-hidden": "true" } }, rowPicture());
  const axis = el("div", { className: "axis", aria: { "aria-hidden": "true" } });
  const said = el("p", { className: "matrix-said quiet" });
  const chooser = el(
    "div",
    { className: "chooser", tabIndex: 0, aria: { role: "slider", "aria-label": "Partition", "aria-valuemin": 0 } },
    beam,
  );
  const place = el("div", { className: "matrix" }, rows, unserved, chooser, axis);
  /** Where columns begin and end, in whole pixels so that all cells are equally sharp; `size` partitions share one. */
  let edges = [];
  let size = 1;
  let chosen = null;
  let pinned = false;

  function renderChoice() {
    const partition = cluster.partitions[chosen ?? -1];
    beam.hidden = !partition;
    const text = partition ? describe(partition, awayNames()) : "";
    setAttribute(chooser, "aria-valuemax", Math.max(0, cluster.partitions.length - 1));
    setAttribute(chooser, "aria-valuenow", chosen ?? 0);
    setAttribute(chooser, "aria-valuetext", text || "none selected");
    const merged = size > 1 ? `Each column shows the worst state of ${size} partitions, without leaders. ` : "";
    setText(said, text || `${merged}Select a partition to see its replicas.`);
    if (!partition) return;
    const column = Math.floor(chosen / size);
    beam.style.left = `${edges[column] - 2}px`;
    beam.style.width = `${edges[column + 1] - edges[column] + 2}px`;
  }

  const createRow = (node) =>
    el(
      "a",
      { className: "matrix-row", href: toNode(node.name) },
      el("span", { className: "matrix-name", textContent: node.name }),
      el("span", { className: "matrix-state" }),
      rowPicture(),
      el("span", { className: "matrix-keys" }),
    );

  function render() {
    const nodes = cluster.nodes.filter((node) => only === null || node.name === only);
    const away = awayNames();
    const kinds = kindsOf(size, away);
    const columns = Math.max(0, edges.length - 1);
    setData(place, "dense", nodes.length > 12);
    setData(place, "merged", size > 1);
    reconcile(
      rows,
      nodes,
      (node) => node.name,
      createRow,
      (row, node) => {
        const [, state, picture, keys] = row.children;
        setData(row, "away", away.has(node.name));
        setText(state, stateOf(node) === "up" ? (activityOf(node) ?? backendOf(node)) : words(stateOf(node)));
        setText(keys, node.state === "down" || node.last_heartbeat_ms_ago === null ? "–" : `${short(node.keys)} ${node.keys === 1 ? "record" : "records"}`);
        if (columns)
          drawRow(
            picture,
            Array.from({ length: columns }, (_, column) => kinds.get(node.name)[column]),
            edges,
          );
      },
    );
    const lost = Array(columns).fill(undefined);
    cluster.partitions.forEach((partition, index) => {
      if (partition.state === "leaderless" || partition.writes === false) lost[Math.floor(index / size)] = "away";
    });
    if (columns) drawRow(unserved.firstElementChild, lost, edges);
    renderChoice();
  }

  function measure() {
    const frame = rows.querySelector("svg")?.getBoundingClientRect();
    const total = cluster.partitions.length;
    if (!frame?.width || !total) return;
    const width = Math.floor(frame.width);
    size = Math.ceil((total * leastColumn) / width);
    const columns = Math.ceil(total / size);
    edges = Array.from({ length: columns + 1 }, (_, index) => Math.round((index * width) / columns));
    for (const part of [chooser, axis, unserved]) {
      part.style.left = `${frame.left - place.getBoundingClientRect().left}px`;
      part.style.width = `${width}px`;
    }
    let step = 1;
    while ((width / total) * step < leastMark) step *= 2;
    const marks = Array.from({ length: Math.ceil(total / step) }, (_, index) => index * step);
    reconcile(
      axis,
      marks,
      (mark) => mark,
      (mark) => el("span", { textContent: number(mark) }),
      (label, mark) => {
        label.style.left = `${edges[Math.floor(mark / size)]}px`;
      },
    );
  }

  function all() {
    render();
    measure();
    render();
  }

  function choose(index, pin) {
    chosen = index === null ? null : Math.max(0, Math.min(cluster.partitions.length - 1, index));
    pinned = pin && chosen !== null;
    renderChoice();
  }

  /** The partition that is pointed at; where several share a column, one that is not well. */
  const at = (event) => {
    const x = event.clientX - chooser.getBoundingClientRect().left;
    const first =
      Math.max(
        0,
        edges.findLastIndex((edge) => x >= edge),
      ) * size;
    const unwell = cluster.partitions.slice(first, first + size).findIndex((partition) => partition.state !== "ok");
    return first + Math.max(0, unwell);
  };
  chooser.addEventListener("pointermove", (event) => pinned || choose(at(event), false));
  chooser.addEventListener("pointerleave", () => pinned || choose(null, false));
  chooser.addEventListener("click", (event) => choose(at(event), !(pinned && at(event) === chosen)));
  chooser.addEventListener("keydown", (event) => {
    const now = chosen ?? -1;
    const to = {
      ArrowRight: now + 1,
      ArrowLeft: now - 1,
      PageDown: now + 16,
      PageUp: now - 16,
      Home: 0,
      End: Infinity,
      Escape: null,
    }[event.key];
    if (to === undefined) return;
    event.preventDefault();
    choose(to, true);
  });

  let counted = "";
  const stop = watch(() => {
    const count = `${cluster.partitions.length} ${cluster.nodes.map((node) => node.name)}`;
    if (count === counted) render();
    else all();
    counted = count;
  });
  const sizes = new ResizeObserver(all);
  sizes.observe(place);
  signal.addEventListener("abort", () => {
    stop();
    sizes.disconnect();
  });
  return el("div", {}, legend(), place, said);
}
