// What emptying a node would move, and where to, before anything happens.

import { call } from "./api.js";
import { question } from "./dialog.js";
import { el } from "./dom.js";
import { bytes, list, number, plural } from "./format.js";

function planView({ partitions, bytes: size, nodes, short }) {
  const rows = nodes.map((node) =>
    el(
      "tr",
      { data: { short: short.includes(node.node) } },
      el("th", { scope: "row", textContent: node.node }),
      el("td", { className: "number", textContent: number(node.partitions) }),
      el("td", { className: "number", textContent: bytes(node.bytes) }),
      el("td", {
        className: "number",
        textContent: `${bytes(node.free)}${short.includes(node.node) ? " (insufficient)" : ""}`,
      }),
    ),
  );
  const titles = ["Destination", "Replicas", "Data", "Free space"];
  return [
    el("p", {
      textContent: `${plural(partitions, "replica")} (${bytes(size)}) will move. Keys stay available during the move.`,
    }),
    nodes.length
      ? el(
          "table",
          {},
          el(
            "thead",
            {},
            el(
              "tr",
              {},
              titles.map((title, index) =>
                el("th", { scope: "col", className: index ? "number" : "", textContent: title }),
              ),
            ),
          ),
          el("tbody", {}, rows),
        )
      : null,
    short.length
      ? el("p", {
          className: "notice",
          data: { tone: "warn" },
          textContent: `There is not enough free space on ${list(short)}.`,
        })
      : null,
  ].filter(Boolean);
}

/** Shows what would move and runs `change` when it is confirmed; false when it is not. `kind` is drain or remove. */
export async function planned(name, kind, change) {
  const plan = (await call(`nodes/${encodeURIComponent(name)}/drain?plan=true`, { method: "POST" })).body;
  const content = plan.reason
    ? [el("p", { className: "notice", data: { tone: "warn" }, textContent: plan.reason })]
    : planView(plan);
  const title = kind === "drain" ? `Drain ${name}?` : `Remove ${name} permanently?`;
  const action = plan.reason ? null : kind === "drain" ? "Drain" : "Remove";
  if (!(await question({ title, content, action }))) return false;
  await change();
  return true;
}
