// Two values side by side, with the lines that differ marked: for conflicts, and for nodes that hold something else.

import { el } from "./dom.js";
import { number } from "./format.js";
import { differences, hex, prettyJson, sameBytes, shownBytes, textOf } from "./text.js";

/** The bytes that are shown before the first difference of long values. */
const context = 160;

function column({ title, bytes, note }, lines, side) {
  const body = el("pre", { className: "value", tabIndex: 0, aria: { role: "group", "aria-label": title } });
  for (const { text, same } of bytes ? lines : []) {
    body.append(el(same ? "span" : "mark", { textContent: `${text}\n`, data: { side } }));
  }
  return el("div", { className: "compare-side" }, el("h3", { textContent: title }), body, note && el("p", {}, note));
}

/** Where the shown parts start, at the boundary of a character. */
function startOf([a, b]) {
  if (Math.max(a.length, b.length) <= shownBytes) return 0;
  let start = 0;
  while (start < a.length && a[start] === b[start]) start += 1;
  start = Math.max(0, start - context);
  while (start > 0 && (a[start] & 0xc0) === 0x80) start -= 1;
  return start;
}

/** The shown parts as text. JSON is formatted unless that would hide the whole difference. */
function textsOf(values, start) {
  const parts = values.map((bytes) => bytes.subarray(start, start + shownBytes));
  if (values.some((bytes) => textOf(bytes) === null)) return parts.map(hex);
  const texts = parts.map((part) => new TextDecoder("utf-8", { ignoreBOM: true }).decode(part).replaceAll("\r", "␍"));
  const pretty = texts.map(prettyJson);
  return pretty.includes(null) || pretty[0] === pretty[1] ? texts : pretty;
}

function remark(left, right, values, start) {
  if (left.bytes && right.bytes && sameBytes(...values)) return "The values are identical.";
  if (values.every((bytes) => bytes.length <= shownBytes)) return null;
  const [a, b] = values.map((bytes) => number(bytes.length));
  const rest = values.some((bytes) => bytes.length > start + shownBytes) ? " Later parts may differ too." : "";
  return `The values have ${a} and ${b} bytes. Up to 64 KiB are shown, from their first difference on.${rest}`;
}

/** `left` and `right` are {title, bytes, note}; `bytes` is null for a key without a value. */
export function compare(left, right) {
  const values = [left, right].map(({ bytes }) => bytes ?? new Uint8Array());
  const start = startOf(values);
  const [a, b] = differences(...textsOf(values, start));
  const text = remark(left, right, values, start);
  const panes = el("div", { className: "compare" }, column(left, a, "left"), column(right, b, "right"));
  return el("div", { className: "comparison" }, text && el("p", { textContent: text }), panes);
}
