// One key on each of its nodes: who leads it, what each one holds, and the way from the node that was asked.

import { button, el, facts, link, panel, reconcile, setAttribute, setData, setText, svg } from "./dom.js";
import { bytes, list } from "./format.js";
import { toNode } from "./route.js";

/** Tone and words for what a node holds. */
export function holding(replica) {
  if (replica.state === "unreachable") return ["away", "unreachable"];
  if (replica.state === "damaged") return ["away", "corrupt, repair in progress"];
  if (replica.state === "missing") return [replica.agrees ? "none" : "behind", "key not present"];
  if (replica.deleted) return [replica.agrees ? "none" : "behind", "key deleted"];
  return replica.agrees ? ["holds", "up to date"] : ["behind", "different version"];
}

/** A curve from the middle of the left edge to the height of a card. */
const curve = (width, from, to) => `M0 ${from}C${width * 0.55} ${from} ${width * 0.45} ${to} ${width} ${to}`;

/** `source` is the "Read from" selector. `onShow(node)` is called to display a replica's local value. */
export function membersPanel({ source, onShow, signal }) {
  const asked = el("span", { className: "quiet", id: "served-by" });
  const label = el("label", { htmlFor: source.id, textContent: "Read from" });
  const start = el("div", { className: "asked" }, label, source, asked);
  const lines = svg("svg", { class: "ways", "aria-hidden": "true" });
  const cards = el("ul", { className: "members" });
  const others = el("p", { className: "quiet members-others" });
  const web = el("div", { className: "web" }, start, lines, cards);
  const place = panel("Replicas", {}, web, others);

  const draw = () => {
    const width = lines.clientWidth;
    if (!width) return;
    const frame = lines.getBoundingClientRect();
    const from = start.getBoundingClientRect();
    const begin = from.top - frame.top + from.height / 2;
    setAttribute(lines, "viewBox", `0 0 ${width} ${Math.max(1, frame.height)}`);
    reconcile(
      lines,
      [...cards.children],
      (card) => card.dataset.key,
      () => svg("path", { pathLength: 1 }),
      (path, card) => {
        const box = card.getBoundingClientRect();
        setAttribute(path, "d", curve(width, begin, box.top - frame.top + box.height / 2));
        setData(path, "tone", card.dataset.tone);
      },
    );
  };

  const create = (replica) =>
    el(
      "li",
      {},
      el(
        "div",
        { className: "member-who" },
        link(replica.node, toNode(replica.node)),
        el("span", { className: "quiet" }),
        el("strong"),
      ),
      el("div", { className: "member-what" }),
    );

  const update = (card, replica) => {
    const [tone, text] = holding(replica);
    setData(card, "tone", tone);
    const [who, what] = card.children;
    setText(who.children[1], replica.state === "unreachable" ? "" : replica.leads ? "leader" : "follower");
    setText(who.children[2], text);
    const print = [replica.version, replica.size, replica.hash, tone, replica.deleted].join();
    if (what.dataset.shows === print) return;
    what.dataset.shows = print;
    const hasValue = replica.state === "ok" && !replica.deleted;
    what.replaceChildren(
      facts([
        ["version", replica.version, true],
        ["size", replica.deleted || replica.size === undefined ? null : bytes(replica.size), true],
        ["hash", replica.deleted ? null : replica.hash, true],
      ]),
      ...(hasValue ? [button("Show value", () => onShow(replica.node), { className: "small" })] : []),
    );
  };

  const render = ({ replicas, leader, servedBy, outside }) => {
    // The order is that of the names and not that of the ranks, so that a change of leaders moves nothing.
    const sorted = [...replicas].sort((a, b) => a.node.localeCompare(b.node, "en", { numeric: true }));
    reconcile(
      cards,
      sorted.map((replica) => ({ ...replica, leads: replica.node === leader })),
      (replica) => replica.node,
      create,
      update,
    );
    setText(asked, servedBy ? `Served by ${servedBy}` : "");
    setText(others, outside.length ? `This key’s partition has no replica on ${list(outside)}.` : "");
    draw();
  };
  /** Lets the way to each node light up once, as long after the other as the nodes were. */
  const pulse = (path) => {
    for (const line of lines.children) {
      const member = path?.members?.find((each) => each.node === line.dataset.key);
      if (!member || member.on_disk_ms === null || matchMedia("(prefers-reduced-motion: reduce)").matches) continue;
      line.animate([{ strokeDasharray: "0 1" }, { strokeDasharray: "1 0" }], {
        duration: 250 + member.on_disk_ms * 40,
        easing: "ease-out",
      });
    }
  };
  const sizes = new ResizeObserver(draw);
  sizes.observe(web);
  signal.addEventListener("abort", () => sizes.disconnect());
  return { place, render, pulse };
}
