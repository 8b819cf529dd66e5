// Asks for confirmation before text in the editor is discarded.

import { question } from "./dialog.js";
import { el } from "./dom.js";

const checks = new Set();

/** Registers `isChanged()` until `signal` aborts. */
export function trackChanges(isChanged, signal) {
  checks.add(isChanged);
  signal.addEventListener("abort", () => checks.delete(isChanged));
  window.addEventListener("beforeunload", (event) => isChanged() && event.preventDefault(), { signal });
}

export const hasUnsavedChanges = () => [...checks].some((isChanged) => isChanged());

export const confirmDiscard = () =>
  question({
    title: "Discard your changes?",
    content: [el("p", { textContent: "The value in the editor has not been saved." })],
    action: "Discard",
    keep: "Keep editing",
  });
