// One table for the jobs of all kinds.

import { linkTo, linkWith } from '../lib/address.js';
import { NONE, age, counted, duration, money, number } from '../lib/format.js';
import { html } from '../lib/html.js';
import { session } from '../lib/http.js';
import { withQuery } from '../lib/query.js';
import { words } from '../lib/text.js';
import { meter } from '../parts/bars.js';
import { Failures, lastLines, useFailures } from '../parts/failures.js';
import { ActiveFilters, Choice, TeamChoice, TextFilter, narrowing } from '../parts/filters.js';
import { Empty, Heading, loaded } from '../parts/layout.js';
import { State } from '../parts/state.js';
import { table } from '../parts/table.js';
import { useState } from '../vendor/hooks.js';
import { useMetrics } from './jobs/metrics.js';
import { DELETED, MOST_OFFSET, PAGE_SIZE, metricOrder, tableQuery, useRows } from './jobs/rows.js';
import { compareButtons, tick } from './jobs/selection.js';

/** @import { JobRow } from 'api' */
/** @import { Query } from '../lib/query.js' */
/** @import { Column } from '../parts/table.js' */

/** The columns that make room for metrics. */
const GIVE_WAY = ['Kind', 'Queue', 'Priority', 'Use', 'Hourly'];
const KINDS = ['Job', 'JobSet', 'Pod', 'PyTorchJob', 'TrainJob', 'RayJob'];
const USUAL_STATES = ['Running', 'Queued', 'Failed', 'Complete'];

/** Short words for the usual reasons, which follow the state. */
const REASONS = new Map([
  ['TopologyPlacementFailed', 'no room'],
  ['WaitingForQuota', 'no quota'],
  ['ExceedsMaxQuota', 'above quota'],
  ['NoMatchingFlavor', 'no flavor'],
  ['WaitingForPreemptedWorkloads', 'preempting'],
  ['WaitingForPodsReady', 'behind a start'],
  ['PendingEvaluation', ''],
  ['BackoffLimitExceeded', 'no retry left'],
  ['FailedIndexes', 'in indexes'],
  ['DeadlineExceeded', 'out of time'],
]);

/** @param {JobRow} row */
function stateOf(row) {
  const reason = REASONS.get(row.reason) ?? words(row.reason).toLowerCase();
  const hasProgress = row.succeeded > 0 && row.succeeded < (row.completions ?? 0);
  const progress = hasProgress ? `${number(row.succeeded)} of ${number(row.completions)}` : '';
  const detail = row.idleDueAt ? 'idle' : reason || progress;
  return html`<${State} state=${row.state} /> <span class="muted minor" title=${row.reason || detail}>${detail}</span>`;
}

/** @param {JobRow} row */
function runTime({ startedAt, finishedAt }) {
  const end = finishedAt ? Date.parse(finishedAt) : Date.now();
  return startedAt ? duration((end - Date.parse(startedAt)) / 1000) : NONE;
}

/** @type {(query: Query, rows: JobRow[], metrics: Column<JobRow>[]) => Column<JobRow>[]} */
function columns(query, rows, metrics) {
  // With the table's query, a job's page finds its neighbours.
  const list = metricOrder(query) ? undefined : withQuery('', tableQuery(query)).slice(1);
  /** @param {JobRow} row */
  const name = (row) => html`${tick(query, [row.id], `Select ${row.name}`)}<a href=${linkTo(row, { list })} title=${row.name}>${row.name}</a>`;
  /** @param {JobRow} row */
  const place = (row) => (row.clusters.length > 1 ? counted(row.clusters.length, 'cluster') : narrowing('cluster', row.clusters[0]));
  const crowded = metrics.length > 1 ? 'spare' : '';
  /** @type {Column<JobRow>[]} */
  const all = [
    { title: 'Name', sort: 'name', cell: name, control: tick(query, rows.map(({ id }) => id), 'Select all') },
    { title: 'State', sort: 'state', cell: stateOf, style: 'state-column' },
    { title: 'Team', sort: 'namespace', cell: (row) => narrowing('namespace', row.namespace), style: `w2 minor ${crowded}` },
    { title: 'User', sort: 'user', cell: (row) => narrowing('user', row.user), style: 'w4 extra' },
    { title: 'Kind', sort: 'kind', cell: (row) => row.kind, style: 'w1 spare' },
    { title: 'Queue', sort: 'queue', cell: (row) => narrowing('queue', row.queue), style: 'w2 extra optional' },
    { title: 'Cluster', sort: 'cluster', cell: place, style: `w3 minor ${crowded}` },
    { title: 'Priority', sort: '-priority', cell: (row) => number(row.priority), style: 'w0 number spare' },
    { title: 'GPUs', sort: '-gpus', cell: (row) => number(row.gpus), style: `w0 number ${crowded}` },
    { title: 'Use', sort: 'use', cell: (row) => meter(row.usePercent), style: 'w2 number minor scarce' },
    { title: 'Hourly', sort: '-hourly', cell: (row) => (Number(row.hourly) ? money(row.hourly) : NONE), style: 'w1 number extra optional' },
    { title: 'Cost', sort: '-cost', cell: (row) => (Number(row.cost) ? money(row.cost) : NONE), style: 'w2 number minor' },
    { title: 'Duration', sort: '-duration', cell: runTime, style: 'w2 number extra' },
    { title: 'Age', sort: '-created', cell: (row) => age(row.createdAt), style: 'w1 number minor', isInverse: true },
  ];
  return metrics.length > 0 ? [...all.filter(({ title }) => !GIVE_WAY.includes(title)), ...metrics] : all;
}

