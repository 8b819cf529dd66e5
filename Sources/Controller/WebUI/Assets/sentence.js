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
const toldElsewhere = ["mass_failure", "under_replicated", "node_down", "node_waiting"];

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
  return [...new Set(reasons.map((reason) => `${reason.replace(/\.$/, "")}.`))];
}

/** The policy in force and what the cluster survives now, as terms and values. */
export function policyFacts() {
  const { policy, redundancy, unavailable } = cluster.health ?? {};
  if (!policy || isDisconnected()) return [];
  const earlier = policy.unapplied ? "an earlier configuration" : "the configuration";
  const zones = redundancy.zone_failures;
  const survives = redundancy.node_failures
    ? plural(redundancy.node_failures, "node failure") +
      (zones === undefined ? "" : zones ? ` or ${plural(zones, "zone failure")}` : ", but no zone failure")
    : "no node failure";
  return [
    ["Replicas", policy.replicas],
    ["Write quorum", policy.write_quorum],
    ["Read quorum", policy.read_quorum],
    ["Set by", policy.source === "command" ? "kv policy" : earlier],
    ["Complete replicas", `at least ${redundancy.copies}`],
    ["Survives now", unavailable.writes ? null : survives],
  ];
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

/** The headline for partitions in which requests fail. */
function outage({ reads, writes }, total) {
  const share = (count) => (count === total ? "all partitions" : `${number(count)} of ${plural(total, "partition")}`);
  if (reads > writes) return `Reads fail in ${share(reads)}, and writes in ${writes ? number(writes) : "none"}.`;
  if (reads === total) return "All keys are unavailable.";
  if (reads === writes) return `Keys in ${share(reads)} are unavailable.`;
  return `Writes fail in ${share(writes)}. ${reads ? `Reads fail in ${number(reads)} of them.` : "Reads work."}`;
}

/** The first sentence below the headline while all requests work. */
function replication(away) {
  const { health, partitions, nodes } = cluster;
  const wanted = Math.max(...partitions.map((partition) => partition.members.length));
  const short = health.partitions.under_replicated;
  const down = `${list([...away])} ${away.size === 1 ? "is" : "are"} down`;
  if (short) {
    const which = `${number(short)} of ${plural(partitions.length, "partition")} ${short === 1 ? "is" : "are"}`;
    return `${which} under-replicated${away.size ? ` because ${down}` : ""}.`;
  }
  if (away.size) return `${down}. Every key has ${plural(wanted, "replica")} on the remaining nodes.`;
  return `${plural(nodes.length, "node")}, ${plural(partitions.length, "partition")}.`;
}

const verdicts = { ok: "Healthy", starting: "Starting", degraded: "Degraded", failed: "Failed" };

/**
 * {tone, label, title, detail, notes}: tone is ok, warn, bad or idle. The label is the controller's verdict, for the
 * header. Each note is a separate item.
 */
export function sentence() {
  const { health, partitions } = cluster;
  if (isDisconnected()) return disconnected();
  if (!health) return { tone: "idle", label: "", title: "Connecting to the controller…", detail: "" };
  if (health.reason_codes?.includes("partial_view"))
    return { tone: "warn", label: "Partial view", title: "Cluster state unknown.", detail: "", notes: otherReasons() };
  const away = awayNames();
  const names = list([...away]);
  if (!partitions.length) {
    const detail = health.recovery_needed
      ? "The controller has lost its state."
      : `It is created when the nodes have joined.${away.size ? ` Waiting for ${names}.` : ""}`;
    return { tone: "warn", label: "Not ready", title: "There is no cluster map yet.", detail };
  }
  const { unavailable = {} } = health;
  const label = health.reason_codes?.includes("no_quorum") ? "Outage" : (verdicts[health.verdict] ?? health.verdict);
  const [work, notes] = [[...repairs(away), ...otherWork()], otherReasons()];
  if (lastingly(unavailable.writes || unavailable.reads)) {
    const why = away.size ? [`${names} ${away.size === 1 ? "is" : "are"} down.`] : [];
    // Without a controller, a node cannot tell an outage from its own isolation.
    const caveat = away.size && health.reason_codes?.includes("no_controller") ? "Seen from this node only: " : "";
    return { tone: "bad", label, title: caveat + outage(unavailable, partitions.length), detail: [...why, ...work].join(" "), notes };
  }
  const corrupt = partitions.filter((p) => p.members.every((name) => p.quarantined?.includes(name))).length;
  if (corrupt) {
    const title = `Some keys in ${number(corrupt)} of ${plural(partitions.length, "partition")} may be unreadable.`;
    return { tone: "bad", label, title, detail: work.join(" "), notes };
  }
  const tone = { ok: "ok", starting: "idle" }[health.verdict] ?? "warn";
  if (health.active) work.push(`The controller runs on ${health.active}.`);
  return { tone, label, title: "All keys are available.", detail: [replication(away), ...work].join(" "), notes };
}
