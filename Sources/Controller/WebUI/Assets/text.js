// Values as people read them: JSON set out in lines, bytes as hex, two texts with their differences.

import { bytesOf } from "./kvstore.js";
import { redisText } from "./redis.js";

/** The largest part of a value that is drawn; the rest is there by download. */
export const shownBytes = 65_536;

export const sameBytes = (a, b) => a.length === b.length && a.every((byte, index) => byte === b[index]);

/** The bytes as text, or null if they are not UTF-8. */
export function textOf(bytes) {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return null;
  }
}

/** Deeper levels are not indented further, so that the result stays in proportion to the text. */
const deepestIndent = 32;

/**
 * JSON in lines, or null when the text is none. It is set out by its signs and not by parsing it, so that numbers which
 * are too large for JavaScript stay as they are.
 */
export function prettyJson(text) {
  if (!/^\s*[[{]/.test(text) || text.length > 1_000_000) return null;
  try {
    JSON.parse(text);
  } catch {
    return null;
  }
  let depth = 0;
  const line = (change) => `\n${"  ".repeat(Math.min((depth += change), deepestIndent))}`;
  return text.replace(/"(?:[^"\\]|\\.)*"|[{[]\s*[}\]]|[{}[\],:]|\s+/g, (part) => {
    if (/^\s/.test(part)) return "";
    if (part === "{" || part === "[") return part + line(1);
    if (part === "}" || part === "]") return line(-1) + part;
    if (part === ",") return part + line(0);
    if (part === ":") return ": ";
    return part[0] === '"' ? part : part[0] + part.at(-1);
  });
}

/** Lines of 16 bytes: place, bytes, and the letters among them. */
export function hex(bytes) {
  const lines = [];
  for (let start = 0; start < Math.min(bytes.length, shownBytes); start += 16) {
    const part = [...bytes.subarray(start, start + 16)];
    const digits = part.map((byte, index) => byte.toString(16).padStart(2, "0") + (index === 7 ? " " : "")).join(" ");
    const letters = part.map((byte) => (byte > 31 && byte < 127 ? String.fromCharCode(byte) : "·")).join("");
    lines.push(`${start.toString(16).padStart(6, "0")}  ${digits.padEnd(49)} ${letters}`);
  }
  return lines.join("\n");
}

/** For each of two texts its lines as {text, same}; lines that both have in the same order are the same. */
export function differences(left, right) {
  const [a, b] = [left, right].map((text) => text.split("\n").map((line) => ({ text: line, same: false })));
  let start = 0;
  while (start < a.length && start < b.length && a[start].text === b[start].text)
    a[start].same = b[start++].same = true;
  let [endA, endB] = [a.length, b.length];
  while (endA > start && endB > start && a[endA - 1].text === b[endB - 1].text) a[--endA].same = b[--endB].same = true;
  const [rows, columns] = [endA - start, endB - start];
  // The table grows with the product; beyond this everything between the common ends counts as different.
  if (rows * columns > 1_000_000) return [a, b];
  const longest = Array.from({ length: rows + 1 }, () => new Uint32Array(columns + 1));
  for (let i = rows - 1; i >= 0; i -= 1) {
    for (let j = columns - 1; j >= 0; j -= 1) {
      longest[i][j] =
        a[start + i].text === b[start + j].text
          ? longest[i + 1][j + 1] + 1
          : Math.max(longest[i + 1][j], longest[i][j + 1]);
    }
  }
  for (let i = 0, j = 0; i < rows && j < columns; ) {
    if (a[start + i].text === b[start + j].text) a[start + i++].same = b[start + j++].same = true;
    else if (longest[i + 1][j] >= longest[i][j + 1]) i += 1;
    else j += 1;
  }
  return [a, b];
}

/** The start of a record's value as text: a description if it is a Redis record, and a hex dump if it is binary. */
export function printable(record) {
  if (record.redis) return redisText(record.redis);
  return record.encoding ? hex(bytesOf(record)) : record.value.slice(0, shownBytes);
}
