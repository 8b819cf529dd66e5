// The table of a key list.

import { el, link } from "./dom.js";
import { bytes, lasting, moment, oneLine, visible } from "./format.js";
import { nextPage } from "./listing.js";
import { serverNow } from "./record.js";
import { toFolder, toKey } from "./route.js";

function cells({ isPrefix, value, encoding, size, expires_at: expires, redis, remark }) {
  const kind = isPrefix ? "prefix" : encoding ? (redis?.summary ?? "binary") : value === "" ? "empty" : "";
  const note = remark ?? kind;
  return [
    el("td", { className: "preview", textContent: note || oneLine(value ?? ""), data: { note: note !== "" } }),
    el("td", { className: "number", textContent: size === undefined ? "" : bytes(size) }),
    el("td", {
      className: "number quiet",
      textContent: expires ? `in ${lasting(expires - serverNow())}` : "",
      title: expires ? moment(expires) : "",
    }),
  ];
}

/** Loads the values of a search's rows once they are visible. */
function previewLoader(signal) {
  async function fill(row) {
    observer.unobserve(row);
    const { key } = row.dataset;
    const entry = await nextPage({ prefix: key, limit: 1, partial: true }, null, signal).then(
      ({ entries: [first], missing }) =>
        first?.key === key ? first : { remark: missing.length ? "unavailable" : "deleted" },
      () => ({ remark: "unavailable" }),
    );
    // The link stays, because it may have the focus.
    for (const cell of [...row.cells].slice(1)) cell.remove();
    row.append(...cells(entry));
  }
  const observer = new IntersectionObserver((changes) => {
    for (const { isIntersecting, target } of changes) if (isIntersecting) fill(target);
  });
  signal.addEventListener("abort", () => observer.disconnect());
  return observer;
}

/** Returns {table, rows, add(entries)}. Keys are shown without `base`. */
export function keyTable({ delimiter, match }, base, signal) {
  const rows = el("tbody");
  const titles = ["Key", "Value", "Size", "Expires"].map((title, index) =>
    el("th", { scope: "col", className: index > 1 ? "number" : "", textContent: title }),
  );
  const table = el("table", { className: "keys", hidden: true }, el("thead", {}, el("tr", {}, titles)), rows);
  const previews = match ? previewLoader(signal) : null;

  function add(entries) {
    for (const entry of entries) {
      const { key, isPrefix } = entry;
      const name = link(visible(key.slice(base.length) || key), isPrefix ? toFolder(key, delimiter) : toKey(key));
      const props = { className: isPrefix ? "prefix" : "", data: { key } };
      const row = el("tr", props, el("th", { scope: "row" }, name), cells(entry));
      rows.append(row);
      previews?.observe(row);
    }
    table.hidden = rows.childElementCount === 0;
  }
  return { table, rows, add };
}
