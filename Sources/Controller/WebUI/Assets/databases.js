// The Redis databases, and the keys of one of them as its clients name them. Nothing here writes.

import { button, el, link } from "./dom.js";
import { automaticPages, databaseOf, findDatabases, pagesOf, spacesOf } from "./internals.js";
import { keyList } from "./keylist.js";
import { cluster } from "./live.js";
import { showNotice, showProblem } from "./notice.js";
import { toFolder, toRedis } from "./route.js";

const pause = 120;

const nameOf = (database) => database.slice(1, -1);
const field = (id, label, props) =>
  el("input", { id, placeholder: label, spellcheck: false, autocapitalize: "off", aria: { "aria-label": label }, ...props });

async function listDatabases(rows, status, problems, search, signal) {
  status.replaceChildren("Loading…");
  try {
    for (let pages = 0; pages < automaticPages; pages++) {
      const { value: { databases = [], isLast = true, incomplete } = {} } = await search.next();
      for (const database of databases) {
        const name = el("th", { scope: "row" }, link(nameOf(database), toRedis(nameOf(database))));
        rows.append(el("tr", {}, name, el("td", { className: "preview", textContent: database })));
      }
      rows.parentElement.hidden = rows.childElementCount === 0;
      if (incomplete) showNotice(problems, { tone: "warn", title: "Databases in unavailable partitions are missing" });
      if (!isLast) continue;
      const hint = "A database that has only small values and no recent writes may be missing; open it by name.";
      return status.replaceChildren(rows.childElementCount ? hint : `No Redis databases were found. ${hint}`);
    }
    const more = () => listDatabases(rows, status, problems, search, signal);
    status.replaceChildren("There may be more databases.", button("Keep searching", more, { className: "small" }));
  } catch (error) {
    if (signal.aborted) return;
    status.replaceChildren();
    showProblem(problems, error);
  }
}

function showDatabases(place, signal) {
  const name = field("database-name", "Database name", { type: "text", required: true, pattern: "[a-z0-9_\\-]{1,32}" });
  const open = el("button", { type: "submit", textContent: "Open" });
  const form = el("form", { className: "filters", autocomplete: "off" }, name, open);
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    location.hash = toRedis(name.value);
  });
  const rows = el("tbody");
  const titles = ["Database", "Stored under"].map((title) => el("th", { scope: "col", textContent: title }));
  const table = el("table", { className: "keys databases", hidden: true }, el("thead", {}, el("tr", {}, titles)), rows);
  const status = el("p", { id: "shown", className: "row", aria: { role: "status" } });
  const problems = el("div", { className: "answer", aria: { role: "status" } });
  place.append(
    el("header", { className: "title" }, el("h1", { tabIndex: -1, textContent: "Redis databases" }), form),
    el("section", { className: "panel flush" }, problems, el("div", { className: "list-summary quiet" }, status), table),
  );
  listDatabases(rows, status, problems, findDatabases(cluster.who.prefix, signal, true), signal);
}

async function hasKeys(prefix, signal) {
  for await (const { keys } of pagesOf({ prefix, limit: 1 }, signal)) if (keys.length) return true;
  return false;
}

/** A button for each numbered database that has keys, and for the selected one. */
async function numberButtons(name, spaces, selected, signal) {
  const used = await Promise.all(spaces.map((space, number) => number === selected || hasKeys(space, signal)));
  return [...spaces.keys()]
    .filter((number) => used[number])
    .map((number) =>
      button(`DB ${number}`, () => location.assign(toRedis(`${name}/${number}`)), {
        aria: { "aria-pressed": number === selected },
      }),
    );
}

async function showKeys(place, name, number, signal) {
  const database = `{${name}}`;
  const filter = field("filter", "Filter by prefix", { type: "search" });
  const numbers = el("div", { id: "numbers", className: "choice", aria: { role: "group", "aria-label": "Number" } });
  const heading = el("h1", { tabIndex: -1 }, link("Redis", toRedis("")), el("span", { className: "mono" }, name));
  const controls = el("div", { className: "filters" }, numbers, filter);
  const problems = el("div", { className: "answer", aria: { role: "status" } });
  const list = el("section", { className: "panel flush", hidden: true, aria: { "aria-label": "Keys" } });
  const internal = link("Show internal records", toFolder(`${database}!`), { id: "internal" });
  const note = el("p", { className: "quiet" }, "Use a Redis client to change these keys. ", internal);
  place.append(el("header", { className: "title" }, heading, controls), problems, list, note);
  try {
    const spaces = await spacesOf(database, signal);
    const space = spaces[number];
    if (!space) return showNotice(problems, { tone: "warn", title: "The database is being restored, or is corrupt" });
    let [current, timer] = [null, null];
    const render = () => {
      current?.abort();
      current = new AbortController();
      const prefix = space + filter.value.replaceAll("%", "%25");
      const options = { base: space, signal: AbortSignal.any([signal, current.signal]) };
      list.replaceChildren(...keyList({ prefix }, options).elements);
    };
    filter.addEventListener("input", () => {
      clearTimeout(timer);
      timer = setTimeout(render, pause);
    });
    list.hidden = false;
    render();
    numbers.append(...(await numberButtons(name, spaces, number, signal)));
  } catch (error) {
    if (!signal.aborted) showProblem(problems, error);
  }
}

export function show(place, { name: path, signal }) {
  const [name, number] = path.split("/");
  if (databaseOf(`{${name}}`) !== `{${name}}`) return showDatabases(place, signal);
  return showKeys(place, name, /^(?:\d|1[0-5])$/.test(number) ? Number(number) : 0, signal);
}
