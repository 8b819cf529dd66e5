// The panel with a key's value: several ways to read it, and what can be done with it.

import { button, el, setAttribute, setText } from "./dom.js";
import { filePicker, whyNotEditable } from "./editor.js";
import { bytes, shellQuoted } from "./format.js";
import { hasEnvelope } from "./internals.js";
import { bytesOf, keyPath } from "./kvstore.js";
import { redisView } from "./redis.js";
import { hex, prettyJson, shownBytes } from "./text.js";

/** Colours the tokens in the first 64 KiB of valid JSON. They remain text nodes. */
function coloured(json) {
  if (json === null) return null;
  const code = el("span");
  let position = 0;
  for (const { 0: token, index } of json.matchAll(/"(?:[^"\\]|\\.)*"|[-\w][-+.\w]*/g)) {
    if (index > shownBytes) break;
    const end = index + token.length;
    const kind = token[0] !== '"' ? "literal" : json[end] === ":" ? "name" : "string";
    code.append(json.slice(position, index), el("span", { className: `json-${kind}`, textContent: token }));
    position = end;
  }
  code.append(json.slice(position));
  return code;
}

/** How each form is made; null when the value has none. */
const forms = {
  Redis: (record) => (record.redis ? redisView(record.redis) : null),
  JSON: (record) => (record.encoding ? null : coloured(prettyJson(record.value))),
  Text: (record) => (record.encoding ? null : record.value.slice(0, shownBytes)),
  Hex: (record) => hex(bytesOf(record)),
};

function download(key, record) {
  const address = URL.createObjectURL(new Blob([bytesOf(record)]));
  el("a", { href: address, download: key.split("/").findLast(Boolean) ?? "value" }).click();
  setTimeout(() => URL.revokeObjectURL(address), 10_000);
}

/** Reads the value in the form that fits it, or another one. `chosen.form` remembers the user's choice. */
export function valueView(record, chosen = {}) {
  const made = Object.entries(forms)
    .map(([name, make]) => [name, make(record)])
    .filter(([, text]) => text !== null);
  const size = bytesOf(record).length;
  const body = el("pre", { className: "value", tabIndex: 0, aria: { role: "group", "aria-label": "Value" } });
  const cut = el("p", { className: "quiet" });
  const choice = el("div", { className: "choice", aria: { role: "group", "aria-label": "Display format" } });
  const choose = (index) => {
    const [name, content] = made[index];
    body.replaceChildren(content);
    body.dataset.form = name;
    body.dataset.empty = size === 0;
    [...choice.children].forEach((each, at) => setAttribute(each, "aria-pressed", String(at === index)));
    cut.hidden = size <= shownBytes || name === "JSON" || name === "Redis";
    setText(cut, cut.hidden ? "" : "Only the first 64 KiB are shown. Download the value to see the rest.");
  };
  choice.append(...made.map(([name], index) => button(name, () => ((chosen.form = name), choose(index)))));
  choose(Math.max(0, made.findIndex(([name]) => name === chosen.form)));
  return el(
    "div",
    {},
    el(
      "div",
      { className: "panel-head" },
      el("h2", { textContent: "Value" }),
      choice,
      el("span", { className: "quiet", textContent: bytes(size) }),
    ),
    body,
    cut,
  );
}

/** Why a value cannot be edited as text, and whether it can be changed at all. */
function obstacleOf(key, record) {
  const content = bytesOf(record);
  // Deleting a collection's head would leave its pages behind, and deleting a page would corrupt it.
  if (record.redis || hasEnvelope(key, content)) return ["Use a Redis client to change or delete this value.", false];
  const reason = whyNotEditable(content);
  return [reason && `This value ${reason}. Upload a file to replace it.`, true];
}

/**
 * The buttons below the value of `shown`. `change` is the result of `changes`; without it, the value is read-only.
 * Returns `previous` if that has the same buttons, so that a new version takes neither the focus nor a click from them.
 */
export function valueActions(shown, change, previous) {
  const { key } = shown;
  const [reason, canChange] = change ? obstacleOf(key, shown.record) : ["", false];
  const kind = `${canChange} ${reason}`;
  if (previous?.dataset.kind === kind) return previous;
  const copy = button("Copy as curl", async () => {
    await navigator.clipboard.writeText(`curl ${shellQuoted(new URL(keyPath(key), document.baseURI).href)}`);
    setText(copy, "Copied");
    setTimeout(() => setText(copy, "Copy as curl"), 1_500);
  });
  const changing = () => [
    ...filePicker((file) => change.edit().upload(file)),
    button("Expiry…", () => change.edit().expiry.focus(), { id: "set-expiry" }),
    button("Copy to…", () => change.copy(false), { id: "copy" }),
    button("Rename…", () => change.copy(true), { id: "rename" }),
  ];
  // Browsers offer the clipboard to encrypted pages and to those of this machine only.
  const reading = [button("Download", () => download(key, shown.record)), navigator.clipboard ? copy : null];
  const row = el(
    "div",
    { className: "actions" },
    canChange && !reason && button("Edit", () => change.edit(), { id: "edit", className: "primary" }),
    el("div", { className: "lesser" }, canChange && changing(), reading),
    canChange && button("Delete", change.erase, { id: "delete", className: "danger" }),
  );
  return el("div", { data: { kind } }, row, reason ? el("p", { className: "quiet", textContent: reason }) : null);
}
