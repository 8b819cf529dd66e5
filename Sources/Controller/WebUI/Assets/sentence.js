// What clients feel, in one sentence, and what is being done about it, in a second one.

import { clock, list, number, plural } from "./format.js";
import { cluster, tell } from "./live.js";

const patience = 1_000;

/** States of nodes that answer nobody. A suspect is only late: it counts as present until the controller is sure. */
export const isAway = (node) => ["down", "failed", "waiting"].includes(node.state);

export const awayNames = () => new Set(cluster.nodes.filter(isAway).map((node) => node.name));

/** What each node does in a partition: leads, holds, copies (is being copied to), behind, away, or nothing. */
export function role(partition, name, away) {
  const member = partition.members.includes(name);
  const before = partition.previous?.includes(name) ?? false;
  if (!member && !before) return "";
  if (away.has(name)) return "away";
  if (partition.leader === name) return "leads";
  if (member && partition.previous && !before) return "copies";
  return member && partition.lagging.includes(name) ? "behind" : "holds";
}

/** How many partitions each lost node held when it was lost: the fixed end of making its replicas anew. */
const heldWhenLost = new Map();

function repairs(away) {
  const texts = [];
  for (const name of heldWhenLost.keys()) if (!away.has(name)) heldWhenLost.delete(name);
  for (const name of away) {
    const left = cluster.partitions.filter((p) => p.members.includes(name) || p.previous?.includes(name)).length;
    const held = Math.max(left, heldWhenLost.get(name) ?? 0);
    heldWhenLost.set(name, held);
    if (cluster.work.some((work) => work.kind === "repair" && work.node === name) && left) {
      texts.push(`New replicas of what ${name} held: ${number(held - left)} of ${number(held)}.`);
    }
  }
  return texts;
}

function otherWork() {
  return cluster.work
    .filter((work) => work.kind !== "repair")
    .map((work) => {
      const done = work.partitions - work.partitions_left;
      if (work.kind === "drain")
        return `${work.node} is being emptied: ${number(done)} of ${plural(work.partitions, "partition")} moved.`;
      return "Replicas are being spread evenly.";
    });
}

/** What the other sentences and the alarm say already, in the controller's words. */
const toldElsewhere = /too few live members|were lost at once|fewer live replicas|^Partitions without a leader/;

/** Reasons of the controller that the other sentences don't tell, such as a full disk or clocks that differ. */
function otherReasons(away) {
  const isTold = (reason) => toldElsewhere.test(reason) || [...away].some((name) => reason.startsWith(`${name} is `));
  const shown = (cluster.health.reasons ?? []).filter((reason) => !isTold(reason));
  // The reasons contain only the first problem of each node.
  const conditions = (cluster.health.conditions ?? []).filter(
    ({ node, message }) => !shown.some((reason) => reason.startsWith(`${node} `) && reason.endsWith(message)),
  );
  const reasons = [
    ...shown,
    ...conditions.map(({ node, message }) => `${node}: ${message}`),
    ...(cluster.health.notes ?? []),
  ];
  return reasons.map((reason) => `${reason.replace(/\.$/, "")}.`);
}

function copies(away) {
  const wanted = Math.max(...cluster.partitions.map((partition) => partition.members.length));
  const short = cluster.partitions.filter((partition) => partition.state === "under_replicated");
  const present = ({ previous, members, quarantined = [] }) =>
    (previous ?? members).filter((name) => !away.has(name) && !quarantined.includes(name)).length;
  return { wanted, short: short.length, least: Math.min(wanted, ...short.map(present)) };
}

let unservedSince = null;

/** Partitions that can't be served, as soon as there have been some for a second: leaders change in less than that. */
function lastingly(unserved) {
  if (!unserved) unservedSince = null;
  else unservedSince ??= Date.now();
  if (!unserved || Date.now() - unservedSince >= patience) return unserved;
  setTimeout(tell, patience);
  return 0;
}

/** {tone, title, detail}: tone is ok, warn, bad or idle. */
export function sentence() {
  const { health, partitions, nodes, connection } = cluster;
  if (connection === "away") {
    const since = cluster.heardAt
      ? `Last heard at ${clock(cluster.heardAt)}. What is shown is from then.`
      : "This page goes on trying.";
    return { tone: "idle", title: "The controller is away; nodes go on serving.", detail: since };
  }
  if (!health) return { tone: "idle", title: "", detail: "" };
  const away = awayNames();
  const names = list([...away]);
  const are = away.size === 1 ? "is" : "are";
  if (!partitions.length) {
    const detail = health.recovery_needed
      ? "The controller lost its state. The command kv recover learns it from the nodes."
      : `It is made when the nodes are there${away.size ? `; missing: ${names}` : ""}.`;
    return { tone: "warn", title: "No map yet.", detail };
  }
  const unserved = lastingly(partitions.filter((partition) => partition.state === "leaderless").length);
  const { wanted, short, least } = copies(away);
  const rest = [...repairs(away), ...otherWork(), ...otherReasons(away)];
  if (unserved) {
    const title =
      unserved === partitions.length
        ? "No key can be read or written."
        : `Keys in ${number(unserved)} of ${plural(partitions.length, "partition")} can’t be read or written.`;
    const why = away.size
      ? `${names} ${are} away, and too few of their replicas are left. `
      : "Too few of their replicas answer. ";
    return { tone: "bad", title, detail: why + rest.join(" ") };
  }
  const corrupt = partitions.filter((p) => p.members.every((name) => p.quarantined?.includes(name))).length;
  if (corrupt) {
    const title = `Some keys in ${number(corrupt)} of ${plural(partitions.length, "partition")} may be unreadable.`;
    return { tone: "bad", title, detail: rest.join(" ") };
  }
  const title = "All keys can be read and written.";
  const since = away.size ? ` since ${names} ${are} away` : "";
  if (short)
    rest.unshift(
      `${number(short)} of ${plural(partitions.length, "partition")} have ${least} of ${wanted} replicas${since}.`,
    );
  else if (away.size) rest.unshift(`${names} ${are} away; the others hold ${wanted} replicas of every key.`);
  const degraded = short || away.size || health.verdict === "failed" || health.verdict === "degraded";
  if (!rest.length)
    rest.push(
      `${plural(nodes.length, "node")}, ${plural(partitions.length, "partition")}, ${plural(wanted, "replica")} each.`,
    );
  return { tone: degraded ? "warn" : "ok", title, detail: rest.join(" ") };
}
