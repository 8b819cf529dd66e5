// What can be said of a key in one line.

import { lasting, moment, plural } from "./format.js";
import { isDisconnected, quorumsOf } from "./live.js";
import { serverNow } from "./record.js";

export const isExpired = (record) => Boolean(record?.expires_at) && record.expires_at <= serverNow();

const answering = (replicas) => replicas.filter((replica) => replica.state !== "unreachable").length;

const needed = ({ replicas, where }) => quorumsOf(where?.partition, replicas.length).read;

/** Whether too few nodes answer to read or change the key. */
export const isCutOff = (shown) => shown.replicas.length > 0 && answering(shown.replicas) < needed(shown);

/** [tone, text] for `shown`: the record, what its replicas hold, the last write, or why it can't be read. */
export function describe(shown) {
  const { record, replicas, where, problem, written, expired, stale } = shown;
  if (isDisconnected()) return ["idle", "The current state of this key is unknown."];
  if (problem?.code === "forbidden") return ["warn", "Your token does not have permission to read this key."];
  if (isCutOff(shown) && !stale) {
    const count = `${answering(replicas)} of ${replicas.length} replicas reachable, ${needed(shown)} required`;
    return [
      "bad",
      record
        ? `No quorum: ${count}. The value shown was read earlier and may be stale.`
        : `No quorum: ${count}.`,
    ];
  }
  if (problem) return ["bad", "The read failed."];
  if (record === undefined) return ["idle", ""];
  if (record === null)
    return [
      "idle",
      expired ? `This key expired at ${moment(expired)}.` : "This key does not exist.",
    ];
  if (!replicas.length) return ["idle", ""];
  const members = where?.replicas.length ?? replicas.length;
  const last =
    written?.version === record.version
      ? `Written in ${lasting(written.milliseconds)}, acknowledged by ${written.acks} of ${members}.`
      : "";
  // What the nodes held before this version was read says nothing about it.
  if (stale) return ["ok", last];
  const held = replicas.filter(
    (replica) => replica.state === "ok" && !replica.deleted && replica.version === record.version,
  ).length;
  if (!held) return ["idle", "The key has changed since this version was read."];
  const all = `This version is on ${held} of ${plural(replicas.length, "replica")}.`;
  return [held < replicas.length ? "warn" : "ok", `${all} ${last}`];
}

/** Partition, version and the time that is left, for the right of the heading. */
export function marks({ record, where }) {
  const parts = [where ? `partition ${where.partition}` : "", record?.version ? `version ${record.version}` : ""];
  if (record?.expires_at)
    parts.push(isExpired(record) ? "expired" : `expires in ${countdown(record.expires_at - serverNow())}`);
  return parts.filter(Boolean).join(" · ");
}

/** Seconds are counted in the last two minutes only; before that they would just be restless. */
const countdown = (left) => (left < 119_500 ? `${Math.max(0, Math.ceil(left / 1000))} s` : lasting(left));
