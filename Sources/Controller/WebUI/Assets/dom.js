// Small helpers over the document. Text from the cluster only ever enters through textContent and value.

export const byId = (id) => document.getElementById(id);

/** Makes an element. `props` are properties, except `data` (dataset) and `aria` (attributes). */
export function el(tag, props = {}, ...children) {
  const element = document.createElement(tag);
  const { data = {}, aria = {}, ...rest } = props;
  Object.assign(element, rest);
  Object.assign(element.dataset, data);
  for (const [name, value] of Object.entries(aria)) element.setAttribute(name, value);
  element.append(...children.flat().filter((child) => child !== null && child !== undefined && child !== false));
  return element;
}

/** Makes an SVG element out of its attributes. */
export function svg(tag, attributes = {}, ...children) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  element.append(...children);
  return element;
}

/** Makes a button that runs one action at a time; a second press while it runs does nothing. */
export function button(text, action, props = {}) {
  const made = el("button", { type: "button", textContent: text, ...props });
  made.addEventListener("click", () => whileBusy(made, action));
  return made;
}

/** A framed part of a view with a heading; `aside` are elements at the heading's right. */
export function panel(title, { aside = [], className = "" } = {}, ...children) {
  const id = `title-${title.toLowerCase().replace(/[^a-z]+/g, "-")}`;
  return el(
    "section",
    { className: `panel ${className}`, aria: { "aria-labelledby": id } },
    el("div", { className: "panel-head" }, el("h2", { id, textContent: title }), aside),
    children,
  );
}

export const link = (text, href, props = {}) => el("a", { textContent: text, href, ...props });

/** Writes only what differs, so that screen readers and text selections are left in peace. */
export function setText(element, text) {
  const next = String(text ?? "");
  if (element.textContent !== next) element.textContent = next;
}

export function setData(element, name, value) {
  const next = String(value);
  if (element.dataset[name] !== next) element.dataset[name] = next;
}

export function setAttribute(element, name, value) {
  if (element.getAttribute(name) !== String(value)) element.setAttribute(name, value);
}

/** A list of terms with their values; entries whose value is null, undefined or empty are left out. */
export function facts(entries) {
  const list = el("dl", { className: "facts" });
  for (const [term, value, mono] of entries) {
    if (value === null || value === undefined || value === "") continue;
    list.append(
      el("div", {}, el("dt", { textContent: term }), el("dd", { className: mono ? "mono" : "" }, String(value))),
    );
  }
  return list;
}

/**
 * Keeps one child of `container` per item, in order, reusing those that exist.
 * `create(item)` makes a child, `update(child, item)` brings it up to date.
 */
export function reconcile(container, iterable, keyOf, create, update = () => {}) {
  const items = [...iterable];
  const existing = new Map([...container.children].map((child) => [child.dataset.key, child]));
  const keys = new Set(items.map((item) => String(keyOf(item))));
  // Removed first, because moving the later children past them would take their focus.
  for (const [key, child] of existing) if (!keys.has(key)) child.remove();
  let position = container.firstElementChild;
  for (const item of items) {
    const key = String(keyOf(item));
    let child = existing.get(key);
    existing.delete(key);
    if (!child) {
      child = create(item);
      child.dataset.key = key;
    }
    if (child === position) position = position.nextElementSibling;
    else container.insertBefore(child, position);
    update(child, item);
  }
}

/** Runs one action at a time for a button. Focus stays where it is. */
export async function whileBusy(pressed, action) {
  if (pressed.getAttribute("aria-busy") === "true") return;
  pressed.setAttribute("aria-busy", "true");
  try {
    await action(pressed);
  } finally {
    pressed.removeAttribute("aria-busy");
  }
}
