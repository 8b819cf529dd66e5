// Puts events together that tell of one thing: a node that was lost, whole again and back is one line, not five.

import { clock, lasting, list, plural } from "./format.js";

/** What follows within this many milliseconds belongs together. */
const together = 15_000;
const sameMoment = 1_000;
const at = (event) => Date.parse(event.time);
const since = (incident, time) => lasting(time - incident.startsAt);

const isOutage = (event, kind) => event.kind === kind && event.code === "no_quorum";
const hasOpenOutage = ({ events }) => events.findLast((event) => event.code === "no_quorum")?.kind === "alarm_raised";

/** The size, total length and share of keys of an incident's outages; empty if it had none. */
function outageOf(incident) {
  const events = incident.events.filter((event) => event.code === "no_quorum");
  if (!events.length) return [];
  const state = events.some(({ unreadable, partitions }) => unreadable < partitions) ? "without writes" : "unavailable";
  const text = `${plural(Math.max(...events.map((event) => event.partitions ?? 0)), "partition")} ${state}`;
  const duration = events.reduce((sum, event) => sum + (event.duration_ms ?? 0), 0);
  const share = Math.max(...events.map((event) => event.share ?? 0));
  const keys = share ? [`${Math.max(1, Math.floor(share * 100))}% of the keys`] : [];
  return [hasOpenOutage(incident) ? text : `${text} for ${lasting(duration)}`, ...keys];
}

function repairOf(incident) {
  const { events, nodes, back } = incident;
  const ended = events.filter((event) => event.kind === "rereplication_finished");
  // Events stored by older releases have no code; a cancelled one usually moved no partitions.
  const done = ended.filter((event) => event.code !== "cancelled" && event.partitions !== 0);
  if (done.length) {
    const which = done.length < nodes.length ? list(done.map((event) => event.node)) : "";
    return `${which} re-replicated after ${since(incident, at(done.at(-1)))}`;
  }
  if (ended.length) return "re-replication cancelled";
  const paused = events.findLast((event) => event.code === "mass_failure")?.kind === "alarm_raised";
  return paused && back.size < nodes.length && "re-replication paused";
}

/** How each kind of incident is told: its title, then what else is known. */
const tell = {
  lost(incident) {
    const { nodes, held, back } = incident;
    const gone = nodes.filter((name) => !back.has(name));
    const outage = outageOf(incident);
    return [
      `${list(nodes)} ${incident.isFoundLate ? "found" : "went"} down`,
      ...(outage.length ? outage : [held && `${plural(held, "replica")} affected`]),
      repairOf(incident),
      incident.events.some(({ kind }) => kind === "node_replaced") && "replaced by an empty node",
      gone.length
        ? `${back.size ? list(gone) : ""} still down`
        : `back after ${since(incident, Math.max(...back.values()))}`,
    ];
  },
  outage: (incident) => ["Outage", ...outageOf(incident)],
  drain(incident) {
    const [name] = incident.nodes;
    const { held, doneAt, endedAt } = incident;
    if (endedAt && !doneAt) return [`Drain of ${name} cancelled`];
    return [
      doneAt ? `${name} drained` : `Draining ${name}`,
      held && plural(held, "replica"),
      doneAt && `took ${since(incident, doneAt)}`,
      endedAt && "later undrained",
    ];
  },
  spread(incident) {
    const { held, doneAt } = incident;
    return [
      doneAt ? "Rebalancing finished" : "Rebalancing",
      doneAt && held && plural(held, "partition"),
      doneAt && `took ${since(incident, doneAt)}`,
    ];
  },
  start({ events, nodes }) {
    const created = events.some((event) => event.kind === "cluster_created");
    const place = events[0].node ? ` on ${events[0].node}` : "";
    return [
      created ? "Cluster created" : `Controller started${place}`,
      nodes.length && `${plural(new Set(nodes).size, "node")} ${created ? "joined" : "connected"}`,
    ];
  },
  backend(incident) {
    const { events, doneAt } = incident;
    return [events.at(-1).message, doneAt && `took ${since(incident, doneAt)}`];
  },
  other: ({ events }) => [events[0].message],
};

const returns = /^node_(returned|up|joined|replaced)$/;
const opens = {
  failure_detected: "lost",
  node_draining: "drain",
  rebalance_started: "spread",
  controller_started: "start",
  backend_change_started: "backend",
};

function begin(event) {
  return {
    kind: isOutage(event, "alarm_raised") ? "outage" : (opens[event.kind] ?? "other"),
    events: [event],
    nodes: event.node && event.kind !== "controller_started" ? [event.node] : [],
    startsAt: at(event),
    held: event.partitions ?? 0,
    back: new Map(),
  };
}

