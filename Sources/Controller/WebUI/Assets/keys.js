// The view of the key list: its prefix, its grouping and its search.

import { crumbs, folderOf } from "./crumbs.js";
import { button, el, link } from "./dom.js";
import { keyList } from "./keylist.js";
import { keyNameForm } from "./keyname.js";
import { cluster, may } from "./live.js";
import { deletePrefix } from "./prefixdelete.js";
import { delimiters, toFolder, toKey, toList } from "./route.js";

const pause = 120;

/** A field for the name of a key that does not exist yet; its value is written where keys are changed. */
function newKey(currentFolder) {
  const onSubmit = (key) => location.assign(toKey(key));
  const { form, field } = keyNameForm({ id: "new-key", label: "Key name", verb: "Next", onSubmit });
  form.hidden = true;
  const open = button(
    "New key",
    () => {
      form.hidden = !form.hidden;
      field.value = currentFolder();
      field.setCustomValidity("");
      if (!form.hidden) field.focus();
    },
    { id: "new" },
  );
  return { open, form };
}

const searchField = (id, placeholder, value) =>
  el("input", { id, value, placeholder, type: "search", spellcheck: false, autocapitalize: "off" });

const labelled = (text, field) => el("label", { className: "labelled" }, el("span", {}, text), field);

function layoutButtons(current, addressOf) {
  const layouts = [
    ["all", "flat", "Flat list"],
    ["keys", "grouped", "Group by /"],
    ["colon", "colon", "Group by :"],
  ].map(([view, id, text]) =>
    button(text, () => location.assign(addressOf(view)), { id, aria: { "aria-pressed": view === current } }),
  );
  return el("div", { className: "choice", aria: { role: "group", "aria-label": "Layout" } }, layouts);
}

export function show(place, { view, name, match, signal }) {
  const delimiter = delimiters[view];
  // A token that is restricted to a prefix cannot list anything outside it.
  let prefix = name.startsWith(cluster.who.prefix) ? name : cluster.who.prefix;
  const filter = searchField("filter", "All keys", prefix);
  const search = searchField("match", "Text, or a pattern with * and ?", match);
  const modes = layoutButtons(view, (other) => toList(other, prefix, match));
  const made = newKey(() => folderOf(prefix, delimiter ?? "/"));
  const heading = el("h1", { tabIndex: -1 });
  const result = el("div", { id: "deleted", className: "answer", aria: { role: "status" } });
  const remove = button("Delete prefix…", () => deletePrefix(result, prefix, signal).then(render), {
    id: "delete-prefix",
  });
  const controls = el("div", { className: "filters" }, modes, may("write") && [remove, made.open]);
  const fields = el("div", { className: "row" }, labelled("Prefix", filter), labelled("Search", search));
  const list = el("section", { className: "panel flush", aria: { "aria-label": "Keys" } });
  place.append(el("header", { className: "title" }, heading, controls), made.form, fields, result, list);

  let current = null;
  function render() {
    if (signal.aborted) return;
    // It would also delete the keys that the search hides.
    remove.disabled = prefix === "" || match !== "";
    remove.title = match && "Clear the search to delete all keys with the prefix";
    const resumes = current === null;
    current?.abort();
    current = new AbortController();
    const base = delimiter ? folderOf(prefix, delimiter) : "";
    const path = [link("Keys", toFolder("", delimiter)), el("span", { className: "mono" }, crumbs(base, delimiter))];
    heading.replaceChildren(...(base ? path : ["Keys"]));
    const query = { prefix, match, delimiter: match ? null : delimiter };
    list.replaceChildren(...keyList(query, { base, resumes, signal: AbortSignal.any([signal, current.signal]) }));
  }

  let timer = null;
  for (const field of [filter, search]) {
    field.addEventListener("input", () => {
      clearTimeout(timer);
      [prefix, match] = [filter.value, search.value];
      remove.disabled = true;
      // Navigating would rebuild the view and take the focus from the field.
      history.replaceState(history.state, "", toList(view, prefix, match));
      timer = setTimeout(render, pause);
    });
    field.addEventListener("keydown", (event) => {
      const found = list.querySelectorAll("tbody a");
      if (event.key === "Enter" && found.length === 1) found[0].click();
    });
  }
  render();
}
