// Reads and writes one key by way of the nodes that hold it.

import { call, Problem, refusal, withClient } from "./api.js";
import { hasEnvelope } from "./internals.js";
import { keyPath } from "./kvstore.js";
import { described } from "./redis.js";

/** How long the first node may be silent until a second one is asked as well. */
const patience = 500;

/** Codes that say that this node can't answer, while another one may. */
const elsewhere = [
  "node_unreachable",
  "unknown_node",
  "no_nodes",
  "not_a_member",
  "not_leader",
  "electing",
  "timeout",
  "no_quorum",
];

/** What the server's clock says beyond this one's, in milliseconds. */
let clockAhead = 0;
export const serverNow = () => Date.now() + clockAhead;

const final = (error) => error.status >= 400 && error.status < 500 && !elsewhere.includes(error.code);

/**
 * Asks the first of `nodes`, and the next ones when it fails or stays silent; null stands for whichever the controller
 * chooses. The first answer counts.
 */
export function ask(path, parameters, nodes, signal) {
  const ended = new AbortController();
  const both = AbortSignal.any([signal, ended.signal]);
  const errors = [];
  const rest = [...nodes];
  return new Promise((resolve, reject) => {
    const finish = (settle, value) => {
      settle(value);
      ended.abort();
    };
    const next = () => {
      if (!rest.length || ended.signal.aborted) return;
      const timer = setTimeout(next, patience);
      call(path, { query: { ...parameters, node: rest.shift() }, signal: both }).then(
        (answer) => finish(resolve, answer),
        (error) => {
          clearTimeout(timer);
          if (ended.signal.aborted) return;
          errors.push(error);
          if (signal.aborted || final(error)) finish(reject, error);
          else if (errors.length === nodes.length)
            finish(reject, errors.find((each) => each.code === "no_quorum") ?? errors[0]);
          else next();
        },
      );
    };
    next();
  });
}

/** Where a key lives: {partition, leader, replicas, ...}. */
export const placeOf = async (key, signal) => (await call("map", { query: { key }, signal })).body;

/** Whom to ask about a key, the best first. */
export const askable = (place) => [...new Set([place?.leader, ...(place?.replicas ?? [])].filter(Boolean)), null];

async function readStored(key, place, signal, node) {
  try {
    const { body, headers } = await ask(keyPath(key), {}, node ? [node] : askable(place), signal);
    const date = Date.parse(headers.get("Date"));
    // The header has whole seconds, so small differences say nothing.
    if (Number.isFinite(date)) clockAhead = Math.abs(date - Date.now()) > 2_000 ? date - Date.now() : 0;
    return { ...body, servedBy: headers.get("KV-Served-By") ?? "" };
  } catch (error) {
    if (error.code === "not_found") return null;
    throw error;
  }
}

/**
 * The latest value {value, encoding, version, expires_at, servedBy, redis}, or null when there is none. If `node` is
 * given, the request goes to that node only; it forwards the read unless it is the leader.
 */
export async function read(key, place, signal, node = "") {
  const readKey = (name) => readStored(name, place, signal, node);
  return described(await readKey(key), readKey, signal);
}

/** The key's version, or null if it is absent. With `waitMs`, it waits for one that differs from `version`. */
export async function changedVersion(key, version, { waitMs, signal }) {
  try {
    const { headers } = await call(keyPath(key), { method: "HEAD", tag: version && `"${version}"`, waitMs, signal });
    // A proxy may add to an ETag, or remove it.
    return headers.get("ETag")?.match(/\d+\.\d+\.\d+/)?.[0] ?? version;
  } catch (error) {
    if (error.status === 404) return null;
    throw error;
  }
}

/** What one node itself holds; may be older than the latest value. */
export async function readFrom(key, node, signal) {
  const readKey = (name) => readLocal(name, node, signal);
  const readPage = (name) => readKey(name).catch((error) => (error.code === "not_found" ? null : Promise.reject(error)));
  return described(await readKey(key), readPage, signal);
}

async function readLocal(key, node, signal) {
  const { body } = await call(keyPath(key), { query: { consistency: "local", node }, signal });
  return { ...body, servedBy: node };
}

/** What each member holds: [{node, role, state, agrees, version, size, hash, deleted}]. */
export async function replicasOf(key, place, signal) {
  try {
    return (await ask("replicas", { key }, askable(place), signal)).body.replicas ?? [];
  } catch (error) {
    if (error.code !== "not_found") throw error;
    return (place?.replicas ?? []).map((node) => ({
      node,
      state: "missing",
      agrees: true,
      role: node === place.leader ? "leader" : "member",
    }));
  }
}

/** Throws if `bytes`, as the value of `key`, is valid only together with other records of a Redis database. */
export function rejectRedisStructure(key, bytes) {
  if (!bytes || !hasEnvelope(key, bytes)) return;
  throw refusal(
    "This is a collection or an internal record of a Redis database",
    "Changing it would corrupt the database. Use a Redis client.",
  );
}

/** The expiry of a write that keeps that of `record`. */
export const expiryOf = (record) => (record?.expires_at ? { at: record.expires_at } : null);

/**
 * Writes `bytes` if the key still has `version`, or is absent if there is none. `expiry` is null for never, {ttl} in
 * seconds or {at} in milliseconds since 1970.
 */
export async function write(key, { bytes, version, expiry, leader }) {
  rejectRedisStructure(key, bytes);
  if (expiry?.at <= serverNow()) throw refusal("The expiry time has passed", "The value would be deleted immediately.");
  const parameters = { node: leader, trace: true, ttl: expiry?.ttl, expires_at: expiry?.at };
  const put = (client, options) => client.put(key, bytes, { ...options, ifVersion: version ?? undefined, ifAbsent: !version });
  for (;;) {
    try {
      const started = performance.now();
      const body = await withClient({ writes: true, query: parameters, size: bytes.length }, put);
      return { body, milliseconds: performance.now() - started };
    } catch (error) {
      const isLeaderGone = ["unknown_node", "node_unreachable"].includes(error.code) && error.outcome === "not_applied";
      if (!isLeaderGone || !parameters.node) throw error;
      delete parameters.node;
    }
  }
}

/** Changes only the expiry, without uploading the value. Without `ttl`, the key never expires. */
export async function setExpiry(key, version, ttl) {
  const set = (client, options) => client.setTtl(key, ttl || null, { ...options, ifVersion: version });
  const changed = await withClient({ writes: true }, set);
  if (!changed) throw new Problem({ title: "The key was deleted", code: "condition_failed", outcome: "not_applied" });
  return { body: { version: changed } };
}

/** Deletes a key if it still has `version`. */
export const remove = (key, version) =>
  withClient({ writes: true }, (client, options) => client.delete(key, { ...options, ifVersion: version }));
