// The value that one replica stores, read without a quorum.

import { compare } from "./compare.js";
import { el, panel } from "./dom.js";
import { bytesOf } from "./kvstore.js";
import { showProblem } from "./notice.js";
import { readFrom } from "./record.js";
import { printable } from "./text.js";
import { valueView } from "./value.js";

/** Shows the local value on `node`, next to `record` if their versions differ. */
export async function showLocalValue(place, { key, record, signal }, node) {
  const content = el("div");
  const note = el("p", { className: "quiet", textContent: "Loading…" });
  place.replaceChildren(panel(`Local value on ${node}`, {}, note, content));
  try {
    const local = await readFrom(key, node, signal);
    note.textContent = `Version ${local.version}. A local read does not contact other replicas, so it may be stale.`;
    const side = (title, each) => ({
      title: `${title} (version ${each.version})`,
      bytes: bytesOf(each.redis ? { value: printable(each) } : each),
    });
    const differs = record && record.version !== local.version;
    content.append(differs ? compare(side("Shown above", record), side(`On ${node}`, local)) : valueView(local));
  } catch (error) {
    note.remove();
    showProblem(content, error);
  }
  place.scrollIntoView({ block: "nearest" });
}
