// The cluster's state in two sentences: what is unavailable, and why.

import { clock, list, number, plural } from "./format.js";
import { cluster, findings, hasFinding, isDisconnected, tell } from "./live.js";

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

/** The codes of findings that the headline and the sentence below it already cover. */
const toldElsewhere = ["mass_failure", "under_replicated", "node_down", "node_waiting"];

/** The codes of findings that are effects of other findings. */
const effects = ["no_quorum", "no_leader", "no_controller", "partial_view"];

const asSentence = (text) => `${text.replace(/\.$/, "")}.`;

/** The remaining problems, such as a full disk or clock skew: causes before effects, and the most severe first. */
function otherProblems() {
  const shown = findings().filter(({ code }) => !toldElsewhere.includes(code));
  // A finding quotes only the first problem of its node.
  const quoted = cluster.nodes.filter(({ name }) => shown.some(({ node }) => node === name));
  const conditions = (cluster.health.conditions ?? [])
    .filter(({ node, code }) => !quoted.some((each) => each.name === node && each.reason_codes?.[0] === code))
    .map((condition) => ({ ...condition, message: `${condition.node}: ${condition.message}` }));
  const rank = ({ code, severity }) => (effects.includes(code) ? 2 : severity === "error" ? 0 : 1);
  return [...shown, ...conditions].sort((one, other) => rank(one) - rank(other));
}

const notesOf = (problems) => [
  ...new Set([...problems.map(({ message }) => message), ...(cluster.health.notes ?? [])].map(asSentence)),
];

/** The nodes that send no heartbeats, as a clause; empty if there are none. */
function silence() {
  const names = cluster.nodes.filter(({ state }) => state === "down").map(({ name }) => name);
  if (!names.length) return "";
  // Without a controller, a node cannot tell the failure of its peers from its own isolation.
  if (hasFinding("no_controller")) return `this node cannot reach ${list(names)}`;
  return `${list(names)} ${names.length === 1 ? "is" : "are"} down`;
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
    ["Replication factor", policy.replicas],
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

/** The sentence below the headline while all requests work; empty if no replica and no node is missing. */
function replication(cause) {
  const { health, partitions } = cluster;
  const short = health.partitions.under_replicated;
  if (short) {
    const which = `${number(short)} of ${plural(partitions.length, "partition")} ${short === 1 ? "is" : "are"}`;
    return `${which} under-replicated${cause ? ` because ${cause}` : ""}.`;
  }
  const wanted = Math.max(...partitions.map((partition) => partition.members.length));
  return cause && `Every key has ${plural(wanted, "replica")}, although ${cause}.`;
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
  const problems = otherProblems();
  // The first problem becomes the cause where no node is down, and the others remain as notes.
  const firstProblem = () => (problems.length ? asSentence(problems.shift().message) : "");
  if (hasFinding("partial_view")) {
    const detail = firstProblem();
    return { tone: "warn", label: "Partial view", title: "Cluster state unknown.", detail, notes: notesOf(problems) };
  }
  const away = awayNames();
  const names = list([...away]);
  if (!partitions.length) {
    const detail = health.recovery_needed
      ? "The controller has lost its state."
      : `It is created when the nodes have joined.${away.size ? ` Waiting for ${names}.` : ""}`;
    return { tone: "warn", label: "Not ready", title: "There is no cluster map yet.", detail };
  }
  const { unavailable = {} } = health;
  const label = hasFinding("no_quorum") ? "Outage" : (verdicts[health.verdict] ?? health.verdict);
  const [work, cause] = [[...repairs(away), ...otherWork()], silence()];
  if (health.alarm) work.push("Re-replication is paused.");
  const bad = (title, detail) => ({ tone: "bad", label, title, detail, notes: [...work, ...notesOf(problems)] });
  if (lastingly(unavailable.writes || unavailable.reads)) {
    const caveat = cause && hasFinding("no_controller") ? "Seen from this node only: " : "";
    // A node that is down explains failing requests only where it costs a quorum.
    const detail = cause && hasFinding("no_quorum") ? `Too few replicas work, because ${cause}.` : firstProblem();
    return bad(caveat + outage(unavailable, partitions.length), detail);
  }
  const corrupt = partitions.filter((p) => p.members.every((name) => p.quarantined?.includes(name))).length;
  if (corrupt) {
    const title = `Some keys in ${number(corrupt)} of ${plural(partitions.length, "partition")} may be unreadable.`;
    return bad(title, "All their replicas are quarantined as corrupt.");
  }
  const tone = { ok: "ok", starting: "idle" }[health.verdict] ?? "warn";
  if (health.active) work.push(`The controller runs on ${health.active}.`);
  const state = [replication(cause), cause ? "" : firstProblem()].filter(Boolean);
  if (!state.length) state.push(`${plural(cluster.nodes.length, "node")}, ${plural(partitions.length, "partition")}.`);
  return { tone, label, title: "All keys are available.", detail: [...state, ...work].join(" "), notes: notesOf(problems) };
}
