// The overview's forms: write a key, read it from a chosen node, and list the keys.

import { button, el, link, panel, whileBusy } from "./dom.js";
import { lasting, moment, plural, visible } from "./format.js";
import { bytesOf } from "./kvstore.js";
import { cluster, may, watch } from "./live.js";
import { showNotice, showProblem } from "./notice.js";
import { expiryOf, placeOf, read, write } from "./record.js";
import { toFlatList, toFolder, toKey } from "./route.js";
import { nodeSelector } from "./selector.js";
import { printable, shownBytes } from "./text.js";
import { resultOf, undoButton } from "./undo.js";

const field = (tag, id, label, props) =>
  el(tag, {
    id,
    placeholder: label,
    spellcheck: false,
    autocapitalize: "off",
    aria: { "aria-label": label },
    ...props,
  });

const keyField = (id) => field("input", id, "Key", { type: "text", required: true });

const openKey = (key) => link("Open key", toKey(key));

/** A notice with a record's value below its title. */
function showRecord(place, record, notice) {
  const { length } = bytesOf(record);
  const value = el("pre", { className: "value", tabIndex: 0, data: { empty: length === 0 } }, printable(record));
  showNotice(place, notice).firstElementChild.after(value);
  if (length > shownBytes && !record.redis) value.after(el("p", { textContent: "Only the first 64 KiB are shown." }));
}

/** A form with a submit button and a result area. `run(action)` clears the result and reports the action's errors. */
function actionForm(id, verb, fields, onSubmit) {
  const submit = el("button", { type: "submit", id, className: "primary", textContent: verb });
  const form = el("form", { autocomplete: "off" }, fields, submit);
  const result = el("div", { id: `${id}-result`, aria: { role: "status" } });
  const run = (action) =>
    whileBusy(submit, () => {
      result.replaceChildren();
      return action().catch((error) => showProblem(result, error));
    });
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    run(onSubmit);
  });
  return { form, result, run };
}

function writePanel(signal, onWritten) {
  const name = keyField("write-key");
  // An input element would remove the line breaks from a pasted value.
  const value = field("textarea", "write-value", "Value", { rows: 1 });
  const { form, result, run } = actionForm("write", "Write", [name, value], () => save(name.value, null));
  name.addEventListener("input", () => result.replaceChildren());
  value.addEventListener("keydown", (event) => {
    if (event.key !== "Enter" || event.shiftKey || event.isComposing) return;
    event.preventDefault();
    form.requestSubmit();
  });

  /** Writes on condition that the key is still `seen`, or absent if that is null. */
  async function save(key, seen) {
    const change = { bytes: bytesOf({ value: value.value }), version: seen?.version, expiry: expiryOf(seen) };
    try {
      const { body, milliseconds } = await write(key, change);
      const acks = plural(body.acks, "replica");
      const detail = `Version ${body.version}, acknowledged by ${acks} in ${lasting(milliseconds)}.`;
      const undo = seen && undoButton(result, { key, before: seen, after: await resultOf(key, change, body), signal });
      showNotice(result, { tone: "ok", title: `Wrote ${visible(key)}`, detail, actions: [undo, openKey(key)] });
      onWritten(key);
    } catch (error) {
      const current = error.code === "condition_failed" && (await read(key, null, signal));
      if (!current) throw error;
      const overwrite = button("Overwrite", () => run(() => save(key, current)), { id: "overwrite" });
      showRecord(result, current, {
        tone: "warn",
        title: `Not written: ${visible(key)} already has a value`,
        detail: current.expires_at && `It expires at ${moment(current.expires_at)}, even if you overwrite it.`,
        actions: current.redis ? [openKey(key)] : [overwrite, openKey(key)],
      });
    }
  }

  const denied = el("p", { className: "quiet", textContent: "Your token is read-only." });
  const render = () => {
    form.hidden = !may("write");
    denied.hidden = may("write");
  };
  signal.addEventListener("abort", watch(render));
  render();
  return panel("Write a key", {}, form, denied, result);
}

function roleOf(node, { leader, replicas }) {
  if (node === leader) return `${node} is the leader for this key.`;
  const role = replicas.includes(node) ? "is a follower for this key" : "has no replica of this key";
  return `${node} ${role}, so it forwarded the read to the leader.`;
}

function readPanel(signal, name) {
  const source = nodeSelector("read-from", signal);
  const from = el("label", { htmlFor: source.id, textContent: "from" });
  const { form, result } = actionForm("read", "Read", [name, from, source], async () => {
    const [key, node] = [name.value, source.value];
    const where = await placeOf(key, signal);
    const record = await read(key, where, signal, node);
    if (!record) return showNotice(result, { tone: "idle", title: `The key ${visible(key)} does not exist` });
    showRecord(result, record, {
      tone: "ok",
      title: `Read ${visible(key)} from ${record.servedBy}`,
      detail: `Version ${record.version}. ${roleOf(record.servedBy, where)}`,
      actions: [openKey(key)],
    });
  });
  return panel("Read a key", {}, form, result);
}

export function quickActions(signal) {
  const readKey = keyField("read-key");
  const { prefix } = cluster.who;
  const links = [link("All keys", toFlatList(prefix), { id: "list-all" }), link("By prefix", toFolder(prefix))];
  return el(
    "div",
    { className: "quick" },
    writePanel(signal, (key) => {
      readKey.value = key;
    }),
    readPanel(signal, readKey),
    panel("List keys", {}, el("div", { className: "quick-links" }, links)),
  );
}
