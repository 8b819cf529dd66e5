// Counts the keys of several prefixes in turn, with one short request at a time, so that small counts come first.

import { call } from "./api.js";

/** Counting scans the keys, so beyond this many it continues only on request. */
const automaticLimit = 1_000_000;
/** A count up to this is repeated when keys are added or removed. */
const repeatedLimit = 20_000;
/** The server returns a page after a fifth of this time. */
const timeout = 2_500;

/** @typedef {{count: number, isDone: boolean}} Count */

/** @param {Count | null} shown */
const newTally = (shown) => ({ count: 0, cursor: null, pages: 0, isDone: false, isStale: false, shown });

export class Counts {
  /** @type {Error | null} */
  error = null;
  /** @type {Map<string, ReturnType<typeof newTally>>} */
  #tallies = new Map();
  /** @type {string[]} */
  #wanted = [];
  /** @type {AbortController | null} */
  #request = null;
  #limit = automaticLimit;

  /** @param {AbortSignal} signal @param {() => void} onChange */
  constructor(signal, onChange) {
    Object.assign(this, { signal, onChange });
  }

  get isRunning() {
    return this.#request !== null;
  }

  get isComplete() {
    return this.#wanted.every((prefix) => this.#tallies.get(prefix).isDone);
  }

  /** @param {string} prefix @returns {Count | null} */
  of(prefix) {
    return this.#tallies.get(prefix)?.shown ?? null;
  }

  /** Sets the prefixes that are counted. The others keep their progress. @param {string[]} prefixes */
  want(prefixes) {
    this.#wanted = prefixes;
    for (const prefix of prefixes) if (!this.#tallies.has(prefix)) this.#tallies.set(prefix, newTally(null));
    this.#run();
  }

  stop() {
    this.#limit = 0;
    this.#request?.abort();
  }

  countAll() {
    [this.#limit, this.error] = [Infinity, null];
    this.#run();
  }

  /** Continues after an error. */
  retry() {
    this.error = null;
    this.#run();
  }

  reset() {
    [this.#limit, this.error] = [automaticLimit, null];
    for (const prefix of this.#tallies.keys()) this.#tallies.set(prefix, newTally(null));
  }

  /** Repeats the small counts that include `name`. The old figures remain until then. @param {string} name */
  repeatAbove(name) {
    for (const [prefix, tally] of this.#tallies) tally.isStale ||= name.startsWith(prefix);
  }

  async #run() {
    for (const prefix of this.#wanted) {
      const { isStale, isDone, count, shown } = this.#tallies.get(prefix);
      if (isStale && isDone && count <= repeatedLimit) this.#tallies.set(prefix, newTally(shown));
    }
    const [next] = this.#wanted
      .map((prefix) => ({ prefix, tally: this.#tallies.get(prefix) }))
      .filter(({ tally }) => !tally.isDone && tally.count < this.#limit)
      .sort((left, right) => left.tally.pages - right.tally.pages);
    if (!next || this.#request || this.error || this.signal.aborted) return;
    const { prefix, tally } = next;
    this.#request = new AbortController();
    const signal = AbortSignal.any([this.signal, this.#request.signal]);
    try {
      const { body } = await call("count", { query: { prefix, timeout, cursor: tally.cursor }, signal });
      const shown = { count: tally.count + body.count, isDone: !body.next_cursor };
      Object.assign(tally, shown, { shown, cursor: body.next_cursor, pages: tally.pages + 1 });
    } catch (error) {
      if (!signal.aborted) this.error = error;
    }
    this.#request = null;
    this.#run();
    this.onChange();
  }
}
