// The panel with a key's value: several ways to read it, and what can be done with it.

import { keyPath } from "./api.js";
import { button, el, setAttribute, setText } from "./dom.js";
import { filePicker, whyNotEditable } from "./editor.js";
import { bytes, shellQuoted } from "./format.js";
import { hasEnvelope } from "./internals.js";
import { redisView } from "./redis.js";
import { bytesOf, hex, prettyJson, shownBytes } from "./text.js";

/** How each form is made; null when the value has none. */
const forms = {
  Redis: (record) => (record.redis ? redisView(record.redis) : null),
  JSON: (record) => (record.encoding ? null : prettyJson(record.value)),
  Text: (record) => (record.encoding ? null : record.value.slice(0, shownBytes)),
  Hex: (record) => hex(bytesOf(record)),
};

function download(key, record) {
  const address = URL.createObjectURL(new Blob([bytesOf(record)]));
  el("a", { href: address, download: key.split("/").findLast(Boolean) ?? "value" }).click();
  setTimeout(() => URL.revokeObjectURL(address), 10_000);
}

/** Reads the value in the form that fits it, or another one. */
export function valueView(record) {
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
  choice.append(...made.map(([name], index) => button(name, () => choose(index))));
  choose(0);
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

/** The buttons that change a key, and the reason why any are missing. `change` is the result of `changes`. */
function changeButtons(key, record, change) {
  const content = bytesOf(record);
  // Deleting a collection's head would leave its pages behind, and deleting a page would corrupt it.
  if (record.redis || hasEnvelope(key, content)) return [[], "Use a Redis client to change or delete this value."];
  const reason = whyNotEditable(content);
  const buttons = [
    reason ? null : button("Edit", change.edit, { id: "edit", className: "primary" }),
    ...filePicker((file) => change.edit().upload(file)),
    button("Expiry…", () => change.edit().expiry.focus(), { id: "set-expiry" }),
    button("Copy to…", () => change.copy(false), { id: "copy" }),
    button("Rename…", () => change.copy(true), { id: "rename" }),
    button("Delete", change.erase, { id: "delete" }),
  ];
  return [buttons, reason && `This value ${reason}. Upload a file to replace it.`];
}

/** The buttons below a value that is read; `more` stand at the end. Without `change`, it is read-only. */
export function valueActions({ key, record, change, more = [] }) {
  const [buttons, reason] = change ? changeButtons(key, record, change) : [[], ""];
  const copy = button("Copy as curl", async () => {
    await navigator.clipboard.writeText(`curl ${shellQuoted(new URL(keyPath(key), document.baseURI).href)}`);
    setText(copy, "Copied");
    setTimeout(() => setText(copy, "Copy as curl"), 1_500);
  });
  // Browsers offer the clipboard to encrypted pages and to those of this machine only.
  const reading = [button("Download", () => download(key, record)), navigator.clipboard ? copy : null, ...more];
  return el(
    "div",
    {},
    el("div", { className: "row" }, buttons, reading),
    reason ? el("p", { className: "quiet", textContent: reason }) : null,
  );
}
