// How sizes, times, keys and numbers are written. Pure functions.

const sizeUnits = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];

export function bytes(count) {
  if (!Number.isFinite(count)) return "–";
  let value = count;
  let unit = 0;
  while (value >= 1024 && unit < sizeUnits.length - 1) {
    value /= 1024;
    unit += 1;
  }
  return unit === 0 ? `${value} B` : `${value.toFixed(value < 10 ? 1 : 0)} ${sizeUnits[unit]}`;
}

export const number = (value) => (Number.isFinite(value) ? value.toLocaleString("en") : "–");

/** The keys that a node's engine counts; after a load many are still in the journal, which must not look like a loss. */
export const keysOf = ({ keys, unflushed = 0 }) =>
  `${number(keys)}${unflushed > keys / 10 ? ` + ${number(unflushed)} in the journal` : ""}`;

export const plural = (count, one, many = `${one}s`) => `${number(count)} ${count === 1 ? one : many}`;

/** A number in at most four characters and a unit, for places where it must not change its width much. */
export function short(value) {
  if (!Number.isFinite(value)) return "–";
  if (value >= 999_500_000) return `${(value / 1e9).toPrecision(3)} G`;
  if (value >= 999_500) return `${(value / 1e6).toPrecision(3)} M`;
  if (value >= 10_000) return `${Math.round(value / 1000)} k`;
  return number(value >= 100 ? Math.round(value) : Number(value.toPrecision(2)));
}

/** Names in a sentence: "a", "a and b", "a, b and 3 more". */
export function list(names, limit = 3) {
  const named = names.length > limit ? [...names.slice(0, limit - 1), `${names.length - limit + 1} more`] : names;
  return named.length < 2 ? named.join("") : `${named.slice(0, -1).join(", ")} and ${named.at(-1)}`;
}

/** How long something took or takes. */
export function lasting(milliseconds) {
  if (!Number.isFinite(milliseconds)) return "–";
  if (milliseconds < 1000) return `${Math.max(0, Math.round(milliseconds))} ms`;
  if (milliseconds < 9_950) return `${(milliseconds / 1000).toFixed(1)} s`;
  if (milliseconds < 119_500) return `${Math.round(milliseconds / 1000)} s`;
  if (milliseconds < 7_170_000) return `${Math.round(milliseconds / 60_000)} min`;
  return milliseconds < 172_800_000
    ? `${Math.round(milliseconds / 3_600_000)} h`
    : `${Math.round(milliseconds / 86_400_000)} days`;
}

/** A short duration, to two or three digits. */
export function latency(nanoseconds) {
  const [unit, size] = [
    ["s", 1e9],
    ["ms", 1e6],
    ["µs", 1e3],
  ].find(([, each]) => nanoseconds >= each * 0.9995) ?? ["ns", 1];
  const value = nanoseconds / size;
  return `${value.toFixed(value < 9.95 && size > 1 ? 1 : 0)} ${unit}`;
}

/** A plugin chooses its own name, so it is marked to tell it from a built-in backend of that name. */
export const backendOf = ({ backend = "", backend_name: name }) =>
  visible(name && name !== backend ? `${name} (${backend})` : backend);

/** An ISO time, or milliseconds since 1970, as local time. What cannot be read is shown as it came. */
export function moment(value) {
  const date = new Date(value);
  return Number.isNaN(date.getTime()) ? String(value) : date.toLocaleString("en-GB");
}

export function clock(value) {
  const date = new Date(value);
  return Number.isNaN(date.getTime()) ? String(value) : date.toLocaleTimeString("en-GB");
}

/**
 * A key as it can be read: characters without a shape, or that turn the direction of writing, become their
 * escapes; so does a backslash that would look like the start of one. Spaces at the ends become visible too.
 */
export function visible(key) {
  const escaped = String(key).replace(
    /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}\p{Cs}]|\\(?=u\{)/gu,
    (character) => `\\u{${character.codePointAt(0).toString(16)}}`,
  );
  return escaped.replace(/^ +| +$/g, (spaces) => "␣".repeat(spaces.length));
}

/** A value in one line: line breaks become a sign, other invisible characters their escapes. */
export const oneLine = (text) =>
  visible(
    String(text)
      .replace(/\r\n|\r|\n/g, "⏎")
      .replace(/\t/g, " "),
  );

/** The words of an identifier from the API: `under_replicated` reads "under replicated". */
export const words = (identifier) => String(identifier ?? "").replaceAll("_", " ");

/** Numbers in order, runs joined: [1, 2, 3, 7] reads "1–3, 7". At most `limit` runs are named. */
export function ranges(numbers, limit = 12) {
  const runs = [];
  for (const value of [...numbers].sort((a, b) => a - b)) {
    const last = runs.at(-1);
    if (last && value === last[1] + 1) last[1] = value;
    else runs.push([value, value]);
  }
  const named = runs.slice(0, limit).map(([first, last]) => (first === last ? `${first}` : `${first}–${last}`));
  return named.join(", ") + (runs.length > limit ? ", …" : "");
}

/** One word of a shell command. Control characters are escaped, because copying them from a page could change them. */
export function shellQuoted(text) {
  const escape = (character) => `'$'\\${character.charCodeAt(0).toString(8).padStart(3, "0")}''`;
  return `'${text.replaceAll("'", "'\\''").replace(/[\0-\x1f\x7f]/g, escape)}'`;
}
