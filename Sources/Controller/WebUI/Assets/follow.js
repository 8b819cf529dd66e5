// Repeats a conditional read. Only the window that owns the connections waits at the server; the other windows poll.

import { shouldPoll } from "./live.js";
import { pause } from "./sse.js";
import { ownership } from "./windows.js";

const waitMs = 25_000;
/** Limits the reads of data that changes constantly. */
const shortPause = 300;
const pollInterval = 3_000;

/**
 * Calls `read` until `signal` aborts. It resolves to whether the next read should follow soon, as after a change.
 * `onState` gets the error once failures repeat, and null after a success.
 * @param {(options: {waitMs: number, signal: AbortSignal}) => Promise<boolean>} read
 * @param {AbortSignal} signal @param {(error: Error | null) => void} onState
 */
export async function follow(read, signal, onState = () => {}) {
  let [failures, delay] = [0, shortPause];
  for (await pause(delay, signal); !signal.aborted; await pause(delay, signal)) {
    // After a failure, a plain read shows sooner that the cluster is back. Nodes of 0.6.0 also reject `wait`.
    const owned = failures ? null : ownership();
    const options = owned ? { waitMs, signal: AbortSignal.any([signal, owned]) } : { waitMs: 0, signal };
    const started = performance.now();
    let isSoon = false;
    try {
      isSoon = shouldPoll() && (await read(options));
      failures = 0;
      if (!signal.aborted) onState(null);
    } catch (error) {
      if (!options.signal.aborted && ++failures > 1) onState(error);
    }
    delay = isSoon && ownership() ? shortPause : Math.max(shortPause, started + pollInterval - performance.now());
  }
}
