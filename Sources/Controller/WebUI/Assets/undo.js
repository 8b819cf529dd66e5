// Reverses a write or a delete, unless the key has changed since.

import { refusal } from "./api.js";
import { button } from "./dom.js";
import { bytesOf } from "./kvstore.js";
import { showNotice, showProblem } from "./notice.js";
import { expiryOf, read, rejectRedisStructure, remove, serverNow, write } from "./record.js";
import { sameBytes } from "./text.js";

/** Whether `record` has this value and expiry. Versions are not compared, because a failover can change them. */
export const holds = (record, bytes, expiresAt) => record.expires_at === expiresAt && sameBytes(bytesOf(record), bytes);

/** What a write has stored: {bytes, version, expiresAt}. `body` is its response. */
export async function resultOf(key, { bytes, expiry }, body, signal) {
  let expiresAt = body.expires_at ?? expiry?.at;
  if (expiry?.ttl && !expiresAt) {
    // With only an estimate, Undo still recognizes the write by its version.
    const stored = await read(key, null, signal).catch(() => null);
    expiresAt = stored?.version === body.version ? stored.expires_at : serverNow() + expiry.ttl * 1000;
  }
  return { bytes, version: body.version, expiresAt };
}

function isUnchanged(current, after) {
  if (!current) return !after || after.expiresAt <= serverNow();
  return Boolean(after) && (current.version === after.version || holds(current, after.bytes, after.expiresAt));
}

export async function reverse({ key, before, after, signal }) {
  const changed = refusal("Not undone: the key has changed since", "Undo never overwrites a later change.");
  const current = await read(key, null, signal);
  if (!isUnchanged(current, after)) throw changed;
  rejectRedisStructure(key, current && bytesOf(current));
  try {
    if (before) await write(key, { bytes: bytesOf(before), expiry: expiryOf(before), version: current?.version });
    else if (current) await remove(key, current.version);
  } catch (error) {
    throw error.code === "condition_failed" ? changed : error;
  }
}

/**
 * A button that shows its result in `place`. `change` is {key, before, after, signal}, where `before` is a record,
 * `after` comes from `resultOf`, and null stands for an absent key. `confirm()` can cancel.
 */
export function undoButton(place, change, { confirm = () => true, onUndone = () => {} } = {}) {
  const undo = button("Undo", run, { id: "undo" });
  async function run() {
    if (!(await confirm())) return;
    let box;
    try {
      await reverse(change);
      await onUndone();
      box = showNotice(place, { tone: "ok", title: "Undone" });
    } catch (error) {
      box = showProblem(place, error);
      // Only this page has the old value, so a failed attempt must not discard it.
      box.append(undo);
    }
    box.focus();
  }
  return undo;
}
