// The mass failure alarm: no replica moves until the nodes are back, or an operator acknowledges the alarm.

import { call } from "./api.js";
import { button, el, setText } from "./dom.js";
import { list, plural } from "./format.js";
import { cluster, hasFinding, isDisconnected, may, quorumsOf } from "./live.js";
import { showProblem } from "./notice.js";
import { awayNames } from "./sentence.js";

/** The number of partitions that could be re-replicated. Each needs its quorums, and a node that can take a replica. */
function repairable() {
  if (!cluster.health.storable || hasFinding("no_controller")) return 0;
  const away = awayNames();
  const receivers = cluster.nodes.filter((node) => ["up", "joining"].includes(node.state));
  return cluster.partitions.filter(({ partition, members }) => {
    const present = members.filter((name) => !away.has(name)).length;
    const { read, write } = quorumsOf(partition, members.length);
    const hasReceiver = receivers.some(({ name }) => !members.includes(name));
    return present < members.length && present >= Math.max(read, write) && hasReceiver;
  }).length;
}

/** {place, render}: the offer to acknowledge the alarm, shown only if that would start a re-replication. */
export function alarmLine() {
  const text = el("p");
  const answer = el("div", { className: "answer", aria: { role: "status" } });
  const press = button(
    "Acknowledge and re-replicate",
    async () => {
      answer.replaceChildren();
      try {
        await call("alarm/acknowledge", { method: "POST" });
      } catch (error) {
        showProblem(answer, error);
      }
    },
    { id: "acknowledge" },
  );
  const place = el("div", { className: "alarm", hidden: true }, text, press, answer);
  const render = () => {
    const lost = [...(cluster.health?.alarm ?? [])].sort();
    const count = lost.length && may("admin") && !isDisconnected() ? repairable() : 0;
    place.hidden = !count;
    setText(text, `If ${list(lost)} will not return, ${plural(count, "partition")} can be re-replicated.`);
  };
  return { place, render };
}
