// A key or folder as a heading whose parts lead to the folders above.

import { el, link } from "./dom.js";
import { visible } from "./format.js";
import { toFolder } from "./route.js";

/** The folder that a key or prefix lies in: everything up to the last delimiter. */
export const folderOf = (key, delimiter = "/") => key.slice(0, key.lastIndexOf(delimiter) + 1);

/** Elements for the heading of `key`; the part behind its last delimiter is where one is. */
export function crumbs(key, delimiter = "/") {
  const parts = key.split(delimiter);
  const last = parts.pop();
  let path = "";
  const links = parts.map((part) => {
    path += part + delimiter;
    return link(visible(part) + delimiter, toFolder(path, delimiter));
  });
  return [...links, last ? el("span", { textContent: visible(last) }) : null];
}
