// Reads and writes JSON without loss. JSON.parse rounds 64-bit integers, turns 1.0 into 1, and
// moves keys such as "2" to the front. Here an object is a Map, and a number keeps its text.

export class Numeral {
  constructor(text) {
    this.text = text;
    this.isInteger = !/[.eE]/.test(text);
  }
}

const WORDS = new Map([["true", true], ["false", false], ["null", null]]);

/** Parses the server's JSON, which is known to be valid. */
export function parse(text) {
  const token = /[\s,:]*([[\]{}"]|[^\s,:\]}]+)/y;
  const next = () => token.exec(text)[1];

  function string() {
    const start = token.lastIndex - 1;
    let end = start + 1;
    while (end < text.length && text[end] !== '"') end += text[end] === "\\" ? 2 : 1;
    token.lastIndex = end + 1;
    return JSON.parse(text.slice(start, end + 1));
  }

  function value(first) {
    if (first === '"') return string();
    if (first === "[") {
      const items = [];
      for (let each = next(); each !== "]"; each = next()) items.push(value(each));
      return items;
    }
    if (first === "{") {
      const fields = new Map();
      while (next() !== "}") fields.set(string(), value(next()));
      return fields;
    }
    return WORDS.has(first) ? WORDS.get(first) : new Numeral(first);
  }

  return value(next());
}

/** Converts a parsed value to objects and numbers. An integer beyond 2**53 becomes a BigInt. */
export function plain(value) {
  if (value instanceof Numeral) {
    const number = Number(value.text);
    return value.isInteger && !Number.isSafeInteger(number) ? BigInt(value.text) : number;
  }
  if (value instanceof Map) {
    return Object.fromEntries([...value].map(([name, each]) => [name, plain(each)]));
  }
  return Array.isArray(value) ? value.map(plain) : value;
}

// The joiners, variation selectors and tags of an emoji are part of its picture.
const PICTURE = String.raw`\p{Extended_Pictographic}[\ufe0f\p{Emoji_Modifier}]?`;
const EMOJI = [
  String.raw`\u{1f3f4}[\u{e0061}-\u{e007a}]{5}\u{e007f}`,  // the flag of a region
  String.raw`[#*0-9]\ufe0f\u20e3`,  // a keycap
  String.raw`${PICTURE}(?:\u200d${PICTURE})*`,
].join("|");
const INVISIBLE = String.raw`(?! )[\p{Cc}\p{Cf}\p{Z}\p{Default_Ignorable_Code_Point}]`;
const SPECIAL = new RegExp(`(${EMOJI})|${INVISIBLE}`, "gu");

const escaped = (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`;

/** Quotes a string, and escapes the characters that are invisible or reorder the text. */
export const quote = (text) => JSON.stringify(text).replace(SPECIAL,
  (character, emoji) => emoji ?? character.split("").map(escaped).join(""));

/** Formats a parsed value as indented JSON. */
export function stringify(value, indent = "\n") {
  if (value instanceof Numeral) return value.text;
  if (typeof value === "string") return quote(value);
  if (value === null || typeof value === "boolean") return String(value);
  const inner = `${indent}  `, [open, close] = value instanceof Map ? "{}" : "[]";
  const items = value instanceof Map
    ? [...value].map(([name, each]) => `${quote(name)}: ${stringify(each, inner)}`)
    : value.map((each) => stringify(each, inner));
  return items.length ? open + inner + items.join(`,${inner}`) + indent + close : open + close;
}
