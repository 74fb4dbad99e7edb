// The arithmetic of curves: axes with round ticks, and smoothing.

/** @typedef {{ ticks: number[], place: (value: number) => number }} Axis `place` is 0 at its start, and 1 at its end. */

const TICKS = 6;
/** Larger values are drawn at the edge, so that no difference overflows. */
const LARGEST = 1e300;

/** @param {number} value */
const bounded = (value) => Math.min(Math.max(value, -LARGEST), LARGEST);

/**
 * Returns the smallest and the largest value.
 * @param {(number | null)[][]} lists
 */
export function extent(lists) {
  let low = Infinity;
  let high = -Infinity;
  for (const list of lists) {
    for (const value of list) {
      if (value == null) continue;
      low = Math.min(low, value);
      high = Math.max(high, value);
    }
  }
  return [bounded(low), bounded(high)];
}

/**
 * Returns multiples of 1, 2 or 5 times a power of ten that enclose a range.
 * @type {(low: number, high: number, leastStep: number) => number[]}
 */
function roundTicks(low, high, leastStep) {
  const isFlat = high - low <= Math.abs(high) * 1e-9 + 1 / LARGEST;
  const margin = isFlat ? (Math.abs(high) > 1 / LARGEST ? Math.abs(high) / 10 : 1) : 0;
  const wanted = Math.max((high - low + 2 * margin) / TICKS, leastStep);
  const power = 10 ** Math.floor(Math.log10(wanted));
  const step = power * ([1, 2, 5].find((factor) => factor * power >= wanted) ?? 10);
  const first = Math.floor((low - margin) / step + 1e-9);
  const last = Math.ceil((high + margin) / step - 1e-9);
  return Array.from({ length: last - first + 1 }, (_, at) => Number(((first + at) * step).toPrecision(12)));
}

/** @type {(ticks: number[], measure: (value: number) => number) => Axis} */
function axisOf(ticks, measure) {
  const start = measure(ticks[0]);
  const length = measure(ticks[ticks.length - 1]) - start;
  return { ticks, place: (value) => (measure(bounded(value)) - start) / length };
}

/** @type {(range: number[], leastStep?: number) => Axis} */
export const linearAxis = ([low, high], leastStep = 0) => axisOf(roundTicks(low, high, leastStep), Number);

/** @param {number[]} range Above zero. */
export function logAxis(range) {
  const [low, high] = range.map((value) => Math.max(value, 10 / LARGEST));
  if (high / low < 3) return axisOf(roundTicks(low, high, 0), Math.log10);
  const powers = roundTicks(Math.log10(low), Math.log10(high), 1);
  if (high / low > 300) return axisOf(powers.map((power) => Number(`1e${power}`)), Math.log10);
  const ticks = powers.flatMap((power) => [1, 2, 5].map((factor) => Number(`${factor}e${power}`)));
  return axisOf(ticks.filter((_, at) => !(ticks[at + 1] <= low || ticks[at - 1] >= high)), Math.log10);
}

/**
 * Returns the exponential moving average. It is divided by the sum of its weights, so that its start is not biased.
 * @type {(values: (number | null)[], weight: number) => (number | null)[]}
 */
export function smoothed(values, weight) {
  let sum = 0;
  let weights = 0;
  return values.map((value) => {
    if (value == null) return null;
    sum = sum * weight + bounded(value);
    weights = weights * weight + 1;
    return sum / weights;
  });
}

/**
 * Smooths a series as if it had all its values. A thinned point stands for many, and is their extreme.
 * @type {(series: { count: number, values: (number | null)[], means?: number[] }, weight: number) => (number | null)[]}
 */
export function trend({ count, values, means }, weight) {
  if (weight === 0 || !means?.length) return smoothed(values, weight);
  const typical = values.map((value, at) => (value == null ? null : means[at]));
  return smoothed(typical, weight ** (count / values.length));
}
