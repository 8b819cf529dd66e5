// A table of the Usage view: names, optional bars, and numbers.

import { el, link, reconcile, setText } from "./dom.js";

/** @typedef {{name: string, href?: string, note?: string, share?: number, cells: string[]}} Row `share` is from 0 to 1. */

/** @param {Row} row */
function create({ name, href, note, share, cells }) {
  const bar = share === undefined ? null : el("div", { className: "share", ariaHidden: "true" }, el("span"));
  const title = el("th", { scope: "row" }, href ? link(name, href) : name, note && el("span", { className: "quiet" }, ` ${note}`), bar);
  return el("tr", {}, title, cells.map(() => el("td", { className: "number" })));
}

/** @param {HTMLElement} element @param {Row} row */
function update(element, { share, cells }) {
  element.querySelector(".share span")?.style.setProperty("width", `${(100 * share).toFixed(1)}%`);
  cells.forEach((text, index) => setText(element.children[index + 1], text));
}

/** The table is hidden while it is empty. @param {string} id @param {string[]} titles */
export function usageTable(id, titles) {
  const head = titles.map((textContent, index) => el("th", { scope: "col", className: index ? "number" : "", textContent }));
  const body = el("tbody");
  const element = el("table", { id, className: "usage", hidden: true }, el("thead", {}, el("tr", {}, head)), body);
  const fill = (/** @type {Row[]} */ rows) => {
    element.hidden = rows.length === 0;
    reconcile(body, rows, ({ name, note }) => `${note} ${name}`, create, update);
  };
  return { element, fill };
}
