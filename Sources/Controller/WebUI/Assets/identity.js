// Shows who is signed in, and warns if the server rejects this page's writes because of a proxy.

import { call } from "./api.js";
import { byId, setText } from "./dom.js";
import { visible } from "./format.js";
import { cluster, loadWho, watch } from "./live.js";

const permissions = { read: "read-only", write: "read and write", admin: "admin" };

function describe({ name, rights, prefix, isKnown }) {
  if (!isKnown || cluster.connection === "unauthorized") return "";
  if (!name) return "No sign-in, full access";
  return `${visible(name)}: ${permissions[rights] ?? rights}${prefix && ` under ${visible(prefix)}`}`;
}

/** The server checks the origin of every POST, and this one has no effect. */
async function checkOrigin() {
  const error = await call("redis/describe", { method: "POST", json: { records: [] } }).catch((problem) => problem);
  byId("proxy-warning").hidden = error.code !== "foreign_origin";
  setText(byId("proxy-setting"), `"allowed_origins": ${JSON.stringify([location.origin])}`);
}

export function startIdentity() {
  let previous = cluster.connection;
  watch(() => {
    const text = describe(cluster.who);
    setText(byId("who"), text);
    byId("who").title = text;
    if (cluster.connection !== previous && ["live", "polling"].includes(cluster.connection)) {
      // The browser may have asked for another token, or the server may have a new configuration.
      if (previous !== "connecting") loadWho();
      checkOrigin();
    }
    previous = cluster.connection;
  });
}
