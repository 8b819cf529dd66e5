// The key tree: its rows, its selection, and the background work for the rows that are visible.

import { Counts } from "./counts.js";
import { Directory } from "./directory.js";
import { el, reconcile, setAttribute } from "./dom.js";
import { createRow, tableHead, updateRow } from "./keyrows.js";
import { inKeyOrder, nextPage } from "./listing.js";

/**
 * @typedef {import("./directory.js").Entry} Entry
 * @typedef {{id: string, kind: string, depth: number, directory: Directory, index: number, entry?: Entry, name?: string}} Row
 */

export class Tree {
  /** @type {Row[]} */
  rows = [];
  /** Only the user moves the selection. If its key is deleted, the row remains. @type {{directory: Directory, entry?: Entry} | null} */
  selected = null;
  /** The keys that are ticked. @type {Set<string>} */
  checked = new Set();
  /** Prefixes to count besides those of the visible directories. @type {string[]} */
  totals = [];
  /** Why the followed page is out of date. @type {Error | null} */
  followError = null;
  body = el("tbody");
  #following = { name: "", directory: null, ended: new AbortController() };
  #revealing = null;
  #isPreviewing = false;

  /**
   * @param {import("./directory.js").Query} query
   * @param {{base: string, canCheck: boolean, signal: AbortSignal, onChange: () => void}} options Names omit `base`.
   */
  constructor(query, { base, canCheck, signal, onChange }) {
    Object.assign(this, { query, base, canCheck, signal, onChange });
    this.root = new Directory(query.prefix, query, signal, () => this.render());
    this.counts = new Counts(signal, () => this.render());
    const aria = { role: "treegrid", "aria-label": "Keys" };
    this.table = el("table", { className: "keys", hidden: true, aria }, tableHead(), this.body);
    this.place = el("div", { className: "tree", tabIndex: -1 }, this.table);
    const moved = () => {
      this.#serveVisibleRows();
      onChange();
    };
    this.place.addEventListener("scroll", moved);
    const sizes = new ResizeObserver(() => requestAnimationFrame(moved));
    sizes.observe(this.place);
    signal.addEventListener("abort", () => sizes.disconnect());
  }

  /** The open directories, from the root. @param {Directory} directory @returns {Directory[]} */
  directories(directory = this.root) {
    return [directory, ...[...directory.children.values()].flatMap((child) => this.directories(child))];
  }

  get selectedIndex() {
    const { directory, entry, kind } = this.selected ?? {};
    return this.rows.findIndex((row) => row.directory === directory && (entry ? row.entry?.key === entry.key : row.kind === kind));
  }

  /** The selected directory if it is open, and otherwise the one that has the selection. */
  get currentDirectory() {
    const row = this.rows[this.selectedIndex];
    return (row?.kind === "prefix" && row.directory.children.get(row.entry.key)) || (row?.directory ?? this.root);
  }

