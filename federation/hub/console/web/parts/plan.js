// Where a job would run, at what price, and whom it would evict.

import { counted, money, number } from '../lib/format.js';
import { html } from '../lib/html.js';
import { post } from '../lib/http.js';
import * as routes from '../lib/routes.js';
import { words } from '../lib/text.js';
import { Estimate } from './estimate.js';
import { Message, Notice } from './layout.js';
import { jobLink, joined } from './links.js';
import { State } from './state.js';
import { LeftOut, table } from './table.js';

/** @import { Alternative, ClusterPlan, JobPlan, SplitPart } from 'api' */
/** @import { Column } from './table.js' */

const MOST_CLUSTERS = 12;

/** @type {Record<string, [import('./state.js').Tone, string]>} */
const VERDICTS = { now: ['done', 'Starts now'], wait: ['waiting', 'Waits'], never: ['failed', 'Cannot start'] };

/** @type {Column<ClusterPlan>[]} */
const CLUSTERS = [
  { title: 'Cluster', cell: offer, style: 'grow' },
  { title: 'Price', cell: (cluster) => money(cluster.total), style: 'number top' },
];

/** @type {Column<Alternative>[]} */
const SOONER = [
  { title: 'Sooner', cell: (row) => `${row.change} on ${row.cluster}`, style: 'grow' },
  { title: 'Start', cell: (row) => row.estimate.summary, style: 'roomy' },
  { title: 'Price', cell: (row) => money(row.estimate.cost), style: 'number' },
];

/** @type {Column<SplitPart>[]} */
const PARTS = [
  { title: 'Part on', cell: (part) => part.cluster },
  { title: 'Pods', cell: (part) => number(part.pods), style: 'number' },
  { title: 'Duration', cell: (part) => part.duration, style: 'number' },
  { title: 'Price', cell: (part) => money(part.total), style: 'number' },
];

/** @param {ClusterPlan} cluster */
function offer(cluster) {
  return html`<strong>${cluster.name}</strong> <span class="muted">${cluster.gpuModel}</span>
    <div class="small muted">${details(cluster)}</div>`;
}

/** @param {ClusterPlan} cluster */
function details({ rejected, lines }) {
  if (rejected) return html`<${Message} text=${rejected.reason} /> <${Message} text=${rejected.fix} />`;
  const charged = lines?.filter((line) => Number(line.amount) > 0) ?? [];
  return charged.map((line) => html`<div>${line.kind === 'waste' ? 'Lost work' : words(line.kind)} ${money(line.amount)}: ${line.basis}</div>`);
}

/** @type {(clusters: ClusterPlan[], chosen: string | null) => import('../lib/html.js').Content} */
function prices(clusters, chosen) {
  /** @param {ClusterPlan} cluster */
  const mark = (cluster) => (cluster.name === chosen ? 'chosen' : '');
  const ordered = clusters.toSorted((a, b) => Number(b.name === chosen) - Number(a.name === chosen));
  return html`${table(CLUSTERS, ordered.slice(0, MOST_CLUSTERS), { mark })}<${LeftOut} count=${clusters.length - MOST_CLUSTERS} />`;
}

/**
 * Plans jobs together, so that each sees the GPUs that those before it take.
 * @param {string} namespace
 * @param {unknown[]} items
 */
export async function planJobs(namespace, items) {
  const review = await post(routes.placementReviews({ namespace }), { apiVersion: 'v1', kind: 'List', items });
  return review.jobs;
}

/** @param {{ plan: JobPlan }} props */
export function Plan({ plan }) {
  const [tone, verdict] = VERDICTS[plan.verdict] ?? ['plain', plan.verdict];
  const victims = plan.queue?.victims ?? [];
  const evicted = html`Evicts ${counted(victims.length, 'job')}: ${joined(victims.map((job) => jobLink(job)))}`;
  const possible = plan.clusters.filter((cluster) => !cluster.rejected);
  const rejected = plan.clusters.filter((cluster) => cluster.rejected);
  return html`<div class="plan">
    <div class="body">
      <p><strong><${State} tone=${tone}>${verdict}<//></strong> <span class="muted">${plan.job}</span></p>
      <p><${Message} text=${plan.summary} /> ${victims.length === 0 && 'It evicts no job.'}</p>
      ${victims.length > 0 && html`<p class="notice warning"><span>${evicted}</span></p>`}
      ${plan.estimate && html`<${Estimate} estimate=${plan.estimate} />`}
      ${plan.smallestFix && html`<${Notice} text=${plan.smallestFix} />`}
      ${plan.deadline && html`<p><${Message} text=${plan.deadline.summary} /></p>`}
    </div>
    ${plan.sooner?.length > 0 && table(SOONER, plan.sooner)}
    ${plan.split && table(PARTS, plan.split.parts)}
    ${possible.length > 0 && prices(possible, plan.chosen)}
    ${rejected.length > 0 && html`<details open=${possible.length === 0}>
      <summary>${counted(rejected.length, 'cluster')} cannot take it now</summary>${prices(rejected, plan.chosen)}
    </details>`}
  </div>`;
}
