// Several charts with their controls, for one job or for a comparison.

import { linkWith, replace } from '../../lib/address.js';
import { counted } from '../../lib/format.js';
import { html } from '../../lib/html.js';
import { useState } from '../../vendor/hooks.js';
import { Notice, Panel } from '../layout.js';
import { MetricChoice, namesIn } from '../metrics.js';
import { Chart } from './chart.js';
import { sample } from './lines.js';

/** @import { JobCurves } from 'api' */
/** @import { Content } from '../../lib/html.js' */
/** @import { Query } from '../../lib/query.js' */
/** @import { FieldEvent } from '../filters.js' */
/** @import { Line } from './lines.js' */

const MOST_TAGS = 6;
const USUAL_TAGS = 4;
const MOST_SMOOTHING = 0.99;
const MOST_WARNINGS = 10;
/** Trainers also log counters, timings and totals, which are shown only on request. */
const BOOKKEEPING = /(^|\/)(epoch|step|global_step|hp_metric)$|(runtime|per_second|flos)$/;

/** @param {JobCurves[]} answers */
export const tagsOf = (answers) => [...new Set(answers.flatMap(({ tags }) => tags))];

/**
 * Returns the tags that the address names, or else the first of the known ones.
 * @type {(query: Query, known: string[]) => string[]}
 */
export function chosenTags(query, known) {
  const named = namesIn(query.curve, MOST_TAGS);
  if (named.length > 0) return named;
  const telling = known.filter((tag) => !BOOKKEEPING.test(tag));
  return (telling.length > 0 ? telling : known).slice(0, USUAL_TAGS);
}

/**
 * @param {object} props
 * @param {JobCurves[]} props.answers
 * @param {Line[]} props.lines
 * @param {string[]} props.tags
 * @param {Query} props.query
 * @param {(name: (line: Line) => Content) => Content} props.legend Gets a function that makes a line's entry.
 */
export function CurvePanel({ answers, lines, tags, query, legend }) {
  const [marked, setMarked] = useState(/** @type {number | undefined} */ (undefined));
  const [isChoosing, setChoosing] = useState(false);
  // Browsers limit how often the address may change, so it gets the slider's value only at its release.
  const [dragged, setDragged] = useState('');
  const smoothing = Math.min(Math.max(Number(dragged || query.smoothing) || 0, 0), MOST_SMOOTHING);
  const isLog = query.scale === 'log';
  /** @param {FieldEvent} event */
  function release(event) {
    replace(linkWith({ smoothing: Number(event.currentTarget.value) || undefined }));
    setDragged('');
  }
  /** @param {Line} line */
  function name(line) {
    const mark = () => setMarked(line.position);
    const unmark = () => setMarked(undefined);
    return html`<span class="line-name" tabindex="0" onPointerEnter=${mark} onFocus=${mark} onPointerLeave=${unmark} onBlur=${unmark}>${sample(line)}${line.label}</span>`;
  }
  const controls = html`
    <label class="field">Smoothing<input type="range" min="0" max=${MOST_SMOOTHING} step="0.01" value=${smoothing}
      onInput=${(/** @type {FieldEvent} */ event) => setDragged(event.currentTarget.value)} onChange=${release} />${smoothing.toFixed(2)}</label>
    <label class="field spaced"><input type="checkbox" checked=${isLog} onChange=${() => replace(linkWith({ scale: isLog ? '' : 'log' }))} />Log scale</label>
    <button onClick=${() => setChoosing(true)}>Metrics…</button>`;
  const known = tagsOf(answers);
  const pending = answers.reduce((sum, answer) => sum + answer.pending, 0);
  const warnings = answers.flatMap((answer) => answer.warnings).slice(0, MOST_WARNINGS);
  if (answers.some(({ next }) => next != null)) warnings.push('Not all pods are drawn. `muster curves` compares all.');
  const note = pending > 0 ? `Reading ${counted(pending, 'more pod')}` : known.length > tags.length && `${tags.length} of ${known.length} metrics`;
  return html`<${Panel} title="Curves" note=${note} controls=${controls}>
    ${warnings.length > 0 && html`<div class="body">${warnings.map((text) => html`<${Notice} text=${text} />`)}</div>`}
    <div class="body charts" aria-busy=${lines.length === 0 && tags.some((tag) => known.includes(tag))}>
      ${tags.map((tag) => html`<${Chart} key=${tag} tag=${tag} lines=${lines} smoothing=${smoothing} isLog=${isLog} marked=${marked} />`)}
    </div>
    ${legend(name)}
    ${isChoosing && html`<${MetricChoice} field="curve" names=${known} chosen=${tags} least=${1} most=${MOST_TAGS} onClose=${() => setChoosing(false)} />`}
  <//>`;
}
