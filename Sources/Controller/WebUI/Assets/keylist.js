// One listing or search, page by page. The store keeps its keys in order, so a listing is not a sample.

import { button, el, setText } from "./dom.js";
import { plural, ranges, visible } from "./format.js";
import { keyTable } from "./keyrows.js";
import { countKeys, nextPage, pageSize } from "./listing.js";
import { showNotice, showProblem } from "./notice.js";
import { rememberPosition } from "./position.js";

/** Counting scans the keys, so beyond this many it continues only on request. */
const automaticCount = 3_000;

/** Shows the number of keys with a prefix. Errors go to `problems`. */
async function showTotal(place, problems, prefix, signal, limit = automaticCount) {
  try {
    for await (const { count, done, complete } of countKeys(prefix, signal)) {
      place.replaceChildren(`${done && complete ? "" : "At least "}${plural(count, "key")} in total.`);
      if (done || count < limit) continue;
      const countAll = () => showTotal(place, problems, prefix, signal, Infinity);
      place.append(button("Count all", countAll, { className: "small" }));
      return;
    }
  } catch (error) {
    if (!signal.aborted) showProblem(problems, error);
  }
}

function summary({ entries, isComplete, missing }, prefix, match) {
  const prefixes = entries.filter((entry) => entry.isPrefix).length;
  const keys = entries.length - prefixes;
  const counts = [prefixes && plural(prefixes, "prefix", "prefixes"), keys && plural(keys, "key")].filter(Boolean);
  if (counts.length) return `Showing ${isComplete ? "" : "the first "}${counts.join(" and ")}.`;
  if (missing.size) return "No keys were found in the available partitions.";
  const hint = /[*?]/.test(match) ? " A pattern must match the whole key, including its prefix." : "";
  if (match) return `${isComplete ? `No key matches “${visible(match)}”.` : "No match so far."}${hint}`;
  return prefix ? `No key starts with “${visible(prefix)}”.` : "There are no keys yet.";
}

/**
 * The elements of the listing for `query`, which is {prefix, delimiter, match}. It starts loading immediately, and
 * shows its keys without `base`. With `resumes`, it returns to where the user left it.
 */
export function keyList(query, { base = "", resumes, signal }) {
  const { prefix, match } = query;
  const { table, rows, add } = keyTable(query, base, signal);
  const shown = el("p", { id: "shown", textContent: "Loading…", aria: { role: "status" } });
  const progress = el("span", { id: "progress" });
  const toggle = el("button", { type: "button", id: "stop", className: "small" });
  const total = el("p", { id: "total", className: "row" }, match ? [progress, toggle] : []);
  const [warning, problems] = [0, 1].map(() => el("div", { className: "answer", aria: { role: "status" } }));
  const more = el("div", { className: "foot", hidden: true }, button("Show more", loadMore, { id: "more" }));
  const state = { entries: [], cursor: null, isComplete: false, scanned: 0, missing: new Set(), partial: null };
  let loading = null;

  function render() {
    const { entries, cursor, isComplete, scanned, missing } = state;
    more.hidden = !cursor || !entries.length;
    toggle.hidden = isComplete;
    setText(toggle, loading ? "Stop" : "Continue");
    setText(progress, `${loading ? "Searching… " : ""}${plural(scanned, "key")} searched.`);
    const shownPrefix = query.delimiter ? prefix : prefix.slice(base.length);
    if (cursor || isComplete || match) setText(shown, summary(state, shownPrefix, match));
    if (!missing.size) return;
    const detail = `${plural(missing.size, "partition")} did not respond: ${ranges(missing)}.`;
    showNotice(warning, { tone: "warn", title: "Keys are missing from this list", detail });
  }

  /** Loads pages until there are `count` rows. */
  async function load(count) {
    if (loading) return;
    loading = new AbortController();
    const stopped = AbortSignal.any([signal, loading.signal]);
    problems.replaceChildren();
    try {
      while (!state.isComplete && state.entries.length < count) {
        render();
        const { entries, cursor, missing, scanned } = await nextPage({ ...query, partial: state.partial }, state.cursor, stopped);
        Object.assign(state, { cursor, isComplete: !cursor, scanned: state.scanned + scanned });
        for (const partition of missing) state.missing.add(partition);
        state.entries.push(...entries);
        add(entries);
      }
    } catch (error) {
      if (error.code === "no_partition" && !state.partial) offerAvailableKeys(count);
      else if (!stopped.aborted) showProblem(problems, error).scrollIntoView({ block: "nearest" });
      setText(shown, "");
    }
    loading = null;
    render();
  }

  function offerAvailableKeys(count) {
    const accept = () => {
      state.partial = true;
      load(count);
    };
    const actions = [button("Show available keys", accept, { id: "show-available" })];
    const notice = { tone: "warn", title: "Keys are missing from this list", detail: "Some partitions are unavailable.", actions };
    showNotice(problems, notice).scrollIntoView({ block: "nearest" });
  }

  function loadMore() {
    return load(state.entries.length + (match ? pageSize : 1));
  }

  async function start(earlier) {
    state.partial = earlier?.state.partial;
    if (earlier && match) {
      // Repeating a search can take long. The previews show which of its keys were deleted.
      Object.assign(state, earlier.state);
      add(state.entries);
    }
    await (earlier ? load(Math.max(earlier.state.entries.length, match ? 0 : 1)) : loadMore());
    if (signal.aborted) return;
    earlier?.scrollBack();
    const hasMore = state.cursor || state.entries.some((entry) => entry.isPrefix);
    if (hasMore && !match && !state.missing.size) showTotal(total, problems, prefix, signal);
  }

  toggle.addEventListener("click", () => (loading ? loading.abort() : loadMore()));
  const earlier = rememberPosition(query, state, rows, signal);
  start(resumes ? earlier : null);
  return [warning, problems, el("div", { className: "list-summary quiet" }, shown, total), table, more];
}
