// The field in the header: "/" goes there, Enter opens a key or a folder.

import { keysPage } from "./api.js";
import { byId, el, reconcile } from "./dom.js";
import { visible } from "./format.js";
import { withoutInternalRecords } from "./internals.js";
import { toFolder, toKey } from "./route.js";

const pause = 120;

/** A few keys and folders that start with what is typed. */
export async function suggest(prefix, signal) {
  const page = await keysPage({ prefix, delimiter: "/", limit: 8, partial: true }, signal);
  const body = await withoutInternalRecords(page, prefix, signal);
  return [...body.prefixes, ...body.keys.map((entry) => entry.key)].sort().slice(0, 8);
}

export function startSearch() {
  const field = byId("search");
  const options = byId("search-options");
  let timer = null;
  let current = null;

  document.addEventListener("keydown", (event) => {
    const typing = event.target.closest?.("input, textarea, select, dialog");
    if (event.key !== "/" || typing || event.ctrlKey || event.metaKey || event.altKey) return;
    event.preventDefault();
    field.focus();
    field.select();
  });
  field.addEventListener("input", () => {
    clearTimeout(timer);
    current?.abort();
    current = new AbortController();
    const { signal } = current;
    timer = setTimeout(async () => {
      const found = field.value ? await suggest(field.value, signal).catch(() => []) : [];
      if (!signal.aborted)
        reconcile(
          options,
          found,
          (key) => key,
          (key) => el("option", { value: key, label: visible(key) }),
        );
    }, pause);
  });
  field.addEventListener("keydown", (event) => {
    if (event.key === "Escape") field.blur();
  });
  byId("search-form").addEventListener("submit", (event) => {
    event.preventDefault();
    const text = field.value;
    if (!text) return;
    location.hash = text.endsWith("/") ? toFolder(text) : toKey(text);
    field.value = "";
    field.blur();
  });
}
