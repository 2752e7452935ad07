// The axes of charts. A scale has `ticks`, and `place` maps a value to the range 0 to 1.

const HEADROOM = 1.04;  // keeps a line below the top of its chart
const TICKS = 5;  // the most intervals on a vertical axis
const TIME_STEPS = [1, 2, 5, 10, 15, 30, 60, 120, 180, 360, 720].map((minutes) => 60 * minutes);

const multiples = (first, last, step) =>
  Array.from({length: Math.max(0, last - first + 1)}, (_, at) => (first + at) * step);

function linearIn(unit, values, smallestStep) {
  const top = HEADROOM * Math.max(0, ...values) || 1;
  const least = Math.max(top / TICKS, smallestStep) / unit;
  const power = 10 ** Math.floor(Math.log10(least));
  const step = unit * power * [1, 2, 5, 10].find((each) => each * power >= least);
  const steps = Math.ceil(top / step);
  return {ticks: multiples(0, steps, step), place: (value) => value / (steps * step)};
}

export const linear = (values) => linearIn(1, values, 0);

export const integers = (values) => linearIn(1, values, 1);

export const bytes = (values) =>
  linearIn(1024 ** Math.floor(Math.log2(Math.max(1, ...values)) / 10), values, 1);

export const seconds = (values) =>
  linearIn([86400, 3600, 60].find((unit) => Math.max(...values) >= 2.5 * unit) ?? 1, values, 0);

export const fractions = () => ({ticks: multiples(0, 4, 0.25), place: (value) => value});

/** For positive values that differ by orders of magnitude. */
export function logarithmic(values) {
  const low = Math.floor(Math.log10(Math.min(...values)));
  const orders = Math.max(1, Math.ceil(Math.log10(Math.max(...values))) - low);
  const step = Math.ceil(orders / TICKS), steps = Math.ceil(orders / step);
  return {
    ticks: multiples(0, steps, step).map((order) => 10 ** (low + order)),
    place: (value) => (Math.log10(value) - low) / (steps * step),
  };
}

/** Has at most `most` ticks, at round local times. Times are seconds since 1970. */
export function time(start, end, most) {
  const step = TIME_STEPS.find((each) => (end - start) / each <= most) ?? TIME_STEPS.at(-1);
  const offset = 60 * new Date(1000 * end).getTimezoneOffset();
  const [first, last] = [Math.ceil((start - offset) / step), Math.floor((end - offset) / step)];
  return {
    ticks: multiples(first, last, step).map((each) => each + offset),
    place: (value) => (value - start) / (end - start),
  };
}
