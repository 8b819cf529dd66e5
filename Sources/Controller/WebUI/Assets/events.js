// What happened, one line an incident; opened, it shows the events that belong to it.

import { el, reconcile, setData, setText } from "./dom.js";
import { clock, plural, words } from "./format.js";
import { incidents } from "./incidents.js";
import { parts, when } from "./lines.js";
import { cluster, needAllEvents, watch } from "./live.js";

const severities = { "": "all events", warning: "warnings and errors", error: "errors" };
const ranks = ["info", "warning", "error"];

const eventRow = (event) =>
  el(
    "li",
    {},
    el("time", { dateTime: event.time, textContent: clock(event.time) }),
    el(
      "p",
      {},
      el("span", { textContent: event.message }),
      el("span", { className: "quiet", textContent: words(event.kind) }),
    ),
  );

const create = () => el("li", {}, el("details", {}, el("summary"), el("ol", { className: "incidents inner" })));

/** An incident that goes on gets more events; it stays open if it was. */
function update(row, incident) {
  setData(row, "severity", incident.severity);
  setData(row, "open", incident.open);
  const [summary, inner] = row.firstElementChild.children;
  const version = `${incident.events.length} ${incident.parts}`;
  if (row.dataset.version === version) return;
  row.dataset.version = version;
  summary.replaceChildren(when(incident), el("p", {}, parts(incident)));
  inner.replaceChildren(...incident.events.map(eventRow));
}

const dayOf = (incident) =>
  new Date(incident.day).toLocaleDateString("en-GB", { weekday: "long", day: "numeric", month: "long" });

function byDay(found) {
  const days = new Map();
  for (const incident of found) days.set(dayOf(incident), [...(days.get(dayOf(incident)) ?? []), incident]);
  return [...days];
}

export function show(place, { signal }) {
  const node = el("select", { id: "events-node" });
  const severity = el(
    "select",
    { id: "events-severity" },
    Object.entries(severities).map(([value, textContent]) => el("option", { value, textContent })),
  );
  const said = el("p", { className: "quiet", aria: { role: "status" } });
  const days = el("div", { className: "days" });
  const filters = el(
    "div",
    { className: "filters" },
    el("label", { htmlFor: "events-node", textContent: "Node" }),
    node,
    el("label", { htmlFor: "events-severity", textContent: "Show" }),
    severity,
  );
  place.append(
    el("header", { className: "title" }, el("h1", { tabIndex: -1, textContent: "Events" }), filters),
    el("section", { className: "panel", aria: { "aria-label": "Events" } }, days, said),
  );

  const render = () => {
    const names = new Set([
      ...cluster.nodes.map((each) => each.name),
      ...cluster.events.map((event) => event.node).filter(Boolean),
    ]);
    reconcile(
      node,
      ["", ...names],
      (name) => name,
      (name) => el("option", { value: name, textContent: name || "all nodes" }),
    );
    const found = incidents(cluster.events).filter(
      (incident) =>
        ranks.indexOf(incident.severity) >= ranks.indexOf(severity.value) &&
        (!node.value || incident.events.some((event) => event.node === node.value)),
    );
    reconcile(
      days,
      byDay(found),
      ([day]) => day,
      ([day]) =>
        el("section", {}, el("h2", { className: "day", textContent: day }), el("ol", { className: "incidents" })),
      (section, [, each]) => reconcile(section.lastElementChild, each, (incident) => incident.id, create, update),
    );
    const problems = found.filter((incident) => incident.severity !== "info");
    const text = `${plural(problems.length, "incident")} in the last ${plural(cluster.events.length, "event")}.`;
    setText(said, found.length ? text : "No recent events match the filter.");
  };
  let told = null;
  const stop = watch(() => {
    if (told !== cluster.events) render();
    told = cluster.events;
  });
  node.addEventListener("change", render);
  severity.addEventListener("change", render);
  signal.addEventListener("abort", stop);
  render();
  needAllEvents();
}
