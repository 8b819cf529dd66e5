// Nodes that were lost at once: nothing is moved until they are back or somebody says that they stay away.

import { call } from "./api.js";
import { button, el, setText } from "./dom.js";
import { list, plural } from "./format.js";
import { cluster, isDisconnected, may, quorumsOf } from "./live.js";
import { showProblem } from "./notice.js";
import { awayNames } from "./sentence.js";

/** In how many partitions the others could take over: quorums must be left, and a node that has no replica yet. */
function possible() {
  const away = awayNames();
  const left = cluster.nodes.filter((node) => !away.has(node.name) && node.state !== "draining").length;
  const takes = ({ partition, members }) => {
    const present = members.filter((name) => !away.has(name)).length;
    const { read, write } = quorumsOf(partition, members.length);
    return present < members.length && present >= Math.max(read, write) && left > present;
  };
  return { left, count: cluster.partitions.filter(takes).length };
}

/** {place, render}: a line that says what could be done, and the button that does it. */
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
    place.hidden = lost.length === 0 || isDisconnected();
    if (place.hidden) return;
    const { left, count } = possible();
    const can = count
      ? `If they will not return, acknowledge the alarm to re-replicate ${plural(count, "partition")}.`
      : `The remaining ${plural(left, "node")} cannot replace them. Bring back one of the failed nodes.`;
    setText(text, `${list(lost)} failed at the same time, so re-replication is paused. ${can}`);
    press.hidden = !may("admin");
    press.disabled = count === 0;
  };
  return { place, render };
}
