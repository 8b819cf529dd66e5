// Copies or renames a key. The two keys can be in different partitions, so a rename is a write and then a delete.

import { refusal } from "./api.js";
import { button, el, link } from "./dom.js";
import { visible } from "./format.js";
import { keyNameForm } from "./keyname.js";
import { bytesOf } from "./kvstore.js";
import { showNotice, showProblem } from "./notice.js";
import { expiryOf, read, rejectRedisStructure, remove, write } from "./record.js";
import { toKey } from "./route.js";
import { holds } from "./undo.js";

/** Creates `target` from the record that is shown, and returns the source's version. */
async function create(target, { key, record, where, signal }) {
  const bytes = bytesOf(record);
  rejectRedisStructure(key, bytes);
  const current = await read(key, where, signal);
  if (!current || !holds(current, bytes, record.expires_at))
    throw refusal("Another client changed this key", "Review its new value, then try again.");
  try {
    await write(target, { bytes, expiry: expiryOf(record), version: null });
  } catch (error) {
    if (error.code !== "condition_failed") throw error;
    throw refusal(`${visible(target)} already exists`, "Choose another name, or delete that key first.");
  }
  return current.version;
}

/** Shows the form in `place`. */
export function askToCopy(place, shown, isRename) {
  const result = el("div", { aria: { role: "status" } });
  const opener = document.activeElement;

  async function run(target) {
    result.replaceChildren();
    let version;
    try {
      version = await create(target, shown);
    } catch (error) {
      return showProblem(result, error);
    }
    const copied = { title: `Copied to ${visible(target)}`, actions: [link("Open key", toKey(target))] };
    if (!isRename) return showNotice(place, { ...copied, tone: "ok" }).focus();
    try {
      await remove(shown.key, version);
      if (!shown.signal.aborted) location.replace(toKey(target));
    } catch (error) {
      const cause = error.code === "condition_failed" ? "another client changed it" : error.detail;
      const detail = `This key ${error.outcome === "unknown" ? "may still exist" : "was not deleted"}: ${cause}`;
      showNotice(place, { ...copied, tone: "warn", detail }).focus();
    }
  }

  const cancel = button("Cancel", () => {
    place.replaceChildren();
    opener.focus();
  });
  const verb = isRename ? "Rename" : "Copy";
  const { form, field } = keyNameForm({ id: "target", label: `${verb} to`, verb, onSubmit: run, more: [cancel] });
  form.addEventListener("keydown", (event) => event.key === "Escape" && cancel.click());
  field.value = shown.key;
  place.replaceChildren(form, result);
  field.focus();
}
