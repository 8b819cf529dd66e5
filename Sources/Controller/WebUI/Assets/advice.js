// The steps that the controller recommends. They are the ones that `kv status` prints.

import { el } from "./dom.js";
import { cluster, isDisconnected } from "./live.js";

const command = ({ run, machine }) =>
  el("pre", {}, el("code", {}, machine ? `${run}    # on the machine of ${machine}` : run));

const step = ({ text, commands }) => el("li", {}, `${text}${commands.length ? ":" : "."}`, ...commands.map(command));

/** {place, render} */
export function adviceList() {
  const place = el("ul", { id: "advice", hidden: true, aria: { "aria-label": "What to do" } });
  let shown = null;
  const render = () => {
    const steps = isDisconnected() ? [] : (cluster.health?.advice ?? []);
    // Replacing the elements would clear a selection while the operator copies a command.
    if (shown === JSON.stringify(steps)) return;
    shown = JSON.stringify(steps);
    place.hidden = !steps.length;
    place.replaceChildren(...steps.map(step));
  };
  return { place, render };
}
