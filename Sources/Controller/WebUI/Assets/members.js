// One key on each of its replicas: a line for each, which opens to show its details.

import { button, el, facts, link, panel, reconcile, setData, setText } from "./dom.js";
import { bytes, list } from "./format.js";
import { toNode } from "./route.js";

/** Tone and words for what a node holds. `isAlone` is set if the other replicas are unreachable. */
export function holding(replica, isAlone) {
  if (replica.state === "unreachable") return ["away", "unreachable"];
  if (replica.state === "damaged") return ["away", "corrupt, repair in progress"];
  if (replica.state === "missing") return [replica.agrees ? "none" : "behind", "key not present"];
  if (replica.deleted) return [replica.agrees ? "none" : "behind", "key deleted"];
  if (isAlone) return ["none", "has a value; no other replica to compare with"];
  return replica.agrees ? ["holds", "up to date"] : ["behind", "different version"];
}

/** `source` is the "Read from" selector. `onShow(node)` is called to display a replica's local value. */
export function membersPanel({ source, onShow }) {
  const asked = el("span", { className: "quiet", id: "served-by" });
  const label = el("label", { htmlFor: source.id, textContent: "Read from" });
  const lines = el("ul", { className: "members" });
  const others = el("p", { className: "quiet members-others" });
  const place = panel("Replicas", { aside: el("div", { className: "row" }, asked, label, source) }, lines, others);

  const create = ({ node }) => {
    const summary = el("summary", {}, el("strong", { textContent: node }), el("span", { className: "quiet" }), el("span"));
    const show = button("Show value", () => onShow(node), { className: "small" });
    const details = el("div", { className: "member-what" }, el("dl"), show, link("Open node", toNode(node)));
    return el("li", {}, el("details", {}, summary, details));
  };

  const update = (line, replica) => {
    const [tone, text] = holding(replica, replica.isAlone);
    setData(line, "tone", tone);
    const [summary, what] = line.firstElementChild.children;
    setText(summary.children[1], replica.state === "unreachable" ? "" : replica.leads ? "leader" : "follower");
    setText(summary.children[2], text);
    const print = [replica.version, replica.size, replica.hash, tone, replica.deleted].join();
    if (what.dataset.shows === print) return;
    what.dataset.shows = print;
    what.querySelector("button").hidden = replica.state !== "ok" || Boolean(replica.deleted);
    what.firstElementChild.replaceWith(
      facts([
        ["version", replica.version, true],
        ["size", replica.deleted || replica.size === undefined ? null : bytes(replica.size), true],
        ["hash", replica.deleted ? null : replica.hash, true],
      ]),
    );
  };

  const render = ({ replicas, leader, servedBy, outside }) => {
    // The order is that of the names and not that of the ranks, so that a change of leaders moves nothing.
    const sorted = [...replicas].sort((a, b) => a.node.localeCompare(b.node, "en", { numeric: true }));
    const isAlone = sorted.length > 1 && sorted.filter(({ state }) => state !== "unreachable").length === 1;
    reconcile(
      lines,
      sorted.map((replica) => ({ ...replica, isAlone, leads: replica.node === leader })),
      (replica) => replica.node,
      create,
      update,
    );
    setText(asked, servedBy ? `Served by ${servedBy}` : "");
    setText(others, outside.length ? `This key’s partition has no replica on ${list(outside)}.` : "");
  };
  return { place, render };
}
