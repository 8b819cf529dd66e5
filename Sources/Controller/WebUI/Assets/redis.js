// Records of Redis databases. The controller decodes them, so that their format is implemented only once.

import { call } from "./api.js";
import { el } from "./dom.js";
import { oneLine } from "./format.js";

/** In characters of base64. The head of a collection is shorter, even with the longest key. */
const headLength = 131_072;
const pageBudget = 1_048_576;

const titles = {
  string: ["Value"],
  list: ["Element"],
  set: ["Member"],
  zset: ["Member", "Score"],
  hash: ["Field", "Value"],
  stream: ["ID", "Fields and values"],
};

const mayBeRedis = (record) => Boolean(record?.encoding) && record.key.startsWith("{");

/** A description or null for each record. If the request fails, the records are shown as binary values. */
async function descriptions(records, pages, signal) {
  const json = { records: records.map(({ key, value }) => ({ key, value: value.slice(0, headLength) })), pages };
  try {
    return (await call("redis/describe", { method: "POST", json, signal })).body.records;
  } catch (error) {
    if (signal.aborted) throw error;
    return [];
  }
}

/** Adds `redis` to those entries of a listing that are Redis records. Only its summary is valid. */
export async function describeEntries(entries, signal) {
  const candidates = entries.filter(mayBeRedis);
  if (!candidates.length) return;
  (await descriptions(candidates, [], signal)).forEach((found, index) => (candidates[index].redis = found));
}

/** The record, with `redis` if it is a Redis record. `readPage(key)` resolves to a record, or null if there is none. */
export async function described(record, readPage, signal) {
  if (!mayBeRedis(record)) return record;
  let [redis] = await descriptions([record], [], signal);
  const pages = [];
  for (let length = 0; redis?.needs; ) {
    try {
      pages.push({ key: redis.needs, value: (await readPage(redis.needs))?.value });
    } catch (error) {
      if (signal.aborted) throw error;
      redis.problem = `Cannot read more elements: ${error.detail || error.title}`;
      break;
    }
    length += pages.at(-1).value?.length ?? 0;
    if (length > pageBudget) {
      redis.problem = "The next element is too large to show.";
      break;
    }
    const [next] = await descriptions([record], pages, signal);
    if (!next) break;
    redis = next;
  }
  return { ...record, redis };
}

function remark({ count, elements, inconsistent, problem }) {
  if (inconsistent) return "The collection changed while it was read, or is corrupt. Reload to try again.";
  return problem ?? (count > elements.length ? `Showing the first ${elements.length}.` : "");
}

/** A description as lines of text. */
export const redisText = (redis) =>
  [redis.summary, ...redis.elements.map((row) => row.map(oneLine).join("  ")), remark(redis)].join("\n").trim();

/** The summary and a table of the first elements. */
export function redisView(redis) {
  const columns = titles[redis.type] ?? [];
  const cells = ([first, ...rest]) => (columns.length > 1 ? [first, rest.join("  ")] : [first]);
  const row = (texts) => el("tr", {}, cells(texts).map((text) => el("td", { textContent: oneLine(text) })));
  const head = el("tr", {}, columns.map((title) => el("th", { scope: "col", textContent: title })));
  return el(
    "div",
    { className: "redis" },
    el("p", { textContent: redis.summary }),
    redis.elements.length ? el("table", {}, el("thead", {}, head), el("tbody", {}, redis.elements.map(row))) : null,
    remark(redis) ? el("p", { className: "quiet", textContent: remark(redis) }) : null,
  );
}
