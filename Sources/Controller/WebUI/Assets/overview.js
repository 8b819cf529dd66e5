// The first view: can keys be read and written, who holds what, how much is going on, what happened.

import { alarmLine } from "./alarm.js";
import { conversions } from "./conversions.js";
import { el, link, panel, reconcile, setData, setText } from "./dom.js";
import { history } from "./history.js";
import { incidents } from "./incidents.js";
import { incidentLine } from "./lines.js";
import { cluster, watch } from "./live.js";
import { matrix } from "./matrix.js";
import { quickActions } from "./quick.js";
import { sentence } from "./sentence.js";

const shownIncidents = 6;

export function show(place, { signal }) {
  const title = el("h1", { tabIndex: -1 });
  const detail = el("p", { id: "detail" });
  const alarm = alarmLine();
  const head = el("header", { className: "sentence" }, title, detail, alarm.place);
  const happened = el("ol", { className: "incidents" });
  place.append(
    head,
    quickActions(signal),
    conversions({ signal, runningOnly: true }),
    panel("Partition placement", {}, matrix({ signal })),
    history({ signal }),
    panel("Recent events", { aside: link("All events", "#/events") }, happened),
  );

  let told = null;
  const render = () => {
    const now = sentence();
    setText(title, now.title);
    setText(detail, now.detail);
    setData(head, "tone", now.tone);
    alarm.render();
    // The alarm says the same of the same nodes, and more.
    detail.hidden = !alarm.place.hidden;
    if (told === cluster.events) return;
    told = cluster.events;
    // Frequent prefix deletes or flushes must not push an outage off this short list.
    const latest = incidents(cluster.events.filter(({ kind }) => kind !== "audit")).slice(0, shownIncidents);
    reconcile(happened, latest, (incident) => `${incident.id} ${incident.events.length} ${incident.parts}`, incidentLine);
  };
  signal.addEventListener("abort", watch(render));
  render();
}
