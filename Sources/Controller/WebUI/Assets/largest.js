// The prefixes and values that take the most space, as `kv du` shows them. A prefix leads to its own measurement.

import { button, el, link, panel, setText } from "./dom.js";
import { bytes, clock, number, plural, visible } from "./format.js";
import { pagesOf, withoutInternalRecords } from "./internals.js";
import { cluster } from "./live.js";
import { showProblem } from "./notice.js";
import { toFolder, toKey, toUsage } from "./route.js";
import { usageTable } from "./usagetable.js";

const shownRows = 10;
const keptMeasurements = 50;
const encoder = new TextEncoder();

/** By token and prefix, so that Back neither reads the values again nor loses an unfinished measurement. */
const measurements = new Map();

/** `open` is the last group so far. Keys are ordered, so no earlier one can grow. */
const newMeasurement = () => ({ keys: 0, size: 0, groups: [], open: null, values: [], cursor: null, doneAt: 0, isStopped: false });

/** @typedef {ReturnType<typeof newMeasurement>} Measurement */

/** @template {{size: number}} T @param {T[]} largest @param {T | null} item @returns {T[]} */
function keep(largest, item) {
  if (!item || item.size <= (largest[shownRows - 1]?.size ?? -1)) return largest;
  return [...largest, item].sort((left, right) => right.size - left.size).slice(0, shownRows);
}

/** An internal record of Redis takes space, but counts as no key, as under Keys.
 * @param {Measurement} found @param {string} prefix @param {{key: string, size: number}} entry @param {boolean} isKey */
function add(found, prefix, { key, size }, isKey) {
  const total = encoder.encode(key).length + size;
  found.keys += Number(isKey);
  found.size += total;
  if (isKey) found.values = keep(found.values, { key, size });
  const end = key.slice(prefix.length).search(/[/:}]/);
  if (end < 0) return;
  const name = key.slice(0, prefix.length + end + 1);
  if (found.open?.name !== name) Object.assign(found, { groups: keep(found.groups, found.open), open: { name, keys: 0, size: 0 } });
  found.open.keys += Number(isKey);
  found.open.size += total;
}

/** The largest groups, and one row for the rest, so that the rows add up to the total. @param {Measurement} found */
function groupRows(found) {
  const groups = keep(found.groups, found.open);
  const rest = (field) => groups.reduce((left, group) => left - group[field], found[field]);
  const others = groups.length && rest("size") ? [{ note: "other keys", keys: rest("keys"), size: rest("size") }] : [];
  return [...groups, ...others].map(({ name = "", note, keys, size }) => (
    { name: visible(name), note, href: name && toUsage(name), share: size / found.size, cells: [number(keys), bytes(size)] }
  ));
}

/** Links to the measurements above this one. @param {string} prefix */
function path(prefix) {
  const parts = prefix.match(/[^/:}]*[/:}]|.+/gs) ?? [];
  const steps = parts.map((part, index) => link(visible(part), toUsage(parts.slice(0, index + 1).join(""))));
  return el("p", { className: "row usage-path" }, link("All keys", toUsage("")), el("span", { className: "mono break" }, steps));
}

/** @param {string} prefix @param {() => void} measureAgain */
function prefixForm(prefix, measureAgain) {
  const field = el("input", { id: "usage-prefix", type: "text", placeholder: "All keys", spellcheck: false, ariaLabel: "Prefix", value: prefix });
  const form = el("form", { className: "filters", autocomplete: "off" }, field, el("button", { type: "submit", textContent: "Measure" }));
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    if (field.value === prefix) return measureAgain();
    measurements.set(nameOf(field.value), newMeasurement());
    location.assign(toUsage(field.value));
  });
  return form;
}

/** @param {string} prefix */
const nameOf = (prefix) => JSON.stringify([cluster.who.name, prefix]);

/** Without a prefix, it measures only on request. @param {string} name @param {AbortSignal} signal */
export function largest(name, signal) {
  const prefix = name.startsWith(cluster.who.prefix) ? name : cluster.who.prefix;
  const status = el("span", { id: "usage-status" }, "The servers read every value with the prefix.");
  const problems = el("div", { className: "answer", aria: { role: "status" } });
  const groups = usageTable("usage-prefixes", ["Prefix", "Keys", "Total size"]);
  const values = usageTable("usage-values", ["Largest values", "Size"]);
  const toggle = button("", () => void (found.isStopped ? measure(found) : stop()), { id: "usage-stop", className: "small", hidden: true });
  let [found, running] = [measurements.get(nameOf(prefix)), null];

  function render() {
    groups.fill(groupRows(found));
    const longest = Math.max(1, found.values[0]?.size ?? 0);
    values.fill(found.values.map(({ key, size }) => ({ name: visible(key), href: toKey(key), share: size / longest, cells: [bytes(size)] })));
    const state = found.doneAt ? `, for one replica, at ${clock(found.doneAt)}.` : found.isStopped ? " so far." : " so far…";
    setText(status, `${plural(found.keys, "key")} with ${bytes(found.size)}${state}`);
    setText(toggle, found.isStopped ? "Continue" : "Stop");
    toggle.hidden = Boolean(found.doneAt);
  }

  function stop() {
    running?.abort();
    found.isStopped = true;
    render();
  }

  async function measure(measurement) {
    running?.abort();
    [found, running] = [Object.assign(measurement, { isStopped: false }), new AbortController()];
    measurements.set(nameOf(prefix), found);
    if (measurements.size > keptMeasurements) measurements.delete(measurements.keys().next().value);
    const ended = AbortSignal.any([signal, running.signal]);
    problems.replaceChildren();
    render();
    try {
      for await (const page of pagesOf({ prefix, limit: 1000, preview: 1, cursor: found.cursor }, ended)) {
        const keys = new Set((await withoutInternalRecords(page, prefix, ended)).keys);
        ended.throwIfAborted();
        // Nodes of 0.6.0 return partial pages instead of failing.
        if (page.incomplete.length) throw { title: "Stopped, because partitions are unavailable", detail: "Continue later." };
        for (const entry of page.keys) add(found, prefix, entry, keys.has(entry));
        Object.assign(found, { cursor: page.next_cursor, doneAt: page.next_cursor ? 0 : Date.now() });
        render();
      }
    } catch (error) {
      if (ended.aborted) return;
      stop();
      showProblem(problems, error);
    }
  }

  if (found?.doneAt || found?.isStopped) render();
  else if (found || name) measure(found ?? newMeasurement());
  const line = el("p", { className: "row quiet" }, status, toggle, prefix ? link("Show the keys", toFolder(prefix, prefix.endsWith(":") ? ":" : "/")) : null);
  const grid = el("div", { className: "usage-tables" }, groups.element, values.element);
  return panel("Largest", { aside: prefixForm(prefix, () => measure(newMeasurement())) }, prefix ? path(prefix) : null, line, problems, grid);
}