/** @type {(row: JobRow, groups: import('../parts/failures.js').Case[][]) => import('../lib/html.js').Content} */
function failureOf(row, groups) {
  for (const group of groups) {
    const own = group.find(({ job, isFirst }) => isFirst && linkTo(job) === linkTo(row));
    if (!own) continue;
    return html`<details>
      <summary><b>${own.summary}</b>${group.length > 1 && ` · like ${counted(group.length - 1, 'other job')}`}</summary>
      ${lastLines(own) || html`<p class="muted">It has left no output.</p>`}
    </details>`;
  }
  return null;
}

/** @param {{ query: Query }} props */
export function Jobs({ query }) {
  const [isPointedAt, setPointedAt] = useState(false);
  const [hasFocus, setFocus] = useState(false);
  const [, setCaughtUp] = useState(0);
  const asked = tableQuery(query);
  const { polled, rows, failed, newCount, isBehind, catchUp } = useRows(query, isPointedAt || hasFocus);
  const metrics = useMetrics(query, rows);
  const failures = useFailures(failed.map((job) => ({ job, title: job.name, reason: words(job.reason), version: job.finishedAt })));
  function showNew() {
    catchUp();
    setCaughtUp(Date.now());
  }
  const maySubmit = session.value?.namespaces.some((namespace) => namespace.maySubmit);
  const options = {
    key: (/** @type {JobRow} */ row) => row.id,
    mark: (/** @type {JobRow} */ row) => (row.state === DELETED ? 'gone' : ''),
    below: (/** @type {JobRow} */ row) => failureOf(row, failures),
    order: metricOrder(query) ?? asked.sort ?? '-created',
    style: 'jobs',
  };
  return html`
    <${Heading} title="Jobs">
      <${TextFilter} name="search" label="Filter by name" />
      <${TextFilter} name="labels" label="Labels, as key=value" />
      <${TeamChoice} />
      <${Choice} name="kind" label="Kind" options=${[['', 'All kinds'], ...KINDS.map((kind) => [kind, kind])]} />
      ${maySubmit && html`<a class="button primary" href=${withQuery('#/submit', { namespace: query.namespace })}>New job</a>`}
    <//>
    <${ActiveFilters} names=${['queue', 'cluster', 'user']} />
    ${metrics.notice}
    <section class="panel" aria-label="Jobs" onPointerEnter=${() => setPointedAt(true)} onPointerLeave=${() => setPointedAt(false)}
      onFocusIn=${(/** @type {{ target: Element }} */ event) => setFocus(event.target.matches('tbody :focus-visible'))}
      onFocusOut=${() => setFocus(false)}>
      ${loaded(polled, ({ states, total, pending }) => html`
        <header class="one-line">
          ${stateTabs(states, query.state)}
          <div class="controls">
            ${pending ? html`<span class="muted">Reading ${counted(pending, 'more run')}</span>` : null}
            ${isBehind && html`<button class="counter" onClick=${showNew}>${news(newCount)}</button>`}
            ${compareButtons(query)}${metrics.button}
          </div>
        </header>
        ${rows.length > 0 ? table(columns(query, rows, metrics.columns), rows, options) : nothing(asked)}
        ${total > 0 && paging(asked.offset ?? 0, total)}`)}
    </section>
    ${metrics.rest}
    <${Failures} groups=${failures} noun="job" note="of the jobs on this page" />`;
}

/** @param {number} count */
function news(count) {
  if (count === 0) return 'Update the list';
  return `Show ${count}${count === PAGE_SIZE ? '+' : ''} new`;
}

/** @type {(counts: Record<string, number>, chosen?: string) => import('../lib/html.js').Content} */
function stateTabs(counts, chosen = '') {
  const all = Object.values(counts).reduce((sum, count) => sum + count, 0);
  const states = new Set(['', ...USUAL_STATES, ...Object.keys(counts), chosen]);
  const tabs = [...states].map((state) => {
    const count = state ? state.split(',').reduce((sum, one) => sum + (counts[one] ?? 0), 0) : all;
    return html`<a href=${linkWith({ state, offset: undefined })} aria-current=${state === chosen ? 'true' : undefined}>
      ${state || 'All'} <span class="muted">${number(count)}</span>
    </a>`;
  });
  return html`<nav class="tabs" aria-label="States">${tabs}</nav>`;
}

/** @param {object} asked */
function nothing(asked) {
  if (Object.values(asked).some(Boolean)) {
    return html`<${Empty} title="No job matches">An archived job needs its exact name. <a href="#/jobs">Remove all filters</a><//>`;
  }
  return html`<${Empty} title="No jobs yet">Start one with <code>muster run -- nvidia-smi</code>.<//>`;
}

/** @type {(offset: number, total: number) => import('../lib/html.js').Content} */
function paging(offset, total) {
  const next = offset + PAGE_SIZE;
  return html`<footer>
    <span>${number(Math.min(offset + 1, total))}–${number(Math.min(next, total))} of ${number(total)}</span>
    ${offset > 0 && html`<a class="button" href=${linkWith({ offset: Math.max(offset - PAGE_SIZE, 0) || undefined })}>Previous</a>`}
    ${next < total && next <= MOST_OFFSET && html`<a class="button" href=${linkWith({ offset: next })}>Next</a>`}
    ${next < total && next > MOST_OFFSET && 'Filter or sort to reach the others.'}
  </footer>`;
}
