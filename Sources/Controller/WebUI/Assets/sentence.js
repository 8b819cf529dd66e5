// What clients feel, in one sentence, and what is being done about it, in a second one.

import { clock, list, number, plural } from "./format.js";
import { cluster, isDisconnected, tell } from "./live.js";

const patience = 1_000;

/** States of nodes that answer nobody. A suspect is only late: it counts as present until the controller is sure. */
export const isAway = (node) => ["down", "failed", "waiting"].includes(node.state);

/** A node's state in one word. */
export const stateOf = (node) =>
  isDisconnected() ? "unknown" : node.state === "draining" && node.drained ? "drained" : node.state;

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
      texts.push(`Re-replicating ${name}’s partitions: ${number(held - left)} of ${number(held)} done.`);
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
        return `Draining ${work.node}: ${number(done)} of ${plural(work.partitions, "partition")} moved.`;
      return "Rebalancing is in progress.";
    });
}

/** The codes of reasons that the other sentences and the alarm already cover. */
const toldElsewhere = ["no_quorum", "mass_failure", "under_replicated", "no_leader", "node_down", "node_waiting"];

/** Reasons of the controller that the other sentences don't tell, such as a full disk or clocks that differ. */
function otherReasons() {
  const { reasons: texts = [], reason_codes: codes = [], reason_nodes: names = [] } = cluster.health;
  const isShown = (_, index) => !toldElsewhere.includes(codes[index]);
  const shown = texts.filter(isShown);
  // The reasons contain only the first problem of each node.
  const quoted = cluster.nodes.filter((node) => names.filter(isShown).includes(node.name));
  const conditions = (cluster.health.conditions ?? []).filter(
    ({ node, code }) => !quoted.some((each) => each.name === node && each.reason_codes?.[0] === code),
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
  if (!unserved || cluster.health.verdict === "failed" || Date.now() - unservedSince >= patience) return unserved;
  setTimeout(tell, patience);
  return 0;
}

function disconnected() {
  const age = cluster.heardAt ? ` The data shown is from ${clock(cluster.heardAt)}.` : "";
  const [title, advice] =
    cluster.connection === "unauthorized"
      ? ["Sign in to see the cluster state.", "Your token was rejected. Enter a valid token as the password."]
      : ["Cannot reach the controller. Cluster state unknown.", "Reconnecting automatically."];
  return { tone: "idle", label: "State unknown", title, detail: advice + age };
}

/** {tone, label, title, detail}: tone is ok, warn, bad or idle; label is the short form for the header. */
export function sentence() {
  const { health, partitions, nodes } = cluster;
  if (isDisconnected()) return disconnected();
  if (!health) return { tone: "idle", label: "", title: "Connecting to the controller…", detail: "" };
  const away = awayNames();
  const names = list([...away]);
  const are = away.size === 1 ? "is" : "are";
  if (!partitions.length) {
    const detail = health.recovery_needed
      ? "The controller lost its state. Run kv recover to rebuild it from the nodes."
      : `It is created when the nodes have joined.${away.size ? ` Waiting for ${names}.` : ""}`;
    return { tone: "warn", label: "Not ready", title: "There is no cluster map yet.", detail };
  }
  const unserved = lastingly(partitions.filter((partition) => partition.state === "leaderless").length);
  const { wanted, short, least } = copies(away);
  const rest = [...repairs(away), ...otherWork(), ...otherReasons()];
  if (unserved) {
    const title =
      unserved === partitions.length
        ? "All keys are unavailable."
        : `Keys in ${number(unserved)} of ${plural(partitions.length, "partition")} are unavailable.`;
    const why = away.size
      ? `${names} ${are} down, so these partitions have no quorum. `
      : "Too few replicas of these partitions are responding. ";
    return { tone: "bad", label: "Outage", title, detail: why + rest.join(" ") };
  }
  const corrupt = partitions.filter((p) => p.members.every((name) => p.quarantined?.includes(name))).length;
  if (corrupt) {
    const title = `Some keys in ${number(corrupt)} of ${plural(partitions.length, "partition")} may be unreadable.`;
    return { tone: "bad", label: "Corruption", title, detail: rest.join(" ") };
  }
  const title = "All keys are available.";
  const since = away.size ? ` because ${names} ${are} down` : "";
  const have = short === 1 ? "has" : "have";
  if (short)
    rest.unshift(
      `${number(short)} of ${plural(partitions.length, "partition")} ${have} ${least} of ${wanted} replicas${since}.`,
    );
  else if (away.size)
    rest.unshift(`${names} ${are} down. Every key has ${plural(wanted, "replica")} on the remaining nodes.`);
  const degraded = short || away.size || health.verdict === "failed" || health.verdict === "degraded";
  if (!rest.length)
    rest.push(
      `${plural(nodes.length, "node")}, ${plural(partitions.length, "partition")}, ${plural(wanted, "replica")} each.`,
    );
  if (health.active) rest.push(`The controller runs on ${health.active}.`);
  const label = { failed: "Failed", starting: "Starting" }[health.verdict] ?? (degraded ? "Degraded" : "Healthy");
  return { tone: degraded ? "warn" : "ok", label, title, detail: rest.join(" ") };
}
