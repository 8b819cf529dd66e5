// Changing the key that is shown. Every change names the version that was seen, so nothing is overwritten unseen.

import { conflict } from "./conflict.js";
import { folderOf } from "./crumbs.js";
import { confirmDelete } from "./dialog.js";
import { button } from "./dom.js";
import { visible } from "./format.js";
import { showNotice, showProblem } from "./notice.js";
import { read, remove, write } from "./record.js";
import { toFolder } from "./route.js";
import { confirmDiscard, hasUnsavedChanges, trackChanges } from "./unsaved.js";
import { valueEditor } from "./value.js";

/**
 * `shown` is what the view knows of the key; `place` holds its value, `news` what others did, `answer` what became of
 * a change. `onDone()` draws the value anew, `reload()` reads it again, `onWritten(body)` hears what a write answered.
 */
export function changes({ shown, place, news, answer, onDone, reload, onWritten }) {
  let editor = null;
  /** The record that the edit is based on. `shown.record` can be reloaded while the editor is open. */
  let base = null;
  let comparison = null;
  trackChanges(() => shown.editing && editor.field.value !== (base?.value ?? ""), shown.signal);

  function edit() {
    shown.editing = true;
    base = shown.record;
    editor = valueEditor({ record: base, onCancel: cancel, onSave: save });
    editor.field.addEventListener("input", () => comparison?.place.isConnected && comparison.update());
    place.replaceChildren(editor.form);
    editor.field.focus({ preventScroll: true });
  }

  function end() {
    shown.editing = false;
    answer.replaceChildren();
  }

  async function cancel() {
    if (hasUnsavedChanges() && !(await confirmDiscard())) return;
    end();
    if (shown.record) onDone();
    else location.hash = toFolder(folderOf(shown.key));
  }

  async function save(change) {
    answer.replaceChildren();
    const { key, where } = shown;
    try {
      const { body, milliseconds } = await write(key, {
        ...change,
        version: base?.version ?? null,
        expiry: change.expiry === "keep" && !base?.expires_at ? null : change.expiry,
        expiresAt: base?.expires_at,
        leader: where?.leader,
      });
      end();
      shown.written = { ...body, milliseconds };
      await reload();
      onWritten(body);
    } catch (error) {
      if (error.code === "condition_failed") await showConflict();
      else showProblem(answer, error);
    }
  }

  /** Shows both texts; whichever is chosen, the other one was seen. */
  async function showConflict() {
    try {
      const theirs = await read(shown.key, shown.where, shown.signal);
      news.replaceChildren();
      shown.told = theirs?.version ?? null;
      comparison = conflict({
        theirs,
        mine: () => editor.field.value,
        onTake: () => {
          end();
          return reload();
        },
        onWrite: () => {
          base = theirs;
          return save(editor.entered());
        },
      });
      answer.replaceChildren(comparison.place);
      answer.scrollIntoView({ block: "nearest" });
    } catch (error) {
      showProblem(answer, error);
    }
  }

  async function erase() {
    const { key, record } = shown;
    if (!(await confirmDelete(visible(key), record))) return;
    answer.replaceChildren();
    try {
      await remove(key, record.version);
      await reload();
    } catch (error) {
      if (error.code !== "condition_failed") return showProblem(answer, error);
      const again = button("Show new version", reload);
      showNotice(answer, {
        tone: "warn",
        title: "Not deleted: another client changed this key",
        detail: "Review the new value, then try again.",
        actions: [again],
      });
    }
  }

  return { edit, erase, compareNow: showConflict };
}
