// Formats quantities with their units.

const digits = (number) => number.toLocaleString("en", {maximumSignificantDigits: 3});

/** Formats a number or a BigInt. */
export const count = (number) => number.toLocaleString("en", {maximumFractionDigits: 0});

export const counted = (number, one, many = `${one}s`) =>
  `${count(number)} ${number === 1 ? one : many}`;

export const rate = (number) => number < 100 ? digits(number) : count(number);

export const compact = (number) =>
  number.toLocaleString("en", {notation: "compact", maximumSignificantDigits: 4});

export const percent = (fraction) => `${digits(100 * fraction)}%`;

export function size(bytes) {
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
  let unit = 0, left = Number(bytes);
  for (; left >= 1024 && unit < units.length - 1; unit++) left /= 1024;
  return `${rate(left)} ${units[unit]}`;
}

export function duration(seconds) {
  const [length, unit] = [[86400, "d"], [3600, "h"], [60, "min"], [1, "s"], [1e-3, "ms"],
    [1e-6, "µs"], [1e-9, "ns"]].find(([each]) => seconds >= 0.9995 * each) ?? [1, "s"];
  return `${digits(seconds / length)} ${unit}`;
}

export function uptime(seconds) {
  const parts = [[seconds / 86400, "d"], [seconds / 3600 % 24, "h"], [seconds / 60 % 60, "min"],
    [seconds % 60, "s"]].map(([amount, unit]) => [Math.floor(amount), unit]);
  const first = parts.findIndex(([amount]) => amount);
  return parts.slice(first).slice(0, 2).map((part) => part.join(" ")).join(" ");
}

/** Formats a Date in the browser's time zone. */
export const clock = (date, withSeconds = true) =>
  date.toTimeString().slice(0, withSeconds ? 8 : 5);

export const moment = (date) =>
  `${date.toLocaleDateString("en", {month: "short", day: "numeric"})}, ${clock(date)}`;

/** Gives a message of the server a capital letter and a full stop. */
export const sentence = (text) => text.replace(/^./, (first) => first.toUpperCase())
  .replace(/\.?$/, ".");

/** Formats a value that may be unknown. */
export const known = (value, format, otherwise = null) =>
  value === null || value === undefined ? otherwise : format(value);
