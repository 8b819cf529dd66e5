// The names of the records of Redis databases, which docs/maintainers/redis-internals.md specifies. Listings include them,
// and applications may use the same hash tags, so most names do not prove that there is a database.

import { keysPage, withClient } from "./api.js";
import { cluster } from "./live.js";

const tag = "\\{[a-z0-9_-]{1,32}\\}";
const hex = "[0-9a-f]";
const tagged = new RegExp(`^${tag}`);
const section = new RegExp(`^${tag}!(?:[dprsw]/|root$)`);
const numbers = [
  `d/${hex}{9,16}/\\d+`,
  `p/${hex}{16}/${hex}+`,
  `r/${hex}{16}-\\d-${hex}+`,
  `s/${hex}+/${hex}{40}`,
  `w/${hex}{16}/${hex}+/${hex}+`,
].join("|");
const generated = new RegExp(`^${tag}!(?:${numbers})$`);
const space = new RegExp(`^${tag}(?:\\d|1[0-5]|${hex}{16})/`);
const startOfSpace = new RegExp(`^${tag}${hex}{1,16}$`);
const envelope = "\xffkvredis";

/** `{NAME}`, or undefined. */
export const databaseOf = (key) => tagged.exec(key)?.[0];

/** Whether the value is a Redis collection or internal record, which is valid only together with other records. */
export const hasEnvelope = (key, bytes) =>
  tagged.test(key) && String.fromCharCode(...bytes.subarray(0, envelope.length)) === envelope;

/** Whether whole databases can start with the prefix. Any other prefix that matches internal records asks for them. */
export const mayCoverDatabases = (prefix) => /^(?:\{[a-z0-9_-]*\}?)?$/.test(prefix);

export const selectsValues = (prefix) => space.test(prefix) || startOfSpace.test(prefix);

/** The cursor of a listing or prefix delete that continues after `key`. */
export const cursorAfter = (key) =>
  btoa(String.fromCharCode(...new TextEncoder().encode(key)))
    .replaceAll("+", "-")
    .replaceAll("/", "_")
    .replaceAll("=", "");

/** Moves a cursor that is among internal records past their section, which may have millions of them. */
export function skipInternalRecords(cursor) {
  const key = cursor ? atob(cursor.replaceAll("-", "+").replaceAll("_", "/")) : "";
  // Generated names start with a hexadecimal digit.
  return generated.test(key) ? cursorAfter(`${section.exec(key)[0]}g`) : cursor;
}

/** Yields the pages of a listing. */
export async function* pagesOf(query, signal) {
  let cursor = query.cursor ?? null;
  do {
    const body = await keysPage({ limit: 100, ...query, cursor }, signal);
    cursor = body.next_cursor;
    yield body;
  } while (cursor);
}

/** The bytes of the root record, or null if the database has none. */
export async function rootOf(database, signal) {
  const key = `${database}!root`;
  const bytes = (await withClient({ signal }, (client, options) => client.get(key, options)))?.bytes;
  return bytes && hasEnvelope(key, bytes) ? bytes : null;
}

/** Whether there are internal records whose names start with the prefix, such as `{jobs}!p/`. */
export async function hasInternalRecords(prefix, signal) {
  const database = databaseOf(prefix);
  for await (const { keys } of pagesOf({ prefix }, signal)) {
    if (keys.some(({ key }) => generated.test(key))) return true;
    if (keys.some(({ key }) => key === `${database}!root`) && (await rootOf(database, signal))) return true;
  }
  return false;
}

/** Whether a key, or a group of a listing, belongs to the internal records of a database. */
const isInternal = async (key, signal) =>
  generated.test(key) || (section.test(key) && (await hasInternalRecords(section.exec(key)[0], signal)));

/** A page of the listing of `prefix` without internal records, unless the prefix asks for them. */
export async function withoutInternalRecords(page, prefix, signal) {
  if (!mayCoverDatabases(prefix)) return page;
  const [keys, prefixes] = [[], []];
  for (const entry of page.keys) {
    const isHidden = entry.key.endsWith("!root") ? await isInternal(entry.key, signal) : generated.test(entry.key);
    if (!isHidden) keys.push(entry);
  }
  for (const group of page.prefixes ?? []) if (!(await isInternal(group, signal))) prefixes.push(group);
  return { ...page, keys, prefixes, next_cursor: skipInternalRecords(page.next_cursor) };
}

/** For each page of a listing, yields {databases, isLast, incomplete}: the databases that start with the prefix. */
export async function* findDatabases(prefix, signal, partial = null) {
  if (!mayCoverDatabases(prefix)) return;
  if (databaseOf(prefix)) {
    yield { databases: (await hasInternalRecords(`${prefix}!`, signal)) ? [prefix] : [], isLast: true };
    return;
  }
  // With this delimiter, the server skips over the keys of each space and over the internal records.
  const seen = new Set();
  for await (const page of pagesOf({ prefix: prefix || "{", delimiter: "/", limit: 1000, partial }, signal)) {
    const databases = [];
    for (const name of [...page.prefixes, ...page.keys.map(({ key }) => key)]) {
      if (seen.has(databaseOf(name)) || !(await isInternal(name, signal))) continue;
      seen.add(databaseOf(name));
      databases.push(databaseOf(name));
    }
    yield { databases: databases.sort(), isLast: !page.next_cursor, incomplete: page.incomplete?.length > 0 };
  }
}

/** Databases are found by listing the keys with hash tags, so beyond this many pages that continues only on request. */
export const automaticPages = 20;
const searchInterval = 60_000;
let lastSearch = null;

async function searchBriefly() {
  const found = [];
  let pages = 0;
  try {
    for await (const { databases, incomplete } of findDatabases(cluster.who.prefix, undefined, true)) {
      found.push(...databases);
      if (incomplete) lastSearch = null;
      if (++pages === automaticPages) break;
    }
  } catch {
    // The result is only a hint, and the views report the failures of their own listings. The next call tries again.
    lastSearch = null;
  }
  return found;
}

/** The databases that start with the prefix, as far as a short search has found them within the last minute. */
export async function knownDatabases(prefix) {
  if (!mayCoverDatabases(prefix)) return [];
  const scope = cluster.who.prefix;
  if (lastSearch?.scope !== scope || Date.now() - lastSearch.at > searchInterval)
    lastSearch = { scope, at: Date.now(), found: searchBriefly() };
  return (await lastSearch.found).filter((database) => database.startsWith(prefix));
}

/** The key prefixes of the numbered databases. There are none while the database is being restored. */
export async function spacesOf(database, signal) {
  const root = await rootOf(database, signal);
  const initial = Array.from({ length: 16 }, (_, number) => `${database}${number}/`);
  if (!root) return initial;
  // The envelope is followed by the format, the kind, the count and a varint for each space.
  let offset = envelope.length + 2;
  const varint = () => {
    let number = 0n;
    for (let shift = 0n, byte = 128; byte >= 128 && offset < root.length; shift += 7n) {
      byte = root[offset++];
      number |= BigInt(byte & 127) << shift;
    }
    return number;
  };
  let count = varint();
  if (count === 1n) {
    // The marker of a large command has three numbers, and then the root, if there is one.
    for (let field = 0; field < 3; field++) varint();
    if (offset === root.length) return initial;
    offset += envelope.length + 2;
    count = varint();
  }
  if (count !== 16n) return [];
  return Array.from({ length: 16 }, varint).map((id) => `${database}${id.toString(id < 16n ? 10 : 16)}/`);
}
