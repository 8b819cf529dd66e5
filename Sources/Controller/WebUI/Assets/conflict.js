// Somebody else changed a key while it was edited: both records, and a choice that loses neither by accident.

import { compare } from "./compare.js";
import { button, el } from "./dom.js";
import { describeExpiry } from "./expiry.js";
import { isExpired } from "./keystate.js";
import { bytesOf } from "./kvstore.js";
import { expiryOf } from "./record.js";

function titleOf(base, theirs) {
  if (theirs) return "Not saved: another client changed this key";
  return isExpired(base) ? "Not saved: this key has expired" : "Not saved: another client deleted this key";
}

/**
 * `base` is the record that was edited, and `theirs` the stored one, or null. `mine()` returns the editor's
 * {bytes, expiry}. Returns {place, update}; call `update` when those change.
 */
export function conflict({ base, theirs, mine, onTake, onWrite }) {
  const stored = theirs
    ? { title: `Theirs (version ${theirs.version})`, bytes: bytesOf(theirs), note: describeExpiry(expiryOf(theirs)) }
    : { title: "Theirs (deleted)", bytes: null };
  const panes = el("div");
  const update = () => {
    const { bytes, expiry } = mine();
    panes.replaceChildren(compare(stored, { title: "Yours (not saved)", bytes, note: describeExpiry(expiry) }));
  };
  update();
  const expiry = theirs?.expires_at === base?.expires_at ? "" : "Its expiry has changed. ";
  const overwrite = theirs ? `Overwrite version ${theirs.version}` : "Recreate the key";
  const place = el(
    "div",
    { className: "notice conflict", data: { tone: "warn" } },
    el("p", { className: "notice-title", textContent: titleOf(base, theirs) }),
    theirs && el("p", { textContent: `${expiry}To keep both changes, merge them in the editor before you overwrite.` }),
    panes,
    el(
      "div",
      { className: "row" },
      button("Discard my changes", onTake, { id: "take" }),
      onWrite && button(overwrite, onWrite, { id: "overwrite" }),
    ),
  );
  return { place, update };
}
