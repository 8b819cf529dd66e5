// Addresses of views. They live behind "#": a proxy's prefix needs no configuration, and a reload keeps the view.

/** Text that stays readable in an address: slashes are kept. */
const path = (text) => text.split("/").map(encodeURIComponent).join("/");

/** A key cut in the middle of a pair of surrogates cannot be encoded; nobody can have written such a key. */
const safely = (make) => {
  try {
    return make();
  } catch {
    return "#/keys/";
  }
};

/** The list views, and the delimiter by which each groups its keys. */
export const delimiters = { all: null, keys: "/", colon: ":" };

export const toList = (view, prefix, match = "") =>
  safely(() => `#/${view}/${path(prefix)}${match && `?match=${encodeURIComponent(match)}`}`);
export const toFolder = (prefix, delimiter = "/") => toList(delimiter === ":" ? "colon" : "keys", prefix);
export const toFlatList = (prefix) => toList("all", prefix);
export const toKey = (key) => safely(() => `#/key/${encodeURIComponent(key)}`);
export const toUsage = (prefix) => toList("usage", prefix);
export const toRedis = (name) => `#/redis/${path(name)}`;
export const toNode = (name) => `#/nodes/${encodeURIComponent(name)}`;

function decoded(text) {
  try {
    return decodeURIComponent(text);
  } catch {
    // A broken escape is taken as it stands.
    return text;
  }
}

/** What an address shows: {view, name, match}; an address that is none shows the overview. */
export function parse(hash) {
  const [, view = "", rest = ""] = /^#\/([a-z]*)\/?(.*)$/s.exec(hash) ?? [];
  if (Object.hasOwn(delimiters, view)) {
    const [name, match = ""] = rest.split("?match=").map(decoded);
    return { view, name, match };
  }
  const name = decoded(rest);
  if (view === "key" && name) return { view: "key", name };
  if (view === "nodes" && name) return { view: "node", name };
  return { view: ["redis", "nodes", "usage", "events"].includes(view) ? view : "overview", name };
}
