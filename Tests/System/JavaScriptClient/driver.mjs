// Runs the JavaScript client for the tests: node driver.mjs SECONDS URL...
// It has the commands of harness/drivers.py, and those of Clients/drivers.py.

import process from "node:process";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, StoreError } from "../../../Sources/Clients/JavaScript/kvstore.js";

const [seconds, ...urls] = process.argv.slice(2);
const client = new Client(urls, { timeoutMs: seconds * 1000, token: process.env.KV_TOKEN });
const state = { view: {}, value: null, ended: 0 };
let lock;

/** A follower throws if its first read fails or its token is rejected. An application would start it again. */
async function keepFollowing(start, take) {
  for (;;) {
    try {
      for await (const item of start()) take(item);
      throw new Error("a follower ended without an error");
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      state.ended += 1;
      await sleep(100);
    }
  }
}

const commands = {
  incr: (key) => client.increment(key),
  get: async (key) => (await client.get(key))?.value ?? "absent",
  async ls(prefix) {
    const keys = [];
    for await (const key of client.keys(prefix)) keys.push(key);
    return keys.join(" ");
  },
  async watch(key) {
    for await (const entry of client.followKey(key)) if (entry) return entry.key;
  },
  async read(key) {
    const entry = await client.get(key);
    return entry ? `ok ${entry.version} ${entry.value}` : "absent";
  },
  async write(key, value, condition) {
    const options = condition === "absent" ? { ifAbsent: true } : condition && { ifVersion: condition };
    return `ok ${(await client.put(key, value, options)).version}`;
  },
  async remove(key, version) {
    await client.delete(key, version && { ifVersion: version });
    return "ok";
  },
  async add(key, by) {
    // The checker needs the version, which `increment` does not return.
    const [result] = (await client.transaction({ then: [{ op: "increment", key, by: Number(by) }] })).results;
    return `ok ${result.version} ${result.number}`;
  },
  view(prefix) {
    const values = (entries) => Object.fromEntries([...entries].map(([key, entry]) => [key, entry.value]));
    keepFollowing(() => client.follow(prefix), (entries) => (state.view = values(entries)));
  },
  follow(key) {
    keepFollowing(() => client.followKey(key), (entry) => (state.value = entry?.value ?? null));
  },
  state: () => JSON.stringify(state),
  async lock(name, ttl) {
    lock = await client.lock(name, { ttl: Number(ttl), waitMs: 60_000 });
    return `ok ${lock.token}`;
  },
  async hold(duration) {
    // Without a pause, `held` must be right before any timer has run.
    if (duration > 0) await sleep(duration * 1000, null, { signal: lock.signal }).catch(() => {});
    return lock.held ? "held" : "lost";
  },
  unlock: async () => ((await lock.release()) ? "ok" : "lost"),
};

function describe(error) {
  if (!(error instanceof StoreError)) throw error;
  if (error.code === "condition_failed") return `condition_failed ${error.version ?? ""}`;
  return `${error.outcome === "unknown" ? "unknown" : "failed"}: ${error.code} ${JSON.stringify(error.message)}`;
}

for await (const line of createInterface({ input: process.stdin })) {
  const [name, ...words] = line.split(" ");
  const response = await (async () => commands[name](...words))().catch(describe);
  process.stdout.write(`${response ?? "done"}\n`);
}
process.exit();
