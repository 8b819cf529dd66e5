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

export const toFolder = (prefix) => safely(() => `#/keys/${path(prefix)}`);
export const toFlatList = (prefix) => safely(() => `#/all/${path(prefix)}`);
export const toKey = (key) => safely(() => `#/key/${encodeURIComponent(key)}`);
export const toRedis = (name) => `#/redis/${path(name)}`;
export const toNode = (name) => `#/nodes/${encodeURIComponent(name)}`;

/** What an address shows: {view, name}; an address that is none shows the overview. */
export function parse(hash) {
  const [, view = "", rest = ""] = /^#\/([a-z]*)\/?(.*)$/s.exec(hash) ?? [];
  let name = rest;
  try {
    name = decodeURIComponent(rest);
  } catch {
    // A broken escape is taken as it stands.
  }
  if (view === "key" && name) return { view: "key", name };
  if (view === "nodes" && name) return { view: "node", name };
  return { view: ["all", "keys", "redis", "nodes", "events"].includes(view) ? view : "overview", name };
}
