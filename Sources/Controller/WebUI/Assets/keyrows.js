// Draws the rows of the key tree.

import { el, link, setAttribute, setData, setText } from "./dom.js";
import { bytes, lasting, moment, number, oneLine, plural, visible } from "./format.js";
import { serverNow } from "./record.js";
import { toFolder, toKey } from "./route.js";

/** The buttons of the rows that stand for entries that are not loaded. */
const gaps = { earlier: "Show from the first key", more: "Show more", loading: "Loading…" };

export const tableHead = () =>
  el(
    "thead",
    {},
    el("tr", {}, ["Key", "Value", "Size", "Expires"].map((title, index) =>
      el("th", { scope: "col", className: index > 1 ? "number" : "", textContent: title }))),
  );

/** `row` is {kind, depth, name, entry}. The row itself takes the focus, so Tab passes the whole tree in one step. */
export function createRow({ kind, depth, name, entry }, { delimiter, canCheck }) {
  const first = el("div", { className: "name" });
  first.style.setProperty("--depth", depth);
  const row = el("tr", { className: kind, aria: { "aria-level": depth + 1 } }, el("th", { scope: "row" }, first));
  const control = (tag, props) => el(tag, { tabIndex: -1, ...props });
  if (kind in gaps) {
    const props = { type: "button", className: "small plain", textContent: gaps[kind], disabled: kind === "loading" };
    first.append(control("button", { ...props, ...(depth === 0 && { id: kind }) }));
  } else if (kind === "prefix") {
    const title = "Show only this directory";
    first.append(
      el("span", { className: "twist" }),
      link(visible(name), toFolder(entry.key, delimiter), { tabIndex: -1, title: visible(entry.key) }),
      el("span", { className: "count quiet" }),
      control("button", { type: "button", className: "enter small plain", textContent: "→", title, ariaLabel: title }),
    );
  } else {
    const box = canCheck ? control("input", { type: "checkbox", ariaLabel: `Select ${visible(name)}` }) : el("span");
    first.append(box, link(visible(name), toKey(entry.key), { tabIndex: -1, title: visible(entry.key) }));
  }
  row.append(...["preview", "number", "number quiet"].map((className) => el("td", { className })));
  return row;
}

export function updateRow(row, { kind, entry }, { isSelected, isOpen, isChecked, count }) {
  setAttribute(row, "aria-selected", isSelected);
  if (!entry) return;
  const { value, encoding, size, expires_at: expires, redis, remark, isAbsent = false } = entry;
  const [first, preview, sizeCell, expiry] = row.cells;
  const note = isAbsent ? "does not exist" : (remark ?? (encoding ? (redis?.summary ?? "binary") : value === "" ? "empty" : ""));
  setData(row, "absent", isAbsent);
  setText(preview, note || oneLine(value ?? ""));
  setData(preview, "note", note !== "");
  if (kind === "prefix") {
    setAttribute(row, "aria-expanded", isOpen);
    setText(first.querySelector(".count"), !count ? "" : count.isDone ? plural(count.count, "key") : `${number(count.count)}+ keys`);
    return;
  }
  Object.assign(first.querySelector("input") ?? {}, { checked: isChecked, disabled: isAbsent });
  setText(sizeCell, size === undefined ? "" : bytes(size));
  setText(expiry, expires ? `in ${lasting(expires - serverNow())}` : "");
  if (expires) setAttribute(expiry, "title", moment(expires));
}
