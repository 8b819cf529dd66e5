// A form that asks for the name of a key.

import { el, whileBusy } from "./dom.js";

export const longestKey = 480;

/** Returns {form, field}. `more` are further buttons. */
export function keyNameForm({ id, label, verb, onSubmit, more = [] }) {
  const field = el("input", { id, type: "text", spellcheck: false, autocapitalize: "off", required: true });
  const submit = el("button", { type: "submit", id: `${id}-submit`, className: "primary", textContent: verb });
  const props = { className: "panel new-key", autocomplete: "off" };
  const form = el("form", props, el("label", { htmlFor: id, textContent: label }), field, submit, more);
  field.addEventListener("input", () => {
    const size = new TextEncoder().encode(field.value).length;
    field.setCustomValidity(size > longestKey ? `The key is ${size} bytes long. The limit is ${longestKey} bytes.` : "");
  });
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    whileBusy(submit, () => onSubmit(field.value));
  });
  return { form, field };
}
