// Shows the values of documents. The server wraps the types that JSON lacks, as in {"$time": ...}.

import {el} from "./dom.js";
import {Numeral, parse, quote} from "./json.js";

const PREVIEW = 160;  // characters
const FLOATS = {nan: "NaN", inf: "Infinity", "-inf": "-Infinity"};

/** Returns a value's `type`, with the `entries` of a container or the `text` of anything else. */
export function inspect(value) {
  if (value === null) return {type: "null", text: "null"};
  if (typeof value === "boolean") return {type: "boolean", text: String(value)};
  if (typeof value === "string") return {type: "string", text: quote(value)};
  if (value instanceof Numeral) {
    return {type: value.isInteger ? "integer" : "float", text: value.text};
  }
  if (Array.isArray(value)) return {type: "array", entries: [...value.entries()]};
  const [name, inner] = value.size === 1 ? [...value][0] : [];
  switch (name) {
    case "$time": return {type: timeType(inner), text: inner};
    case "$numberDecimal": return {type: "decimal", text: inner};
    case "$float": return {type: "float", text: FLOATS[inner]};
    case "$bytes": return {type: "bytes", text: `base64:${inner}`};
    case "$object": return {type: "object", entries: [...inner]};
    default: return {type: "object", entries: [...value]};
  }
}

function timeType(text) {
  if (!text.includes("T")) return "date";
  return /T.*[+-]/.test(text) ? "datetime" : "naive datetime";
}

/** Returns a name or an id, quoted if it would be unclear otherwise. */
export function label(name) {
  const quoted = quote(name);
  return name && name === name.trim() && quoted.length === name.length + 2 ? name : quoted;
}

const keyText = (name) => /['{}[\]:,]/.test(name) ? quote(name) : label(name);

export const shortened = (text, length) =>
  text.length > length ? `${text.slice(0, length).replace(/[\ud800-\udbff]$/, "")}…` : text;

/** Returns a value as one line of about `room` characters. Numbers are never cut. */
function line({type, text, entries}, room, nestedDecimal = (digits) => digits) {
  if (!entries) return ["string", "bytes"].includes(type) ? shortened(text, room) : text;
  let items = "";
  for (const [key, each] of entries) {
    if (items) items += ", ";
    if (items.length >= room) {
      items += "…";
      break;
    }
    if (type === "object") items += `${shortened(keyText(key), PREVIEW)}: `;
    const item = inspect(each), shown = line(item, Math.max(room - items.length, 0), nestedDecimal);
    items += item.type === "decimal" ? nestedDecimal(shown) : shown;
  }
  return type === "object" ? `{${items}}` : `[${items}]`;
}

function lines({type, text, entries}, indent) {
  if (!entries) return text;
  const inner = `${indent}  `, [open, close] = type === "object" ? "{}" : "[]";
  const items = entries.map(([key, each]) =>
    (type === "object" ? `${quote(key)}: ` : "") + lines(inspect(each), inner));
  return items.length ? open + inner + items.join(`,${inner}`) + indent + close : open + close;
}

/** Returns the start of a job's value, which is given as JSON text. */
export const oneLine = (json) => line(inspect(parse(json)), PREVIEW);

/** Returns a job's value, which is given as JSON text, with a line for each item. */
export const indented = (json) => lines(inspect(parse(json)), "\n");

/** Returns an element with at most two lines of a name. Its tooltip has the rest. */
export const clipped = (name) => el("span", {class: "clipped", title: label(name)}, label(name));

export const typed = (type, text) => el("span", {class: `value ${type}`}, text);

/** Returns an element with the start of an inspected value, in the notation of filters. */
export const preview = (inspected) =>
  typed(inspected.type, line(inspected, PREVIEW, (digits) => `Decimal(${digits})`));
