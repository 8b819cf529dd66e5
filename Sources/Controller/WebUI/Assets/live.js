// What the page knows of the cluster: pushed by the controller over one connection, asked for while there is none.

import { call } from "./api.js";

const keptEvents = 1_000;

export const cluster = {
  health: null,
  nodes: [],
  partitions: [],
  work: [],
  events: [],
  /** connecting, live, polling, away or unauthorized */
  connection: "connecting",
  /** When the last state came. */
  heardAt: 0,
  /** Who looks, and what that token may do. */
  who: { name: "", rights: "admin", prefix: "" },
};

/** Whether `cluster` is out of date, so that no view may present it as the current state. */
export const isDisconnected = () => ["away", "unauthorized"].includes(cluster.connection);

/** The cluster's problems: [{code, node, severity, message}]. A controller of release 0.6.0 sends only their parts. */
export function findings() {
  const { findings: all, reasons = [], reason_codes: codes = [], reason_nodes: nodes = [] } = cluster.health ?? {};
  return all ?? reasons.map((message, index) => ({ code: codes[index], node: nodes[index], message }));
}

export const hasFinding = (wanted) => findings().some(({ code }) => code === wanted);

/** Whether views may send background requests. With a rejected token, each one would open a sign-in prompt. */
export const shouldPoll = () => !document.hidden && cluster.connection !== "unauthorized";

const listeners = new Set();

/** Calls `listener` after every change; returns a function that ends it. */
export function watch(listener) {
  listeners.add(listener);
  return () => listeners.delete(listener);
}

export function tell() {
  for (const listener of [...listeners]) {
    try {
      listener();
    } catch (error) {
      // A fault of one view must not stop the others.
      reportError(error);
    }
  }
}

export const may = (right) =>
  ["read", "write", "admin"].indexOf(cluster.who.rights) >= ["read", "write", "admin"].indexOf(right);

/** How many of `count` members must answer for a read, and store a write. The controller says so unless it is a majority. */
export function quorumsOf(partition, count) {
  const found = cluster.partitions[partition];
  const majority = Math.floor(count / 2) + 1;
  return { read: found?.read_quorum ?? majority, write: found?.write_quorum ?? majority };
}

const byName = new Intl.Collator("en", { numeric: true });

function merge(old, changed, keyOf, order, removed = []) {
  const all = new Map(old.map((item) => [keyOf(item), item]));
  for (const item of changed) all.set(keyOf(item), item);
  for (const key of removed) all.delete(key);
  return [...all.values()].sort(order);
}

/** Takes a whole state or the changes to the last one. Nodes are in order of their names, however they are. */
export function take(state, whole) {
  const before = whole ? { nodes: [], partitions: [] } : cluster;
  if (state.health) cluster.health = state.health;
  if (state.work || whole) cluster.work = state.work ?? [];
  cluster.nodes = merge(
    before.nodes,
    state.nodes ?? [],
    (node) => node.name,
    (a, b) => byName.compare(a.name, b.name),
    state.removed,
  );
  if (whole || state.partitions) {
    cluster.partitions = merge(
      before.partitions,
      state.partitions ?? [],
      (item) => item.partition,
      (a, b) => a.partition - b.partition,
    );
  }
  cluster.heardAt = Date.now();
}

const identity = (event) => `${event.time} ${event.id}`;
let lastEvent = null;
let wantedEvents = 40;
let loadingEvents = false;

/** Adds what is new. The time belongs to the identity: a controller that started anew may count from 1 again. */
export function addEvents(events) {
  const known = new Set(cluster.events.map(identity));
  const fresh = events.filter((event) => typeof event?.message === "string" && !known.has(identity(event)));
  if (!fresh.length) return;
  const order = (a, b) => Date.parse(a.time) - Date.parse(b.time) || a.id - b.id;
  cluster.events = [...cluster.events, ...fresh].sort(order).slice(-keptEvents);
}

/** Asks for the newest events at first, and then for what happened since. */
export async function loadEvents() {
  if (loadingEvents) return;
  loadingEvents = true;
  try {
    for (let more = true; more; ) {
      const first = lastEvent === null;
      const { body } = await call("events", { query: { limit: first ? wantedEvents : keptEvents, after: lastEvent } });
      addEvents(body.events);
      lastEvent = body.events.at(-1)?.id ?? lastEvent;
      more = !first && body.events.length === keptEvents;
    }
    tell();
  } catch {
    // The next state asks again.
  } finally {
    loadingEvents = false;
  }
}

/** Loads all events that the controller keeps; the first view needs the newest ones only. */
export function needAllEvents() {
  if (wantedEvents === keptEvents) return;
  wantedEvents = keptEvents;
  lastEvent = null;
  loadEvents();
}

/** A failure is reported by the connection's state, and a new connection asks again. */
export const loadWho = () =>
  call("whoami").then(
    ({ body }) => {
      Object.assign(cluster.who, body, { isKnown: true });
      tell();
    },
    () => {},
  );

/** Settles when it is known who looks, or after two seconds. */
export const whoKnown = Promise.race([loadWho(), new Promise((resolve) => setTimeout(resolve, 2_000))]);
