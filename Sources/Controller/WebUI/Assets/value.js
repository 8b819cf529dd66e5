// The panel with a key's value: several ways to read it, and a field to change it.

import { button, el, setAttribute, setText } from "./dom.js";
import { bytes, lasting } from "./format.js";
import { serverNow } from "./record.js";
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

/** Why a value can't be changed in a field, or an empty text. */
function locked(record) {
  if (record?.redis) return "Use a Redis client to change or delete this value.";
  if (record?.encoding) return "Binary values cannot be edited in the console.";
  if (record?.value.includes("\r"))
    return "This value cannot be edited in the console, because the editor would change its CRLF line endings.";
  return (record?.value.length ?? 0) > 1_000_000 ? "This value is too large to edit in the console." : "";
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

/** The buttons below a value that is read; `more` stand at the end. */
export function valueActions({ key, record, maySave, onEdit, onDelete, more = [] }) {
  const reason = locked(record);
  const address = new URL(`kv/${encodeURIComponent(key)}`, document.baseURI).href.replaceAll("'", "%27");
  const copy = button("Copy as curl", async () => {
    await navigator.clipboard.writeText(`curl '${address}'`);
    setText(copy, "Copied");
    setTimeout(() => setText(copy, "Copy as curl"), 1_500);
  });
  const row = el(
    "div",
    { className: "row" },
    maySave && !reason ? button("Edit", onEdit, { id: "edit", className: "primary" }) : null,
    // Deleting a collection's head would leave its pages behind, and deleting a page would corrupt it.
    maySave && !record.redis ? button("Delete", onDelete, { id: "delete" }) : null,
    button("Download", () => download(key, record)),
    // Browsers offer the clipboard to encrypted pages and to those of this machine only. "." and ".." have no address.
    navigator.clipboard && !/^\.\.?$/.test(key) ? copy : null,
    more,
  );
  return el("div", {}, row, maySave && reason ? el("p", { className: "quiet", textContent: reason }) : null);
}

/**
 * The field in which a value is changed or made. `onSave({value, expiry})` gets what `entered()` returns; an expiry is
 * "keep", null for never, or seconds.
 */
export function valueEditor({ record, onSave, onCancel }) {
  const field = el("textarea", { id: "value", spellcheck: false, value: record?.value ?? "", rows: 12 });
  const expires = record?.expires_at;
  const expiry = el(
    "select",
    { id: "expiry" },
    expires ? el("option", { value: "keep", textContent: `unchanged (in ${lasting(expires - serverNow())})` }) : null,
    el("option", { value: "never", textContent: "never" }),
    el("option", { value: "after", textContent: "after…" }),
  );
  const seconds = el("input", { id: "seconds", type: "number", min: 1, step: 1, value: 3600, inputMode: "numeric" });
  const after = el(
    "span",
    { className: "after", hidden: true },
    seconds,
    el("label", { htmlFor: "seconds", textContent: "seconds" }),
  );
  expiry.addEventListener("change", () => {
    after.hidden = expiry.value !== "after";
  });
  const save = el("button", {
    type: "submit",
    className: "primary",
    id: "save",
    textContent: record ? "Save" : "Create",
  });
  const form = el(
    "form",
    { className: "editor", autocomplete: "off" },
    el(
      "div",
      { className: "panel-head" },
      el("h2", {}, el("label", { htmlFor: "value", textContent: record ? "New value" : "Value" })),
    ),
    field,
    el(
      "div",
      { className: "row" },
      save,
      button("Cancel", onCancel, { id: "cancel" }),
      el("span", { className: "after" }, el("label", { htmlFor: "expiry", textContent: "Expires" }), expiry, after),
    ),
  );
  const entered = () => ({
    value: field.value,
    expiry: expiry.value === "after" ? seconds.valueAsNumber || 1 : expiry.value === "keep" ? "keep" : null,
  });
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    onSave(entered());
  });
  field.addEventListener("keydown", (event) => {
    if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) form.requestSubmit();
  });
  return { form, field, entered };
}
