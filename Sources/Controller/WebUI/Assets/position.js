// Remembers where the user left a list, so that Back returns there.

const keptVisits = 20;

/** By the ID of an entry in the browser's history. */
const visits = new Map();

// The browser would scroll before the rows are loaded.
history.scrollRestoration = "manual";

function historyEntry() {
  if (!history.state?.id) history.replaceState({ id: Math.random() }, "");
  return history.state.id;
}

/**
 * Saves `state` and the position in `rows` when `signal` aborts. If the list with this `query` was left earlier, returns
 * its {state, scrollBack}.
 */
export function rememberPosition(query, state, rows, signal) {
  const [id, name] = [historyEntry(), JSON.stringify(query)];
  const earlier = visits.get(id);
  const topOf = (row) => row?.getBoundingClientRect().top;
  signal.addEventListener("abort", () => {
    const all = [...rows.children];
    const anchor = all.find((row) => row.contains(document.activeElement)) ?? all.find((row) => topOf(row) >= 0);
    visits.delete(id);
    visits.set(id, { name, state, key: anchor?.dataset.key, top: topOf(anchor), scrollY });
    if (visits.size > keptVisits) visits.delete(visits.keys().next().value);
  });
  if (earlier?.name !== name) return null;

  function scrollBack() {
    const anchor = [...rows.children].find((row) => row.dataset.key === earlier.key);
    scrollTo(0, anchor ? scrollY + topOf(anchor) - earlier.top : earlier.scrollY);
    anchor?.querySelector("a").focus({ preventScroll: true });
  }
  return { state: earlier.state, scrollBack };
}
