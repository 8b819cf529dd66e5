// One node: how it is, what it holds, its traffic, and taking it out of service.

import { call } from "./api.js";
import { conversions } from "./conversions.js";
import { planned } from "./drain.js";
import { button, el, facts, link, reconcile, setData, setText } from "./dom.js";
import { backendOf, bytes, keysOf, lasting, number, ranges, words } from "./format.js";
import { history } from "./history.js";
import { incidents } from "./incidents.js";
import { incidentLine } from "./lines.js";
import { cluster, isDisconnected, may, watch } from "./live.js";
import { matrix } from "./matrix.js";
import { showNotice, showProblem } from "./notice.js";
import { isAway, stateOf } from "./sentence.js";

const states = {
  up: "is up",
  down: "is down",
  failed: "has failed",
  waiting: "has not sent a heartbeat yet",
  suspect: "has missed heartbeats",
  draining: "is draining",
  drained: "is drained: safe to stop",
  joining: "is joining",
  degraded: "is degraded",
  unknown: "is in an unknown state",
};

const reasonOf = (node) => (node.reasons ?? []).map((reason) => reason.replace(/\.$/, "")).join("; ");

export function show(place, { name, signal }) {
  const title = el("h1", { tabIndex: -1 });
  const detail = el("p");
  const head = el("header", { className: "sentence" }, title, detail);
  const figures = el("div", { className: "figures" });
  const partitions = el("p", { className: "quiet" });
  const happened = el("ol", { className: "incidents" });
  const answer = el("div", { aria: { role: "status" } });
  const path = `nodes/${encodeURIComponent(name)}`;

  const act = async (change, done) => {
    answer.replaceChildren();
    try {
      if ((await change()) === false) return;
      showNotice(answer, { tone: "idle", title: done });
    } catch (error) {
      showProblem(answer, error);
    }
  };
  const drain = button(
    "Drain…",
    () =>
      act(
        () => planned(name, "drain", () => call(`${path}/drain`, { method: "POST" })),
        "Drain requested.",
      ),
    { id: "drain" },
  );
  const undrain = button(
    "Undrain",
    () => act(() => call(`${path}/undrain`, { method: "POST" }), "The node accepts replicas again."),
    { id: "undrain" },
  );
  const remove = button(
    "Remove…",
    () =>
      act(
        () => planned(name, "remove", () => call(path, { method: "DELETE" })),
        "The node will be removed after its replicas have moved.",
      ),
    { id: "remove" },
  );
  const actions = el("div", { className: "row" }, drain, undrain, remove);

  const panels = el(
    "div",
    { className: "stack" },
    conversions({ signal, only: name }),
    el("section", { className: "panel", aria: { "aria-label": "Statistics" } }, figures, actions, answer),
    el(
      "section",
      { className: "panel", aria: { "aria-labelledby": "held-title" } },
      el("h2", { id: "held-title", textContent: "Replicas" }),
      matrix({ only: name, signal }),
      partitions,
    ),
    history({ node: name, signal }),
    el(
      "section",
      { className: "panel", aria: { "aria-labelledby": "happened-title" } },
      el(
        "div",
        { className: "panel-head" },
        el("h2", { id: "happened-title", textContent: "Recent events" }),
        link("All events", "#/events"),
      ),
      happened,
    ),
  );
  place.append(head, panels);

  const render = () => {
    const node = cluster.nodes.find((each) => each.name === name);
    setText(
      title,
      node
        ? `${name} ${states[stateOf(node)] ?? `is ${words(node.state)}`}.`
        : cluster.health
          ? `Node ${name} does not exist.`
          : name,
    );
    setText(detail, node ? reasonOf(node) || `${backendOf(node)} at ${node.address}` : "\u00a0");
    setData(
      head,
      "tone",
      !node || node.state === "up" || node.state === "joining" ? "ok" : isAway(node) ? "bad" : "warn",
    );
    panels.hidden = !node;
    if (!node) return;
    const age = node.state === "down" ? " when last seen" : "";
    // A controller that started after the node failed has no figures for it.
    const hasReported = node.last_heartbeat_ms_ago !== null && (node.bytes_on_disk > 0 || node.state !== "down");
    figures.replaceChildren(
      facts([
        [`Records${age}`, hasReported ? keysOf(node) : null],
        [`On disk${age}`, hasReported ? bytes(node.bytes_on_disk) : null],
        ["Reusable", node.bytes_reusable ? bytes(node.bytes_reusable) : null],
        ["Reserved", node.bytes_reserved ? bytes(node.bytes_reserved) : null],
        [`Free${age}`, node.bytes_free === undefined ? null : bytes(node.bytes_free)],
        ["Replicas", number(node.replicas)],
        ["Leaders", number(node.leading)],
        ["Backend", backendOf(node)],
        ["Zone", node.zone],
        ["Weight", node.weight === 100 ? null : node.weight],
        ["Last heartbeat", node.last_heartbeat_ms_ago > 2_000 ? `${lasting(node.last_heartbeat_ms_ago)} ago` : null],
        ["Version", node.version],
        ["Address", node.address, true],
      ]),
    );
    const draining = node.state === "draining" || node.drained === true;
    actions.hidden = !may("admin") || isDisconnected();
    drain.hidden = draining;
    undrain.hidden = !draining;
    const held = cluster.partitions
      .filter((partition) => partition.members.includes(name))
      .map((partition) => partition.partition);
    setText(partitions, held.length ? `Partitions ${ranges(held)}` : "This node has no replicas.");
    reconcile(
      happened,
      incidents(cluster.events)
        .filter((incident) => incident.events.some((event) => event.node === name))
        .slice(0, 6),
      (incident) => `${incident.id} ${incident.events.length} ${incident.parts}`,
      incidentLine,
    );
  };
  signal.addEventListener("abort", watch(render));
  render();
}
