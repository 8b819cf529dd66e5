// Calls to the controller that served this page, and what can go wrong with them. All paths are relative, so the page
// works behind any prefix that a proxy puts before it.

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

/** Keys with an empty or dot segment, or with a character that is misread once a proxy has decoded it. */
const rewritable = /(?:^|\/)\.{0,2}(?:\/|$)|[\0- \x7f%?#;\\]/;

/** The address of a key below `route`. Browsers and proxies normalize paths, so some keys go into the query. */
export function keyPath(key, route = "kv") {
  try {
    return `${route}/${rewritable.test(key) ? "?key=" : ""}${encodeURIComponent(key)}`;
  } catch {
    throw refusal("The key is not valid Unicode", "It contains an unpaired surrogate.");
  }
}

/** A problem that the console has found before sending a write. */
export const refusal = (title, detail) => new Problem({ title, detail, outcome: "not_applied" });

/** A path with its query; parameters that are null, undefined or empty are left out. */
export function withQuery(path, parameters) {
  const query = new URLSearchParams();
  for (const [name, value] of Object.entries(parameters)) {
    if (value !== null && value !== undefined && value !== "") query.set(name, String(value));
  }
  const text = query.toString();
  return text ? `${path}${path.includes("?") ? "&" : "?"}${text}` : path;
}

function unreachable(error, writes, timeout) {
  const late = error?.name === "TimeoutError";
  return new Problem({
    title: late ? "Request timed out" : "Cannot reach the controller",
    detail: late ? `There was no response within ${Math.round(timeout / 1000)} seconds.` : "The connection failed or closed.",
    outcome: writes ? "unknown" : undefined,
  });
}

function problemOf(response, body, text, writes) {
  const described = body && typeof body === "object" ? body : {};
  // Without a statement by the cluster only a refusal (4xx) proves that a write did not happen.
  const assumed = response.status >= 500 ? "unknown" : "not_applied";
  return new Problem({
    ...described,
    title: described.title || response.statusText || `HTTP status ${response.status}`,
    detail: described.detail || (body ? "" : text.slice(0, 300)),
    status: response.status,
    outcome: writes ? (described.outcome ?? assumed) : undefined,
  });
}

/**
 * Calls the API and returns {status, headers, body, milliseconds}, body being parsed JSON or null.
 * Throws Problem, or the caller's AbortError when `signal` ends the call. Nothing is ever retried.
 */
export async function call(path, { method = "GET", headers = {}, json, bytes, signal, acceptAnyStatus } = {}) {
  const writes = method !== "GET";
  // An upload gets time for 100 kB a second.
  const timeout = callTimeout + Math.round((bytes?.length ?? 0) / 100);
  const limit = AbortSignal.timeout(timeout);
  const init = {
    method,
    headers: { Accept: "application/json", ...headers },
    cache: "no-store",
    signal: signal ? AbortSignal.any([signal, limit]) : limit,
  };
  if (json !== undefined) {
    init.headers["Content-Type"] = "application/json";
    init.body = JSON.stringify(json);
  } else if (bytes) {
    init.headers["Content-Type"] = "application/octet-stream";
    init.body = bytes;
  }
  const started = performance.now();
  let response, text;
  try {
    response = await fetch(path, init);
    text = await response.text();
  } catch (error) {
    if (signal?.aborted) throw error;
    throw unreachable(error, writes, timeout);
  }
  let body = null;
  let readable = true;
  try {
    if (text) body = JSON.parse(text);
  } catch {
    readable = false;
  }
  if (!response.ok && !(acceptAnyStatus && body)) throw problemOf(response, body, text, writes);
  if (!readable) {
    throw new Problem({
      title: "Invalid response",
      detail: `The status is ${response.status}, but the body is not JSON.`,
      status: response.status,
      outcome: writes ? "unknown" : undefined,
    });
  }
  return { status: response.status, headers: response.headers, body, milliseconds: performance.now() - started };
}

/** A page of a listing. It fails with `no_partition` if partitions are unavailable, unless the query has `partial`. */
export async function keysPage(query, signal) {
  try {
    return (await call(withQuery("keys", query), { signal })).body;
  } catch (error) {
    // Nodes of 0.6.0 reject the parameter, and return partial pages without it.
    if (error.code !== "unknown_parameter" || !query.partial) throw error;
    return keysPage({ ...query, partial: null }, signal);
  }
}
