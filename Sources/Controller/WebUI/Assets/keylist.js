// The key tree with its summary, its total and its errors. The store keeps its keys in order, so a listing is not a sample.

import { button, el, setText } from "./dom.js";
import { plural, ranges, visible } from "./format.js";
import { knownDatabases } from "./internals.js";
import { showNotice, showProblem } from "./notice.js";
import { Tree } from "./tree.js";
import { handleInput } from "./treeinput.js";

function summary({ root, query: { prefix, delimiter, match }, base }) {
  const { entries, start, isComplete, missing } = root.state;
  const prefixes = entries.filter((entry) => entry.isPrefix).length;
  const keys = entries.length - prefixes;
  const counts = [prefixes && plural(prefixes, "prefix", "prefixes"), keys && plural(keys, "key")].filter(Boolean);
  if (counts.length) return `Showing ${isComplete || start ? "" : "the first "}${counts.join(" and ")}.`;
  if (root.error || start) return "";
  if (missing.size) return "No keys were found in the available partitions.";
  const hint = /[*?]/.test(match) ? " A pattern must match the whole key, including its prefix." : "";
  if (match) return `${isComplete ? `No key matches “${visible(match)}”.` : "No match so far."}${hint}`;
  if (!isComplete) return "Loading…";
  const shown = delimiter ? prefix : prefix.slice(base.length);
  return shown ? `No key starts with “${visible(shown)}”.` : "There are no keys yet.";
}

/** The progress of a search or of the counts, and the text and action of the button that stops or continues it. */
function progress({ root, query, counts, totals }) {
  if (query.match) {
    const text = `${root.loading ? "Searching… " : ""}${plural(root.state.scanned, "key")} searched.`;
    if (root.state.isComplete) return [text];
    return root.loading ? [text, "Stop", () => root.loading.abort()] : [text, "Continue", () => root.loadMore()];
  }
  // The server's count includes the internal records of Redis databases, which the tree omits.
  const [all, ...internal] = totals.map((prefix) => counts.of(prefix));
  const count = all && internal.every((each) => each?.isDone) && internal.reduce((rest, each) => rest - each.count, all.count);
  const total = count > 0 ? `${all.isDone ? "" : "At least "}${plural(count, "key")} in total.` : "";
  if (counts.isRunning && !all?.isDone) return [total || "Counting…", "Stop", () => counts.stop()];
  const text = counts.error ? `Cannot count: ${counts.error.title}.` : total;
  return counts.isComplete || counts.isRunning ? [text] : [text, "Count all", () => counts.countAll()];
}

/** Shows the most important problem of the tree. */
function showTrouble(place, tree) {
  const directories = tree.directories();
  const error = directories.find((directory) => directory.error)?.error;
  const missing = new Set(directories.flatMap((directory) => [...directory.state.missing]));
  const print = `${error?.code} ${error?.title} ${[...missing]} ${tree.followError?.title}`;
  if (place.dataset.shows === print) return;
  place.dataset.shows = print;
  const warn = (title, detail, ...actions) => showNotice(place, { tone: "warn", title, detail, actions });
  const incomplete = "Keys are missing from this list";
  if (error?.code === "no_partition" && !tree.query.partial) {
    warn(incomplete, "Some partitions are unavailable.", button("Show available keys", () => tree.refresh(true), { id: "show-available" }));
  } else if (error) showProblem(place, error);
  else if (missing.size) warn(incomplete, `${plural(missing.size, "partition")} did not respond: ${ranges(missing)}.`);
  else if (tree.followError) warn("This list may be out of date", tree.followError.detail);
  else place.replaceChildren();
}

/**
 * Returns {elements, tree} for `query`, which is {prefix, delimiter, match}, and starts loading. Keys are shown without
 * `base`. `onChange(tree)` follows each change of the tree, and `onMove(key)` each move of the keyboard to a key.
 */
export function keyList(query, { base = "", canCheck = false, signal, onChange = () => {}, onMove = () => {} }) {
  const shown = el("p", { id: "shown", aria: { role: "status" } });
  const total = el("span", { id: "total" });
  let onToggle;
  const toggle = button("", () => void (onToggle(), tree.render()), { id: "stop", className: "small", hidden: true });
  const title = "List and count again";
  const refresh = button("↻", () => tree.refresh(), { id: "refresh", className: "small plain", title, ariaLabel: title });
  const trouble = el("div", { className: "list-notice", aria: { role: "status" } });
  const tree = new Tree({ ...query }, { base, canCheck, signal, onChange: render });

  function render() {
    const [text, verb = "", action] = progress(tree);
    setText(shown, summary(tree));
    setText(total, text);
    setText(toggle, verb);
    [toggle.hidden, onToggle] = [!verb, action];
    showTrouble(trouble, tree);
    onChange(tree);
  }

  handleInput(tree, onMove);
  tree.root.loadMore();
  knownDatabases(query.prefix).then((found) => {
    tree.totals = [query.prefix, ...found.map((database) => `${database}!`)];
    tree.render();
  });
  const head = el("div", { className: "list-summary quiet" }, shown, refresh);
  return { elements: [trouble, head, tree.place, el("div", { className: "list-summary foot quiet" }, total, toggle)], tree };
}
