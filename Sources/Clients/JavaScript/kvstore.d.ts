/** The relative URL of a key. It is in the query, because `fetch` and proxies rewrite paths.
 * @param {string} key */
export function keyPath(key: string, route?: string): string;
/** The bytes of a value in a document of the HTTP API.
 * @param {{value: string, encoding?: string}} document */
export function bytesOf({ value, encoding }: {
    value: string;
    encoding?: string;
}): Uint8Array;
/** Every failure except an abort. After the outcome "unknown", a write may take effect now, later or never. */
export class StoreError extends Error {
    /**
     * @param {string} code
     * @param {string} message
     * @param {{outcome?: Outcome, status?: number, problem?: any, version?: string, results?: Result[],
     *   cause?: unknown}} details
     */
    constructor(code: string, message: string, { outcome, status, problem, version, results, ...cause }?: {
        outcome?: Outcome;
        status?: number;
        problem?: any;
        version?: string;
        results?: Result[];
        cause?: unknown;
    });
    code: string;
    outcome: Outcome;
    /** The HTTP status, or 0 without a response. */
    status: number;
    /** The JSON body of the response. */
    problem: any;
    /** The key's current version, after a failed condition. */
    version: string | undefined;
    /** The result of each operation of a failed batch. */
    results: Result[] | undefined;
}
/** A key with its value. */
export class Entry {
    /** @param {{key: string, value: string, encoding?: string, version: string, expires_at?: number}} document */
    constructor(document: {
        key: string;
        value: string;
        encoding?: string;
        version: string;
        expires_at?: number;
    });
    key: string;
    /** The value as text. Reading it throws `not_text` if it is not UTF-8. */
    value: string;
    version: string;
    /** Milliseconds since the Unix epoch, if the key has a TTL. */
    expiresAt: number | undefined;
    /** A copy of the value's bytes. */
    get bytes(): Uint8Array;
    #private;
}
/** A client of one cluster. It holds no resources between calls. Every `ttl` is in seconds. */
export class Client {
    /**
     * @param {string | URL | (string | URL)[]} addresses `host:port`, or URLs, which may have a path.
     * @param {{token?: string, timeoutMs?: number, retry?: boolean, fetch?: typeof fetch}} options
     *   `timeoutMs` limits a call with all its retries. With `retry: false`, a call sends exactly one request.
     */
    constructor(addresses: string | URL | (string | URL)[], options?: {
        token?: string | undefined;
        timeoutMs?: number | undefined;
        retry?: boolean | undefined;
        fetch?: typeof fetch | undefined;
    });
    /** Reads a key linearizably. Resolves to null if it is absent.
     * @param {string} key @param {KeyOptions} options @returns {Promise<Entry | null>} */
    get(key: string, options?: KeyOptions): Promise<Entry | null>;
    /** Writes a key durably. Without `ttl` or `keepTtl`, it removes the expiry. May throw `condition_failed`.
     * @param {string} key @param {Value} value
     * @param {KeyOptions & {ttl?: number, keepTtl?: boolean, ifVersion?: string, ifAbsent?: boolean}} options
     * @returns {Promise<{key: string, version: string}>} */
    put(key: string, value: Value, options?: CallOptions & {
        query?: Query | undefined;
    } & {
        ttl?: number | undefined;
        keepTtl?: boolean | undefined;
        ifVersion?: string | undefined;
        ifAbsent?: boolean | undefined;
    }): Promise<{
        key: string;
        version: string;
    }>;
    /** Deletes a key, which may be absent.
     * @param {string} key @param {KeyOptions & {ifVersion?: string}} options @returns {Promise<void>} */
    delete(key: string, options?: KeyOptions & {
        ifVersion?: string;
    }): Promise<void>;
    /** Adds to a 64-bit counter, and resolves to the sum: a bigint beyond 2^53. `ttl` applies only to a new key.
     * @param {string} key @param {number | bigint} by @param {CallOptions & {ttl?: number}} options
     * @returns {Promise<Sum>} */
    increment(key: string, by?: number | bigint, options?: CallOptions & {
        ttl?: number;
    }): Promise<Sum>;
    /** Resolves to the remaining seconds, Infinity if the key does not expire, or null if it is absent.
     * @param {string} key @param {CallOptions} options @returns {Promise<number | null>} */
    ttl(key: string, options?: CallOptions): Promise<number | null>;
    /** Sets a key's TTL, or removes it if `ttl` is null. Resolves to the new version, or null if the key is absent.
     * @param {string} key @param {number | null} ttl @param {KeyOptions & {ifVersion?: string}} options
     * @returns {Promise<string | null>} */
    setTtl(key: string, ttl: number | null, options?: KeyOptions & {
        ifVersion?: string;
    }): Promise<string | null>;
    /** Runs any number of operations, in order for each key, but not atomically. `timeoutMs` applies to each 1,000
     * operations or 256 KiB. If any fails, it throws `batch_failed`, whose `results` each have their own `error`.
     * @param {Operation[]} operations @param {CallOptions} options @returns {Promise<Result[]>} */
    batch(operations: Operation[], options?: CallOptions): Promise<Result[]>;
    /** Atomically runs `then` if every comparison succeeds, and otherwise `else`. The keys must share a hash tag.
     * @param {{if?: Comparison[], then?: Operation[], else?: Operation[]}} transaction @param {CallOptions} options
     * @returns {Promise<{committed: boolean, results: Result[]}>} */
    transaction(transaction: {
        if?: Comparison[] | undefined;
        then?: Operation[] | undefined;
        else?: Operation[] | undefined;
    }, options?: CallOptions): Promise<{
        committed: boolean;
        results: Result[];
    }>;
    /** Lists keys in byte order, from `start` up to but not including `end`. `delimiter` groups them like directories.
     * @param {string} prefix @param {ListOptions & {delimiter?: string}} options
     * @returns {AsyncGenerator<string, void>} */
    keys(prefix?: string, options?: ListOptions & {
        delimiter?: string;
    }): AsyncGenerator<string, void>;
    /** Lists keys with their values. Each page of up to 1,000 is from one moment, and has its own `timeoutMs`.
     * @param {string} prefix @param {ListOptions} options @returns {AsyncGenerator<Entry, void>} */
    entries(prefix?: string, options?: ListOptions): AsyncGenerator<Entry, void>;
    /** Yields a key's entry, or null while it is absent: first the current state, and then the latest after each change.
     * Once it has started, it reports outages to `onError` and retries. `waitMs` is the length of each waiting read.
     * @param {string} key @param {FollowOptions} options @returns {AsyncGenerator<Entry | null, void>} */
    followKey(key: string, options?: FollowOptions): AsyncGenerator<Entry | null, void>;
    /** Like `followKey`, but yields a new map of all keys with a prefix whenever a key or a value differs. As in
     * `entries`, each page is from one moment.
     * @param {string} prefix @param {FollowOptions} options @returns {AsyncGenerator<Map<string, Entry>, void>} */
    follow(prefix: string, options?: FollowOptions): AsyncGenerator<Map<string, Entry>, void>;
    /** Waits for a lock, and renews it until `release`. Throws `lock_held` after `waitMs`. `signal` ends only the wait.
     * @param {string} name @param {LockOptions} options @returns {Promise<Lock>} */
    lock(name: string, options?: LockOptions): Promise<Lock>;
    /** Runs `work` under a lock, and releases it. Throws `lock_lost` if the lock was lost before `work` returned.
     * @template T @param {string} name @param {(lock: Lock) => T | Promise<T>} work @param {LockOptions} options
     * @returns {Promise<T>} */
    withLock<T>(name: string, work: (lock: Lock) => T | Promise<T>, options?: LockOptions): Promise<T>;
    /** Calls any JSON endpoint, with the same failover and errors. Every method but GET and HEAD counts as a write.
     * @param {string} method @param {string} path @param {RequestOptions} options @returns {Promise<Reply>} */
    request(method: string, path: string, options?: RequestOptions): Promise<Reply>;
    #private;
}
/** An acquired lock, from `Client.lock`. Its renewals keep a Node process running until it is released or lost. */
export class Lock {
    /** @param {any} claim @param {{version: string, age: () => number}} lease */
    constructor(claim: any, lease: {
        version: string;
        age: () => number;
    });
    name: string;
    /** The fencing token, such as 2.3.18. Do not compare it as text. */
    token: string;
    /** The token as 60 digits, which compare greater as text than those of all earlier holders. */
    fixedWidthToken: string;
    /** Whether at least a quarter of the TTL remains. It reads the clock, so it is right even after a pause. */
    get held(): boolean;
    /** Aborts when the lock is lost or released. */
    get signal(): AbortSignal;
    /** Frees the lock, or leaves it to expire if the cluster is unavailable. Resolves to whether it was held until now.
     * @returns {Promise<boolean>} */
    release(): Promise<boolean>;
    #private;
}
/**
 * Text is stored as UTF-8.
 */
