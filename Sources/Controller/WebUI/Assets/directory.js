// The loaded entries of one directory of the tree, or of one flat list or search.

import { follow } from "./follow.js";
import { longestKey } from "./keyname.js";
import { changedPage, inKeyOrder, nextPage, pageSize } from "./listing.js";

/** @typedef {{key: string, isPrefix?: boolean}} Entry */
/** @typedef {{prefix: string, delimiter?: string, match?: string, partial?: boolean}} Query */

/** A followed range that outgrows this many entries becomes the end of the loaded ones. */
const largestRange = 2 * pageSize;

/** @param {string} start */
const emptyState = (start) => ({ start, entries: [], cursor: null, isComplete: false, scanned: 0, missing: new Set() });

/** The first possible key after an entry and the keys within it. @param {Entry} entry */
function boundAfter({ key, isPrefix }) {
  if (isPrefix) return key.slice(0, -1) + String.fromCharCode(key.charCodeAt(key.length - 1) + 1);
  // A bound must be a valid key, so the longest key is its own bound, and is not followed.
  return new TextEncoder().encode(key).length < longestKey ? `${key}\x01` : key;
}

export class Directory {
  /** `start` is the key from which the entries are listed, or empty. */
  state = emptyState("");
  /** The open directories in this one, by prefix. @type {Map<string, Directory>} */
  children = new Map();
  /** @type {AbortController | null} */
  loading = null;
  /** @type {Error | null} */
  error = null;
  #closed = new AbortController();
  #loaded = Promise.resolve();

  /** @param {string} prefix @param {Query} query @param {AbortSignal} signal @param {() => void} onChange */
  constructor(prefix, query, signal, onChange) {
    Object.assign(this, { prefix, query, onChange });
    this.signal = AbortSignal.any([signal, this.#closed.signal]);
  }

  /** @param {string} prefix */
  open(prefix) {
    if (!this.children.has(prefix)) {
      this.children.set(prefix, new Directory(prefix, this.query, this.signal, this.onChange));
      this.children.get(prefix).loadMore();
    }
    return this.children.get(prefix);
  }

  /** @param {string} prefix */
  close(prefix) {
    this.children.get(prefix)?.#closed.abort();
    this.children.delete(prefix);
  }

  loadMore() {
    return this.#load(this.state, this.state.entries.length + (this.query.match ? pageSize : 1));
  }

  /** Lists the entries again. The old ones remain until the new ones are there. @param {string} start */
  reload(start = this.state.start) {
    const count = start === this.state.start ? this.state.entries.length : 0;
    return this.#load(emptyState(start), Math.max(count, this.query.match ? pageSize : 1));
  }

  /** Resolves to the entry with this name. If it is not loaded, loads the part where it would be. @param {string} key */
  async find(key) {
    const search = () => this.state.entries.find((entry) => entry.key === key);
    await this.#loaded;
    if (search() || !this.query.delimiter || this.error) return search();
    const { start, entries, isComplete } = this.state;
    const isInside = inKeyOrder({ key: start }, { key }) <= 0 && (isComplete || entries.some((entry) => inKeyOrder(entry, { key }) > 0));
    await this.reload(isInside ? start : key);
    return search();
  }

  /** @param {ReturnType<typeof emptyState>} state @param {number} count */
  #load(state, count) {
    this.loading?.abort();
    const loading = new AbortController();
    const signal = AbortSignal.any([this.signal, loading.signal]);
    Object.assign(this, { loading, error: null }, this.query.match && { state });
    const run = async () => {
      try {
        while (!state.isComplete && state.entries.length < count) {
          this.onChange();
          const page = await nextPage({ ...this.query, prefix: this.prefix, start: state.start }, state.cursor, signal);
          signal.throwIfAborted();
          Object.assign(state, { cursor: page.cursor, isComplete: !page.cursor, scanned: state.scanned + page.scanned });
          for (const partition of page.missing) state.missing.add(partition);
          state.entries.push(...page.entries);
        }
        this.state = state;
      } catch (error) {
        if (!signal.aborted) this.error = error;
      }
      if (this.loading === loading) this.loading = null;
      this.onChange();
    };
    return (this.#loaded = run());
  }

  /** The bounds of the page that has the entry at `index`, and at least half a page after it. @param {number} index */
  rangeAround(index) {
    const { start, entries, isComplete } = this.state;
    const first = index - (index % (pageSize / 2));
    const end = entries[first + pageSize]?.key ?? (isComplete || !entries.length ? "" : boundAfter(entries.at(-1)));
    return { start: first ? entries[first].key : start, end };
  }

  /**
   * Keeps the entries of a range up to date. `onNames` is called when some were added or removed.
   * @param {{start: string, end: string}} range @param {AbortSignal} signal
   * @param {{onNames: () => void, onState: (error: Error | null) => void}} listeners
   */
  follow(range, signal, { onNames, onState }) {
    const query = { ...this.query, prefix: this.prefix, ...range, limit: largestRange };
    let tag = null;
    const read = async (options) => {
      const page = await changedPage(query, tag, options);
      if (!page) return false;
      // A page that ends early, after many deleted keys, says nothing about the rest of the range, so that is polled.
      const isShort = () => page.cursor && page.entries.length < largestRange;
      const nextTag = isShort() ? null : page.tag;
      while (isShort()) {
        const { entries, cursor } = await nextPage(query, page.cursor, options.signal);
        Object.assign(page, { entries: [...page.entries, ...entries], cursor });
      }
      options.signal.throwIfAborted();
      tag = nextTag;
      if (this.#replace(range, page)) onNames();
      this.onChange();
      return tag !== null;
    };
    follow(read, signal, onState);
  }

  /** Returns whether the names have changed.
   * @param {{start: string, end: string}} range @param {{entries: Entry[], cursor: string | null}} page */
  #replace({ start, end }, { entries, cursor }) {
    const { state } = this;
    const countBefore = (key) => state.entries.findLastIndex((entry) => inKeyOrder(entry, { key }) < 0) + 1;
    const from = countBefore(start);
    const reachesEnd = cursor || !end;
    const old = state.entries.splice(from, reachesEnd ? Infinity : countBefore(end) - from, ...entries);
    if (reachesEnd) Object.assign(state, { cursor, isComplete: !cursor });
    this.error = null;
    return old.length !== entries.length || old.some((entry, index) => entry.key !== entries[index].key);
  }
}
