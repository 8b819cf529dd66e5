// Asks for the folders and keys below a prefix, page by page.

import { keysPage } from "./api.js";
import { withoutInternalRecords } from "./internals.js";
import { describeEntries } from "./redis.js";

export const pageSize = 200;
const previewBytes = 120;

async function page(query, cursor, signal) {
  // With previews, a search would read the values of all the keys that it skips.
  const preview = query.match ? null : previewBytes;
  const body = await keysPage({ limit: pageSize, ...query, cursor, preview }, signal);
  return withoutInternalRecords(body, query.prefix, signal);
}

const encoder = new TextEncoder();

/** Compares by UTF-8 bytes like the store. JavaScript's own string order differs outside the BMP. */
function inKeyOrder(left, right) {
  const [a, b] = [encoder.encode(left.key), encoder.encode(right.key)];
  const at = a.findIndex((byte, index) => byte !== b[index]);
  return at < 0 || at === b.length ? a.length - b.length : a[at] - b[at];
}

/**
 * The next {entries, cursor, missing, scanned} for `query`, which is {prefix, delimiter, match, partial}. Entries are
 * keys and nested prefixes ({key, isPrefix}) in key order. `missing` lists the partitions that did not respond. Empty
 * pages are skipped, except in a search, which reports its progress.
 */
export async function nextPage(query, cursor, signal) {
  const missing = new Set();
  for (;;) {
    const body = await page(query, cursor, signal);
    for (const partition of body.incomplete ?? []) missing.add(partition);
    cursor = body.next_cursor;
    await describeEntries(body.keys, signal);
    const entries = [...body.keys, ...(body.prefixes ?? []).map((key) => ({ key, isPrefix: true }))];
    if (entries.length || !cursor || query.match)
      return { entries: entries.sort(inKeyOrder), cursor, missing: [...missing], scanned: body.scanned ?? 0 };
  }
}

/** Counts the keys with a prefix, 1,000 per request. Yields {count, done, complete} after each request. */
export async function* countKeys(prefix, signal) {
  let [count, cursor, complete] = [0, null, true];
  do {
    const body = await withoutInternalRecords(await keysPage({ prefix, limit: 1000, cursor }, signal), prefix, signal);
    count += body.keys.length;
    cursor = body.next_cursor;
    complete &&= !body.incomplete?.length;
    yield { count, done: !cursor, complete };
  } while (cursor);
}
