// Questions before something that can't be taken back.

import { byId, el, setText } from "./dom.js";

/** Asks and resolves to true when the action was chosen. `content` are elements; an `action` of null offers none. */
export function question({ title, content, action, keep = "Cancel" }) {
  const dialog = byId("dialog");
  setText(byId("dialog-title"), title);
  byId("dialog-content").replaceChildren(...content);
  setText(byId("dialog-cancel"), keep);
  setText(byId("dialog-confirm"), action ?? "");
  byId("dialog-confirm").hidden = action === null;
  dialog.returnValue = "";
  dialog.showModal();
  return new Promise((resolve) => {
    dialog.addEventListener("close", () => resolve(dialog.returnValue === "confirm"), { once: true });
  });
}

export const confirmDelete = (shown, record) =>
  question({
    title: "Delete this key?",
    action: "Delete",
    content: [
      el("p", {}, el("bdi", { className: "mono break", textContent: shown })),
      el("p", {
        className: "quiet",
        textContent: `The key is deleted only if it is still at version ${record.version}.`,
      }),
    ],
  });
