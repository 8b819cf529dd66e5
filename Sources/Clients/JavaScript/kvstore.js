// A client for the key-value store, for Node 20 and browsers. docs/writing-a-client.md has the rules that it follows.
// `make format` generates kvstore.d.ts from the annotations in this file.

/** @typedef {string | Uint8Array} Value Text is stored as UTF-8. */
/** @typedef {number | bigint} Sum A bigint only beyond 2^53. */
/** @typedef {"not_applied" | "unknown"} Outcome */
/** @typedef {Record<string, string | number | boolean | null | undefined>} Query */
/** @typedef {{signal?: AbortSignal, timeoutMs?: number}} CallOptions */
/** @typedef {CallOptions & {query?: Query}} KeyOptions `query` adds parameters of the HTTP API. */
/** @typedef {CallOptions & {start?: string, end?: string, match?: string, limit?: number}} ListOptions */
/** @typedef {CallOptions & {waitMs?: number, onError?: (error: StoreError) => void}} FollowOptions */
/** @typedef {CallOptions & {ttl?: number, waitMs?: number, label?: string}} LockOptions */
/** @typedef {KeyOptions & {headers?: Record<string, string>, json?: unknown, body?: Value}} RequestOptions */
/** @typedef {{status: number, headers: Headers, body: any}} Reply `body` is parsed JSON, or null. */
/**
 * @typedef {{op: "get" | "delete", key: string}
 *   | {op: "put", key: string, value: Value, ttl?: number, keepTtl?: boolean}
 *   | {op: "increment", key: string, by?: number | bigint, ttl?: number}} Operation
 */
/** @typedef {{key: string, version?: string, value?: Value, exists?: boolean, absent?: boolean}} Comparison */
/** @typedef {{key: string, entry?: Entry | null, version?: string, number?: Sum, error?: StoreError}} Result */

/** The longest delay of a timer. A longer one would fire immediately. */
const MAX_DELAY = 2 ** 31 - 1;
/** A browser opens six connections to a server, and each waiting read occupies one. */
const MAX_WAITING_PAGES = 4;
/** Fractions of a lock's TTL, from the time when its last successful write was sent. */
const [RENEW_AFTER, LOST_AFTER] = [0.2, 0.75];

/** Every failure except an abort. After the outcome "unknown", a write may take effect now, later or never. */
export class StoreError extends Error {
  /**
   * @param {string} code
   * @param {string} message
   * @param {{outcome?: Outcome, status?: number, problem?: any, version?: string, results?: Result[],
   *   cause?: unknown}} details
   */
  constructor(code, message, { outcome = "not_applied", status = 0, problem, version, results, ...cause } = {}) {
    const isOneWrite = outcome === "unknown" && !results && code !== "lock_lost";
    super(isOneWrite ? `${message} (the write may have been applied)` : message, cause);
    this.name = "StoreError";
    this.code = code;
    this.outcome = outcome;
    /** The HTTP status, or 0 without a response. */
    this.status = status;
    /** The JSON body of the response. */
    this.problem = problem;
    /** The key's current version, after a failed condition. */
    this.version = version;
    /** The result of each operation of a failed batch. */
    this.results = results;
    // Otherwise, logging the error would print a stack for each result.
    Object.defineProperty(this, "results", { enumerable: false });
  }
}

/** A key with its value. */
export class Entry {
  /** @type {{value: string, encoding?: string}} */
  #document;

  /** @param {{key: string, value: string, encoding?: string, version: string, expires_at?: number}} document */
  constructor(document) {
    this.#document = document;
    this.key = expectText(document.key);
    /** The value as text. Reading it throws `not_text` if it is not UTF-8. */
    this.value = expectText(document.value);
    this.version = expectText(document.version);
    /** Milliseconds since the Unix epoch, if the key has a TTL. */
    this.expiresAt = document.expires_at;
    if (document.encoding !== "base64") return;
    const get = () => {
      try {
        return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(this.bytes);
      } catch (cause) {
        throw new StoreError("not_text", `the value of ${this.key} is not UTF-8; use its bytes`, { cause });
      }
    };
    Object.defineProperty(this, "value", { get, enumerable: false });
  }

  /** A copy of the value's bytes. */
  get bytes() {
    return bytesOf(this.#document);
  }
}

/** A client of one cluster. It holds no resources between calls. Every `ttl` is in seconds. */
export class Client {
  /** @type {{url: string, heardAt: number}[]} */
  #servers;
  #current = 0;
  /** @type {Record<string, string>} */
  #headers = {};
  #timeoutMs;
  #retry;
  #fetch;

