// The pane of one key: its value, which follows changes, and its state on each replica.

import { changes } from "./change.js";
import { crumbs } from "./crumbs.js";
import { button, el, link, setData, setText } from "./dom.js";
import { follow } from "./follow.js";
import { moment, visible } from "./format.js";
import { describe, isCutOff, isExpired, marks } from "./keystate.js";
import { cluster, may, shouldPoll } from "./live.js";
import { showLocalValue } from "./local.js";
import { membersPanel } from "./members.js";
import { showNotice, showProblem } from "./notice.js";
import { changedVersion, placeOf, read, readFrom, replicasOf } from "./record.js";
import { toFolder, toKey } from "./route.js";
import { suggest } from "./search.js";
import { nodeSelector } from "./selector.js";
import { tracePanel } from "./trace.js";
import { hasUnsavedChanges } from "./unsaved.js";
import { valueActions, valueView } from "./value.js";

/** How often the nodes are asked what they hold; no connection is kept for it. */
const pollInterval = 2_000;

/** Links to what starts with an absent key, because the user may have been looking for a prefix. */
async function showSimilar(place, key, signal) {
  // The links are only a hint, and the read of the key itself reports any failure.
  const names = (await suggest(key, signal).catch(() => [])).filter((name) => name !== key);
  const links = names.map((name) => link(visible(name), name.endsWith("/") ? toFolder(name) : toKey(name)));
  place.replaceChildren(...(links.length ? ["Did you mean:", ...links] : []));
}

