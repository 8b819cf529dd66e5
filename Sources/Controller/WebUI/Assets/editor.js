// The form in which a value and its expiry are changed.

import { button, el, setText } from "./dom.js";
import { expiryField } from "./expiry.js";
import { bytes as size, visible } from "./format.js";
import { bytesOf } from "./kvstore.js";
import { showNotice } from "./notice.js";
import { prettyJson, sameBytes, textOf } from "./text.js";
import { confirmDiscard } from "./unsaved.js";

const longestText = 1_000_000;

/** The highest limit that a cluster can have. */
const largestFile = 64 * 1024 * 1024;

/** Why a text field cannot hold these bytes unchanged, or an empty text. */
export function whyNotEditable(bytes) {
  if (bytes.length > longestText) return "is too large to edit as text";
  const text = textOf(bytes);
  if (text === null || text.includes("\0")) return "is binary";
  return text.includes("\r") ? "has CRLF line endings, which the editor would change" : "";
}

/** A button that asks for a file, and passes it to `onFile`. */
export function filePicker(onFile) {
  const input = el("input", { id: "file", type: "file", hidden: true });
  input.addEventListener("change", () => {
    const [file] = input.files;
    input.value = "";
    if (file) onFile(file);
  });
  return [button("Upload…", () => input.click(), { id: "upload" }), input];
}

/** The value being edited: text in a field, or else bytes that are saved as they are. */
function valueField(original) {
  const field = el("textarea", { id: "value", spellcheck: false, rows: 12 });
  const note = el("p", { id: "content", className: "quiet" });
  const bytes = () => (field.hidden ? fixed : new TextEncoder().encode(field.value));
  let fixed;

  function load(content, name) {
    const reason = whyNotEditable(content);
    fixed = content;
    field.hidden = Boolean(reason);
    field.value = reason ? "" : textOf(content);
    setText(note, reason && `${name} (${size(content.length)}) ${reason}. It is saved byte for byte.`);
    note.hidden = !reason;
  }

  load(original, "The value");
  return { field, note, bytes, load, isTyped: () => !sameBytes(bytes(), fixed) };
}

/** Shows why the field's text is not JSON. Returns whether it is. */
function checkJson(field, place, actions) {
  try {
    JSON.parse(field.value);
    return true;
  } catch (error) {
    const notice = { tone: "warn", title: "Invalid JSON", detail: error.message, actions };
    showNotice(place, notice).scrollIntoView({ block: "nearest" });
    field.focus({ preventScroll: true });
    return false;
  }
}

/** The buttons that format the value or replace it with a file. Their errors go into `warning`. */
function valueTools({ field, load, isTyped }, warning) {
  const formatButton = button("Format JSON", format, { id: "format", hidden: field.hidden });
  const changed = () => field.form.dispatchEvent(new Event("input"));
  let latestFile = null;
  let reading = null;

  function format() {
    if (!checkJson(field, warning)) return;
    field.value = prettyJson(field.value) ?? field.value;
    changed();
  }

  /** Resolves to whether the file has replaced the value. Of two files that are read at once, the later choice wins. */
  async function read(file) {
    latestFile = file;
    try {
      if (file.size > largestFile) throw new Error(`A value can have at most ${size(largestFile)}.`);
      const content = new Uint8Array(await file.arrayBuffer());
      if (file !== latestFile) return false;
      load(content, visible(file.name));
      formatButton.hidden = field.hidden;
      changed();
      return true;
    } catch (error) {
      showNotice(warning, { tone: "bad", title: `Cannot upload ${visible(file.name)}`, detail: error.message });
      return false;
    }
  }

  async function upload(file) {
    if (isTyped() && !(await confirmDiscard())) return;
    reading = read(file);
    await reading;
    if (file === latestFile) reading = null;
  }

  return { buttons: [formatButton, ...filePicker(upload)], upload, reading: () => reading };
}

/** `onSave({bytes, expiry})` is called with valid input, and not again until it has finished. */
export function valueEditor({ record, onSave, onCancel }) {
  const original = record ? bytesOf(record) : new Uint8Array();
  const value = valueField(original);
  const { field, note, bytes } = value;
  const wasJson = prettyJson(field.value) !== null;
  const expiry = expiryField(record);
  const warning = el("div", { id: "editor-warning", aria: { role: "alert" } });
  const save = el("button", { type: "submit", className: "primary", id: "save" }, record ? "Save" : "Create");
  const title = el("h2", {}, el("label", { htmlFor: "value" }, record ? "New value" : "Value"));
  const { buttons, upload, reading } = valueTools(value, warning);
  const controls = el(
    "fieldset",
    {},
    el("div", { className: "panel-head" }, title, buttons),
    field,
    note,
    warning,
    el("div", { className: "row" }, save, button("Cancel", onCancel, { id: "cancel" }), expiry.place),
  );
  const form = el("form", { className: "editor", autocomplete: "off", noValidate: true }, controls);
  const entered = () => ({ bytes: bytes(), expiry: expiry.entered() });
  let acceptedText = null;

  function saveAnyway() {
    acceptedText = field.value;
    return submit();
  }

  async function submit() {
    // Until a file has been read, the editor holds the old value, which must not be saved in its place.
    if (reading() && !((await reading()) && form.isConnected)) return;
    if (controls.disabled || !expiry.reportValidity()) return;
    const isJson = wasJson || (!record && /^\s*(?:\{\s*"|\[\s*[{"])/.test(field.value));
    const anyway = button("Save anyway", saveAnyway, { id: "save-anyway" });
    if (isJson && !field.hidden && field.value !== acceptedText && !checkJson(field, warning, [anyway])) return;
    const focused = document.activeElement;
    warning.replaceChildren();
    // Text that was typed during a slow save would be lost too.
    controls.disabled = true;
    try {
      await onSave(entered());
    } finally {
      controls.disabled = false;
      if (document.activeElement === document.body) focused.focus({ preventScroll: true });
    }
  }

  form.addEventListener("input", () => warning.replaceChildren());
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    submit();
  });
  field.addEventListener("keydown", (event) => {
    if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) submit();
  });
  return {
    form,
    expiry,
    entered,
    submit,
    upload,
    focus: () => (field.hidden ? expiry.focus() : field.focus({ preventScroll: true })),
    isSaving: () => controls.disabled,
    isChanged: () => expiry.isChanged() || !sameBytes(bytes(), original),
  };
}
