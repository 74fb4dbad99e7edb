// Numbers, amounts and times as people read them.

export const NONE = '–';

const NUMBER = new Intl.NumberFormat('en-US', { maximumFractionDigits: 2 });
const HOURS = new Intl.NumberFormat('en-US', { minimumFractionDigits: 2, maximumFractionDigits: 2 });
const DOLLARS = new Intl.NumberFormat('en-US', { style: 'currency', currency: 'USD' });
const MOMENT = new Intl.DateTimeFormat('sv-SE', { dateStyle: 'short', timeStyle: 'medium' });

/** @param {number | string | null | undefined} value */
export const number = (value) => (value == null || value === '' ? NONE : NUMBER.format(Number(value)));

/** @param {number | string} value */
export const hours = (value) => HOURS.format(Number(value));

/** @param {number | null | undefined} value */
export const percent = (value) => (value == null ? NONE : `${value}%`);

/** @type {(count: number, noun: string) => string} */
export const counted = (count, noun) => `${number(count)} ${noun}${count === 1 ? '' : 's'}`;

/** @param {string | number | null | undefined} amount In USD. */
export function money(amount) {
  if (amount == null || amount === '') return NONE;
  const dollars = Number(amount);
  return dollars > 0 && dollars < 0.005 ? '<$0.01' : DOLLARS.format(dollars);
}

/** @param {number | null | undefined} count */
export function bytes(count) {
  if (count == null) return NONE;
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];
  const power = Math.min(Math.floor(Math.log2(Math.max(count, 1)) / 10), units.length - 1);
  return `${number((count / 1024 ** power).toFixed(1))} ${units[power]}`;
}

/** @param {number} seconds */
export function duration(seconds) {
  const whole = Math.max(0, Math.floor(seconds));
  const minutes = Math.floor(whole / 60);
  const fullHours = Math.floor(minutes / 60);
  if (minutes === 0) return `${whole}s`;
  if (minutes < 10 && whole % 60 > 0) return `${minutes}m${whole % 60}s`;
  if (fullHours === 0) return `${minutes}m`;
  if (fullHours < 48) return `${fullHours}h${minutes % 60}m`;
  return `${Math.floor(fullHours / 24)}d`;
}

/** @param {string | null | undefined} time */
export const age = (time) => (time ? duration((Date.now() - Date.parse(time)) / 1000) : NONE);

/**
 * Formats a time in the browser's time zone, such as `2030-01-31 09:00:00`.
 * @param {string | number | null | undefined} time
 */
export const moment = (time) => (time ? MOMENT.format(new Date(time)) : NONE);

/**
 * Shortens a name such as `NVIDIA-A100-SXM4-80GB` to `A100`.
 * @param {string} model
 */
export const gpuModel = (model) => /^(?:NVIDIA|Tesla|AMD)[-_](?:Instinct[-_])?([A-Z]+\d+[A-Z]*)(?:[-_]|$)/.exec(model)?.[1] ?? model;

/** @type {Record<string, number>} */
const SCALES = { n: 1e-9, u: 1e-6, m: 1e-3, k: 1e3, M: 1e6, G: 1e9, T: 1e12, P: 1e15, E: 1e18 };

/**
 * Parses a Kubernetes quantity, such as `500m` or `64Gi`.
 * @param {string} text
 */
export function quantity(text) {
  const match = /^([\d.]+)([a-zA-Z])(i?)$/.exec(text);
  if (!match) return Number(text) || 0;
  const [, digits, unit, binary] = match;
  return Number(digits) * (binary ? 1024 ** ('KMGTPE'.indexOf(unit) + 1) : SCALES[unit]);
}

/** @param {number | null | undefined} value Null if it is not finite, and undefined if it was not logged. */
export function metric(value, digits = 5) {
  if (value === undefined) return NONE;
  if (value === null) return 'NaN';
  const rounded = Number(value.toPrecision(digits));
  const isPlain = rounded === 0 || (Math.abs(rounded) >= 1e-4 && Math.abs(rounded) < 1e6);
  return isPlain ? String(rounded) : rounded.toExponential().replace('+', '');
}
