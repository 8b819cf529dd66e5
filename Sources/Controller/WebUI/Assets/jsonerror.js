// Finds the first error in a JSON text. Browsers describe it differently, and not all give a position.

const token =
  /"(?:[^"\\\0-\x1f]|\\["\\/bfnrt]|\\u[0-9a-fA-F]{4})*"|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?|true|false|null|[{}[\],:]/y;
const space = /[ \t\r\n]*/y;

/** The state after a token, or undefined if it is unexpected. `closers` are those of the open containers. */
function advance(state, part, closers) {
  if (part === closers.at(-1) && ["first", "next"].includes(state)) {
    closers.pop();
    return "next";
  }
  const inObject = closers.at(-1) === "}";
  if (state === "next") return part === "," && closers.length ? (inObject ? "name" : "value") : undefined;
  if (state === "colon") return part === ":" ? "value" : undefined;
  if (state === "name" || (state === "first" && inObject)) return part[0] === '"' ? "colon" : undefined;
  if (part !== "{" && part !== "[") return "}],:".includes(part) ? undefined : "next";
  closers.push(part === "{" ? "}" : "]");
  return "first";
}

/** {offset, line, column} of the first token that is wrong or missing, or null if the text is valid. */
export function jsonError(text) {
  const closers = [];
  let [state, offset] = ["value", 0];
  while (state) {
    space.lastIndex = offset;
    offset += space.exec(text)[0].length;
    if (offset === text.length && state === "next" && !closers.length) return null;
    token.lastIndex = offset;
    const part = token.exec(text)?.[0];
    state = part && advance(state, part, closers);
    if (state) offset += part.length;
  }
  const lines = text.slice(0, offset).split("\n");
  return { offset, line: lines.length, column: [...lines.at(-1)].length + 1 };
}