export type Value = string | Uint8Array;
/**
 * A bigint only beyond 2^53.
 */
export type Sum = number | bigint;
export type Outcome = "not_applied" | "unknown";
export type Query = Record<string, string | number | boolean | null | undefined>;
export type CallOptions = {
    signal?: AbortSignal;
    timeoutMs?: number;
};
/**
 * `query` adds parameters of the HTTP API.
 */
export type KeyOptions = CallOptions & {
    query?: Query;
};
export type ListOptions = CallOptions & {
    start?: string;
    end?: string;
    match?: string;
    limit?: number;
};
export type FollowOptions = CallOptions & {
    waitMs?: number | undefined;
    onError?: ((error: StoreError) => void) | undefined;
};
export type LockOptions = CallOptions & {
    ttl?: number;
    waitMs?: number;
    label?: string;
};
export type RequestOptions = KeyOptions & {
    headers?: Record<string, string>;
    json?: unknown;
    body?: Value;
};
/**
 * `body` is parsed JSON, or null.
 */
export type Reply = {
    status: number;
    headers: Headers;
    body: any;
};
export type Operation = {
    op: "get" | "delete";
    key: string;
} | {
    op: "put";
    key: string;
    value: Value;
    ttl?: number;
    keepTtl?: boolean;
} | {
    op: "increment";
    key: string;
    by?: number | bigint;
    ttl?: number;
};
export type Comparison = {
    key: string;
    version?: string;
    value?: Value;
    exists?: boolean;
    absent?: boolean;
};
export type Result = {
    key: string;
    entry?: Entry | null;
    version?: string;
    number?: Sum;
    error?: StoreError;
};
