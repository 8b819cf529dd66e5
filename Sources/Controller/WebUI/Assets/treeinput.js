// The mouse and the keyboard in the key tree.

import { toFolder, toKey } from "./route.js";
import { hasUnsavedChanges } from "./unsaved.js";

/** @typedef {import("./tree.js").Tree} Tree @typedef {import("./tree.js").Row} Row */

/** @param {Tree} tree @param {number} from @param {number} to @param {boolean} isChecked */
function check(tree, from, to, isChecked) {
  for (const { kind, entry } of tree.canCheck ? tree.rows.slice(Math.min(from, to), Math.max(from, to) + 1) : []) {
    if (kind === "key") tree.checked[isChecked ? "add" : "delete"](entry.key);
  }
}

/** Opens a key, opens or closes a directory, or loads the entries of a gap. @param {Row} row */
function activate({ kind, directory, entry }) {
  if (kind === "key") location.assign(toKey(entry.key));
  else if (kind === "more") directory.loadMore();
  else if (kind === "earlier") directory.reload("");
  else if (kind === "prefix") directory[directory.children.has(entry.key) ? "close" : "open"](entry.key);
}

/** @param {Tree} tree @param {Row} row */
const enter = (tree, row) => location.assign(toFolder(row.entry.key, tree.query.delimiter));

/** @param {Tree} tree @param {MouseEvent} event */
function click(tree, event) {
  const { target, shiftKey, ctrlKey, metaKey } = event;
  // The browser opens the link in another tab.
  if (target.closest("a") && (ctrlKey || metaKey)) return;
  const index = [...tree.body.children].indexOf(target.closest("tr"));
  const row = tree.rows[index];
  if (!row) return;
  if (target.closest("a")) event.preventDefault();
  if (target.closest(".enter")) return enter(tree, row);
  const from = shiftKey && tree.selectedIndex >= 0 ? tree.selectedIndex : index;
  if (target.closest("input") || shiftKey) check(tree, from, index, !tree.checked.has(row.entry?.key));
  else {
    activate(row);
    // The user may keep editing. If the key opens instead, that selects it.
    if (row.kind === "key" && hasUnsavedChanges()) return;
  }
  tree.select(row, true);
}

/** Handles a key, and returns the index of the row to select, or undefined if the key has no meaning here.
 * @param {Tree} tree @param {KeyboardEvent} event @param {number} index */
function press(tree, { key, shiftKey }, index) {
  const row = tree.rows[index];
  const isOpen = row.kind === "prefix" && row.directory.children.has(row.entry.key);
  const step = { ArrowDown: 1, ArrowUp: -1, PageDown: 10, PageUp: -10, End: Infinity, Home: -Infinity }[key];
  if (step) {
    const next = Math.max(0, Math.min(tree.rows.length - 1, index + step));
    if (shiftKey) check(tree, index, next, true);
    return next;
  }
  if (key === "ArrowRight" && isOpen) return tree.rows[index + 1]?.depth > row.depth ? index + 1 : index;
  if (key === "ArrowLeft" && !isOpen) {
    return row.depth ? tree.rows.findLastIndex((other, at) => at < index && other.depth < row.depth) : index;
  }
  if (key === "ArrowRight" || key === "ArrowLeft") {
    if (row.kind === "prefix") activate(row);
  } else if (key === "Enter" && row.kind === "prefix") enter(tree, row);
  else if (key === " " && row.kind === "key") check(tree, index, index, !tree.checked.has(row.entry.key));
  else if (key === "Enter" || key === " ") activate(row);
  else if (key === "Escape") tree.checked.clear();
  else return undefined;
  return index;
}

/** `onMove` gets each key that the keyboard moves to. @param {Tree} tree @param {(key: string) => void} onMove */
export function handleInput(tree, onMove) {
  tree.body.addEventListener("click", (event) => click(tree, event));
  tree.body.addEventListener("keydown", (event) => {
    if (event.altKey || event.ctrlKey || event.metaKey) return;
    const index = [...tree.body.children].indexOf(event.target.closest("tr"));
    const { rows } = tree;
    const next = press(tree, event, index);
    if (next === undefined) return;
    event.preventDefault();
    tree.select(rows[next], true);
    if (next !== index && rows[next].kind === "key" && !event.shiftKey) onMove(rows[next].entry.key);
  });
}