  /**
   * @param {string | URL | (string | URL)[]} addresses `host:port`, or URLs, which may have a path.
   * @param {{token?: string, timeoutMs?: number, retry?: boolean, fetch?: typeof fetch}} options
   *   `timeoutMs` limits a call with all its retries. With `retry: false`, a call sends exactly one request.
   */
  constructor(addresses, options = {}) {
    const { token, timeoutMs = 10_000, retry = true } = checkOptions(options, "token timeoutMs retry fetch", "");
    if (token !== undefined) {
      check(typeof token === "string" && /^[\w.~+/=-]+$/.test(token), "a token has only letters, digits and ._~+/=-");
      this.#headers.Authorization = `Bearer ${token}`;
    }
    this.#servers = [addresses].flat().map((address) => ({ url: baseUrl(address, !!token), heardAt: -Infinity }));
    check(this.#servers.length > 0, "at least one address is required");
    this.#timeoutMs = timeoutMs;
    this.#retry = retry;
    this.#fetch = options.fetch;
  }

  /** Reads a key linearizably. Resolves to null if it is absent.
   * @param {string} key @param {KeyOptions} options @returns {Promise<Entry | null>} */
  async get(key, options = {}) {
    const { query } = checkOptions(options, "query");
    check(!query?.wait && !query?.raw, "instead of wait and raw, use followKey and the entry's bytes");
    return this.#call("GET", keyPath(key), options, readEntry).catch(nullIfAbsent);
  }

  /** Writes a key durably. Without `ttl` or `keepTtl`, it removes the expiry. May throw `condition_failed`.
   * @param {string} key @param {Value} value
   * @param {KeyOptions & {ttl?: number, keepTtl?: boolean, ifVersion?: string, ifAbsent?: boolean}} options
   * @returns {Promise<{key: string, version: string}>} */
  async put(key, value, options = {}) {
    const { ttl, keepTtl, query } = checkOptions(options, "query ttl keepTtl ifVersion ifAbsent");
    const body = checkValue(value);
    const request = { ...options, body, headers: conditions(options), query: { ttl, keep_ttl: keepTtl, ...query } };
    return this.#call("PUT", keyPath(key), request, (reply) => (expectText(reply.body.version), reply.body));
  }

  /** Deletes a key, which may be absent.
   * @param {string} key @param {KeyOptions & {ifVersion?: string}} options @returns {Promise<void>} */
  async delete(key, options = {}) {
    const request = { ...checkOptions(options, "query ifVersion"), headers: conditions(options) };
    await this.#call("DELETE", keyPath(key), request, (reply) => expectText(reply.headers.get("KV-Served-By")));
  }

  /** Adds to a 64-bit counter, and resolves to the sum: a bigint beyond 2^53. `ttl` applies only to a new key.
   * @param {string} key @param {number | bigint} by @param {CallOptions & {ttl?: number}} options
   * @returns {Promise<Sum>} */
  async increment(key, by = 1, options = {}) {
    const body = withAmount({ ttl: checkOptions(options, "ttl").ttl }, by);
    const path = `kv/increment?key=${encodeKey(key)}`;
    return this.#call("POST", path, { ...options, body, headers: JSON_TYPE }, (reply) => integer(reply.body.value));
  }

  /** Resolves to the remaining seconds, Infinity if the key does not expire, or null if it is absent.
   * @param {string} key @param {CallOptions} options @returns {Promise<number | null>} */
  async ttl(key, options = {}) {
    const read = (/** @type {Reply} */ { body }) => (expectText(body.version), body.ttl ?? Infinity);
    return this.#call("GET", keyPath(key, "ttl"), checkOptions(options), read).catch(nullIfAbsent);
  }

  /** Sets a key's TTL, or removes it if `ttl` is null. Resolves to the new version, or null if the key is absent.
   * @param {string} key @param {number | null} ttl @param {KeyOptions & {ifVersion?: string}} options
   * @returns {Promise<string | null>} */
  async setTtl(key, ttl, options = {}) {
    check(ttl === null || Number.isFinite(ttl), "ttl must be a number of seconds, or null");
    const headers = conditions(checkOptions(options, "query ifVersion"));
    const [method, json] = ttl === null ? ["DELETE", undefined] : ["PUT", { ttl }];
    const read = (/** @type {Reply} */ reply) => expectText(reply.body.version);
    return this.#call(method, keyPath(key, "ttl"), { ...options, headers, json }, read).catch(nullIfAbsent);
  }

  /** Runs any number of operations, in order for each key, but not atomically. `timeoutMs` applies to each 1,000
   * operations or 256 KiB. If any fails, it throws `batch_failed`, whose `results` each have their own `error`.
   * @param {Operation[]} operations @param {CallOptions} options @returns {Promise<Result[]>} */
  async batch(operations, options = {}) {
    checkOptions(options).signal?.throwIfAborted();
    check(Array.isArray(operations), "a batch must be an array of operations");
    const items = operations.map((operation) => ({
      ...operation, text: encodeOperation(operation), result: /** @type {Result} */ ({ key: operation.key }),
    }));
    /** @type {StoreError | undefined} */
    let failure;
    for (let next = 0; next < items.length; ) {
      const part = [items[next++]];
      for (let size = part[0].text.length; next < items.length && part.length < 1000; part.push(items[next++])) {
        if ((size += items[next].text.length) > 1 << 18) break;
      }
      if (failure) {
        const error = new StoreError("not_sent", "an earlier part of the batch failed");
        for (const item of part) item.result.error = error;
      } else {
        await this.#runBatch(part, options);
        failure = part.find((item) => item.result.error)?.result.error;
      }
    }
    const results = items.map((item) => item.result);
    if (!failure) return results;
    const wrote = items.some(({ op, result }) => op !== "get" && result.error?.outcome !== "not_applied");
    if (!wrote) options.signal?.throwIfAborted();
    const details = { outcome: outcomeOf(wrote), results, cause: failure };
    const code = options.signal?.aborted ? "aborted" : "batch_failed";
    throw new StoreError(code, `an operation of the batch failed with ${failure.code}: ${failure.message}`, details);
  }

  /** @param {{op: string, key: string, text: string, result: Result}[]} items @param {CallOptions} options */
  async #runBatch(items, { signal, timeoutMs = this.#timeoutMs }) {
    const deadline = performance.now() + timeoutMs;
    for (let round = 0; items.length > 0; round++) {
      const body = `{"operations":[${items.map((item) => item.text)}]}`;
      const isWrite = items.some((item) => item.op !== "get");
      const request = { body, headers: JSON_TYPE, isWrite, signal, timeoutMs: deadline - performance.now() };
      const read = (/** @type {Reply} */ reply) => readResults(reply, items);
      const results = await this.#call("POST", "batch", request, read).catch((cause) => {
        const error = cause instanceof StoreError ? cause : abortError({ cause });
        return items.map(({ key }) => ({ key, error }));
      });
      items.forEach((item, index) => (item.result = results[index]));
      const canRepeat = (/** @type {Result} */ { error }) => error?.outcome === "not_applied" && isTransient(error);
      // Repeating an operation after a later one on its key would reorder them.
      const lastSettled = new Map(results.flatMap((result, index) => (canRepeat(result) ? [] : [[result.key, index]])));
      items = items.filter(({ key, result }, index) => canRepeat(result) && index > (lastSettled.get(key) ?? -1));
      const delay = items.length < results.length ? 0 : backoff(round);
      if (!this.#retry || performance.now() + delay + timeoutMs / 10 > deadline) return;
      if (delay > 0) await pause(delay, signal);
    }
  }

