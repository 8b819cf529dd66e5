// Shows the view that the address names, and keeps the header in step with the cluster.

import * as overview from "./overview.js";
import { signIn, startLive } from "./connection.js";
import { byId, el, setAttribute, setData, setText } from "./dom.js";
import { visible } from "./format.js";
import { startIdentity } from "./identity.js";
import { knownDatabases } from "./internals.js";
import { cluster, isDisconnected, watch, whoKnown } from "./live.js";
import { parse, toFolder } from "./route.js";
import { startSearch } from "./search.js";
import { sentence } from "./sentence.js";
import { confirmDiscard, hasUnsavedChanges } from "./unsaved.js";

/** Each view is a module of its own, loaded when it is first shown; the overview comes with the page. */
const views = {
  overview: async () => overview,
  all: () => import("./keys.js"),
  keys: () => import("./keys.js"),
  colon: () => import("./keys.js"),
  key: () => import("./keys.js"),
  redis: () => import("./databases.js"),
  nodes: () => import("./nodes.js"),
  node: () => import("./node.js"),
  usage: () => import("./usage.js"),
  events: () => import("./events.js"),
};
const sections = { all: "keys", colon: "keys", key: "keys", node: "nodes" };
const titles = { overview: "Overview", keys: "Keys", redis: "Redis", nodes: "Nodes", usage: "Usage", events: "Events" };
const connections = {
  connecting: "connecting",
  live: "live",
  polling: "polling",
  away: "disconnected",
  unauthorized: "signed out",
};

/** A state is spoken when it has lasted this long, so that short ones stay silent. */
const spokenAfter = 1_000;

/** The view that is shown. Its `update(route)`, if it has one, shows another address and returns whether it could. */
let current = null;
let latestRoute = null;

/** The module of a view; while the controller is away, one that was never shown may be missing. */
async function load(view) {
  try {
    const [module] = await Promise.all([views[view](), whoKnown]);
    return module.show;
  } catch {
    const textContent = "Cannot load this view. Reload the page when the controller is reachable.";
    return (place) => place.append(el("h1", { tabIndex: -1, textContent }));
  }
}

async function showView(first) {
  const route = (latestRoute = parse(location.hash));
  const place = byId("view");
  // An open question is about the view that ends here.
  byId("dialog").close();
  const show = await load(route.view);
  if (route !== latestRoute) return;
  if (show !== current?.show || !current.update?.(route)) {
    current?.ended.abort();
    place.replaceChildren();
    const ended = new AbortController();
    const update = show(place, { ...route, signal: ended.signal });
    current = { show, ended, update: typeof update === "function" ? update : null };
  }
  const section = sections[route.view] ?? route.view;
  showRedisTab(section);
  for (const link of byId("views").querySelectorAll("a")) {
    if (link.dataset.view === section) link.setAttribute("aria-current", "page");
    else link.removeAttribute("aria-current");
  }
  renderHeader();
  if (first) return;
  window.scrollTo(0, 0);
  // Somebody who uses the keyboard or listens goes on at the new heading.
  if (!place.contains(document.activeElement)) place.querySelector("h1")?.focus({ preventScroll: true });
}

async function showRedisTab(section) {
  if (section === "redis") byId("to-redis").hidden = false;
  else if (cluster.connection !== "unauthorized") {
    const route = latestRoute;
    const databases = await knownDatabases(cluster.who.prefix);
    if (route === latestRoute) byId("to-redis").hidden = databases.length === 0;
  }
}

function renderHeader() {
  const name = cluster.health?.cluster || "Key-value store";
  const { view, name: shown } = parse(location.hash);
  setText(byId("cluster-name"), name);
  const title = `${visible(shown) || titles[sections[view] ?? view]} · ${name}`;
  if (document.title !== title) document.title = title;
  setText(byId("connection"), connections[cluster.connection]);
  setData(document.body, "connection", cluster.connection);
  setData(document.body, "stale", isDisconnected());
  setAttribute(byId("to-keys"), "href", toFolder(cluster.who.prefix));
  renderHealth(view);
}

function renderHealth(view) {
  const { tone, label, title, detail } = sentence();
  setText(byId("health"), label);
  setData(byId("health"), "tone", tone);
  const signedOut = cluster.connection === "unauthorized";
  // The overview has the same text as its headline.
  const repeats = view === "overview";
  byId("banner").hidden = !signedOut && (repeats || !(isDisconnected() || tone === "bad"));
  setText(byId("banner-text"), isDisconnected() && !repeats ? `${title} ${detail}` : title);
  byId("sign-in").hidden = !signedOut;
}

async function navigate({ oldURL, newURL }) {
  if (hasUnsavedChanges()) {
    // A hash change cannot be cancelled, so the editor's URL is restored until the user has decided.
    history.pushState(null, "", oldURL);
    if (!(await confirmDiscard())) return;
    history.replaceState(null, "", newURL);
  }
  await showView(false);
}

let spoken = "";
let waiting = null;
function speak() {
  const { title } = sentence();
  if (title === waiting?.title) return;
  clearTimeout(waiting?.timer);
  waiting = {
    title,
    timer: setTimeout(() => {
      // The first state is what the page shows anyway.
      if (spoken && title !== spoken) setText(byId("spoken"), title);
      spoken = title;
    }, spokenAfter),
  };
}

watch(() => {
  renderHeader();
  speak();
});
byId("skip").addEventListener("click", (event) => {
  // Following the link would change the address, which names the view.
  event.preventDefault();
  byId("view").focus();
});
byId("sign-in").addEventListener("click", signIn);
window.addEventListener("hashchange", navigate);
startSearch();
startIdentity();
showView(true);
startLive();
// With all views at hand, the page stays whole when the controller goes away.
setTimeout(() => Object.keys(views).forEach(load), 3_000);
