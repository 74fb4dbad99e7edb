// Tables. The server sorts and pages their rows.

import { linkWith } from '../lib/address.js';
import { number } from '../lib/format.js';
import { html } from '../lib/html.js';

/** @import { Content } from '../lib/html.js' */

/**
 * @template T
 * @typedef {object} Column
 * @property {string} title
 * @property {(row: T) => Content} cell
 * @property {string} [style] Classes: `number` aligns right, `minor` hides on phones, and `extra` also on small screens.
 * @property {string} [sort] The order that a first click on the title chooses, such as `name` or `-cost`.
 * @property {Content} [control] Stands before the title of a sortable column.
 * @property {boolean} [isInverse] Whether the cells fall as the sort key rises, like an age.
 */

/** @type {(column: Column<any>, order: string | undefined) => Content} */
function header({ title, style, sort, control, isInverse }, order = '') {
  if (!sort) return html`<th scope="col" class=${style}>${title}</th>`;
  const key = sort.replace(/^-/, '');
  const directions = isInverse ? ['descending', 'ascending'] : ['ascending', 'descending'];
  const direction = directions[[key, `-${key}`].indexOf(order)];
  const reversed = order.startsWith('-') ? key : `-${key}`;
  const link = linkWith({ sort: direction ? reversed : sort, offset: undefined });
  return html`<th scope="col" class=${style} aria-sort=${direction}>${control}<a href=${link}>${title}</a></th>`;
}

/**
 * @template T
 * @param {Column<T>[]} columns
 * @param {T[]} rows
 * @param {{ key?: (row: T) => string | number, mark?: (row: T) => string, below?: (row: T) => Content, order?: string, style?: string }} [options]
 *   `mark` returns a row's class, and `below` an addition across the whole table.
 */
export function table(columns, rows, { key, mark, below, order, style } = {}) {
  /** @param {T} row */
  const cells = (row) => columns.map((column) => html`<td class=${column.style}>${column.cell(row)}</td>`);
  /** @param {T} row */
  function lines(row) {
    const line = html`<tr key=${key?.(row)} class=${mark?.(row)}>${cells(row)}</tr>`;
    const addition = below?.(row);
    return addition ? [line, html`<tr key="${key?.(row)} below" class="below"><td><div>${addition}</div></td></tr>`] : [line];
  }
  return html`<table class=${style}>
    <thead><tr>${columns.map((column) => header(column, order))}</tr></thead>
    <tbody>${rows.flatMap(lines)}</tbody>
  </table>`;
}

/**
 * Says how many rows a table lacks.
 * @param {{ count: number, children?: Content }} props
 */
export function LeftOut({ count, children }) {
  return count > 0 && html`<footer>${number(count)} more not shown. ${children}</footer>`;
}

/**
 * Moves the focus to the first link of the next or the previous row.
 * @param {1 | -1} step
 */
export function focusRow(step) {
  const rows = [...document.querySelectorAll('main tbody tr:has(a)')];
  const current = rows.findIndex((row) => row.contains(document.activeElement));
  rows[Math.max(current + step, 0)]?.querySelector('a')?.focus();
}
