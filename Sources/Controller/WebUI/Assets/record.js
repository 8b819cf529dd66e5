// Reads and writes one key by way of the nodes that hold it.

import { call, keyPath, Problem, withQuery } from "./api.js";
import { databaseOf, hasInternalRecords, isInternal } from "./internals.js";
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

/** The browser's own names for segments that vanish from addresses. */
const isDots = (key) => key === "." || key === "..";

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
      call(withQuery(path, { ...parameters, node: rest.shift() }), { signal: both }).then(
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
export const placeOf = async (key, signal) => (await call(withQuery("map", { key }), { signal })).body;

/** Whom to ask about a key, the best first. */
export const askable = (place) => [...new Set([place?.leader, ...(place?.replicas ?? [])].filter(Boolean)), null];

async function readDots(key, node, signal) {
  const json = { operations: [{ op: "get", key }] };
  const { body, headers } = await call(withQuery("batch", { node }), { method: "POST", json, signal });
  const [result] = body.results;
  if (result.status === 404) return null;
  if (result.status >= 400) throw new Problem(result);
  return { ...result, servedBy: headers.get("KV-Served-By") ?? "" };
}

async function readStored(key, place, signal, node) {
  if (isDots(key)) return readDots(key, node, signal);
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

/** What one node itself holds; may be older than the latest value. */
export async function readFrom(key, node, signal) {
  const readKey = (name) => readLocal(name, node, signal);
  const readPage = (name) => readKey(name).catch((error) => (error.code === "not_found" ? null : Promise.reject(error)));
  return described(await readKey(key), readPage, signal);
}

async function readLocal(key, node, signal) {
  const { body } = await call(withQuery(keyPath(key), { consistency: "local", node }), { signal });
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

async function rejectInternalRecord(key) {
  // The root does not exist until the first flush, so its database is recognized by its other records.
  const isRoot = key === `${databaseOf(key)}!root` && (await hasInternalRecords(key.slice(0, -4)));
  if (!isRoot && !(await isInternal(key))) return;
  const detail = "Changing it would corrupt the database. Use a Redis client.";
  throw new Problem({ title: "This is an internal record of a Redis database", detail, outcome: "not_applied" });
}

/** Condition for a change: the version that was seen, or that there was none. */
const condition = (version) => (version ? { "If-Match": `"${version}"` } : { "If-None-Match": "*" });

/**
 * Writes a value if the key still has `version`; null means no value. `expiry` is "keep", null for never, or seconds.
 * Nodes of an older release know neither traces nor kept expiries. They refuse them before anything is written, so the
 * request can be sent again without.
 */
export async function write(key, { value, version, expiry, expiresAt, leader }) {
  await rejectInternalRecord(key);
  const json = { value };
  if (expiry === "keep") json.keep_ttl = true;
  else if (expiry) json.ttl = expiry;
  const parameters = { node: leader, trace: true };
  for (;;) {
    try {
      return await call(withQuery(keyPath(key), parameters), { method: "PUT", headers: condition(version), json });
    } catch (error) {
      if (error.code === "unknown_parameter" && parameters.trace) delete parameters.trace;
      else if (error.code === "malformed_json" && json.keep_ttl) {
        delete json.keep_ttl;
        json.ttl = Math.max(0.001, (expiresAt - serverNow()) / 1000);
      } else if (
        ["unknown_node", "node_unreachable"].includes(error.code) &&
        error.outcome === "not_applied" &&
        parameters.node
      )
        delete parameters.node;
      else throw error;
    }
  }
}

/** Deletes a key if it still has `version`. */
export async function remove(key, version) {
  await rejectInternalRecord(key);
  return call(keyPath(key), { method: "DELETE", headers: condition(version) });
}
