// Several jobs side by side: their curves, and the values in which they differ.

import { linkTo } from '../lib/address.js';
import { differing, settingsOf } from '../lib/differences.js';
import { useEach } from '../lib/each.js';
import { NONE, counted, duration, money } from '../lib/format.js';
import { html } from '../lib/html.js';
import { usePoll } from '../lib/poll.js';
import { withQuery } from '../lib/query.js';
import * as routes from '../lib/routes.js';
import { linesOf, sample } from '../parts/curves/lines.js';
import { CurvePanel, chosenTags, tagsOf } from '../parts/curves/panel.js';
import { Empty, Heading, Notice, Panel, loaded } from '../parts/layout.js';
import { BY_METRIC, MetricChoice, byMetric, finalValue, metricColumn, namesIn } from '../parts/metrics.js';
import { State } from '../parts/state.js';
import { LeftOut, table } from '../parts/table.js';
import { useLayoutEffect, useMemo, useState } from '../vendor/hooks.js';
import { selectedIn } from './jobs/selection.js';

/** @import { HistoryRow, ObjectRef, RunHistory } from 'api' */
/** @import { Content } from '../lib/html.js' */
/** @import { Query } from '../lib/query.js' */
/** @import { Line } from '../parts/curves/lines.js' */
/** @typedef {HistoryRow & { settings?: Map<string, string> }} Run */

const MOST_RUNS = 500;
const MOST_METRICS = 6;
const POLL_MS = 5000;

/** @type {(id: string) => ObjectRef} */
function jobOf(id) {
  const [kind, namespace = '', name = ''] = id.split('/');
  return { kind, namespace, name };
}

/**
 * Returns a job's name, or its whole id if another has the same name.
 * @type {(id: string, ids: string[]) => string}
 */
function titleOf(id, ids) {
  const { name } = jobOf(id);
  return ids.some((other) => other !== id && other.endsWith(`/${name}`)) ? id : name;
}

/** @param {{ query: Query }} props */
export function Compare({ query }) {
  const ids = selectedIn(query);
  const list = withQuery('#/jobs', { ids: query.ids, metrics: query.metrics });
  return html`
    <${Heading} title="Comparison" parent=${['Jobs', list]} beside=${html`<span class="muted">${counted(ids.length, 'job')}</span>`} />
    ${ids.length > 0
      ? html`<${Compared} key=${query.ids} ids=${ids} query=${query} />`
      : html`<${Empty} title="No job is selected">Tick some in the <a href="#/jobs">list of jobs</a>.<//>`}`;
}

/** @param {{ ids: string[], query: Query }} props */
function Compared({ ids, query }) {
  const [known, setKnown] = useState(/** @type {string[]} */ ([]));
  const tags = chosenTags(query, known);
  const polled = usePoll(routes.comparison({ ids: ids.join(), tags: tags.join('\n') }), POLL_MS);
  const history = usePoll(routes.runHistory({ ids: ids.join(), limit: MOST_RUNS }), POLL_MS);
  const jobs = polled.data?.jobs ?? [];
  const answers = jobs.map(({ curves }) => curves);
  useLayoutEffect(() => setKnown(tagsOf(answers)), [tagsOf(answers).join('\n')]);
  const lines = useMemo(() => linesOf(jobs.map(({ id, curves }) => ({ name: titleOf(id, ids), curves }))), [polled.data]);
  /** @param {(line: Line) => Content} name */
  const legend = (name) => html`<div class="body line-names">${lines.map(name)}</div>`;
  const hasCurves = tags.length > 0 || answers.some(({ pending, warnings }) => pending + warnings.length > 0);
  return html`
    ${loaded(polled, () => (hasCurves
      ? html`<${CurvePanel} answers=${answers} lines=${lines} tags=${tags} query=${query} legend=${legend} />`
      : html`<${Empty} title="These jobs have logged no curves" />`))}
    ${loaded(history, (runs) => runs.total > 0 && html`<${Differences} history=${runs} lines=${lines} query=${query} />`)}`;
}

/** @param {{ history: RunHistory, lines: Line[], query: Query }} props */
function Differences({ history, lines, query }) {
  const [isChoosing, setChoosing] = useState(false);
  const jobs = [...new Map(history.rows.map((row) => [row.id, row])).values()];
  const ids = jobs.map(({ id }) => id);
  const origins = useEach(jobs.map((job) => routes.versioned(routes.provenance(job), job.state)));
  /** @type {Run[]} */
  const runs = history.rows.map((row) => {
    const origin = origins[ids.indexOf(row.id)].data;
    return { ...row, settings: origin && settingsOf(origin, row.values) };
  });
  const names = differing(runs.flatMap(({ settings }) => settings ?? []));
  const metrics = query.metrics ? namesIn(query.metrics, MOST_METRICS) : chosenTags(query, history.metrics);
  const order = query.sort ?? BY_METRIC + metrics[0];
  const failure = origins.find((origin) => origin.failure)?.failure;
  const warnings = [...history.warnings, ...(failure ? [`Some values are unknown: ${failure.message}`] : [])];
  const isReading = history.pending > 0 || origins.some((origin) => !origin.data && !origin.failure);
  const note = isReading ? html`<span aria-busy="true">Loading…</span>` : `${counted(runs.length, 'run')}, ${counted(names.length, 'differing value')}`;
  return html`<${Panel} title="Differences" note=${note} controls=${html`<button onClick=${() => setChoosing(true)}>Final metrics…</button>`}>
    ${warnings.length > 0 && html`<div class="body">${warnings.map((text) => html`<${Notice} text=${text} />`)}</div>`}
    <div class="scrolled">${table(columns({ ids, lines, names, metrics }), byMetric(runs, order, finalValue), { order, key: (run) => `${run.id} ${run.index}` })}</div>
    <${LeftOut} count=${history.total - runs.length}><code>muster history</code> lists all.<//>
    ${isChoosing && html`<${MetricChoice} field="metrics" names=${history.metrics} chosen=${metrics} least=${1} most=${MOST_METRICS} onClose=${() => setChoosing(false)} />`}
  <//>`;
}

/** @type {(shown: { ids: string[], lines: Line[], names: string[], metrics: string[] }) => import('../parts/table.js').Column<Run>[]} */
function columns({ ids, lines, names, metrics }) {
  /** @param {Run} run */
  function link(run) {
    const title = titleOf(run.id, ids) + (run.index == null ? '' : `:${run.index}`);
    const line = lines.find(({ label }) => label.split(' ')[0] === title);
    return html`${line && sample(line)}<a href=${linkTo(run)}>${title}</a>`;
  }
  return [
    { title: 'Run', cell: link, style: 'whole' },
    { title: 'State', cell: (run) => html`<${State} state=${run.state} />` },
    ...metrics.map((name) => metricColumn(name, (/** @type {Run} */ run) => finalValue(run, name))),
    ...names.map((name) => ({
      title: name,
      style: 'differing',
      cell: (/** @type {Run} */ { settings }) => html`<div class="setting">${settings ? (settings.get(name) ?? NONE) : '?'}</div>`,
    })),
    { title: 'Duration', cell: (run) => (run.durationSeconds == null ? NONE : duration(run.durationSeconds)), style: 'number' },
    { title: 'Cost', cell: (run) => money(run.cost), style: 'number' },
  ];
}