/** What an event changes in the incident that it belongs to; false when it belongs to another one. */
const joins = {
  lost(incident, event) {
    const { nodes, back } = incident;
    const mine = nodes.includes(event.node);
    if (event.kind === "failure_detected") {
      if (mine || back.size === nodes.length || at(event) - incident.startsAt > together) return false;
      nodes.push(event.node);
      nodes.sort();
      incident.held += event.partitions ?? 0;
    } else if (event.code === "no_quorum") {
      if (event.kind !== "alarm_raised") return hasOpenOutage(incident);
      if (back.size === nodes.length) return false;
      // No controller saw the start of an earlier outage, so it knows neither its cause nor when these nodes failed.
      const isEarlier = event.started_at < incident.startsAt - sameMoment;
      incident.isFoundLate ||= isEarlier;
      return !isEarlier;
    } else if (event.code === "mass_failure") {
      return back.size < nodes.length || at(event) - Math.max(...back.values()) <= together;
    } else if (returns.test(event.kind)) {
      if (!mine || (back.has(event.node) && at(event) - back.get(event.node) > together)) return false;
    } else if (event.kind === "rereplication_finished") return mine;
    // What is spread evenly right after a loss or a return is spread because of it.
    else if (event.kind === "rebalance_started") return at(event) - at(incident.events.at(-1)) <= together;
    else if (event.kind === "rebalance_finished")
      return incident.events.findLast(({ kind }) => /^rebalance_/.test(kind))?.kind === "rebalance_started";
    else return (mine || !event.node) && /^(rereplication_started|move_progress)$/.test(event.kind);
    return true;
  },
  outage: (incident, event) => isOutage(event, "alarm_cleared") && hasOpenOutage(incident),
  drain(incident, event) {
    if (event.node !== incident.nodes[0] || incident.endedAt) return false;
    if (event.kind === "node_drained") incident.doneAt = at(event);
    else if (event.kind === "node_undrained") incident.endedAt = at(event);
    else return event.kind === "move_progress";
    return true;
  },
  spread(incident, event) {
    if (incident.doneAt || event.node || !/^(rebalance_finished|move_progress)$/.test(event.kind)) return false;
    if (event.kind === "rebalance_finished")
      Object.assign(incident, { doneAt: at(event), held: event.partitions ?? 0 });
    return true;
  },
  start(incident, event) {
    const { events } = incident;
    // A new cluster waits for its nodes, however long they take to start.
    const isForming = events[0].code === "first_start" && !events.some(({ kind }) => kind === "cluster_created");
    if (!isForming && at(event) - incident.startsAt > together) return false;
    if (!/^(node_up|node_joined|node_returned|cluster_created)$/.test(event.kind)) return false;
    if (event.node) incident.nodes.push(event.node);
    return true;
  },
  backend(incident, event) {
    if (incident.doneAt || event.node !== incident.nodes[0]) return false;
    if (!/^backend_change_(finished|failed)$/.test(event.kind)) return false;
    incident.doneAt = at(event);
    return true;
  },
  other: () => false,
};

/** A node may come back as part of something else, such as a start of the whole cluster. */
function comeBack(all, event) {
  for (const { kind, nodes, back } of all) {
    if (kind === "lost" && nodes.includes(event.node) && !back.has(event.node)) back.set(event.node, at(event));
  }
}

const ranks = ["info", "warning", "error"];

/** Incidents, the newest first: {id, time, severity, open, title, parts, events}. */
export function incidents(events) {
  const all = [];
  for (const event of events) {
    const joined = all.findLast((incident) => joins[incident.kind](incident, event));
    if (joined) joined.events.push(event);
    else all.push(begin(event));
    if (returns.test(event.kind)) comeBack(all, event);
  }
  return all.reverse().map((incident) => {
    const [first] = incident.events;
    const [title, ...parts] = tell[incident.kind](incident)
      .filter(Boolean)
      .map((text) => text.trim());
    const severity = ranks[Math.max(...incident.events.map((event) => ranks.indexOf(event.severity)))] ?? "info";
    const open = incident.kind === "lost" && incident.back.size < incident.nodes.length;
    // The line of a backend change quotes its last event. An outage may be logged long after its start.
    const { time: logged, started_at: start } = incident.kind === "backend" ? incident.events.at(-1) : first;
    const time = start ? new Date(start).toISOString() : logged;
    return {
      id: `${first.time} ${first.id}`,
      day: time,
      time: clock(time),
      severity,
      open,
      title,
      parts,
      events: incident.events,
    };
  }).sort((one, other) => Date.parse(other.day) - Date.parse(one.day));
}
