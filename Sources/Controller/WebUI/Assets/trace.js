// The last write on its way: when each node had it on disk, and when the cluster had decided.

import { el } from "./dom.js";
import { roundUp } from "./chart.js";
import { plural } from "./format.js";

const milliseconds = (value) => `${value < 10 ? value.toFixed(1) : Math.round(value)} ms`;

/** `path` is what a traced write answers; without times of members there is nothing to draw. */
export function tracePanel({ path, acks, required }) {
  if (!path?.members?.length) return null;
  const known = path.members.filter((member) => member.on_disk_ms !== null);
  const end = roundUp(Math.max(path.chosen_ms, ...known.map((member) => member.on_disk_ms)) * 1.15);
  const share = (value) => `${((value / end) * 100).toFixed(2)}%`;
  const decided =
    `Committed after ${milliseconds(path.chosen_ms)}: ` +
    `on disk on ${acks ?? required} of ${plural(path.members.length, "replica")}, ${required} required.`;
  const rows = path.members.map((member) => {
    const bar = el("span", { className: "trace-bar" });
    bar.style.width = member.on_disk_ms === null ? "100%" : share(member.on_disk_ms);
    const late = member.on_disk_ms === null;
    return el(
      "li",
      { data: { late } },
      el("span", { className: "trace-name", textContent: member.node }),
      el("span", { className: "trace-track" }, bar),
      el("span", { className: "trace-time", textContent: late ? "not awaited" : milliseconds(member.on_disk_ms) }),
    );
  });
  const chosen = el("span", { className: "trace-chosen" });
  chosen.style.left = share(path.chosen_ms);
  return el(
    "section",
    { className: "panel", aria: { "aria-labelledby": "trace-title" } },
    el(
      "div",
      { className: "panel-head" },
      el("h2", { id: "trace-title", textContent: "Last write" }),
      el("p", {
        className: "quiet",
        textContent: decided,
      }),
    ),
    el("div", { className: "trace" }, el("div", { className: "trace-line" }, chosen), el("ol", {}, rows)),
  );
}
