// Chooses the one window that may keep a stream open. Browsers allow six connections per server across all windows, so
// with a stream in each, the sixth window would block every other request.

/** Calls `onChange(owns)` whenever this window gains or loses the stream. The last one shown or focused wins. */
export function shareStream(onChange) {
  const channel = new BroadcastChannel(`stream ${location.pathname}`);
  /** When this window claimed the stream, with a random fraction to break ties; 0 if it does not own the stream. */
  let claim = 0;
  const acquire = () => {
    if (claim || document.hidden) return;
    claim = Date.now() + Math.random();
    channel.postMessage(claim);
    onChange(true);
  };
  const drop = () => {
    claim = 0;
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
