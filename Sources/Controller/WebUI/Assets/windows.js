// Chooses the one window that may keep requests open: the stream, and two waiting reads. Browsers allow six connections
// per server across all windows, so if each window did, they would block every other request.

let owned = null;

/** A signal that aborts when this window must give up its open requests, or null if it may have none. */
export const ownership = () => owned?.signal ?? null;

/** Calls `onChange(owns)` whenever this window gains or loses the stream. The last one shown or focused wins. */
export function shareStream(onChange) {
  const channel = new BroadcastChannel(`stream ${location.pathname}`);
  /** When this window claimed the stream, with a random fraction to break ties; 0 if it does not own the stream. */
  let claim = 0;
  const acquire = () => {
    if (claim || document.hidden) return;
    claim = Date.now() + Math.random();
    channel.postMessage(claim);
    owned = new AbortController();
    onChange(true);
  };
  const drop = () => {
    claim = 0;
    owned?.abort();
    owned = null;
    onChange(false);
  };
  const release = () => {
    if (claim) channel.postMessage("released");
    drop();
  };
  channel.addEventListener("message", ({ data }) => {
    if (data === "released") acquire();
    else if (claim && data > claim) drop();
  });
  document.addEventListener("visibilitychange", () => (document.hidden ? release() : acquire()));
  window.addEventListener("pagehide", release);
  window.addEventListener("pageshow", acquire);
  window.addEventListener("focus", acquire);
  acquire();
}
