// One line in time, drawn as SVG in whole pixels: gaps where nothing is known, and marks where something happened.

import { el, setAttribute, setText, svg } from "./dom.js";

const height = 72;

/** The next round number above a value, for the top of a chart. */
export function roundUp(value) {
  if (!(value > 0)) return 1;
  const power = 10 ** Math.floor(Math.log10(value));
  return [1, 1.5, 2, 3, 4, 5, 6, 8, 10].find((step) => step * power >= value) * power;
}

function lineOf(values, x, y) {
  let path = "";
  let drawing = false;
  values.forEach((value, index) => {
    if (value === null || value === undefined) {
      drawing = false;
      return;
    }
    path += `${drawing ? "L" : "M"}${x(index).toFixed(1)} ${y(value).toFixed(1)}`;
    // A value alone between gaps would have no length, so it gets a short one.
    if (!drawing && (values[index + 1] ?? null) === null) path += "h1.5";
    drawing = true;
  });
  return path;
}

/** The area below each piece of the line. */
const areaOf = (line) =>
  line
    .split("M")
    .filter(Boolean)
    .map((piece) => {
      const first = piece.split(" ")[0];
      const last = /L([\d.]+) [\d.]+$/.exec(piece)?.[1] ?? first;
      return `M${first} ${height}L${piece.replace(/h[\d.]+$/, "")}L${last} ${height}Z`;
    })
    .join("");

/**
 * Makes a chart. `read(series)` gives its values, `more(series)` those of a second line for what goes wrong.
 * `text(value)` words a value and `lead` stands before the latest one; `top` is the upper end if that is fixed.
 * `onPoint(index)` hears where somebody points, null when nowhere.
 */
export function chart({ title, read, more, text, lead = "", top, onPoint }) {
  const figure = el("span");
  const now = el(
    "span",
    { className: "chart-now" },
    el("span", { className: "chart-lead", textContent: lead }),
    figure,
  );
  const wrong = el("span", { className: "chart-wrong" });
  const parts = Object.fromEntries(
    ["area", "line", "wrong", "marks", "cursor"].map((name) => [name, svg("path", { class: `chart-${name}` })]),
  );
  const picture = svg("svg", { class: "chart-picture", role: "img", height }, ...Object.values(parts));
  const upper = el("span");
  const place = el(
    "section",
    { className: "panel chart" },
    el("div", { className: "panel-head" }, el("h2", { textContent: title }), wrong, now),
    el("div", { className: "chart-frame" }, picture, el("span", { className: "chart-top" }, upper)),
  );
  let shown = null;

  const point = (index) => {
    if (!shown) return;
    const { values, bad, x } = shown;
    const at = index ?? values.findLastIndex((value) => value !== null);
    setText(figure, text(values[at] ?? NaN));
    now.firstElementChild.hidden = !Number.isFinite(values[at]);
    setText(wrong, bad?.[at] > 0 ? `${text(bad[at])} failed` : "");
    setAttribute(parts.cursor, "d", index === null ? "" : `M${Math.round(x(index)) + 0.5} 0V${height}`);
  };

  picture.addEventListener("pointermove", (event) => {
    if (!shown) return;
    const share = (event.clientX - picture.getBoundingClientRect().left) / shown.width;
    onPoint(Math.max(0, Math.min(shown.values.length - 1, Math.round(share * (shown.values.length - 1)))));
  });
  picture.addEventListener("pointerleave", () => onPoint(null));

  const draw = ({ series, marks }) => {
    const values = read(series);
    const bad = more?.(series);
    const width = Math.max(40, Math.floor(picture.parentElement.clientWidth));
    const highest =
      top ?? roundUp(Math.max(...values.map((value) => value ?? 0), ...(bad ?? []).map((value) => value ?? 0)));
    const x = (index) => (index * (width - 2)) / Math.max(1, values.length - 1);
    const y = (value) => height - 1 - (Math.min(value, highest) / highest) * (height - 4);
    shown = { values, bad, width, x };
    setAttribute(picture, "viewBox", `0 0 ${width} ${height}`);
    setAttribute(picture, "width", width);
    const line = lineOf(values, x, y);
    setAttribute(parts.line, "d", line);
    setAttribute(parts.area, "d", areaOf(line));
    setAttribute(
      parts.wrong,
      "d",
      bad
        ? lineOf(
            bad.map((value) => (value > 0 ? value : null)),
            x,
            y,
          )
        : "",
    );
    setAttribute(parts.marks, "d", marks.map((share) => `M${Math.round(share * width) + 0.5} 0V${height}`).join(""));
    setText(upper, values.some((value) => value !== null) ? text(highest) : "");
    point(null);
    setAttribute(
      picture,
      "aria-label",
      `${title}: now ${figure.textContent}, peak ${text(Math.max(...values.map((value) => value ?? 0)))}`,
    );
  };
  return { place, draw, point };
}
