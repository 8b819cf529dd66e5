// Traffic in time: four charts over one span, with losses of nodes marked in them.

import { call } from "./api.js";
import { chart } from "./chart.js";
import { cluster, shouldPoll, watch } from "./live.js";
import { el, setAttribute, setText } from "./dom.js";
import { clock, lasting, moment, short } from "./format.js";

const ranges = [
  ["15m", "15 min"],
  ["12h", "12 h"],
  ["7d", "7 days"],
];
const rate = (value) => (Number.isFinite(value) ? `${short(value)}/s` : "–");
const time = (value) => (Number.isFinite(value) ? lasting(value) : "–");
const share = (value) => (Number.isFinite(value) ? `${Math.round(value * 100)}%` : "–");
const sum = (a = [], b = []) => a.map((value, index) => (value === null ? null : value + (b[index] ?? 0)));
const slower = (a = [], b = []) =>
  a.map((value, index) => (value === null ? (b[index] ?? null) : Math.max(value, b[index] ?? 0)));

const kinds = (node) => [
  {
    title: "Writes",
    read: (series) => series.writes ?? [],
    more: (series) => sum(series.refused, series.unknown),
    text: rate,
  },
  { title: "Reads", read: (series) => series.reads ?? [], text: rate },
  {
    title: node ? "Latency" : "Slowest node",
    lead: "p99 ",
    read: (series) => slower(series.write_ms, series.read_ms),
    text: time,
  },
  { title: node ? "Disk used" : "Fullest disk", read: (series) => series.disk ?? [], text: share, top: 1 },
];

const minimumSamples = 24;

/** Drops the time before the first sample, which would squeeze a new cluster's charts into their right edge. */
function trimmed({ from, step_ms, series }) {
  const { length } = series.writes ?? [];
  const first = series.writes?.findIndex((value) => value !== null) ?? 0;
  const start = Math.max(0, Math.min(first, length - minimumSamples));
  const kept = Object.entries(series).map(([name, values]) => [name, values.slice(start)]);
  return { from: from + start * step_ms, step_ms, series: Object.fromEntries(kept) };
}

/** The charts of the cluster, or of one node, until `signal` aborts. A controller without a history shows none. */
export function history({ node = null, signal }) {
  let range = "15m";
  let answer = null;
  let timer = null;
  const charts = kinds(node).map((kind) => chart({ ...kind, onPoint: (index) => point(index) }));
  const from = el("span");
  const to = el("span", { textContent: "now" });
  const choice = el(
    "div",
    { className: "choice", aria: { role: "group", "aria-label": "Time range" } },
    ranges.map(([name, label]) => {
      const made = el("button", {
        type: "button",
        textContent: label,
        aria: { "aria-pressed": String(name === range) },
      });
      made.addEventListener("click", () => {
        range = name;
        for (const other of choice.children) setAttribute(other, "aria-pressed", String(other === made));
        load();
      });
      return made;
    }),
  );
  const place = el(
    "div",
    { className: "history" },
    el(
      "div",
      { className: "charts" },
      charts.map((each) => each.place),
    ),
    el("div", { className: "span quiet" }, from, choice, to),
  );

  function point(index) {
    for (const each of charts) each.point(index);
    const at = answer && index !== null ? answer.from + index * answer.step_ms : null;
    setText(to, at === null ? "now" : range === "7d" ? moment(at) : clock(at));
  }

  function draw() {
    if (!answer) return;
    const span = answer.step_ms * Math.max(1, (answer.series.writes?.length ?? 1) - 1);
    const marks = cluster.events
      .filter((event) => event.kind === "failure_detected" && (!node || event.node === node))
      .map((event) => ({ share: Math.min(1, (Date.parse(event.time) - answer.from) / span), text: `${event.node} down` }))
      .filter(({ share }) => share >= 0);
    for (const each of charts) each.draw({ series: answer.series, marks, from: answer.from, span });
    setText(from, `${lasting(span + answer.step_ms)} ago`);
  }

  async function load() {
    clearTimeout(timer);
    const wanted = range;
    try {
      if (shouldPoll()) {
        const { body } = await call("history", { query: { range, node }, signal });
        if (wanted !== range) return;
        answer = trimmed(body);
        draw();
      }
    } catch (error) {
      if (signal.aborted) return;
      if (error.status === 404 || error.status === 400) {
        place.hidden = true;
        return;
      }
    }
    clearTimeout(timer);
    timer = setTimeout(load, range === "15m" ? 5_000 : 60_000);
  }

  let told = null;
  const stop = watch(() => {
    if (told !== cluster.events) draw();
    told = cluster.events;
  });
  const sizes = new ResizeObserver(draw);
  sizes.observe(place);
  signal.addEventListener("abort", () => {
    clearTimeout(timer);
    sizes.disconnect();
    stop();
  });
  load();
  return place;
}
