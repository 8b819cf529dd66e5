// Server-sent events over fetch. EventSource would hide the status of a refused stream, cannot see a connection that
// went silent, and delivers only kinds that are known beforehand.

/** The longest unfinished message that is kept, in characters; a stream that sends more is cut off. */
const messageLimit = 8 * 1024 * 1024;

/** Splits stream text into messages; `onMessage({id, event, data})` for each, as the HTML standard says. */
export function parser(onMessage) {
  let buffer = "";
  let fields = { event: "", data: [] };
  let lastId = "";
  const takeLine = (line) => {
    if (line === "") {
      if (fields.data.length) onMessage({ id: lastId, event: fields.event || "message", data: fields.data.join("\n") });
      fields = { event: "", data: [] };
      return;
    }
    const colon = line.indexOf(":");
    if (colon === 0) return;
    const name = colon < 0 ? line : line.slice(0, colon);
    const value = colon < 0 ? "" : line.slice(colon + 1).replace(/^ /, "");
    if (name === "data") fields.data.push(value);
    else if (name === "event") fields.event = value;
    else if (name === "id" && !value.includes("\0")) lastId = value;
  };
  return (text) => {
    buffer += text;
    // A CR at the very end may be half of a CRLF: it waits for the next chunk.
    for (let end; (end = /\r\n|\n|\r(?!$)/.exec(buffer)); buffer = buffer.slice(end.index + end[0].length)) {
      takeLine(buffer.slice(0, end.index));
    }
    if (buffer.length > messageLimit) throw new Error("a message is too long");
  };
}

/** Reads one connection until it ends. Throws {status} when it is refused, an Error when it breaks or goes silent. */
async function readOnce(path, { signal, silence, onOpen, onMessage }) {
  const cut = new AbortController();
  const both = AbortSignal.any([signal, cut.signal]);
  let watchdog;
  const alive = () => {
    clearTimeout(watchdog);
    watchdog = setTimeout(() => cut.abort(new Error("silent")), silence);
  };
  alive();
  try {
    const response = await fetch(path, {
      headers: { Accept: "text/event-stream" },
      cache: "no-store",
      signal: both,
    });
    const type = response.headers.get("Content-Type") ?? "";
    if (!response.ok || !type.startsWith("text/event-stream")) {
      await response.body?.cancel();
      throw Object.assign(new Error("refused"), { status: response.status });
    }
    onOpen();
    const feed = parser(onMessage);
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    for (;;) {
      const { done, value } = await reader.read();
      if (done) return;
      alive();
      feed(value);
    }
  } finally {
    clearTimeout(watchdog);
    cut.abort();
  }
}

/** Resolves after the time, or as soon as `signal` aborts. */
export const pause = (milliseconds, signal) =>
  new Promise((resolve) => {
    if (signal.aborted) return resolve();
    const end = () => {
      clearTimeout(timer);
      signal.removeEventListener("abort", end);
      resolve();
    };
    const timer = setTimeout(end, milliseconds);
    signal.addEventListener("abort", end);
  });

/**
 * Keeps a stream open until `signal` aborts. Reconnects after 0.5 to 3 s; after half a minute when the server does not
 * have the stream. `onLost(status)` is called when an attempt ends, with the HTTP status if it was rejected.
 */
export async function keepOpen(path, { signal, silence, onMessage, onLost }) {
  const deliver = (message) => {
    try {
      onMessage(message);
    } catch (error) {
      // A fault of the page must neither end the connection nor go unseen.
      reportError(error);
    }
  };
  let failures = 0;
  const onOpen = () => {
    failures = 0;
  };
  while (!signal.aborted) {
    let status;
    try {
      await readOnce(path, { signal, silence, onOpen, onMessage: deliver });
    } catch (error) {
      status = error?.status;
    }
    if (signal.aborted) return;
    onLost(status);
    failures += 1;
    const missing = [200, 400, 404, 405, 406, 501].includes(status);
    await pause(missing ? 30_000 : Math.min(3_000, 250 * 2 ** Math.min(failures, 5)), signal);
  }
}
