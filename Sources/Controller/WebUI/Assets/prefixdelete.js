// Deletes all keys with a prefix, after showing how many there are.

import { call } from "./api.js";
import { question } from "./dialog.js";
import { button, el, setText } from "./dom.js";
import { plural, shellQuoted, visible } from "./format.js";
import { cursorAfter, databaseOf, findDatabases, hasInternalRecords, selectsValues } from "./internals.js";
import { showNotice, showProblem } from "./notice.js";

/** {obstacle} if the delete could damage a Redis database, or {isDatabase}: whether the prefix is a whole one. */
async function redisUnder(prefix, signal) {
  const database = databaseOf(prefix);
  const use = `Use a Redis client, or delete the whole database with the prefix ${database}.`;
  try {
    if (selectsValues(prefix) && (await hasInternalRecords(`${database}!p/`, signal)))
      return { obstacle: `It can have large Redis collections, whose space would never be freed. ${use}` };
    for await (const { databases } of findDatabases(prefix, signal)) {
      if (databases[0] === prefix) return { isDatabase: true };
      if (databases.length) return { obstacle: `It includes the Redis database ${databases[0]}. Delete that first.` };
    }
  } catch (error) {
    // A token for a narrower prefix cannot see the internal records, and a full disk can make listings fail.
    if (error.code !== "forbidden" && error.code !== "no_partition") throw error;
  }
  return { isDatabase: false };
}

/** With a timeout, a count or delete returns one page, so that the console can show progress and stop. */
const timeout = 5_000;

/** The position after a database's internal records, where its Redis keys start. */
const firstValue = (database) => cursorAfter(`${database}!\u{10ffff}`);

function saveCommand(prefix) {
  const url = new URL(".", document.baseURI).href;
  const time = new Date().toISOString().replace(/\D/g, "").slice(0, 14);
  return `kv snapshot save --url ${shellQuoted(url)} --prefix=${shellQuoted(prefix)} deleted-${time}.kvsnap`;
}

async function confirmed(place, prefix, isDatabase, signal) {
  // One request counts for about a second, which is enough to show the scale.
  // As a dry run, it also fails if the server would reject the delete.
  const query = { prefix, timeout, dry_run: true, cursor: isDatabase ? firstValue(prefix) : null };
  const { body } = await call("keys", { query, method: "DELETE", signal });
  if (!body.count && !body.next_cursor && !isDatabase) {
    showNotice(place, { tone: "idle", title: "There are no keys to delete" });
    return false;
  }
  const keys = `${body.next_cursor ? "at least " : ""}${plural(body.count, "key")}`;
  const scope = isDatabase
    ? "Stop its clients first, or their writes can leave corrupt collections."
    : "Every key that starts with this prefix is deleted.";
  return question({
    title: isDatabase ? `Delete this Redis database with ${keys}?` : `Delete ${keys}?`,
    action: "Delete",
    content: [
      el("p", {}, el("bdi", { className: "mono break", textContent: `“${visible(prefix)}”` })),
      el("p", { className: "quiet", textContent: `${scope} This cannot be undone. To keep a copy, first run:` }),
      el("pre", { id: "save-command", className: "value command", tabIndex: 0 }, saveCommand(prefix)),
    ],
  });
}

/** Reports progress and the result in `place`. Stops after the current request if `signal` is aborted. */
export async function deletePrefix(place, prefix, signal) {
  let [count, cursor, isStopped] = [0, null, false];
  place.replaceChildren();
  try {
    const { obstacle, isDatabase } = await redisUnder(prefix, signal);
    if (obstacle) return showNotice(place, { tone: "warn", title: "This prefix cannot be deleted", detail: obstacle });
    if (!(await confirmed(place, prefix, isDatabase, signal))) return;
    const stop = button("Stop", () => (isStopped = true));
    const box = showNotice(place, { tone: "idle", title: "Deleting…", detail: "Stay on this page.", actions: [stop] });
    // A database's Redis keys go first, so that stopping leaves no collection without its pages.
    for (const [pass, start] of (isDatabase ? [firstValue(prefix), null] : [null]).entries()) {
      cursor = start;
      do {
        const { body } = await call("keys", { query: { prefix, timeout, cursor }, method: "DELETE" });
        [count, cursor] = [count + (pass === 0 ? body.count : 0), body.next_cursor];
        setText(box.querySelector(".notice-title"), `Deleting… ${plural(count, "key")} so far`);
      } while (cursor && !isStopped && !signal.aborted);
      if (cursor) break;
    }
    if (isDatabase && !cursor && (await call("count", { query: { prefix, timeout }, signal })).body.count) {
      const detail = "Its remaining collections may be corrupt. Stop its clients and delete it again.";
      return showNotice(place, { tone: "warn", title: "Clients wrote to the database during the delete", detail });
    }
    const title = `${cursor ? "Stopped after deleting" : "Deleted"} ${plural(count, "key")}`;
    showNotice(place, { tone: cursor ? "warn" : "ok", title });
  } catch (error) {
    if (signal.aborted) return;
    // The outcome describes only the last request.
    const partial = { ...error, title: `Failed after deleting at least ${plural(count, "key")}`, outcome: undefined };
    showProblem(place, count ? partial : error);
  }
}