/** `onCreated()` is called after the user has created the key. */
export function showKey(place, { key, signal, onCreated }) {
  /** `record` is undefined while it isn't known and null when there is no value. */
  const shown = {
    key,
    signal,
    record: undefined,
    where: null,
    replicas: [],
    problem: null,
    written: null,
    editing: false,
    expired: null,
  };
  const chosen = {};
  let following = null;
  let latestLoad = 0;
  let finishedLoad = 0;

  const detail = el("p");
  const aside = el("p");
  const head = el(
    "header",
    { className: "sentence key-head" },
    el("h1", { className: "mono", tabIndex: -1 }, crumbs(key)),
    el("div", { className: "sentence-row" }, detail, aside),
  );
  const valuePlace = el("div", { className: "value-place" });
  const [news, answer] = [0, 1].map(() => el("div", { className: "answer", aria: { role: "status" } }));
  const done = el("div", { id: "done", aria: { role: "status" } });
  const below = el("div", { className: "below" });
  const similar = el("p", { className: "notice similar" });
  const source = nodeSelector("read-from", signal);
  source.addEventListener("change", reload);
  const members = membersPanel({ source, onShow: (node) => showLocalValue(below, shown, node) });
  place.append(
    head,
    done,
    similar,
    el("section", { className: "panel", aria: { "aria-label": "Value" } }, valuePlace, news, answer),
    members.place,
    below,
  );

  const change = changes({
    shown,
    place: valuePlace,
    news,
    answer,
    done,
    reload,
    onDone: renderValue,
    onWritten: (body, isNew) => {
      below.replaceChildren(...[tracePanel(body)].filter(Boolean));
      if (isNew) onCreated();
    },
  });

  function renderHead() {
    const [tone, text] = describe(shown);
    setData(head, "tone", tone);
    setText(detail, text);
    setText(aside, marks(shown));
    aside.title = shown.record?.expires_at ? moment(shown.record.expires_at) : "";
  }

  function renderMembers() {
    const { replicas, where, record } = shown;
    const outside = where
      ? cluster.nodes.map((node) => node.name).filter((name) => !where.replicas.includes(name))
      : [];
    members.render({ replicas, leader: where?.leader, servedBy: record?.servedBy, outside });
  }

  function renderValue(isLive = false) {
    const { record, editing, problem } = shown;
    if (editing) return;
    if (record === null && may("write")) return change.edit(!isLive && !document.activeElement.closest(".tree"));
    if (!record)
      return valuePlace.replaceChildren(
        el("h2", { textContent: "Value" }),
        el("p", { className: "quiet", textContent: record === null ? "This key does not exist." : "" }),
      );
    const [earlier, earlierActions] = valuePlace.children;
    const scrollTop = earlier?.querySelector(".value")?.scrollTop ?? 0;
    const focused = [...valuePlace.querySelectorAll(".choice button, .value")].indexOf(document.activeElement);
    const [view, actions] = [valueView(record, chosen), valueActions(shown, may("write") && !problem && change, earlierActions)];
    if (actions === earlierActions) earlier.replaceWith(view);
    else valuePlace.replaceChildren(view, actions);
    view.querySelector(".value").scrollTop = scrollTop;
    view.querySelectorAll(".choice button, .value")[focused]?.focus({ preventScroll: true });
  }

  /** Without enough nodes the newest copy that answers is shown, as what it is. */
  async function showRemains() {
    const newest = (a, b) => (b.version ?? "").localeCompare(a.version ?? "", "en", { numeric: true });
    const [best] = shown.replicas.filter((replica) => replica.state === "ok" && !replica.deleted).sort(newest);
    if (!best) return;
    const found = await readFrom(key, best.node, signal);
    const text = `This is the local value on ${best.node}. It may be stale, and it cannot be edited without a quorum.`;
    valuePlace.replaceChildren(
      el("p", { className: "notice", data: { tone: "warn" }, textContent: text }),
      valueView(found),
    );
  }

  /** Asks the nodes what they hold; that often is known long before it is sure that nobody can read the key. */
  async function askNodes() {
    try {
      shown.replicas = await replicasOf(key, shown.where, signal);
      shown.stale = false;
    } catch {
      // The next turn asks again.
    }
    if (signal.aborted) return;
    renderHead();
    renderMembers();
    if (!shown.record && !shown.editing && isCutOff(shown)) await showRemains().catch(() => {});
  }

  /** `isLive` means that another client's change caused it. */
  async function load(isLive = false) {
    const thisLoad = ++latestLoad;
    following?.abort();
    shown.stale = true;
    shown.where = await placeOf(key, signal).catch(() => null);
    const asked = askNodes();
    const result = await read(key, shown.where, signal, source.value).then(
      (record) => ({ record, problem: null }),
      (problem) => ({ record: undefined, problem }),
    );
    // A slow response from the previously selected node must not replace a newer one.
    if (signal.aborted || thisLoad !== latestLoad) return;
    if (shown.problem) answer.replaceChildren();
    Object.assign(shown, result);
    finishedLoad = thisLoad;
    renderHead();
    renderMembers();
    if (!shown.problem || !isCutOff(shown)) renderValue(isLive);
    if (!shown.problem) followVersion(shown.record?.version ?? null);
    if (shown.problem && !isCutOff(shown)) showProblem(answer, shown.problem);
    similar.hidden = shown.record !== null;
    if (!similar.hidden) showSimilar(similar, key, signal);
    await asked;
    if (!signal.aborted) renderMembers();
  }

  function reload() {
    news.replaceChildren();
    shown.told = undefined;
    if (!shown.editing && !shown.problem) answer.replaceChildren();
    return load();
  }

  function followVersion(version) {
    following = new AbortController();
    const readVersion = async (options) => {
      const latest = await changedVersion(key, version, options);
      options.signal.throwIfAborted();
      if (latest === version) return false;
      announce((version = latest));
      return true;
    };
    // The heading reports a lost quorum or connection.
    follow(readVersion, AbortSignal.any([signal, following.signal]));
  }

  /** Shows a new version, or only reports it if it would replace something that the user has entered. */
  function announce(version) {
    if (!version && isExpired(shown.record)) shown.expired = shown.record.expires_at;
    // The change is the user's own, or the save finds the conflict.
    if (change.isSaving()) return;
    if (!shown.record && !hasUnsavedChanges()) shown.editing = false;
    if (!shown.editing && !done.querySelector("form")) {
      news.replaceChildren();
      return load(true);
    }
    if (shown.told === version) return;
    shown.told = version;
    const absence = isExpired(shown.record) ? "Expired" : "Deleted";
    showNotice(news, {
      tone: "idle",
      title: version ? `Changed just now: version ${version}` : `${absence} just now`,
      actions: [
        shown.editing
          ? button("Compare with mine", change.compareNow)
          : button("Show new version", reload, { id: "show-new" }),
      ],
    });
  }

  async function look() {
    const { problem } = shown;
    const loadOfRecord = finishedLoad;
    const replicas = await replicasOf(key, shown.where, signal);
    // The response may be older than that of a later load.
    if (loadOfRecord !== latestLoad) return;
    shown.replicas = replicas;
    if (problem) return !shown.replicas.length || isCutOff(shown) ? renderMembers() : reload();
    const leader = shown.replicas.find((replica) => replica.role === "leader");
    if (leader && shown.where) shown.where.leader = leader.node;
    renderHead();
    renderMembers();
  }

  let looking = false;
  const polls = setInterval(async () => {
    if (looking || !shouldPoll() || (shown.record === undefined && !shown.problem)) return;
    looking = true;
    // When nobody answers, the next turn asks again; the header says whether the controller is away.
    await look().catch(() => {});
    looking = false;
  }, pollInterval);
  const ticks = setInterval(() => {
    renderHead();
    if (!isExpired(shown.record) || shown.editing || shown.expired) return;
    shown.expired = shown.record.expires_at;
    reload();
  }, 1_000);
  signal.addEventListener("abort", () => {
    clearInterval(polls);
    clearInterval(ticks);
  });
  renderHead();
  load();
}