  /** @param {{directory: Directory, entry?: Entry} | null} row @param {boolean} takesFocus */
  select(row, takesFocus) {
    [this.selected, this.#revealing] = [row, null];
    this.render();
    const element = this.body.children[this.selectedIndex];
    if (takesFocus) element?.focus({ preventScroll: true });
    element?.scrollIntoView({ block: "nearest" });
  }

  /** Opens the directories above a key, and selects it. @param {string} key */
  async reveal(key) {
    const { delimiter } = this.query;
    const turn = (this.#revealing = {});
    for (let directory = this.root; ; ) {
      const end = delimiter ? key.indexOf(delimiter, directory.prefix.length) : -1;
      const entry = await directory.find(end < 0 ? key : key.slice(0, end + 1));
      if (turn !== this.#revealing || directory.signal.aborted) return;
      if (!entry || end < 0) return this.select(entry ? { directory, entry } : null, false);
      directory = directory.open(entry.key);
    }
  }

  /** Lists the open directories again. @param {boolean | null} partial Whether to skip unavailable partitions. */
  refresh(partial = null) {
    this.query.partial = partial;
    this.counts.reset();
    return Promise.all(this.directories().map((directory) => directory.reload()));
  }

  render() {
    if (this.signal.aborted) return;
    const hadFocus = this.body.contains(document.activeElement);
    const earlier = this.selectedIndex;
    this.rows = this.#rowsOf(this.root, 0);
    // The entries that "Show more" has loaded take its place.
    if (this.selected && !this.selected.entry && this.rows[earlier]?.entry) this.selected = this.rows[earlier];
    const keys = new Set(this.rows.filter(({ kind, entry }) => kind === "key" && !entry.isAbsent).map((row) => row.entry.key));
    this.checked = new Set([...this.checked].filter((key) => keys.has(key)));
    const selected = this.rows[this.selectedIndex];
    const create = (row) => createRow(row, { delimiter: this.query.delimiter, canCheck: this.canCheck });
    reconcile(this.body, this.rows, (row) => row.id, create, (element, row) => {
      const key = row.entry?.key;
      const state = { isOpen: row.directory.children.has(key), isChecked: this.checked.has(key), count: this.counts.of(key) };
      updateRow(element, row, { ...state, isSelected: row === selected });
      setAttribute(element, "tabindex", row === (selected ?? this.rows[0]) ? 0 : -1);
      if (row === selected && hadFocus && document.activeElement === document.body) element.focus({ preventScroll: true });
    });
    this.table.hidden = this.rows.length === 0;
    this.#serveVisibleRows();
    this.onChange();
  }

  /** @param {Directory} directory @param {number} depth @returns {Row[]} */
  #rowsOf(directory, depth) {
    const { entries, start, cursor } = directory.state;
    const base = depth ? directory.prefix : this.base;
    const gap = (kind, index) => ({ id: `${depth} ${kind} ${directory.prefix}`, kind, depth, directory, index });
    const listed = entries.map((entry, index) => ({ entry, index }));
    const kept = this.selected?.directory === directory && this.selected.entry;
    if (kept && !entries.some((entry) => entry.key === kept.key)) {
      const position = entries.findLastIndex((entry) => inKeyOrder(entry, kept) < 0) + 1;
      const isLoaded = inKeyOrder({ key: start }, kept) <= 0 && (position < entries.length || !cursor);
      const entry = isLoaded ? { key: kept.key, isPrefix: kept.isPrefix, isAbsent: true } : kept;
      listed.splice(position, 0, { entry, index: Math.max(0, position - 1) });
    }
    const rows = listed.flatMap(({ entry, index }) => {
      const [kind, name] = [entry.isPrefix ? "prefix" : "key", entry.key.slice(base.length) || entry.key];
      const child = directory.children.get(entry.key);
      const row = { id: `${depth} ${kind} ${entry.key}`, kind, depth, directory, index, entry, name };
      return child ? [row, ...this.#rowsOf(child, depth + 1)] : [row];
    });
    if (start) rows.unshift(gap("earlier", 0));
    if (cursor && entries.length) rows.push(gap("more", entries.length - 1));
    if (depth && directory.loading && !entries.length) rows.push(gap("loading", 0));
    return rows;
  }

  #serveVisibleRows() {
    if (this.signal.aborted) return;
    // All rows have the same height. It is 0 while a narrow window shows the value instead.
    const height = this.body.offsetHeight / this.rows.length;
    const { scrollTop, clientHeight } = this.place;
    const visible = height ? this.rows.slice(Math.floor(scrollTop / height), Math.ceil((scrollTop + clientHeight) / height)) : [];
    const prefixes = visible.filter((row) => row.kind === "prefix").map((row) => row.entry.key);
    const isLive = !this.query.match && !this.query.partial;
    this.counts.want(isLive && this.root.state.entries.length ? [...prefixes, ...this.totals] : []);
    if (this.query.match) this.#preview(visible.find(({ entry }) => entry && !entry.isAbsent && !("value" in entry || entry.remark)));
    const directory = this.currentDirectory;
    const anchor = [...visible, this.rows[this.selectedIndex]].find((row) => row?.directory === directory);
    this.#follow(directory, isLive && !directory.loading && directory.rangeAround(anchor?.index ?? 0));
  }

  /** @param {Directory} directory @param {{start: string, end: string} | false} range */
  #follow(directory, range) {
    const name = JSON.stringify(range);
    if (directory === this.#following.directory && name === this.#following.name) return;
    const { directory: previous, name: previousName } = this.#following;
    this.#following.ended.abort();
    this.#following = { name, directory, ended: new AbortController() };
    this.followError = null;
    if (!range) return;
    // Its keys may have changed while another directory was followed.
    if (previous && (directory !== previous || previousName === "false")) this.counts.repeatAbove(directory.prefix);
    directory.follow(range, AbortSignal.any([directory.signal, this.#following.ended.signal]), {
      onNames: () => this.counts.repeatAbove(directory.prefix),
      onState: (error) => {
        this.followError = error;
        if (!error) this.counts.retry();
        this.onChange();
      },
    });
  }

  /** A search returns no values, so those of its visible rows are read one at a time. @param {Row | undefined} row */
  async #preview(row) {
    if (!row || this.#isPreviewing) return;
    this.#isPreviewing = true;
    const { key } = row.entry;
    const found = await nextPage({ prefix: key, limit: 1, partial: true }, null, this.signal).then(
      ({ entries: [first], missing }) => (first?.key === key ? first : { remark: missing.length ? "unavailable" : "deleted" }),
      () => ({ remark: "unavailable" }),
    );
    Object.assign(row.entry, { value: undefined }, found);
    this.#isPreviewing = false;
    this.render();
  }
}
