// Changing the key that is shown. Every change names the version that was seen, so nothing is overwritten unseen.

import { conflict } from "./conflict.js";
import { askToCopy } from "./copy.js";
import { folderOf } from "./crumbs.js";
import { confirmDelete } from "./dialog.js";
import { button } from "./dom.js";
import { valueEditor } from "./editor.js";
import { visible } from "./format.js";
import { hasEnvelope } from "./internals.js";
import { bytesOf } from "./kvstore.js";
import { showNotice, showProblem } from "./notice.js";
import { read, remove, setExpiry, write } from "./record.js";
import { toFolder } from "./route.js";
import { sameBytes } from "./text.js";
import { holds, resultOf, undoButton } from "./undo.js";
import { confirmDiscard, hasUnsavedChanges, trackChanges } from "./unsaved.js";

/** Sends a change of `base`. If only the expiry differs, the value is not uploaded. */
function send({ key, where }, base, change) {
  const { bytes, expiry } = change;
  const hasNewExpiry = expiry ? expiry.ttl : base?.expires_at;
  if (base && hasNewExpiry && sameBytes(bytes, bytesOf(base))) return setExpiry(key, base.version, expiry?.ttl);
  return write(key, { ...change, version: base?.version, leader: where?.leader });
}

/**
 * An editor for the record that is shown, which resolves conflicts in `answer`. `onSaved(before, change, response)`
 * follows a write, and `onTake()` the choice of the other client's record.
 */
function openEditor({ shown, news, answer }, { onCancel, onSaved, onTake }) {
  /** The record that the edit is based on. `shown.record` can be reloaded while the editor is open. */
  let base = shown.record;
  let comparison = null;
  const editor = valueEditor({ record: base, onCancel, onSave: save });
  for (const type of ["input", "change"])
    editor.form.addEventListener(type, () => comparison?.place.isConnected && comparison.update());

  async function save(change, isRepeat = false) {
    answer.replaceChildren();
    try {
      await onSaved(base, change, await send(shown, base, change));
    } catch (error) {
      if (error.code === "condition_failed") await showConflict(isRepeat ? null : change);
      else showProblem(answer, error).scrollIntoView({ block: "nearest" });
    }
  }

  /** Shows both records; whichever is chosen, the other one was seen. If only the version is new, saves `change`. */
  async function showConflict(change) {
    try {
      const theirs = await read(shown.key, shown.where, shown.signal);
      news.replaceChildren();
      shown.told = theirs?.version ?? null;
      if (change && theirs && base && holds(theirs, bytesOf(base), base.expires_at)) {
        base = theirs;
        return await save(change, true);
      }
      if (theirs) editor.expiry.rebase(theirs);
      const onWrite = () => {
        base = theirs;
        return editor.submit();
      };
      const isRedis = theirs && hasEnvelope(shown.key, bytesOf(theirs));
      comparison = conflict({ base, theirs, mine: editor.entered, onTake, onWrite: isRedis ? null : onWrite });
      answer.replaceChildren(comparison.place);
      answer.scrollIntoView({ block: "nearest" });
    } catch (error) {
      showProblem(answer, error);
    }
  }

  return { ...editor, compareNow: () => showConflict(null) };
}

/** Deletes the record that is shown, after a confirmation, and passes it to `onDeleted`. */
async function erase({ shown, answer, reload }, onDeleted) {
  const { key, record } = shown;
  if (!(await confirmDelete(visible(key), record))) return;
  answer.replaceChildren();
  try {
    await remove(key, record.version);
    await reload();
    onDeleted(record);
  } catch (error) {
    if (error.code !== "condition_failed") return showProblem(answer, error);
    showNotice(answer, {
      tone: "warn",
      title: "Not deleted: another client changed this key",
      detail: "Review the new value, then try again.",
      actions: [button("Show new version", reload)],
    });
  }
}

/**
 * `shown` is what the view knows of the key; `place` holds its value, `news` what others did, `answer` why a change
 * failed, and `done` the last change. `onDone()` draws the value anew, `reload()` reads it again, `onWritten(body,
 * isNew)` hears what a write answered.
 */
export function changes(view) {
  const { shown, place, answer, done, onDone, reload, onWritten } = view;
  const { key, signal } = shown;
  let editor = null;
  trackChanges(() => shown.editing && editor.isChanged(), signal);

  function edit(takesFocus = true) {
    shown.editing = true;
    // A copy would have the stored value, not the edited one.
    if (done.querySelector("form")) done.replaceChildren();
    editor = openEditor(view, { onCancel: cancel, onSaved: saved, onTake: close });
    place.replaceChildren(editor.form);
    if (takesFocus) editor.focus();
    return editor;
  }

  function end() {
    shown.editing = false;
    answer.replaceChildren();
  }

  async function close() {
    end();
    await reload();
  }

  const mayDiscard = () => !editor?.isSaving() && (!hasUnsavedChanges() || confirmDiscard());

  async function cancel() {
    if (!(await mayDiscard())) return;
    end();
    if (!shown.record) return location.assign(toFolder(folderOf(key)));
    onDone();
    place.querySelector("#edit, #upload")?.focus();
    // Another client may have changed the key during the edit.
    await reload();
  }

  function offerUndo(title, before, after) {
    const undo = undoButton(done, { key, before, after, signal }, { confirm: mayDiscard, onUndone: close });
    showNotice(done, { tone: "ok", title, actions: [undo] }).focus();
  }

  async function saved(before, change, { body, milliseconds }) {
    end();
    shown.written = body.acks ? { ...body, milliseconds } : null;
    const [after] = await Promise.all([resultOf(key, change, body, signal), reload()]);
    onWritten(body, !before);
    offerUndo(before ? "Saved" : "Created", before, after);
  }

  return {
    edit,
    erase: () => erase(view, (record) => offerUndo("Deleted", record, null)),
    copy: (isRename) => askToCopy(done, shown, isRename),
    compareNow: () => editor.compareNow(),
    isSaving: () => shown.editing && editor.isSaving(),
  };
}
