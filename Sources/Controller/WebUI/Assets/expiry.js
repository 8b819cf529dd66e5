// The editor's choice of an expiry.

import { el, setText } from "./dom.js";
import { moment } from "./format.js";
import { serverNow } from "./record.js";

const longestSeconds = 3_153_600_000;

/** An expiry of `write` in words. */
export const describeExpiry = (expiry) =>
  !expiry ? "Never expires" : expiry.at ? `Expires at ${moment(expiry.at)}` : `Expires after ${expiry.ttl || "?"} s`;

export function expiryField(record) {
  const keep = el("option", { value: "keep" });
  const choice = el(
    "select",
    { id: "expiry" },
    el("option", { value: "never", textContent: "never" }),
    el("option", { value: "after", textContent: "after…" }),
  );
  const seconds = el("input", { id: "seconds", type: "number", min: 1, max: longestSeconds, value: 3600 });
  seconds.required = true;
  const after = el("span", { className: "after" }, seconds, el("label", { htmlFor: "seconds" }, "seconds"));
  let kept;

  const unchanged = () => (kept ? "keep" : "never");
  const isChanged = () => choice.value !== unchanged();

  function render() {
    after.hidden = seconds.disabled = choice.value !== "after";
    choice.setCustomValidity("");
  }

  /** Makes the expiry of `stored` the unchanged one, and selects it unless the user has chosen another. */
  function rebase(stored) {
    const chosen = isChanged() && choice.value;
    kept = stored?.expires_at;
    setText(keep, `unchanged (${moment(kept)})`);
    if (kept) choice.prepend(keep);
    else keep.remove();
    choice.value = chosen || unchanged();
    render();
  }

  function reportValidity() {
    const hasPassed = choice.value === "keep" && kept <= serverNow();
    choice.setCustomValidity(hasPassed ? "This time has passed. Choose another expiry." : "");
    return choice.reportValidity() && seconds.reportValidity();
  }

  choice.addEventListener("change", render);
  rebase(record);
  return {
    place: el("span", { className: "after" }, el("label", { htmlFor: "expiry" }, "Expires"), choice, after),
    entered: () => ({ keep: { at: kept }, after: { ttl: seconds.valueAsNumber }, never: null })[choice.value],
    focus: () => choice.focus(),
    isChanged,
    rebase,
    reportValidity,
  };
}
