// A TypeScript user's program. It is only type-checked: in the repository, and against the installed package.
import { Client, Entry, StoreError } from "kvstore";

const store = new Client(["127.0.0.1:8001", new URL("https://example.com/kv/")], { timeoutMs: 2000 });
const { signal } = new AbortController();

const { version } = await store.put("key", new Uint8Array([1]), { ttl: 60, ifAbsent: true, signal });
const entry: Entry | null = await store.get("key");
const sum: number | bigint = await store.increment("count", 2n);
const { committed, results } = await store.transaction({ if: [{ key: "key", version }], then: [{ op: "get", key: "key" }] });
const bytes: Uint8Array | undefined = results[0].entry?.bytes;
for await (const flags of store.follow("flags/", { onError: (error) => error.outcome })) flags.get("a")?.value.trim();
const token: string = await store.withLock("job", async (lock) => lock.fixedWidthToken, { ttl: 5 });
await store.delete("key").catch((error) => error instanceof StoreError && error.outcome === "unknown");

// @ts-expect-error: the key may be absent.
(await store.get("key")).value;
// @ts-expect-error: a value is text or bytes.
await store.put("key", { field: 1 });
// @ts-expect-error: the option is misspelled.
await store.put("key", "value", { if_version: version });
// @ts-expect-error: a put needs a value.
await store.batch([{ op: "put", key: "key" }]);
