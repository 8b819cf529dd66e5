// The key list, flat or grouped by prefix. The store keeps its keys in order, so a listing is not a sample.

import { crumbs, folderOf } from "./crumbs.js";
import { button, el, link, setText } from "./dom.js";
import { bytes, lasting, moment, oneLine, plural, ranges, visible } from "./format.js";
import { countKeys, nextPage } from "./listing.js";
import { cluster, may } from "./live.js";
import { showNotice, showProblem } from "./notice.js";
import { deletePrefix } from "./prefixdelete.js";
import { serverNow } from "./record.js";
import { toFlatList, toFolder, toKey } from "./route.js";

const pause = 120;

/** Counting scans the keys, so beyond this many it continues only on request. */
const automaticCount = 3_000;

function row(entry, folder) {
  const { key, isPrefix, value, encoding, size, expires_at: expires, redis } = entry;
  const note = isPrefix ? "prefix" : encoding ? (redis?.summary ?? "binary") : value === "" ? "empty" : "";
  return el(
    "tr",
    { className: isPrefix ? "prefix" : "" },
    el("th", { scope: "row" }, link(visible(key.slice(folder.length) || key), isPrefix ? toFolder(key) : toKey(key))),
    el("td", { className: "preview", textContent: note || oneLine(value ?? ""), data: { note: note !== "" } }),
    el("td", { className: "number", textContent: size === undefined ? "" : bytes(size) }),
    el("td", {
      className: "number quiet",
      textContent: expires ? `in ${lasting(expires - serverNow())}` : "",
      title: expires ? moment(expires) : "",
    }),
  );
}

/** A field for the name of a key that does not exist yet; its value is written where keys are changed. */
function newKey(currentFolder) {
  const field = el("input", {
    id: "new-key",
    type: "text",
    spellcheck: false,
    autocapitalize: "off",
    required: true,
  });
  const form = el(
    "form",
    { className: "panel new-key", hidden: true, autocomplete: "off" },
    el("label", { htmlFor: "new-key", textContent: "Key name" }),
    field,
    el("button", { type: "submit", className: "primary", textContent: "Next" }),
  );
  field.addEventListener("input", () => {
    const size = new TextEncoder().encode(field.value).length;
    field.setCustomValidity(size > 480 ? `The key is ${size} bytes long. The limit is 480 bytes.` : "");
  });
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    location.hash = toKey(field.value);
  });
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

function summary(rows, prefix, hasMore, isPartial) {
  const prefixes = rows.querySelectorAll(".prefix").length;
  const keys = rows.childElementCount - prefixes;
  const counts = [prefixes && plural(prefixes, "prefix", "prefixes"), keys && plural(keys, "key")].filter(Boolean);
  if (counts.length) return `Showing ${hasMore ? "the first " : ""}${counts.join(" and ")}.`;
  if (isPartial) return "No keys were found in the available partitions.";
  return prefix ? `No key starts with “${visible(prefix)}”.` : "There are no keys yet.";
}

/** The listing of one prefix. It loads its first page immediately. A flat list shows its keys without `base`. */
export function keyList(prefix, flat, signal, base = "") {
  const rows = el("tbody");
  const titles = ["Key", "Value", "Size", "Expires"].map((title, index) =>
    el("th", { scope: "col", className: index > 1 ? "number" : "", textContent: title }),
  );
  const table = el("table", { className: "keys", hidden: true }, el("thead", {}, el("tr", {}, titles)), rows);
  const shown = el("p", { id: "shown", textContent: "Loading…", aria: { role: "status" } });
  const total = el("p", { id: "total", className: "row" });
  const [warning, problems] = [0, 1].map(() => el("div", { className: "answer", aria: { role: "status" } }));
  const more = el("div", { className: "foot", hidden: true }, button("Show more", load, { id: "more" }));
  const missing = new Set();
  let cursor = null;

  async function load() {
    const isFirst = cursor === null;
    problems.replaceChildren();
    try {
      const found = await nextPage({ prefix, delimiter: flat ? null : "/" }, cursor, signal);
      cursor = found.cursor;
      for (const partition of found.missing) missing.add(partition);
      rows.append(...found.entries.map((entry) => row(entry, flat ? base : folderOf(prefix))));
      table.hidden = rows.childElementCount === 0;
      more.hidden = !cursor;
      setText(shown, summary(rows, prefix.slice(base.length), Boolean(cursor), missing.size > 0));
      if (missing.size) {
        const detail = `${plural(missing.size, "partition")} did not respond: ${ranges(missing)}.`;
        showNotice(warning, { tone: "warn", title: "Keys are missing from this list", detail });
      } else if (isFirst && (cursor || rows.querySelector(".prefix"))) showTotal(total, problems, prefix, signal);
    } catch (error) {
      if (signal.aborted) return;
      if (isFirst) setText(shown, "");
      showProblem(problems, error).scrollIntoView({ block: "nearest" });
    }
  }

  load();
  return [warning, problems, el("div", { className: "list-summary quiet" }, shown, total), table, more];
}

export function show(place, { view, name, signal }) {
  const flat = view === "all";
  const filter = el("input", {
    id: "filter",
    type: "search",
    placeholder: "Filter by prefix",
    spellcheck: false,
    autocapitalize: "off",
    aria: { "aria-label": "Filter by prefix" },
  });
  // A token that is restricted to a prefix cannot list anything outside it.
  let prefix = name.startsWith(cluster.who.prefix) ? name : cluster.who.prefix;
  filter.value = prefix;
  const mode = (text, id, pressed, to) =>
    button(text, () => location.assign(to(prefix)), { id, aria: { "aria-pressed": pressed } });
  const modes = el(
    "div",
    { className: "choice", aria: { role: "group", "aria-label": "Layout" } },
    mode("Flat list", "flat", flat, toFlatList),
    mode("By prefix", "grouped", !flat, toFolder),
  );
  const made = newKey(() => folderOf(prefix));
  const heading = el("h1", { tabIndex: -1 });
  const result = el("div", { id: "deleted", className: "answer", aria: { role: "status" } });
  const remove = button("Delete prefix…", () => deletePrefix(result, prefix, signal).then(render), {
    id: "delete-prefix",
  });
  const controls = el("div", { className: "filters" }, modes, filter, may("write") && [remove, made.open]);
  const list = el("section", { className: "panel flush", aria: { "aria-label": "Keys" } });
  place.append(el("header", { className: "title" }, heading, controls), made.form, result, list);

  let current = null;
  function render() {
    remove.disabled = prefix === "";
    current?.abort();
    current = new AbortController();
    const folder = flat ? "" : folderOf(prefix);
    const path = [link("Keys", toFolder("")), el("span", { className: "mono" }, crumbs(folder))];
    heading.replaceChildren(...(folder ? path : ["Keys"]));
    list.replaceChildren(...keyList(prefix, flat, AbortSignal.any([signal, current.signal])));
  }

  let timer = null;
  filter.addEventListener("input", () => {
    clearTimeout(timer);
    prefix = filter.value;
    // Navigating would rebuild the view and take the focus from the field.
    window.history.replaceState(null, "", (flat ? toFlatList : toFolder)(prefix));
    timer = setTimeout(render, pause);
  });
  filter.addEventListener("keydown", (event) => {
    const found = list.querySelectorAll("tbody a");
    if (event.key === "Enter" && found.length === 1) found[0].click();
  });
  signal.addEventListener("abort", () => clearTimeout(timer));
  render();
}
