// What a cell of the matrix says, and how it is drawn: hollow kinds have a hole, so that shape says what colour says.

import { el, setAttribute, svg } from "./dom.js";
import { list, plural, words } from "./format.js";
import { role } from "./sentence.js";

/** The gravest first: that one is drawn where several partitions share a column. */
export const roles = ["away", "copies", "behind", "leads", "holds"];

const signs = { leads: "leader", holds: "follower", copies: "syncing", behind: "lagging", away: "node down" };
const phrases = {
  holds: ["is a follower", "are followers"],
  behind: ["is lagging", "are lagging"],
  copies: ["is syncing", "are syncing"],
  away: ["is down", "are down"],
};

function outline(kind, left, right, height) {
  const outer = `M${left} 0H${right}V${height}H${left}Z`;
  const line = right - left < 6 ? 1 : 2;
  if (right - left < 4 || !["copies", "away", "behind"].includes(kind)) return outer;
  const bottom = kind === "behind" ? Math.round(height * 0.55) : height - line;
  return `${outer}M${left + line} ${line}V${bottom}H${right - line}V${line}Z`;
}

/** A row has one path for each role, however many cells there are. */
export const rowPicture = () =>
  svg(
    "svg",
    { "aria-hidden": "true" },
    ...roles.map((kind) => svg("path", { "data-role": kind, "fill-rule": "evenodd" })),
  );

/** Draws `kinds`, one a column, between the `edges` of the columns. */
export function drawRow(picture, kinds, edges) {
  const print = `${kinds.map((kind) => kind?.[0] ?? "-").join("")}${edges.at(-1)}`;
  if (picture.dataset.shows === print) return;
  picture.dataset.shows = print;
  const height = picture.clientHeight;
  const paths = Object.fromEntries(roles.map((kind) => [kind, ""]));
  kinds.forEach((kind, column) => {
    const [left, right] = [edges[column], edges[column + 1]];
    const gap = right - left > 7 ? 2 : right - left > 2 ? 1 : 0;
    if (kind) paths[kind] += outline(kind, left, right - gap, height);
  });
  for (const path of picture.children) setAttribute(path, "d", paths[path.dataset.role]);
}

export function legend() {
  const sign = (kind) =>
    svg(
      "svg",
      { viewBox: "0 0 11 11", width: 11, height: 11, "aria-hidden": "true" },
      svg("path", { d: outline(kind, 0, 11, 11), "data-role": kind, "fill-rule": "evenodd" }),
    );
  return el(
    "ul",
    { className: "legend", aria: { "aria-label": "Legend" } },
    Object.entries(signs).map(([kind, text]) => el("li", {}, sign(kind), text)),
  );
}

/** A partition in words: who leads it, and what the others do. */
export function describe(partition, away) {
  const { leader, members, state, progress } = partition;
  const nobody = state === "leaderless" ? "unavailable" : "electing a leader";
  const parts = [leader ? `${leader} is the leader` : nobody];
  for (const [kind, [one, many]] of Object.entries(phrases)) {
    const names = members.filter((name) => name !== leader && role(partition, name, away) === kind);
    if (names.length) parts.push(`${list(names)} ${names.length > 1 ? many : one}`);
  }
  if (partition.quarantined) parts.push(`quarantined on ${list(partition.quarantined)}`);
  if (progress?.keys_left) parts.push(`about ${plural(progress.keys_left, "key")} to copy`);
  const label = state === "ok" || state === "leaderless" ? "" : ` (${words(state)})`;
  return `Partition ${partition.partition}${label}: ${parts.join(", ")}`;
}
