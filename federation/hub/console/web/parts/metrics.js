// Choosing metrics, and showing them as columns.

import { linkWith, replace } from '../lib/address.js';
import { metric } from '../lib/format.js';
import { html } from '../lib/html.js';
import { useState } from '../vendor/hooks.js';
import { Dialog } from './dialog.js';

/** Begins an order by a metric, as in the API. */
export const BY_METRIC = 'metrics.';

/**
 * Reads names from the address, which has one on each line.
 * @type {(text: string | undefined, most: number) => string[]}
 */
export const namesIn = (text, most) => [...new Set(text?.split('\n'))].filter(Boolean).slice(0, most);

/** @type {(order: string | undefined) => string | undefined} */
export const sortedMetric = (order) => /^-?metrics\.(.*)$/s.exec(order ?? '')?.[1];

/** @type {(row: import('api').HistoryRow | undefined, name: string) => number | null | undefined} */
export const finalValue = (row, name) => (row && Object.hasOwn(row.metrics, name) ? row.metrics[name] : undefined);

/** @type {<T>(name: string, read: (row: T) => number | null | undefined) => import('./table.js').Column<T>} */
export const metricColumn = (name, read) => ({ title: name, sort: BY_METRIC + name, cell: (row) => metric(read(row)), style: 'number metric' });

/**
 * Sorts rows by a metric. Those without a number come last in both directions.
 * @type {<T>(rows: T[], order: string, read: (row: T, name: string) => number | null | undefined) => T[]}
 */
export function byMetric(rows, order, read) {
  const name = sortedMetric(order) ?? '';
  const sign = order.startsWith('-') ? -1 : 1;
  const scored = rows.map((row) => ({ row, score: sign * (read(row, name) ?? sign * Number.MAX_VALUE) }));
  return scored.sort((a, b) => a.score - b.score).map(({ row }) => row);
}

/**
 * @param {{ field: string, names?: string[], chosen: string[], least?: number, most: number, onClose: () => void }} props
 *   `field` is the part of the address that holds the choice.
 */
export function MetricChoice({ field, names, chosen, least = 0, most, onClose }) {
  const [search, setSearch] = useState('');
  const found = [...new Set([...(names ?? []), ...chosen])].filter((name) => name.toLowerCase().includes(search.toLowerCase()));
  const boxes = found.map((name) => {
    const isChosen = chosen.includes(name);
    const next = isChosen ? chosen.filter((other) => other !== name) : [...chosen, name];
    return html`<label key=${name}><input type="checkbox" checked=${isChosen} disabled=${next.length > most || next.length < least}
      onChange=${() => replace(linkWith({ [field]: next.join('\n') }))} />${name}</label>`;
  });
  return html`<${Dialog} label="Metrics" onClose=${onClose}>
    <header><h2>Metrics</h2></header>
    <div class="body">
      <input type="search" aria-label="Filter metrics" placeholder="Filter metrics" value=${search}
        onInput=${(/** @type {import('./filters.js').FieldEvent} */ event) => setSearch(event.currentTarget.value)} />
      <div class="checks">${boxes}</div>
      ${found.length === 0 && html`<p class="muted">${names ? 'These jobs have logged no such metric.' : 'Loading…'}</p>`}
    </div>
    <footer class="pinned"><span>${chosen.length} of at most ${most}</span><button onClick=${onClose}>Close</button></footer>
  <//>`;
}
