// The first view: can keys be read and written, who holds what, how much is going on, what happened.

import { adviceList } from "./advice.js";
import { alarmLine } from "./alarm.js";
import { conversions } from "./conversions.js";
import { el, facts, link, panel, reconcile, setData, setText } from "./dom.js";
import { history } from "./history.js";
import { incidents } from "./incidents.js";
import { incidentLine } from "./lines.js";
import { cluster, watch } from "./live.js";
import { matrix } from "./matrix.js";
import { quickActions } from "./quick.js";
import { policyFacts, sentence } from "./sentence.js";

const shownIncidents = 6;
const createNote = () => el("li");

export function show(place, { signal }) {
  const title = el("h1", { tabIndex: -1 });
  const detail = el("p", { id: "detail" });
  const notes = el("ul", { id: "notes", aria: { "aria-label": "Notes" } });
  const alarm = alarmLine();
  const advice = adviceList();
  const summary = el("summary");
  const more = el("details", { id: "more" }, summary, advice.others, alarm.place, notes);
  const head = el("header", { className: "sentence" }, title, detail, advice.next, more);
  const figures = el("div", { className: "figures" });
  const policy = panel("Replication", { className: "policy" }, figures);
  const happened = el("ol", { className: "incidents" });
  place.append(
    head,
    quickActions(signal),
    conversions({ signal, runningOnly: true }),
    policy,
    panel("Partition placement", {}, matrix({ signal })),
    history({ signal }),
    panel("Recent events", { aside: link("All events", "#/events") }, happened),
  );

  let told = null;
  let shown = null;
  const render = () => {
    const now = sentence();
    setText(title, now.title);
    setText(detail, now.detail);
    setData(head, "tone", now.tone);
    reconcile(notes, (now.notes ?? []).entries(), ([index]) => index, createNote, (item, [, text]) => setText(item, text));
    notes.hidden = !notes.children.length;
    const entries = policyFacts();
    policy.hidden = !entries.length;
    if (shown !== String(entries)) figures.replaceChildren(facts(entries));
    shown = String(entries);
    alarm.render();
    advice.render();
    const hasSteps = !advice.others.hidden || !alarm.place.hidden;
    setText(summary, hasSteps ? "Other steps and details" : "Details");
    more.hidden = !hasSteps && notes.hidden;
    // Without an incident there is nothing to distract from, so the notes are not folded away.
    const isCalm = ["ok", "idle"].includes(now.tone);
    if (summary.hidden !== isCalm) more.open = summary.hidden = isCalm;
    if (told === cluster.events) return;
    told = cluster.events;
    // Frequent prefix deletes or flushes must not push an outage off this short list.
    const latest = incidents(cluster.events.filter(({ kind }) => kind !== "audit")).slice(0, shownIncidents);
    reconcile(happened, latest, (incident) => `${incident.id} ${incident.events.length} ${incident.parts}`, incidentLine);
  };
  signal.addEventListener("abort", watch(render));
  render();
}
