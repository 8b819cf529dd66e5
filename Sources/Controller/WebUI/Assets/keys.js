// The Keys view: the tree with its prefix, grouping and search, and beside it the open key.

import { deleteKeys } from "./bulkdelete.js";
import { crumbs, folderOf } from "./crumbs.js";
import { button, el, link, setAttribute, setData, setText } from "./dom.js";
import { plural } from "./format.js";
import { showKey } from "./key.js";
import { keyList } from "./keylist.js";
import { keyNameForm } from "./keyname.js";
import { cluster, may } from "./live.js";
import { deletePrefix } from "./prefixdelete.js";
import { delimiters, toFolder, toKey, toList } from "./route.js";
import { hasUnsavedChanges } from "./unsaved.js";

const pause = 120;

/** A field for the name of a key that does not exist yet; its value is written where keys are changed. */
function newKey(currentFolder) {
  const onSubmit = (key) => {
    form.hidden = true;
    location.assign(toKey(key));
  };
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

const searchField = (id, placeholder) =>
  el("input", { id, placeholder, ariaLabel: placeholder, type: "search", spellcheck: false, autocapitalize: "off" });

const layouts = [
  ["all", "flat", "Flat list"],
  ["keys", "grouped", "Group by /"],
  ["colon", "colon", "Group by :"],
];

class KeysView {
  /** The arguments of the tree: {view, prefix, match}. */
  listed = null;
  /** The open key, or null. */
  key = null;
  heading = el("h1");
  filter = searchField("filter", "Filter by prefix");
  search = searchField("match", "Search: text, * or ?");
  list = el("section", { className: "panel flush", aria: { "aria-label": "Keys" } });
  pane = el("div", { className: "key-pane" });
  close = link("Close", "", { id: "close-key" });
  result = el("div", { id: "deleted", aria: { role: "status" } });
  ticked = el("span");
  #ended = { list: null, key: null };
  #timers = { list: null, key: null };

  constructor(place, signal) {
    this.signal = signal;
    const made = newKey(() => this.#currentFolder());
    const removePrefix = () => deletePrefix(this.result, this.listed.prefix, signal).then(() => this.tree.refresh());
    this.remove = button("Delete prefix…", removePrefix, { id: "delete-prefix" });
    this.modes = layouts.map(([view, id, text]) => button(text, () => this.#change({ view }, 0), { id }));
    const removeTicked = () => deleteKeys(this.result, [...this.tree.checked], signal, () => this.tree.refresh());
    const untick = () => {
      this.tree.checked.clear();
      this.tree.select(this.tree.selected, true);
    };
    this.selection = el(
      "div",
      { className: "selection", hidden: true },
      this.ticked,
      button("Clear", untick, { className: "small plain" }),
      button("Delete…", removeTicked, { id: "delete-selected", className: "small danger" }),
    );
    const choice = el("div", { className: "choice", aria: { role: "group", "aria-label": "Layout" } }, this.modes);
    const title = el("header", { className: "title" }, this.heading, may("write") && el("div", { className: "row" }, this.remove, made.open));
    const fields = el("div", { className: "row fields" }, this.filter, this.search, choice);
    this.place = el("div", { className: "browser" }, el("div", { className: "tree-pane" }, title, made.form, fields, this.result, this.list), this.pane);
    place.append(this.place);
    for (const field of [this.filter, this.search]) {
      field.addEventListener("input", () => this.#change({ prefix: this.filter.value, match: this.search.value }, pause));
      field.addEventListener("keydown", (event) => {
        const { rows, body } = this.tree;
        if (event.key === "Enter" && rows.length === 1) body.querySelector("a")?.click();
        if (event.key !== "ArrowDown" || !rows.length) return;
        event.preventDefault();
        this.tree.select(rows[0], true);
      });
    }
  }

  /** Shows what an address names. The tree stays as it is if it has the key, or already shows the list. */
  show({ view, name, match }) {
    const { prefix: allowed } = cluster.who;
    const hadKey = this.key !== null;
    this.key = view === "key" ? name : null;
    let listed = this.listed && name.startsWith(this.listed.prefix) ? this.listed : { view: "keys", prefix: allowed, match: "" };
    // A token that is restricted to a prefix cannot list anything outside it.
    if (view !== "key") listed = { view, prefix: name.startsWith(allowed) ? name : allowed, match };
    setData(this.place, "open", this.key !== null);
    this.#showKey();
    if (JSON.stringify(listed) !== JSON.stringify(this.listed)) {
      [this.listed, this.filter.value, this.search.value] = [listed, listed.prefix, listed.match];
      return this.#showList();
    }
    this.#showHeading();
    if (this.key !== null) this.#reveal();
    else if (hadKey) this.tree.select(this.tree.selected, true);
  }

  #restart(part) {
    clearTimeout(this.#timers[part]);
    this.#ended[part]?.abort();
    this.#ended[part] = new AbortController();
    return AbortSignal.any([this.signal, this.#ended[part].signal]);
  }

  #change(change, delay) {
    this.listed = { ...this.listed, ...change };
    const { view, prefix, match } = this.listed;
    this.remove.disabled = true;
    // Navigating would close the key, and add an entry to the history for each character.
    if (this.key === null) history.replaceState(null, "", toList(view, prefix, match));
    clearTimeout(this.#timers.list);
    this.#timers.list = setTimeout(() => this.signal.aborted || this.#showList(false), delay);
  }

  #currentFolder() {
    return folderOf(this.tree.currentDirectory.prefix, delimiters[this.listed.view] ?? "/");
  }

  #base() {
    const delimiter = delimiters[this.listed.view];
    return delimiter ? folderOf(this.listed.prefix, delimiter) : "";
  }

  /** While a key is open, its name is the view's main heading. */
  #showHeading() {
    const [base, delimiter] = [this.#base(), delimiters[this.listed.view]];
    const path = base ? [link("Keys", toFolder("", delimiter)), el("span", { className: "mono" }, crumbs(base, delimiter))] : "Keys";
    const heading = el(this.key === null ? "h1" : "h2", { tabIndex: -1 }, path);
    this.heading.replaceWith(heading);
    this.heading = heading;
  }

  #showList(reveals = true) {
    const { view, prefix, match } = this.listed;
    // It would also delete the keys that the search hides.
    this.remove.disabled = prefix === "" || match !== "";
    this.remove.title = match ? "Clear the search to delete all keys with the prefix" : prefix ? "" : "Enter a prefix first";
    this.close.href = toList(view, prefix, match);
    this.modes.forEach((mode, index) => setAttribute(mode, "aria-pressed", layouts[index][0] === view));
    this.#showHeading();
    const onChange = ({ checked }) => {
      this.selection.hidden = checked.size === 0;
      setText(this.ticked, `${plural(checked.size, "key")} selected`);
    };
    const options = { base: this.#base(), canCheck: may("write"), signal: this.#restart("list"), onChange, onMove: (key) => this.#moveTo(key) };
    const { elements, tree } = keyList({ prefix, match, delimiter: match ? null : delimiters[view] }, options);
    this.tree = tree;
    this.list.replaceChildren(...elements, this.selection);
    if (reveals && this.key !== null) this.#reveal();
  }

  #reveal() {
    if (this.key.startsWith(this.listed.prefix)) this.tree.reveal(this.key);
  }

  /** An open pane follows the arrow keys, unless it has unsaved text. */
  #moveTo(key) {
    clearTimeout(this.#timers.key);
    const isCurrent = () => !this.signal.aborted && this.tree.selected?.entry?.key === key;
    const open = () => this.key !== null && isCurrent() && !hasUnsavedChanges() && location.replace(toKey(key));
    this.#timers.key = setTimeout(open, pause);
  }

  #showKey() {
    const signal = this.#restart("key");
    this.pane.replaceChildren();
    if (this.key === null) return;
    this.pane.append(this.close);
    const { key } = this;
    const onCreated = () => {
      this.tree.counts.repeatAbove(key);
      if (!signal.aborted) this.#reveal();
    };
    showKey(this.pane, { key, signal, onCreated });
    // A narrow window has just hidden the tree, which may have had the focus.
    if (!this.list.checkVisibility()) this.pane.querySelector("h1").focus({ preventScroll: true });
  }
}

/** Returns a function that shows another address of this view, and tells whether it could. */
export function show(place, { signal, ...route }) {
  const grant = () => `${cluster.who.rights} ${cluster.who.prefix}`;
  const [view, granted] = [new KeysView(place, signal), grant()];
  view.show(route);
  return (next) => {
    if (grant() === granted) view.show(next);
    return grant() === granted;
  };
}
