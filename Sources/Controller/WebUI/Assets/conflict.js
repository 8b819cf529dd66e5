// Somebody else changed a key while its value was edited: both texts, and a choice that loses neither by accident.

import { compare } from "./compare.js";
import { button, el } from "./dom.js";

/**
 * `theirs` is the stored record, or null when the key was deleted; `mine()` returns the text in the editor.
 * Returns {place, update}; call `update` when that text changes.
 */
export function conflict({ theirs, mine, onTake, onWrite }) {
  const binary = `(${theirs?.redis?.summary ?? "binary value"})`;
  const stored = theirs
    ? { title: `Theirs (version ${theirs.version})`, text: theirs.encoding ? binary : theirs.value }
    : { title: "Theirs (deleted)", text: null };
  const panes = el("div");
  const update = () => panes.replaceChildren(compare(stored, { title: "Yours (not saved)", text: mine() }));
  update();
  const title = `Not saved: another client ${theirs ? "changed" : "deleted"} this key`;
  const place = el(
    "div",
    { className: "notice conflict", data: { tone: "warn" } },
    el("p", { className: "notice-title", textContent: title }),
    theirs && el("p", { textContent: "To keep both changes, merge them in the editor before you overwrite." }),
    panes,
    el(
      "div",
      { className: "row" },
      button("Discard my changes", onTake, { id: "take" }),
      button(theirs ? `Overwrite version ${theirs.version}` : "Recreate the key", onWrite, { id: "overwrite" }),
    ),
  );
  return { place, update };
}
