// The jobs that are ticked for a comparison. The address keeps them across filters and pages.

import { linkWith, replace } from '../../lib/address.js';
import { html } from '../../lib/html.js';
import { withQuery } from '../../lib/query.js';
import { visible } from '../../lib/text.js';

/** @import { Content } from '../../lib/html.js' */
/** @import { Query } from '../../lib/query.js' */

const MOST_SELECTED = 50;

/** @param {Query} query */
export const selectedIn = (query) => [...new Set(query.ids?.split(','))].filter(Boolean);

/** @type {(query: Query, ids: string[], label: string) => Content} */
export function tick(query, ids, label) {
  const selected = selectedIn(query);
  const isTicked = ids.every((id) => selected.includes(id));
  const next = isTicked ? selected.filter((id) => !ids.includes(id)) : [...new Set([...selected, ...ids])];
  const isFull = next.length > MOST_SELECTED;
  return html`<input type="checkbox" aria-label=${visible(label)} checked=${isTicked} disabled=${isFull}
    title=${isFull ? `At most ${MOST_SELECTED} jobs can be compared` : 'Select for a comparison'} onChange=${() => replace(linkWith({ ids: next.join() }))} />`;
}

/** @param {Query} query */
export function compareButtons(query) {
  const { length } = selectedIn(query);
  return length > 0 && html`
    <button class="quiet minor" onClick=${() => replace(linkWith({ ids: undefined }))}>Clear</button>
    <a class="button primary" href=${withQuery('#/compare', { ids: query.ids, metrics: query.metrics })}>Compare ${length}</a>`;
}
