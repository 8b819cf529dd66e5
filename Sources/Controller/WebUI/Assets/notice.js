// The box that answers an action: what happened, and for errors whether anything was changed.

import { el, facts } from "./dom.js";

const outcomes = {
  unknown: "Outcome unknown: the write may or may not have been applied. Check the result before you retry.",
  not_applied: "Nothing was changed.",
};

/** Replaces the content of `place` by one answer. `tone` is ok, warn, bad or idle; `actions` are buttons. */
export function showNotice(place, { tone, title, detail, actions = [] }) {
  const box = el(
    "div",
    { className: "notice", tabIndex: -1, data: { tone } },
    el("p", { className: "notice-title", textContent: title }),
  );
  if (detail) box.append(el("p", { textContent: detail }));
  if (actions.length) box.append(el("div", { className: "row" }, actions));
  place.replaceChildren(box);
  return box;
}

/** Shows an error in the words of its problem document; an unknown outcome looks different from a refusal. */
export function showProblem(place, problem) {
  const counted = problem.required !== undefined && problem.acked !== undefined;
  const box = showNotice(place, {
    tone: problem.outcome === "unknown" ? "warn" : "bad",
    title: problem.title ?? "Internal console error",
    detail: problem.detail ?? String(problem),
  });
  if (problem.outcome) {
    box.dataset.outcome = problem.outcome;
    const text = outcomes[problem.outcome] ?? `Outcome: ${problem.outcome}.`;
    box.querySelector(".notice-title").after(el("p", { className: "notice-outcome", textContent: text }));
  }
  box.append(
    facts([
      ["Acknowledged", counted ? `${problem.acked} of ${problem.required} required` : null],
      ["Status", problem.status || null],
      ["Code", problem.code, true],
      ["Request ID", problem.requestId, true],
    ]),
  );
  return box;
}