  /** Atomically runs `then` if every comparison succeeds, and otherwise `else`. The keys must share a hash tag.
   * @param {{if?: Comparison[], then?: Operation[], else?: Operation[]}} transaction @param {CallOptions} options
   * @returns {Promise<{committed: boolean, results: Result[]}>} */
  async transaction(transaction, options = {}) {
    checkOptions(transaction, "if then else", "");
    const { if: comparisons = [], then = [], else: otherwise = [] } = transaction;
    check([comparisons, then, otherwise].every(Array.isArray), "if, then and else must be arrays");
    const tests = comparisons.map((test) => ({ ...test, ...(test.value !== undefined && encodeValue(test.value)) }));
    for (const { key } of tests) checkText(key, "a key");
    const lists = `"then":[${then.map(encodeOperation)}],"else":[${otherwise.map(encodeOperation)}]`;
    const isWrite = [...then, ...otherwise].some(({ op }) => op !== "get");
    const request = { ...checkOptions(options), body: `{"if":${JSON.stringify(tests)},${lists}}`, headers: JSON_TYPE };
    return this.#call("POST", "txn", { ...request, isWrite }, (reply) => {
      const committed = reply.body.committed === true;
      return { committed, results: readResults(reply, committed ? then : otherwise) };
    });
  }

  /** Lists keys in byte order, from `start` up to but not including `end`. `delimiter` groups them like directories.
   * @param {string} prefix @param {ListOptions & {delimiter?: string}} options
   * @returns {AsyncGenerator<string, void>} */
  async *keys(prefix = "", options = {}) {
    for await (const page of this.#pages(prefix, checkOptions(options, "start end match limit delimiter"), false)) {
      const names = [...page.keys.map((entry) => entry.key), ...page.prefixes];
      yield* page.prefixes.length > 0 ? names.sort(compareAsUtf8) : names;
    }
  }

  /** Lists keys with their values. Each page of up to 1,000 is from one moment, and has its own `timeoutMs`.
   * @param {string} prefix @param {ListOptions} options @returns {AsyncGenerator<Entry, void>} */
  async *entries(prefix = "", options = {}) {
    checkOptions(options, "start end match limit");
    for await (const page of this.#pages(prefix, options, true)) yield* page.keys;
  }

  /** @param {string} prefix @param {ListOptions & {delimiter?: string}} options @param {boolean} values */
  async *#pages(prefix, { start, end, match, delimiter, limit = Infinity, signal, timeoutMs }, values) {
    check(limit === Infinity || (Number.isInteger(limit) && limit >= 0), "limit must be a whole number");
    const range = { prefix: checkText(prefix, "a prefix"), start, end, match, delimiter, values };
    for (let cursor; cursor !== null && limit > 0; ) {
      /** @type {Query} */
      const query = { ...range, cursor, limit: Math.min(limit, 1000) };
      const page = await this.#call("GET", "keys", { query, signal, timeoutMs }, (reply) => readPage(reply, query));
      yield page;
      limit -= page.keys.length + page.prefixes.length;
      cursor = page.cursor;
    }
  }

  /** Yields a key's entry, or null while it is absent: first the current state, and then the latest after each change.
   * Once it has started, it reports outages to `onError` and retries. `waitMs` is the length of each waiting read.
   * @param {string} key @param {FollowOptions} options @returns {AsyncGenerator<Entry | null, void>} */
  async *followKey(key, options = {}) {
    const { signal, timeoutMs } = checkFollowOptions(options);
    let entry = await this.get(key, { signal, timeoutMs });
    let tag = entry?.version;
    for (yield entry; ; ) {
      const next = await persist(options, () =>
        this.#wait(keyPath(key), tag, options, (reply) => (reply.status === 304 ? versionOf(reply) : readEntry(reply)))
          .catch(nullIfAbsent));
      if (next === undefined || typeof next === "string") tag = next ?? tag;
      else if (next?.version === entry?.version) await sleep(1000, signal); // A proxy dropped the condition.
      else {
        [entry, tag] = [next, next?.version];
        yield entry;
      }
    }
  }

  /** Like `followKey`, but yields a new map of all keys with a prefix whenever a key or a value differs. As in
   * `entries`, each page is from one moment.
   * @param {string} prefix @param {FollowOptions} options @returns {AsyncGenerator<Map<string, Entry>, void>} */
  async *follow(prefix, options = {}) {
    const { signal, timeoutMs } = checkFollowOptions(options);
    const list = async () => {
      const pages = [];
      for await (const page of this.#pages(prefix, { signal, timeoutMs }, true)) pages.push(page);
      return pages;
    };
    let pages = await list();
    const tags = () => pages.map((page) => page.tag ?? JSON.stringify(page.keys)).join();
    const next = async () => {
      if (pages.length > MAX_WAITING_PAGES) return sleep(1000, signal).then(list);
      const page = await race(signal, pages.map(({ query, tag }) => (signal) => {
        const read = (/** @type {Reply} */ reply) => (reply.status === 304 ? null : readPage(reply, query));
        return this.#wait("keys", tag, { ...options, query, signal }, read);
      }));
      // The other pages were not read again if one of them has timed out first.
      if (!page) return pages.length === 1 ? pages : list();
      if (pages.some(({ tag }) => tag === page.tag)) await sleep(1000, signal); // A proxy dropped the condition.
      return pages.length === 1 && page.cursor === null ? [page] : list();
    };
    for (let shown; ; pages = await persist(options, next)) {
      if (shown === tags()) continue;
      shown = tags();
      yield new Map(pages.flatMap((page) => page.keys.map((entry) => [entry.key, entry])));
    }
  }

  /** @template T @param {string} path @param {string | undefined} tag @param {FollowOptions & KeyOptions} options
   * @param {(reply: Reply) => T} read */
  #wait(path, tag, { waitMs = 10_000, query, signal, timeoutMs }, read) {
    /** @type {Record<string, string>} */
    const headers = tag ? { "If-None-Match": tag.includes('"') ? tag : `"${tag}"` } : {};
    const request = { query: { ...query, wait: `${Math.ceil(waitMs)}ms` }, headers, waitMs, signal, timeoutMs };
    return this.#call("GET", path, request, read);
  }

  /** Waits for a lock, and renews it until `release`. Throws `lock_held` after `waitMs`. `signal` ends only the wait.
   * @param {string} name @param {LockOptions} options @returns {Promise<Lock>} */
  async lock(name, options = {}) {
    const { ttl = 15, waitMs = Infinity, label = "", signal } = checkOptions(options, "ttl waitMs label");
    const isName = byteLength(checkText(name, "a lock's name")) <= 200 && /^([^{}]+$|[^{]*\{[^}]+\})/.test(name);
    check(isName, "a lock's name must have 1 to 200 bytes, with braces only as a hash tag such as {job7}");
    check(ttl >= 1 && ttl <= 86_400, "the ttl of a lock must be from 1 to 86400 seconds");
    check(byteLength(checkText(label, "a label")) <= 1024, "the label of a lock must be at most 1024 bytes long");
    const timeoutMs = options.timeoutMs ?? this.#timeoutMs;
    const claim = new Claim(this, name, ttl, label, timeoutMs);
    const deadline = performance.now() + waitMs;
    let [isReachable, progressAt] = [false, performance.now()];
    try {
      for (;;) {
        const isLast = performance.now() >= deadline;
        const found = await claim.acquire(signal).catch((error) => {
          // A waiter outlasts outages, but a wrong address must be reported.
          const isOver = (isLast || !isReachable) && performance.now() - progressAt >= timeoutMs;
          if (isOver || !isTransient(error)) throw error;
        });
        if (found && "age" in found) return new Lock(claim, found);
        if (found && isLast) throw new StoreError("lock_held", `${name} is held by ${found.holder}`);
        if (found) [isReachable, progressAt] = [true, performance.now()];
        if (found?.version) {
          const waitMs = Math.max(1, Math.min(2000, deadline - performance.now()));
          const wait = this.#wait(keyPath(name), found.version, { waitMs, timeoutMs: claim.stepMs, signal }, () => {});
          // If waiting fails, this polls. The next write reports any wider problem.
          await wait.catch(nullIfAbsent).catch(() => sleep(250, signal));
        } else await sleep(100, signal);
      }
    } catch (error) {
      if (claim.mayHaveWritten) await claim.release(Math.min(claim.stepMs, 1000));
      throw error;
    }
  }

  /** Runs `work` under a lock, and releases it. Throws `lock_lost` if the lock was lost before `work` returned.
   * @template T @param {string} name @param {(lock: Lock) => T | Promise<T>} work @param {LockOptions} options
   * @returns {Promise<T>} */
  async withLock(name, work, options = {}) {
    check(typeof work === "function", "withLock takes a name, a function and then the options");
    const lock = await this.lock(name, options);
    try {
      const result = await work(lock);
      if (await lock.release()) return result;
      const cause = lock.signal.reason;
      throw new StoreError("lock_lost", `the lock ${name} was lost during the work`, { outcome: "unknown", cause });
    } finally {
      await lock.release();
    }
  }

  /** Calls any JSON endpoint, with the same failover and errors. Every method but GET and HEAD counts as a write.
   * @param {string} method @param {string} path @param {RequestOptions} options @returns {Promise<Reply>} */
  async request(method, path, options = {}) {
    const headers = { Accept: "application/json", ...checkOptions(options, "query headers json body").headers };
    const request = { ...options, headers, isTimed: false };
    return this.#call(method.toUpperCase(), path.replace(/^\//, ""), request, (reply) => reply);
  }

  /** Tries the servers in turn, for as long as the request was certainly not applied.
   * @template T @param {string} method @param {string} path
   * @param {RequestOptions & {isWrite?: boolean, isTimed?: boolean, waitMs?: number}} request
   * @param {(reply: Reply) => T} read @returns {Promise<T>} */
  async #call(method, path, request, read) {
    const { signal, timeoutMs = this.#timeoutMs, waitMs = 0, json, query = {} } = request;
    const { isWrite = method !== "GET" && method !== "HEAD" } = request;
    const { isTimed = path !== "keys" && !("timeout" in query) } = request;
    const body = json === undefined ? request.body : JSON.stringify(json);
    const type = json === undefined ? body !== undefined && { "Content-Type": "application/octet-stream" } : JSON_TYPE;
    const init = { method, body, headers: { ...this.#headers, ...type, ...request.headers } };
    const [target, count] = [withQuery(path, query), this.#servers.length];
    const deadline = performance.now() + timeoutMs;
    const left = () => deadline - performance.now();
    const hasOthers = this.#retry && count > 1;
    for (let attempt = 1, silences = 0; ; attempt++) {
      const index = this.#current;
      const server = this.#servers[index];
      try {
        // A write to a hung server, or to a dead one from a browser, would have an unknown outcome.
        if (isWrite && this.#retry && performance.now() - server.heardAt > 1000) {
          const limitMs = hasOthers ? Math.min(1000 * (silences + 1), left() / (silences ? 2 : 3)) : left();
          await this.#probe(server, { limitMs, signal });
        }
        // A write is never abandoned early, but its server must give up in time for another to be tried.
        const share = !hasOthers ? left() : isWrite ? Math.max(left() / 2, 1000) : left() * (silences ? 0.6 : 1 / 3);
        const timeout = Math.ceil(Math.max(1, 0.9 * Math.min(share, left(), 60_000)));
        const limits = { isWrite, signal, limitMs: waitMs + left(), headMs: waitMs + (isWrite ? left() : share) };
        return await this.#send(server, isTimed ? withQuery(target, { timeout }) : target, init, limits, read);
      } catch (error) {
        if (!(error instanceof StoreError) || error.code === "aborted") throw error;
        if (isTransient(error) || error.code === "unexpected_response") {
          server.heardAt = -Infinity;
          if (this.#current === index) this.#current = (index + 1) % count;
        }
        const isRepeatable = isTransient(error) || (error.code === "unexpected_response" && attempt < count);
        if (!this.#retry || !isRepeatable || error.outcome === "unknown") throw error;
        if (error.code === "no_response") silences++;
        const delay = attempt % count ? 0 : Math.max(backoff(attempt / count - 1), retryDelays.get(error) ?? 0);
        // An attempt with hardly any time would turn a definite failure into an unknown outcome.
        const spare = left() - Math.min(250, timeoutMs / 4);
        if (spare <= 0) throw error;
        if (delay > 0) await sleep(Math.min(delay, spare), signal);
      }
    }
  }

  /** @param {{url: string, heardAt: number}} server @param {{limitMs: number, signal?: AbortSignal}} limits */
  async #probe(server, limits) {
    await this.#send(server, "livez", { headers: this.#headers }, limits, () => {}).catch((error) => {
      // A proxy may forward only the routes of keys.
      if (error?.status !== 403 && error?.status !== 404) throw error;
    });
  }

  /** Sends one request. `headMs` limits the wait for the headers, and `limitMs` that for the whole response.
   * @template T @param {{url: string, heardAt: number}} server @param {string} target @param {RequestInit} init
   * @param {{limitMs: number, headMs?: number, isWrite?: boolean, signal?: AbortSignal}} limits
   * @param {(reply: Reply) => T} read @returns {Promise<T>} */
  async #send(server, target, init, { limitMs, headMs = limitMs, isWrite = false, signal }, read) {
    signal?.throwIfAborted();
    const controller = new AbortController();
    const abort = () => controller.abort();
    const forget = onAbort(signal, abort);
    /** @type {Response | undefined} */
    let response;
    let text;
    let timer = later(headMs, () => (response ? (timer = later(limitMs - headMs, abort)) : abort()));
    try {
      const [send, url] = [this.#fetch ?? fetch, server.url + target];
      response = await send(url, { ...init, cache: "no-store", redirect: "manual", signal: controller.signal });
      text = await response.text();
    } catch (/** @type {any} */ cause) {
      const details = { outcome: outcomeOf(isWrite && !wasNotSent(cause.cause)), cause };
      if (signal?.aborted) {
        if (details.outcome === "not_applied") throw signal.reason;
        throw abortError({ ...details, cause: signal.reason });
      }
      if (controller.signal.aborted) throw new StoreError("no_response", `${server.url} timed out`, details);
      const reason = cause.cause?.message || cause.cause?.code || cause.message;
      throw new StoreError("connection_failed", `the connection to ${server.url} failed: ${reason}`, details);
    } finally {
      clearTimeout(timer);
      forget();
    }
    server.heardAt = performance.now();
    return readResponse(response, text, server.url, isWrite, read);
  }
}

/** An acquired lock, from `Client.lock`. Its renewals keep a Node process running until it is released or lost. */
export class Lock {
  #claim;
  #lease;
  #ended = new AbortController();
  /** @type {Promise<boolean> | undefined} */
  #release;

  /** @param {any} claim @param {{version: string, age: () => number}} lease */
  constructor(claim, lease) {
    this.#claim = /** @type {Claim} */ (claim);
    this.#lease = lease;
    this.name = this.#claim.name;
    /** The fencing token, such as 2.3.18. Do not compare it as text. */
    this.token = lease.version;
    /** The token as 60 digits, which compare greater as text than those of all earlier holders. */
    this.fixedWidthToken = lease.version.split(".").map((part) => part.padStart(20, "0")).join("");
    this.#renew();
    this.#watchClock();
  }

  /** Whether at least a quarter of the TTL remains. It reads the clock, so it is right even after a pause. */
  get held() {
    if (this.#remainingMs() <= 0) this.#end("was not renewed in time");
    return !this.#ended.signal.aborted;
  }

  /** Aborts when the lock is lost or released. */
  get signal() {
    void this.held;
    return this.#ended.signal;
  }

  /** Frees the lock, or leaves it to expire if the cluster is unavailable. Resolves to whether it was held until now.
   * @returns {Promise<boolean>} */
  release() {
    if (this.#release) return this.#release;
    const wasHeld = this.held;
    this.#release = this.#claim.release(wasHeld ? this.#claim.releaseMs : 0).then((wasOwn) => wasHeld && wasOwn);
    this.#end("was released");
    return this.#release;
  }

  #remainingMs() {
    return this.#claim.ttl * 1000 * LOST_AFTER - this.#lease.age();
  }

  /** @param {string} reason */
  #end(reason) {
    if (this.#ended.signal.aborted) return;
    this.#ended.abort(new StoreError("lock_lost", `the lock ${this.name} ${reason}`, { cause: this.#claim.lastError }));
  }

  async #watchClock() {
    // Timers stop during system suspend, so one long timer would be late.
    while (this.held) await pause(Math.min(this.#remainingMs(), 1000), this.#ended.signal);
  }

  async #renew() {
    for (const { signal } = this.#ended; ; ) {
      await pause(Math.max(50, this.#claim.ttl * 1000 * RENEW_AFTER - this.#lease.age()), signal);
      if (!this.held) return;
      // An error is in `lastError`, and becomes the cause if the lock is lost.
      const found = await this.#claim.write(this.#lease.version, signal).catch(() => undefined);
      if (found && !("age" in found)) this.#end("expired, or was deleted or overwritten");
      else if (found && this.held) this.#lease = found;
    }
  }
}

/** The transactions of one acquisition of a lock. All are conditional, so repeating or delaying one is safe. */
class Claim {
  mayHaveWritten = false;
  /** @type {unknown} */
  lastError;

  /** @param {Client} client @param {string} name @param {number} ttl @param {string} label @param {number} timeoutMs */
  constructor(client, name, ttl, label, timeoutMs) {
    const random = Array.from(crypto.getRandomValues(new Uint8Array(16)), (byte) => byte.toString(16).padStart(2, "0"));
    this.client = client;
    this.name = name;
    this.ttl = ttl;
    this.owner = `${random.join("")} ${label}`;
    // A request to a hung node must leave time for attempts at the others.
    this.stepMs = Math.min(timeoutMs, Math.max(400, (ttl * 1000) / 6));
    this.releaseMs = Math.min(timeoutMs, ttl * 1000);
  }

  /** An abort lets the write finish if it can, because the release could otherwise overtake it.
   * @param {AbortSignal | undefined} signal */
  async acquire(signal) {
    signal?.throwIfAborted();
    const grace = new AbortController();
    const forget = onAbort(signal, () => pause(250, grace.signal).then(() => grace.abort()));
    try {
      return await this.write(undefined, grace.signal);
    } finally {
      forget();
      grace.abort();
      signal?.throwIfAborted();
    }
  }

  /** Renews the lock from `version`, or acquires it. Resolves to the lease, or else to what the key has instead.
   * @param {string | undefined} version @param {AbortSignal | undefined} signal
   * @returns {Promise<{version: string, age: () => number} | {version?: string, holder: string}>} */
  async write(version, signal) {
    for (const key = this.name; ; ) {
      const age = stopwatch();
      const { committed, results: [result] } = await this.client.transaction({
        if: [version ? { key, version } : { key, absent: true }],
        then: [{ op: "put", key, value: this.owner, ttl: this.ttl }],
        else: [{ op: "get", key }],
      }, { signal, timeoutMs: this.stepMs }).catch((error) => {
        this.mayHaveWritten ||= error?.outcome === "unknown";
        this.lastError = error;
        throw error;
      });
      this.mayHaveWritten ||= committed;
      version = result.version ?? result.entry?.version;
      // After a pause, little may be left of the lease, so it is renewed first.
      if (committed && age() > this.ttl * 500) continue;
      if (committed) return { version: expectText(version), age };
      // The value decides who holds the lock: a failover or a write with an unknown outcome can change the version.
      const holder = new TextDecoder().decode(result.entry?.bytes);
      if (holder !== this.owner) return { version, holder: JSON.stringify(holder.slice(0, 300)) };
    }
  }

  /** Tries at least once. Resolves to false only if the key certainly did not have the owner's value.
   * @param {number} limitMs */
  async release(limitMs) {
    const [key, age] = [this.name, stopwatch()];
    for (let mayHaveDeleted = false; ; await sleep(50)) {
      try {
        const then = [{ op: /** @type {const} */ ("delete"), key }];
        const own = [{ key, value: this.owner }];
        const done = await this.client.transaction({ if: own, then }, { timeoutMs: this.stepMs });
        return done.committed || mayHaveDeleted;
      } catch (/** @type {any} */ error) {
        mayHaveDeleted ||= error.outcome === "unknown";
        if (age() >= limitMs || !isTransient(error)) return true;
      }
    }
  }
}

// Requests

const JSON_TYPE = { "Content-Type": "application/json" };

/** The relative URL of a key. It is in the query, because `fetch` and proxies rewrite paths.
 * @param {string} key */
export function keyPath(key, route = "kv") {
  return `${route}/?key=${encodeKey(key)}`;
}

/** @param {string} key */
function encodeKey(key) {
  return encodeURIComponent(checkText(key, "a key"));
}

/** @param {string} path @param {Query} query */
function withQuery(path, query = {}) {
  for (const [name, value] of Object.entries(query)) {
    if (value === undefined || value === null) continue;
    path += `${path.includes("?") ? "&" : "?"}${name}=${encodeURIComponent(checkText(String(value), name))}`;
  }
  return path;
}

/** @param {string | URL} address @param {boolean} hasToken */
function baseUrl(address, hasToken) {
  const text = String(address).includes("://") ? String(address) : `${hasToken ? "https" : "http"}://${address}`;
  check(typeof address === "string" || address instanceof URL, "an address must be a string or a URL");
  let url;
  try {
    url = new URL(/^https?:\/\/[^/@,?#]+(\/[^,?#]*)?$/i.test(text) ? text : "");
  } catch {
    throw new StoreError("invalid", "expected host:port, an HTTP URL without a login or query, or an array of them");
  }
  const isPrivate = url.protocol === "https:" || /^(localhost|\[::1\]|127(\.\d+){3})$/.test(url.hostname);
  check(isPrivate || !hasToken, `cannot send the token to ${url.host} in clear text; use https://`);
  return url.href.replace(/\/?$/, "/");
}

/** @param {{ifVersion?: string, ifAbsent?: boolean}} options @returns {Record<string, string>} */
function conditions(options) {
  if (!("ifVersion" in options)) return options.ifAbsent ? { "If-None-Match": "*" } : {};
  // Ignoring `ifVersion: entry?.version` for an absent key would make the write unconditional.
  if (options.ifAbsent && options.ifVersion === undefined) return { "If-None-Match": "*" };
  check(/^\d+\.\d+\.\d+$/.test(options.ifVersion ?? ""), "ifVersion must be a version; for a new key, use ifAbsent");
  check(!options.ifAbsent, "ifVersion and ifAbsent are mutually exclusive");
  return { "If-Match": `"${options.ifVersion}"` };
}

/** @param {Value} value */
function encodeValue(value) {
  checkValue(value);
  if (typeof value === "string") {
    // JSON has six bytes for a control character, which could exceed the limit of a body.
    if (value.length < 1 << 16) return { value };
    value = new TextEncoder().encode(value);
  }
  let binary = "";
  for (let start = 0; start < value.length; start += 8192) {
    binary += String.fromCharCode(...value.subarray(start, start + 8192));
  }
  return { value: btoa(binary), encoding: "base64" };
}

/** @param {Operation} operation */
function encodeOperation(operation) {
  checkOptions(operation, "op key value ttl keepTtl by", "");
  const { op, key, value, ttl, keepTtl, by } = /** @type {any} */ (operation);
  check(["get", "put", "delete", "increment"].includes(op), "op must be get, put, delete or increment");
  checkText(key, "a key");
  const fields = { op, key, ttl, keep_ttl: keepTtl, ...(value !== undefined && encodeValue(value)) };
  return by === undefined ? JSON.stringify(fields) : withAmount(fields, by);
}

/** JSON.stringify cannot write a bigint.
 * @param {object} fields @param {number | bigint} by */
function withAmount(fields, by) {
  check(typeof by === "bigint" || Number.isSafeInteger(by), "an increment must be a safe integer or a bigint");
  return JSON.stringify({ by: 0, ...fields }).replace("0", String(by));
}

/** @param {unknown} condition @param {string} message @returns {asserts condition} */
function check(condition, message) {
  if (!condition) throw new StoreError("invalid", message);
}

/** @param {FollowOptions} options */
function checkFollowOptions(options) {
  const { waitMs = 1, onError = () => {} } = checkOptions(options, "waitMs onError");
  check(waitMs >= 1 && waitMs <= 240_000, "waitMs must be from 1 to 240000");
  check(typeof onError === "function", "onError must be a function");
  return options;
}

/** @param {Value} value */
function checkValue(value) {
  check(value instanceof Uint8Array || typeof value === "string", "a value must be a string or a Uint8Array");
  return typeof value === "string" ? checkText(value, "a value") : value;
}

/** UTF-8 would turn an unpaired surrogate into another character.
 * @param {string} text @param {string} name */
function checkText(text, name) {
  check(typeof text === "string" && !/\p{Surrogate}/u.test(text), `${name} must be a string of valid Unicode`);
  return text;
}

/** Rejects unknown options, because a misspelled condition or TTL would otherwise be ignored.
 * @template {object} T @param {T} options @returns {T} */
function checkOptions(options, names = "", common = "signal timeoutMs") {
  const known = `${names} ${common}`.trim();
  check(typeof options === "object" && options && !(options instanceof AbortSignal), `expected an object: ${known}`);
  for (const [name, value] of Object.entries(options)) {
    check(known.split(" ").includes(name), `${name} is unknown; expected: ${known}`);
    if (value === undefined) continue;
    if (name === "ttl") check(Number.isFinite(value) && value > 0, "ttl must be a positive number of seconds");
    if (name === "timeoutMs") check(Number.isFinite(value) && value > 0, "timeoutMs must be a positive number");
    if (name === "waitMs") check(typeof value === "number" && value >= 0, "waitMs must be a number of at least 0");
    if (name === "signal") check(typeof value?.throwIfAborted === "function", "signal must be an AbortSignal");
  }
  return options;
}

// Responses

/** The Retry-After of errors, in milliseconds.
 * @type {WeakMap<StoreError, number>} */
const retryDelays = new WeakMap();

/** The bytes of a value in a document of the HTTP API.
 * @param {{value: string, encoding?: string}} document */
export function bytesOf({ value, encoding }) {
  if (encoding !== "base64") return new TextEncoder().encode(value);
  const binary = atob(value);
  return new Uint8Array(binary.length).map((_, index) => binary.charCodeAt(index));
}

/** @template T @param {Response} response @param {string} text @param {string} url @param {boolean} isWrite
 * @param {(reply: Reply) => T} read */
function readResponse({ status, headers, ok }, text, url, isWrite, read) {
  let body, cause, error;
  try {
    body = text ? JSON.parse(text) : null;
    if (ok || (status === 304 && !isWrite)) return read({ status, headers, body });
  } catch (thrown) {
    if (thrown instanceof StoreError) throw thrown;
    cause = thrown;
  }
  if (!ok && body?.status === status && body.type === `urn:kv:problem:${body.code}`) {
    error = problemError(body, isWrite, versionOf({ headers }));
  } else {
    // A proxy may have forwarded the request before it failed, unless it rejected the login or the size.
    const outcome = outcomeOf(isWrite && ![401, 403, 413].includes(status));
    const type = headers.get("Content-Type") ?? "no content type";
    const message = `${url} did not return a kvstore response: status ${status} with ${type}`;
    error = new StoreError("unexpected_response", message, { outcome, status, problem: body, cause });
  }
  retryDelays.set(error, 1000 * Number(headers.get("Retry-After")) || 0);
  throw error;
}

/** @param {any} problem @param {boolean} isWrite @param {string} [version] */
function problemError(problem, isWrite, version) {
  const { code, detail, status, outcome = status < 500 ? "not_applied" : "unknown" } = problem;
  const details = { outcome: outcomeOf(isWrite && outcome !== "not_applied"), status, problem, version };
  return new StoreError(expectText(code), detail, details);
}

/** Whether another attempt may succeed. The outcome decides whether it is safe.
 * @param {unknown} error */
function isTransient(error) {
  if (!(error instanceof StoreError) || error.code === "too_many_attempts") return false;
  const codes = ["no_response", "connection_failed", "body_cut_off", "batch_answer_full"];
  return error.status >= 500 || error.status === 408 || error.status === 429 || codes.includes(error.code);
}

/** Only Node reveals that no connection was made.
 * @param {any} cause @returns {boolean} */
function wasNotSent(cause) {
  if (cause instanceof AggregateError) return cause.errors.every(wasNotSent);
  return ["connect", "getaddrinfo"].includes(cause?.syscall) || cause?.code === "UND_ERR_CONNECT_TIMEOUT";
}

/** @param {{outcome?: Outcome, cause: unknown}} details */
const abortError = (details) => new StoreError("aborted", "the call was aborted", details);
/** @param {boolean} mayBeApplied @returns {Outcome} */
const outcomeOf = (mayBeApplied) => (mayBeApplied ? "unknown" : "not_applied");
const readEntry = (/** @type {Reply} */ reply) => new Entry(reply.body);
/** A proxy may add to an ETag. */
const versionOf = (/** @type {{headers: Headers}} */ reply) => reply.headers.get("ETag")?.match(/\d+\.\d+\.\d+/)?.[0];
const byteLength = (/** @type {string} */ text) => new TextEncoder().encode(text).length;

/** @param {unknown} error */
function nullIfAbsent(error) {
  if (error instanceof StoreError && error.code === "not_found") return null;
  throw error;
}

/** @param {unknown} field */
function expectText(field) {
  if (typeof field !== "string") throw new TypeError("a field of the response is missing");
  return field;
}

/** @param {string} text */
function integer(text) {
  const number = BigInt(expectText(text));
  return Number.isSafeInteger(Number(number)) ? Number(number) : number;
}

/** @param {Reply} reply @param {{op: string, key: string}[]} operations @returns {Result[]} */
function readResults({ body }, operations) {
  if (body.results.length !== operations.length) throw new TypeError("the number of results is wrong");
  return operations.map(({ op, key }, index) => {
    const result = body.results[index];
    if (result.key !== key || result.op !== op) throw new TypeError("a result belongs to another operation");
    if (op === "get" && result.code === "not_found") return { key, entry: null };
    if (result.status !== 200 && result.status !== 204) return { key, error: problemError(result, op !== "get") };
    if (op === "get") return { key, entry: new Entry(result) };
    if (op === "delete") return { key };
    return { key, version: expectText(result.version), ...(op === "increment" && { number: integer(result.value) }) };
  });
}

/** @param {Reply} reply @param {Query} query
 * @returns {{query: Query, tag: string | undefined, keys: Entry[], prefixes: string[], cursor: string | null}} */
function readPage({ body, headers }, query) {
  // Nodes of 0.6.0 return partial pages instead of failing.
  if (body.incomplete.length > 0) throw new StoreError("no_partition", "a partition is unavailable", { status: 503 });
  const keys = query.values ? body.keys.map((/** @type {any} */ entry) => new Entry(entry)) : [...body.keys];
  const cursor = body.next_cursor === null ? null : expectText(body.next_cursor);
  return { query, tag: headers.get("ETag")?.replace(/-\w+"$/, '"'), keys, prefixes: [...body.prefixes], cursor };
}

/** JavaScript's own order is that of UTF-16.
 * @param {string} left @param {string} right */
function compareAsUtf8(left, right) {
  let index = 0;
  while (index < left.length && left[index] === right[index]) index++;
  return (left.codePointAt(index) ?? -1) - (right.codePointAt(index) ?? -1);
}

// Time and cancellation

/** @type {WeakMap<AbortSignal, Set<() => void>>} */
const abortHandlers = new WeakMap();
const runAbortHandlers = (/** @type {any} */ event) => abortHandlers.get(event.target)?.forEach((handler) => handler());
/** @param {number} ms @param {() => void} action */
const later = (ms, action) => setTimeout(action, Math.max(0, Math.min(ms, MAX_DELAY)));
const backoff = (/** @type {number} */ round) => Math.min(1000, 50 * 2 ** round) * (0.5 + Math.random() / 2);

/** Calls share one listener, because Node warns of more than ten. Returns a function that removes the handler.
 * @param {AbortSignal | undefined} signal @param {() => void} handler */
function onAbort(signal, handler) {
  if (!signal) return () => {};
  const handlers = abortHandlers.get(signal) ?? new Set();
  abortHandlers.set(signal, handlers.add(handler));
  signal.addEventListener("abort", runAbortHandlers);
  return () => {
    if (handlers.delete(handler) && handlers.size === 0) signal.removeEventListener("abort", runAbortHandlers);
  };
}

/** Resolves after `ms`, or as soon as `signal` aborts.
 * @param {number} ms @param {AbortSignal} [signal] */
async function pause(ms, signal) {
  if (signal?.aborted) return;
  await new Promise((resolve) => {
    const end = () => (clearTimeout(timer), forget(), resolve(undefined));
    const [timer, forget] = [later(ms, end), onAbort(signal, end)];
  });
}

/** @param {number} ms @param {AbortSignal} [signal] */
async function sleep(ms, signal) {
  await pause(ms, signal);
  signal?.throwIfAborted();
}

/** Measures milliseconds by two clocks: the monotonic one stops during suspend, and the other can be set back. */
function stopwatch() {
  const [monotonic, wall] = [performance.now(), Date.now()];
  return () => Math.max(performance.now() - monotonic, Date.now() - wall);
}

/** Settles like the first task, and aborts the others.
 * @template T @param {AbortSignal | undefined} signal @param {((signal: AbortSignal) => Promise<T>)[]} tasks */
async function race(signal, tasks) {
  signal?.throwIfAborted();
  const controller = new AbortController();
  const forget = onAbort(signal, () => controller.abort(signal?.reason));
  try {
    return await Promise.race(tasks.map((task) => task(controller.signal)));
  } finally {
    forget();
    controller.abort();
  }
}

/** Repeats a follower's read until it succeeds, or the store rejects it.
 * @template T @param {FollowOptions} options @param {() => Promise<T>} read */
async function persist({ signal, onError }, read) {
  for (;;) {
    try {
      return await read();
    } catch (error) {
      if (!(error instanceof StoreError) || !(isTransient(error) || error.code === "unexpected_response")) throw error;
      onError?.(error);
      await sleep(backoff(4), signal);
    }
  }
}
