// Backend conversions and compactions. They are planned work, during which the node keeps serving.

import { el, reconcile, setData, setText } from "./dom.js";
import { bytes, visible } from "./format.js";
import { cluster, watch } from "./live.js";
import { isAway } from "./sentence.js";

/** The change that a node is working on. The last report of a node that is down is out of date. */
const runningOn = (node) => (!isAway(node) && node.backend_change?.state === "running" ? node.backend_change : null);

/** "converting" or "compacting", or null. */
export function activityOf(node) {
  const change = runningOn(node);
  return change && (change.from === change.to ? "compacting" : "converting");
}

/** {text, percent, tone} for a node's latest change, or null if there is nothing to report. */
function describe(node) {
  const change = node.backend_change;
  if (!change) return null;
  const [from, to] = [visible(change.from), visible(change.to)];
  const subject = from === to ? `Compaction of ${node.name}` : `Conversion of ${node.name} from ${from} to ${to}`;
  if (runningOn(node)) return { text: `${subject}: ${change.percent}% done.`, percent: change.percent };
  if (change.state === "finished")
    return { text: `${subject} finished: ${bytes(change.bytes_before)} before, ${bytes(change.bytes_after)} after.` };
  if (change.state !== "failed") return null;
  const cause = change.error ? `: ${change.error.replace(/\.$/, "")}` : "";
  return { text: `${subject} failed${cause}. No data was lost.`, tone: "warn" };
}

const advise = (node) =>
  node.gains_from_migration && !runningOn(node)
    ? { text: `${node.name} would benefit from a newer disk format. Run`, command: `kv backend compact ${node.name}` }
    : null;

const create = () =>
  el(
    "li",
    { className: "notice" },
    el("p", {}, el("span"), " ", el("code", { className: "mono" })),
    el("progress", { max: 100, aria: { "aria-label": "Progress" } }),
  );

function update(item, { text, command, percent, tone = "idle" }) {
  setData(item, "tone", tone);
  setText(item.querySelector("span"), text);
  setText(item.querySelector("code"), command);
  const progress = item.querySelector("progress");
  progress.hidden = !Number.isFinite(percent);
  if (!progress.hidden) progress.value = percent;
}

/** A list of changes and advice, hidden while it is empty. `only` is a node's name. */
export function conversions({ signal, only = null, runningOnly = false }) {
  const place = el("ul", { className: "conversions", aria: { "aria-label": "Backend changes" } });
  const render = () => {
    const lines = cluster.nodes
      .filter((node) => (only === null || node.name === only) && (!runningOnly || runningOn(node)))
      .flatMap((node) =>
        [describe(node), advise(node)].flatMap((line, index) => (line ? { ...line, key: `${index} ${node.name}` } : [])),
      );
    place.hidden = !lines.length;
    reconcile(place, lines, (line) => line.key, create, update);
  };
  signal.addEventListener("abort", watch(render));
  render();
  return place;
}
