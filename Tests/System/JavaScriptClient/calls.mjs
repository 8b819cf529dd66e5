// The client's calls against a real cluster: node calls.mjs CONTROLLER NODE... with KV_TOKEN. See test_calls.py.

import assert from "node:assert/strict";
import { once } from "node:events";
import http from "node:http";
import https from "node:https";
import process from "node:process";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "../../../Sources/Clients/JavaScript/kvstore.js";

const [controller, ...nodes] = process.argv.slice(2);
const access = { token: process.env.KV_TOKEN, timeoutMs: 60_000 };
const store = new Client(nodes, access);
const BYTES = Uint8Array.from({ length: 256 }, (_, index) => index);
const UNKNOWN = { outcome: "unknown" };

const value = async (key) => (await store.get(key))?.value ?? null;
const next = async (follower) => (await follower.next()).value;
const puts = (keys) => keys.map((key) => ({ op: "put", key, value: key }));

async function all(items) {
  const found = [];
  for await (const item of items) found.push(item);
  return found;
}

async function until(condition) {
  for (const deadline = Date.now() + 60_000; !(await condition()); await sleep(20)) {
    assert.ok(Date.now() < deadline, `timed out: ${condition}`);
  }
}

/** A client behind a proxy under a path. `proxy.onWrite(forward, response)` decides the fate of each write. */
async function proxied(context, options) {
  const proxy = { writes: 0, reads: 0, onWrite: async (forward, response) => relay(await forward(), response) };
  const agent = new https.Agent({ keepAlive: true });
  const server = http.createServer(async (request, response) => {
    const body = Buffer.concat(await all(request));
    const forward = async () => {
      const headers = { ...request.headers, host: new URL(nodes[0]).host };
      const url = nodes[0] + request.url.replace("/store/", "/");
      return (await once(https.request(url, { method: request.method, headers, agent }).end(body), "response"))[0];
    };
    if (request.method === "GET") {
      proxy.reads += 1;
      relay(await forward().catch(() => null), response);
    } else {
      proxy.writes += 1;
      await proxy.onWrite(forward, response);
    }
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  context.after(() => {
    server.close().closeAllConnections();
    agent.destroy();
  });
  const url = `http://127.0.0.1:${server.address().port}/store`;
  return Object.assign(proxy, { client: new Client([url, url + "/"], { ...access, ...options }) });
}

function relay(upstream, response) {
  if (upstream) upstream.pipe(response.writeHead(upstream.statusCode, upstream.headers));
  else response.destroy();
}

test("odd keys stay distinct in every call", async () => {
  const odd = [".", "..", "/", "a//b", "a/../b", "a/increment", "%2F", "a+b", "a b", "?#&=", "\\", "\n", "é", "e\u0301"];
  const keys = [...odd, "😀", "\ufeffa", "__proto__", "{tag}", "x".repeat(480)];
  for (const key of keys) {
    await store.put(key, "1");
    assert.equal(await store.increment(key, 2), 3);
    await store.setTtl(key, 600);
    assert.deepEqual([(await store.get(key)).key, await value(key)], [key, "3"]);
    assert.equal((await all(store.keys(key, { limit: 1 })))[0], key);
  }
  const inByteOrder = keys.toSorted((a, b) => Buffer.compare(Buffer.from(a), Buffer.from(b)));
  assert.deepEqual(await all(store.keys("")), inByteOrder);
  for (const key of keys) await store.delete(key);
  assert.deepEqual(await all(store.keys("")), []);
});

test("a call of the wrong shape fails before its first request", async () => {
  const calls = [
    () => store.batch({ op: "get", key: "k" }),
    () => store.batch([{ op: "set", key: "k", value: "v" }]),
    () => store.transaction({ if: { key: "k", absent: true } }),
    () => store.get("k", { query: { wait: "1s" } }),
    () => store.get("k", { query: { raw: true } }),
    () => store.followKey("k", { waitMs: 0 }).next(),
    () => store.follow("k", { onError: 1 }).next(),
  ];
  for (const call of calls) await assert.rejects(call, { code: "invalid" });
});

test("invalid arguments write nothing", async () => {
  const calls = [
    ...["", "x".repeat(481), "a\0", "\ud800", undefined, null, {}].map((key) => () => store.put(key, "v")),
    ...[undefined, null, 5, {}, "\ud800", new Uint8Array(2 << 20)].map((bad) => () => store.put("k", bad)),
    ...[{ ttl: 0 }, { ttl: NaN }, { ttl: -1 }, { ifVersion: undefined }, { ifVersion: "" }, { ifversion: "1.1.1" }].map(
      (options) => () => store.put("k", "v", options),
    ),
    ...[0.5, NaN, 2 ** 53, 2n ** 63n].map((by) => () => store.increment("k", by)),
    ...[{ ttl: NaN }, { value: undefined }, { key: "\ud800" }, { ifAbsent: true }].map(
      (field) => () => store.batch([{ op: "put", key: "k", value: "v", ...field }]),
    ),
    () => store.transaction({ if: [{ key: "k", version: undefined }], then: puts(["k"]) }),
    () => store.transaction({ iff: [{ key: "k", exists: true }], then: puts(["k"]) }),
  ];
  for (const [index, call] of calls.entries()) {
    await assert.rejects(call, { outcome: "not_applied" }, `call ${index}: ${call}`);
  }
  assert.deepEqual(await all(store.keys("")), []);
});

test("values keep their bytes", async () => {
  const texts = ["", "\ufeffé😀\0", '{"value":"x"}', "x".repeat(1 << 20)];
  for (const given of [...texts, BYTES, Buffer.from(BYTES).subarray(100, 200), new Uint8Array(1 << 20).fill(255)]) {
    const put = { op: "put", key: "bytes", value: given };
    const writes = [() => store.put("bytes", given), () => store.batch([put]), () => store.transaction({ then: [put] })];
    for (const write of writes) {
      await store.delete("bytes");
      await write();
      assert.ok(Buffer.from(given).equals((await store.get("bytes")).bytes));
    }
    const [listed] = await all(store.entries("bytes"));
    const [{ entry }] = await store.batch([{ op: "get", key: "bytes" }]);
    for (const found of [listed, entry]) {
      assert.ok(Buffer.from(given).equals(found.bytes));
      if (typeof given === "string") assert.ok(found.value === given);
      else assert.throws(() => found.value, { code: "not_text" });
    }
  }
});

test("conditions and increments", async () => {
  const { version } = await store.put("cas", "1", { ifAbsent: true });
  const failed = { code: "condition_failed", outcome: "not_applied" };
  await assert.rejects(store.put("cas", "2", { ifAbsent: true }), { ...failed, version });
  const second = await store.put("cas", "2", { ifVersion: version });
  await assert.rejects(store.put("cas", "3", { ifVersion: version }), failed);
  await assert.rejects(store.delete("cas", { ifVersion: version }), failed);
  await assert.rejects(store.setTtl("cas", 60, { ifVersion: version }), failed);
  await store.delete("cas", { ifVersion: second.version });
  assert.equal(await store.get("cas"), null);
  assert.equal(await store.increment("cas", 2n ** 62n + 1n), 2n ** 62n + 1n);
  assert.equal(await store.increment("cas", -(2n ** 62n)), 1);
  await assert.rejects(store.increment("cas", 2n ** 63n - 1n), { code: "not_a_number" });
});

test("TTLs", async () => {
  assert.deepEqual([await store.ttl("ttl"), await store.setTtl("ttl", 60)], [null, null]);
  await store.increment("ttl", 1, { ttl: 6000 });
  const { expiresAt } = await store.get("ttl");
  await store.put("ttl", "kept", { keepTtl: true });
  assert.deepEqual([typeof expiresAt, (await store.get("ttl")).expiresAt], ["number", expiresAt]);
  assert.equal(Math.round((await store.ttl("ttl")) / 3000), 2);
  await store.setTtl("ttl", null);
  assert.equal(await store.ttl("ttl"), Infinity);
  await store.put("ttl", "short", { ttl: 0.05 });
  await until(async () => !(await store.get("ttl")));
});

test("batches and listings continue beyond one request", async () => {
  const keys = Array.from({ length: 1100 }, (_, index) => `page/${index % 2}/${1000 + index}`).sort();
  assert.deepEqual((await store.batch(puts(keys))).map((result) => result.key), keys);
  assert.deepEqual((await all(store.entries("page/"))).map((entry) => entry.value), keys);
  assert.deepEqual(await all(store.keys("page/", { limit: 1001 })), keys.slice(0, 1001));
  assert.deepEqual(await all(store.keys("page/", { start: keys[5], end: keys[1050] })), keys.slice(5, 1050));
  assert.deepEqual(await all(store.keys("page/", { match: "*/209?" })), keys.filter((key) => /209.$/.test(key)));
  assert.deepEqual(await all(store.keys("page/", { delimiter: "/" })), ["page/0/", "page/1/"]);

  const large = Array.from({ length: 6 }, (_, index) => ({ op: "put", key: `large/${index}`, value: "x".repeat(9e5) }));
  await store.batch(large);
  const gets = await store.batch(large.map(({ key }) => ({ op: "get", key })));
  assert.deepEqual(gets.map(({ entry }) => entry.value.length), Array(6).fill(9e5));
  assert.equal((await all(store.entries("large/"))).length, 6);
});

test("a batch reports each result if one operation fails", async () => {
  const operations = [...puts(["text"]), { op: "increment", key: "text" }, { op: "increment", key: "number", by: 4 }];
  const { code, results } = await store.batch(operations).catch((error) => error);
  assert.deepEqual([code, results[1].error.code, results[2].number], ["batch_failed", "not_a_number", 4]);
  assert.equal(await value("number"), "4");
});

test("transactions", async () => {
  const transaction = {
    if: [{ key: "{t}a", absent: true }],
    then: [{ op: "put", key: "{t}a", value: BYTES }, { op: "increment", key: "{t}b", by: 7 }],
    else: [{ op: "get", key: "{t}b" }, { op: "get", key: "{t}c" }],
  };
  const [first, second] = [await store.transaction(transaction), await store.transaction(transaction)];
  assert.deepEqual([first.committed, first.results[1].number], [true, 7]);
  assert.deepEqual([second.committed, second.results[0].entry.value, second.results[1].entry], [false, "7", null]);
  assert.ok((await store.transaction({ if: [{ key: "{t}a", value: BYTES }] })).committed);
  await assert.rejects(store.transaction({ then: puts(["{t}a", "{u}a"]) }), { code: "different_slots" });
});

test("followers get each state, beyond the first page too", async () => {
  const [key, prefix] = [store.followKey("page/2"), store.follow("page/")];
  assert.deepEqual([await next(key), (await next(prefix)).size], [null, 1100]);
  const changes = [
    [() => store.put("page/2", "new"), "new"],
    [() => store.put("page/2", "changed"), "changed"],
    [() => store.setTtl("page/2", 0.05), undefined],
  ];
  for (const [change, expected] of changes) {
    const reach = async (follower, entryOf) => {
      while (entryOf(await next(follower))?.value !== expected);
    };
    await Promise.all([reach(key, (entry) => entry), reach(prefix, (entries) => entries.get("page/2")), change()]);
  }
});

test("an idle follower waits, and an abort ends it", async (context) => {
  const [proxy, stop] = [await proxied(context), new AbortController()];
  const follower = proxy.client.follow("idle/", { signal: stop.signal, waitMs: 50 });
  assert.equal((await next(follower)).size, 0);
  const pending = next(follower);
  await until(() => proxy.reads > 3);
  stop.abort(new Error("enough"));
  await assert.rejects(pending, { message: "enough" });
});

test("an abort before a write has no effect, and during one an unknown outcome", async (context) => {
  const [proxy, stop] = [await proxied(context), new AbortController()];
  await assert.rejects(proxy.client.put("abort", "v", { signal: AbortSignal.abort() }), { name: "AbortError" });
  assert.equal(proxy.writes, 0);
  proxy.onWrite = () => stop.abort();
  await assert.rejects(proxy.client.put("abort", "v", { signal: stop.signal }), { code: "aborted", ...UNKNOWN });
});

test("a write with an unknown outcome is never repeated", async (context) => {
  const proxy = await proxied(context);
  const json = { "Content-Type": "application/json" };
  const fates = {
    cut: (response) => response.destroy(),
    truncated: (response) => response.writeHead(200, { ...json, "Content-Length": 99 }).write("{", () => response.destroy()),
    redirected: (response) => response.writeHead(307, { Location: "/store/kv/?key=other" }).end(),
    "foreign JSON": (response) => response.writeHead(503, json).end('{"message":"no upstream"}'),
  };
  for (const status of [200, 500, 502, 503, 504]) fates[status] = (response) => response.writeHead(status).end("<html>");
  const increment = [{ op: "increment", key: "once" }];
  const writes = [
    () => proxy.client.increment("once"),
    () => proxy.client.batch(increment),
    () => proxy.client.transaction({ then: increment }),
    () => proxy.client.put("other", "v"),
    () => proxy.client.delete("other"),
  ];
  for (const [name, fate] of Object.entries(fates)) {
    proxy.onWrite = async (forward, response) => fate(response, await all(await forward()));
    for (const write of writes) {
      proxy.writes = 0;
      await assert.rejects(write, UNKNOWN, `${name}: ${write}`);
      assert.equal(proxy.writes, 1, `${name}: ${write}`);
    }
  }
  assert.equal(await value("once"), String(3 * Object.keys(fates).length));
});

test("a write that the store did not apply is repeated", async (context) => {
  const proxy = await proxied(context);
  const problem = { type: "urn:kv:problem:electing", status: 503, code: "electing", outcome: "not_applied" };
  proxy.onWrite = async (forward, response) => {
    if (proxy.writes > 2) relay(await forward(), response);
    else response.writeHead(503, { "Content-Type": "application/problem+json" }).end(JSON.stringify(problem));
  };
  assert.equal(await proxy.client.increment("repeated"), 1);
});

test("a lock has one holder, and reports its loss", async () => {
  const first = await store.lock("lock", { ttl: 600 });
  await assert.rejects(store.lock("lock", { waitMs: 50 }), { code: "lock_held" });
  await assert.rejects(store.lock("lock", { signal: AbortSignal.timeout(50) }));
  const waiting = store.lock("lock", { ttl: 600 });
  assert.deepEqual([await first.release(), first.held, first.signal.aborted], [true, false, true]);
  const second = await waiting;
  assert.ok(second.fixedWidthToken > first.fixedWidthToken);
  await store.put("lock", "other");
  assert.deepEqual([await second.release(), await value("lock")], [false, "other"]);

  await assert.rejects(store.withLock("thrown", () => Promise.reject(new RangeError()), { ttl: 600 }), RangeError);
  assert.equal(await store.get("thrown"), null);
  const awaitLoss = async (lock) => {
    await store.delete("deleted");
    await until(() => lock.signal.aborted);
  };
  await assert.rejects(store.withLock("deleted", awaitLoss, { ttl: 2 }), { code: "lock_lost", outcome: "unknown" });
});

test("a lock survives lost responses to its acquisition and a renewal", async (context) => {
  const proxy = await proxied(context);
  let doomed = 1;
  proxy.onWrite = async (forward, response) => {
    const [isDoomed, upstream] = [proxy.writes === doomed, await forward()];
    relay(isDoomed ? null : upstream, response);
  };
  const lock = await proxy.client.lock("lossy", { ttl: 12, waitMs: 0 });
  doomed = proxy.writes + 1;
  await until(() => proxy.writes > doomed + 1 || !lock.held);
  assert.deepEqual([await lock.release(), await store.get("lossy")], [true, null]);
});

test("tokens limit a client, and a revocation ends its followers", async () => {
  const admin = new Client(controller, access);
  const query = { name: "reader", rights: "read", prefix: "open/" };
  const { token } = (await admin.request("POST", "tokens", { query })).body;
  const reader = new Client(nodes[0], { ...access, token });
  await until(() => reader.get("open/a").then(() => true, () => false));
  await assert.rejects(reader.put("open/a", "v"), { code: "forbidden", outcome: "not_applied" });
  await assert.rejects(next(reader.follow("closed/")), { code: "forbidden" });
  await assert.rejects(new Client(nodes[1]).get("open/a"), { code: "unauthorized" });
  const follower = reader.follow("open/");
  await next(follower);
  const ended = assert.rejects(next(follower), { code: "unauthorized" });
  await admin.request("DELETE", "tokens", { query: { name: "reader" } });
  await ended;
});
