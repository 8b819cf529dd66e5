// Reads the keys and directories below a prefix.

import { call, keysPage } from "./api.js";
import { withoutInternalRecords } from "./internals.js";
import { describeEntries } from "./redis.js";

export const pageSize = 200;
const previewBytes = 120;

const encoder = new TextEncoder();

/** Compares by UTF-8 bytes like the store. JavaScript's own string order differs outside the BMP. */
export function inKeyOrder(left, right) {
  const [a, b] = [encoder.encode(left.key), encoder.encode(right.key)];
  const at = a.findIndex((byte, index) => byte !== b[index]);
  return at < 0 || at === b.length ? a.length - b.length : a[at] - b[at];
}

/** With previews, a search would read the values of all the keys that it skips. */
const parametersOf = (query) => ({ limit: pageSize, ...query, preview: query.match ? null : previewBytes });

async function pageOf(response, prefix, signal) {
  const body = await withoutInternalRecords(response, prefix, signal);
  await describeEntries(body.keys, signal);
  const entries = [...body.keys, ...(body.prefixes ?? []).map((key) => ({ key, isPrefix: true }))].sort(inKeyOrder);
  return { entries, cursor: body.next_cursor, missing: body.incomplete ?? [], scanned: body.scanned ?? 0 };
}

/**
 * The next {entries, cursor, missing, scanned} for `query`, which has the parameters of a listing. Entries are keys and
 * nested prefixes ({key, isPrefix}) in key order. `missing` lists the partitions that did not respond.
 */
export const nextPage = async (query, cursor, signal) =>
  pageOf(await keysPage({ ...parametersOf(query), cursor }, signal), query.prefix, signal);

/** The first page with its `tag`, or null if it still has the given tag after `waitMs`. */
export async function changedPage(query, tag, { waitMs, signal }) {
  const { status, headers, body } = await call("keys", { query: parametersOf(query), tag, waitMs, signal });
  if (status === 304 || (tag && tag === headers.get("ETag"))) return null;
  return { ...(await pageOf(body, query.prefix, signal)), tag: headers.get("ETag") };
}
