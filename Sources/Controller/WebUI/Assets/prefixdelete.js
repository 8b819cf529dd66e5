// Deletes all keys with a prefix, after showing how many there are.

import { call, withQuery } from "./api.js";
import { question } from "./dialog.js";
import { button, el, setText } from "./dom.js";
import { plural, visible } from "./format.js";
import { showNotice, showProblem } from "./notice.js";

async function confirmed(place, prefix, signal) {
  // One request counts for about a second, which is enough to show the scale.
  const { body } = await call(withQuery("count", { prefix }), { signal });
  if (!body.count && !body.next_cursor) {
    showNotice(place, { tone: "idle", title: "There are no keys to delete" });
    return false;
  }
  return question({
    title: `Delete ${body.next_cursor ? "at least " : ""}${plural(body.count, "key")}?`,
    action: "Delete",
    content: [
      el("p", {}, el("bdi", { className: "mono break", textContent: `“${visible(prefix)}”` })),
      el("p", {
        className: "quiet",
        textContent: "Every key that starts with this prefix is deleted. This cannot be undone.",
      }),
    ],
  });
}

/** Reports progress and the result in `place`. Stops after the current request if `signal` is aborted. */
export async function deletePrefix(place, prefix, signal) {
  let [count, cursor, isStopped] = [0, null, false];
  place.replaceChildren();
  try {
    if (!(await confirmed(place, prefix, signal))) return;
    const stop = button("Stop", () => (isStopped = true));
    const box = showNotice(place, { tone: "idle", title: "Deleting…", detail: "Stay on this page.", actions: [stop] });
    do {
      const { body } = await call(withQuery("keys", { prefix, cursor }), { method: "DELETE" });
      [count, cursor] = [count + body.count, body.next_cursor];
      setText(box.querySelector(".notice-title"), `Deleting… ${plural(count, "key")} so far`);
    } while (cursor && !isStopped && !signal.aborted);
    const title = `${cursor ? "Stopped after deleting" : "Deleted"} ${plural(count, "key")}`;
    showNotice(place, { tone: cursor ? "warn" : "ok", title });
  } catch (error) {
    if (signal.aborted) return;
    // The outcome describes only the last request.
    const partial = { ...error, title: `Failed after deleting at least ${plural(count, "key")}`, outcome: undefined };
    showProblem(place, count ? partial : error);
  }
}
