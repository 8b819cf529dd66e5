// The steps that the controller recommends. They are the ones that `kv status` prints.

import { el } from "./dom.js";
import { cluster, isDisconnected } from "./live.js";

const command = ({ run, machine }) =>
  el("pre", {}, el("code", {}, machine ? `${run}    # on the machine of ${machine}` : run));

const step = ({ text, commands }) => [el("p", {}, `${text}${commands.length ? ":" : "."}`), ...commands.map(command)];

/** {next, others, render}: the first step, and a list of the remaining ones. */
export function adviceList() {
  const next = el("section", { id: "next", hidden: true, aria: { "aria-label": "Next step" } });
  const others = el("ul", { id: "advice", hidden: true, aria: { "aria-label": "Other steps" } });
  let shown = null;
  const render = () => {
    const steps = isDisconnected() ? [] : (cluster.health?.advice ?? []);
    // Replacing the elements would clear a selection while the operator copies a command.
    if (shown === JSON.stringify(steps)) return;
    shown = JSON.stringify(steps);
    const [first, ...rest] = steps.map(step);
    first?.[0].prepend(el("strong", { textContent: "Next step: " }));
    next.hidden = !first;
    next.replaceChildren(...(first ?? []));
    others.hidden = !rest.length;
    others.replaceChildren(...rest.map((parts) => el("li", {}, ...parts)));
  };
  return { next, others, render };
}
