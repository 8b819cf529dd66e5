// Deletes the ticked keys, and undoes that. Each key is deleted only if it is unchanged since the question.

import { refusal } from "./api.js";
import { question } from "./dialog.js";
import { button, el } from "./dom.js";
import { bytes, list, plural, visible } from "./format.js";
import { bytesOf } from "./kvstore.js";
import { showNotice, showProblem } from "./notice.js";
import { read, rejectRedisStructure, remove } from "./record.js";
import { reverse } from "./undo.js";

/** @typedef {{key: string, version: string, value: string}} StoredRecord */

/** The page keeps the values for Undo. */
const [mostKeys, mostBytes] = [1_000, 64 << 20];

/** @param {string[]} keys @param {AbortSignal} signal @returns {Promise<StoredRecord[]>} */
async function readAll(keys, signal) {
  const tooMany = refusal("The selection is too large", `Select up to ${plural(mostKeys, "key")} with ${bytes(mostBytes)}, or use Delete prefix.`);
  if (keys.length > mostKeys) throw tooMany;
  const records = [];
  let size = 0;
  for (const key of keys) {
    const record = await read(key, null, signal);
    if (!record) continue;
    const content = bytesOf(record);
    rejectRedisStructure(key, content);
    if ((size += content.length) > mostBytes) throw tooMany;
    records.push(record);
  }
  return records;
}

/**
 * Applies `action` to one record at a time. It skips those that it rejects for a reason of their own, and stops at any
 * other error. `rest` starts with the record that failed.
 * @param {StoredRecord[]} records @param {(record: StoredRecord) => Promise<void>} action
 */
async function applyToEach(records, action) {
  const [done, skipped] = [[], []];
  for (const [index, record] of records.entries()) {
    try {
      await action(record);
      done.push(record);
    } catch (error) {
      // The console's own refusals have no code.
      const isOwn = error.code === "condition_failed" || (error.code === "" && error.outcome === "not_applied");
      if (!isOwn) return { done, skipped, rest: records.slice(index), error };
      skipped.push(record);
    }
  }
  return { done, skipped, rest: [] };
}

/** @param {HTMLElement} place @param {string} verb @param {Awaited<ReturnType<typeof applyToEach>>} result @param {HTMLElement | false} undo */
function report(place, verb, { done, skipped, rest, error }, undo) {
  const detail = [
    skipped.length && `Skipped ${list(skipped.map(({ key }) => visible(key)))}, which changed or expired.`,
    error && `Stopped at ${visible(rest[0].key)}${error.outcome === "unknown" ? ", whose outcome is unknown" : ""}: ${error.detail ?? error}`,
  ].filter(Boolean).join(" ");
  const title = `${verb} ${plural(done.length, "key")}`;
  showNotice(place, { tone: detail ? "warn" : "ok", title, detail, actions: undo ? [undo] : [] }).focus({ preventScroll: true });
}

/** Reports in `place`, and calls `onChanged` after it has deleted or restored keys.
 * @param {HTMLElement} place @param {string[]} keys @param {AbortSignal} signal @param {() => void} onChanged */
export async function deleteKeys(place, keys, signal, onChanged) {
  const undoButton = (records) =>
    records.length > 0 &&
    button("Undo", async () => {
      const result = await applyToEach(records, (before) => reverse({ key: before.key, before, after: null, signal }));
      // Only this page has the old values, so a failed attempt must not discard them.
      report(place, "Restored", result, undoButton(result.rest));
      onChanged();
    }, { id: "undo-selected", className: "small" });
  try {
    const records = await readAll(keys, signal);
    if (!records.length) return showNotice(place, { tone: "idle", title: "These keys no longer exist" });
    const names = el("pre", { className: "value command", tabIndex: 0 }, records.map(({ key }) => visible(key)).join("\n"));
    const note = el("p", { className: "quiet" }, "You can undo this until your next delete, or until you leave the Keys view.");
    if (!(await question({ title: `Delete ${plural(records.length, "key")}?`, action: "Delete", content: [names, note] }))) return;
    showNotice(place, { tone: "idle", title: "Deleting…" });
    const result = await applyToEach(records, ({ key, version }) => remove(key, version));
    const uncertain = result.error?.outcome === "unknown" ? [result.rest[0]] : [];
    report(place, "Deleted", result, undoButton([...result.done, ...uncertain]));
    onChanged();
  } catch (error) {
    if (!signal.aborted) showProblem(place, error);
  }
}
