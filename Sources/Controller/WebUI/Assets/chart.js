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
    // Without a length, a value alone between gaps would not be drawn.
    if (!drawing) path += "h0";
    drawing = true;
  });
  return path;
}

/** A value alone between gaps has no line, so it gets a dot. */
const dotsOf = (values, x, y) =>
  values
    .map((value, index) => {
      const isAlone = Number.isFinite(value) && ![values[index - 1], values[index + 1]].some(Number.isFinite);
      return isAlone ? `M${x(index).toFixed(1)} ${y(value).toFixed(1)}h0` : "";
    })
    .join("");

const minute = 60_000;
const tickSteps = [1, 2, 5, 10, 30, 60, 120, 180, 360, 720, 1440, 2880, 5760].map((count) => count * minute);
const tickSpace = 56;

/** Round local times in a span, as many as fit `width`: [{share, text}]. */
export function ticksOf(from, span, width) {
  const step = tickSteps.find((each) => (each / span) * width >= tickSpace) ?? tickSteps.at(-1);
  const offset = new Date(from).getTimezoneOffset() * minute;
  const format = step < 1440 * minute ? { hour: "2-digit", minute: "2-digit" } : { day: "numeric", month: "short" };
  const ticks = [];
  for (let at = Math.ceil((from - offset) / step) * step + offset; at <= from + span; at += step)
    ticks.push({ share: (at - from) / span, text: new Date(at).toLocaleString("en-GB", format) });
  return ticks;
}

/** Text at a share of a chart's width. Near an edge, it extends inwards. */
function caption({ share, text }) {
  const made = el("span", { textContent: text, title: text });
  Object.assign(made.style, { left: `${share * 100}%`, translate: `${-share * 100}%` });
  return made;
}

/** Joins the labels of marks that are too close to be read separately. */
function labelsOf(marks, width) {
  const groups = [];
  for (const mark of marks) {
    if (groups.length && (mark.share - groups.at(-1)[0].share) * width < 120) groups.at(-1).push(mark);
    else groups.push([mark]);
  }
  return groups.map(([{ share, text }, ...more]) => ({ share, text: more.length ? `${more.length + 1} failures` : text }));
}

/** The area below each piece of the line. */
const areaOf = (line) =>
  line
    .split("M")
    .filter(Boolean)
    .map((piece) => {
      const first = piece.split(" ")[0];
      const last = /L([\d.]+) [\d.]+$/.exec(piece)?.[1] ?? first;
      return `M${first} ${height}L${piece}L${last} ${height}Z`;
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
    ["ticks", "area", "line", "dots", "wrong", "marks", "cursor"].map((name) => [name, svg("path", { class: `chart-${name}` })]),
  );
  const picture = svg("svg", { class: "chart-picture", role: "img", height }, ...Object.values(parts));
  const upper = el("span");
  const labels = el("div", { className: "chart-labels" });
  const axis = el("div", { className: "chart-axis", aria: { "aria-hidden": "true" } });
  const place = el(
    "section",
    { className: "panel chart" },
    el("div", { className: "panel-head" }, el("h2", { textContent: title }), wrong, now),
    el("div", { className: "chart-frame" }, picture, el("span", { className: "chart-top" }, upper)),
    axis,
    labels,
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

  const draw = ({ series, marks, from, span }) => {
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
    setAttribute(parts.dots, "d", dotsOf(values, x, y));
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
    const ticks = ticksOf(from, span, width);
    const rules = (all) => all.map(({ share }) => `M${Math.round(share * (width - 2)) + 0.5} 0V${height}`).join("");
    setAttribute(parts.ticks, "d", rules(ticks));
    setAttribute(parts.marks, "d", rules(marks));
    axis.replaceChildren(...ticks.map(caption));
    labels.replaceChildren(...labelsOf(marks, width).map(caption));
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
