// The "Read from" selector.

import { el, reconcile, setText } from "./dom.js";
import { cluster, watch } from "./live.js";
import { awayNames } from "./sentence.js";

/** A select element that lists all nodes until `signal` aborts. Its value is a node's name, or "" for any node. */
export function nodeSelector(id, signal) {
  const select = el("select", { id });
  const render = () => {
    const down = awayNames();
    reconcile(
      select,
      ["", ...cluster.nodes.map((node) => node.name)],
      (name) => name,
      (value) => el("option", { value }),
      (option, name) => setText(option, down.has(name) ? `${name} (down)` : name || "any node"),
    );
  };
  signal.addEventListener("abort", watch(render));
  render();
  return select;
}
