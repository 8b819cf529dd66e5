// Keeps `cluster` up to date: from the controller's stream if possible, otherwise by polling.

import { call } from "./api.js";
import { addEvents, cluster, loadEvents, shouldPoll, take, tell } from "./live.js";
import { keepOpen } from "./sse.js";
import { shareStream } from "./windows.js";

const pollInterval = 3_000;
const pollTimeout = 5_000;

/** The controller sends something at least every 2 s; after this long without, the connection counts as dead. */
const streamSilence = 8_000;

let ownsStream = false;
let stream = null;
let streaming = false;
let polling = false;

function setConnection(state) {
  cluster.connection = state;
  if (state === "unauthorized") closeStream();
  tell();
}

/** After many failed attempts, invalid tokens get 429 instead of 401. */
const isRejected = (error) => error.status === 401 || error.code === "too_many_attempts";

/** Whether the controller responds and requires a token. A request without credentials never opens a prompt. */
const requiresToken = () =>
  fetch("whoami", { credentials: "omit", cache: "no-store", signal: AbortSignal.timeout(2_000) }).then(
    (response) => response.status === 401,
    () => false,
  );

async function poll() {
  const isNeeded = () => !streaming && shouldPoll();
  if (polling || !isNeeded()) return;
  polling = true;
  const signal = AbortSignal.timeout(pollTimeout);
  try {
    // A cluster that is not well may answer with an error status, but still with its verdict.
    const [health, nodes, partitions] = await Promise.all(
      ["health", "nodes", "partitions"].map((path) => call(path, { signal, acceptAnyStatus: path === "health" })),
    );
    if (!isNeeded()) return;
    take({ health: health.body, ...nodes.body, ...partitions.body }, true);
    setConnection("polling");
    loadEvents();
  } catch (error) {
    // The browser withholds a 401 while its sign-in prompt is open, which looks like a timeout.
    const isPrompting = signal.aborted && (await requiresToken());
    if (!isNeeded()) return;
    setConnection(isPrompting || isRejected(error) ? "unauthorized" : "away");
    if (isPrompting) signIn();
  } finally {
    polling = false;
  }
}

function closeStream() {
  stream?.abort();
  streaming = false;
}

function reconnect() {
  closeStream();
  if (!ownsStream || !shouldPoll()) return poll();
  stream = new AbortController();
  keepOpen("stream?changes=true", {
    signal: stream.signal,
    silence: streamSilence,
    onMessage: ({ event, data }) => {
      if (event === "event") addEvents([JSON.parse(data)]);
      else if (event === "state" || event === "changes") take(JSON.parse(data), event === "state");
      else return;
      if (event === "state") loadEvents();
      streaming = true;
      setConnection("live");
    },
    onLost: (status) => {
      streaming = false;
      if (status === 401) setConnection("unauthorized");
      else poll();
    },
  });
}

/** Makes the browser prompt for a token, then reconnects. There is no timeout, because the request waits for the user. */
export async function signIn() {
  try {
    const response = await fetch("whoami", { cache: "no-store" });
    if ([401, 429].includes(response.status)) return;
    if (response.ok) Object.assign(cluster.who, await response.json());
  } catch {
    // Reconnecting reports that the controller is unreachable.
  }
  // The state remains unknown until the new connection delivers it.
  cluster.connection = "away";
  reconnect();
}

export function startLive() {
  shareStream((owns) => {
    ownsStream = owns;
    reconnect();
  });
  setInterval(poll, pollInterval);
}
