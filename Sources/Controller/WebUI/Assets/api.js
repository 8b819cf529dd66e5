// Calls to the controller that served this page, and what can go wrong with them. All paths are relative, so the page
// works behind any prefix that a proxy puts before it.

import { Client, StoreError } from "./kvstore.js";

const client = new Client(new URL(".", location.origin + location.pathname), { retry: false });

/** Milliseconds until a call is given up. Longer than any time limit of the cluster itself. */
const callTimeout = 20_000;

/** An error as the API describes it (RFC 9457). `outcome` is set for writes: "not_applied" or "unknown". */
export class Problem extends Error {
  constructor({ title, detail = "", status = 0, code = "", outcome, required, acked, request_id: requestId }) {
    super(title);
    this.name = "Problem";
    Object.assign(this, { title, detail, status, code, outcome, required, acked, requestId });
  }
}

/** A problem that the console has found before sending a write. */
export const refusal = (title, detail) => new Problem({ title, detail, outcome: "not_applied" });

/** An error of the client, in the words that the console shows. */
function problemOf({ code, message, status, outcome, problem }, writes, timeout) {
  const [title, detail] = {
    invalid: ["Invalid input", message],
    no_response: ["Request timed out", `There was no response within ${Math.round(timeout / 1000)} seconds.`],
    connection_failed: ["Cannot reach the controller", "The connection failed or closed."],
  }[code] ?? ["Invalid response", `The status is ${status}, but the response is not from the store.`];
  return new Problem({ title, detail, ...problem, status, outcome: writes ? outcome : undefined });
}

/**
 * Resolves to what `send(client, options)` does, which passes `options` to one call of the client. `size` is that of an
 * upload. Throws Problem, or the caller's AbortError when `signal` ends the call. Nothing is ever retried.
 */
export async function withClient({ writes = false, signal, query = {}, size = 0, waitMs = 0 }, send) {
  // An upload gets time for 100 kB a second.
  const timeoutMs = callTimeout + waitMs + Math.round(size / 100);
  // The cluster keeps its own, shorter time limit, so that it reports an outage early.
  const parameters = { timeout: null, wait: waitMs ? `${waitMs}ms` : null, ...query };
  for (const name in parameters) if (parameters[name] === "") parameters[name] = null;
  try {
    return await send(client, { signal, timeoutMs, query: parameters });
  } catch (error) {
    signal?.throwIfAborted();
    throw error instanceof StoreError ? problemOf(error, writes, timeoutMs) : error;
  }
}

/**
 * Calls any endpoint and returns {status, headers, body}. Parameters that are null, undefined or empty are left out. A
 * read with an entity `tag` gets 304 if the result still has that tag after `waitMs`.
 */
export const call = (path, { method = "GET", query, json, tag, waitMs, signal, acceptAnyStatus } = {}) =>
  withClient({ writes: method !== "GET" && method !== "HEAD", signal, query, waitMs }, (client, options) =>
    client
      .request(method, path, { ...options, json, headers: tag ? { "If-None-Match": tag } : {} })
      .catch((error) => (acceptAnyStatus && error.problem ? { body: error.problem } : Promise.reject(error))),
  );

/** A page of a listing. It fails with `no_partition` if partitions are unavailable, unless the query has `partial`. */
export async function keysPage(query, signal) {
  try {
    return (await call("keys", { query, signal })).body;
  } catch (error) {
    // Nodes of 0.6.0 reject the parameter, and return partial pages without it.
    if (error.code !== "unknown_parameter" || !query.partial) throw error;
    return keysPage({ ...query, partial: null }, signal);
  }
}
