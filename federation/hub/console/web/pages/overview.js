// The fleet at a glance, and what needs a person.

import { age, counted, duration, money, number } from '../lib/format.js';
import { html } from '../lib/html.js';
import { usePoll } from '../lib/poll.js';
import { withQuery } from '../lib/query.js';
import * as routes from '../lib/routes.js';
import { words } from '../lib/text.js';
import { bar, gpuLegend, gpuParts } from '../parts/bars.js';
import { failureItem, useFailures } from '../parts/failures.js';
import { TeamChoice } from '../parts/filters.js';
import { Empty, Figure, Heading, Message, Panel, loaded } from '../parts/layout.js';
import { jobLink, maySee, objectLink } from '../parts/links.js';
import { Simulated, State } from '../parts/state.js';
import { table } from '../parts/table.js';
import { tile } from '../parts/tiles.js';

/** @import * as api from 'api' */
/** @import { Column } from '../parts/table.js' */

const SHORT_LIST = 5;
/** A small fleet is also shown member by member. */
const MOST_TILES = 16;

/** @type {Column<api.WaitingJob>[]} */
const WAITING = [
  { title: 'Job', cell: (waiting) => jobLink(waiting.job, waiting.kind), style: 'grow' },
  { title: 'GPUs', cell: (waiting) => number(waiting.gpus), style: 'number' },
  { title: 'Waiting', cell: (waiting) => age(waiting.since), style: 'number' },
];

/** @type {Column<api.JobUse>[]} */
const IDLE = [
  { title: 'Job', cell: (use) => objectLink(use.job), style: 'grow' },
  { title: 'Idle GPUs', cell: (use) => number(use.gpus.idle), style: 'number' },
  { title: 'Per hour', cell: (use) => money(use.gpus.idleHourly), style: 'number' },
];

/** @param {{ query: import('../lib/query.js').Query }} props */
export function Overview({ query: { namespace } }) {
  const polled = usePoll(routes.overview({ namespace }), 3000);
  return html`
    <${Heading} title="Overview" beside=${html`<${Simulated} when=${polled.data?.simulated} />`}><${TeamChoice} /><//>
    ${loaded(polled, (overview) => html`
      ${figures(overview, namespace)}
      ${gpus(overview, namespace)}
      <div class="columns with-wide-side">
        <${Findings} findings=${overview.attention} />
        <div class="stack">
          ${maySee('queues') && html`<${NextInLine} namespace=${namespace} />`}
          ${maySee('jobs') && html`<${IdleJobs} namespace=${namespace} />`}
        </div>
      </div>`)}`;
}

/** @type {(overview: api.Overview, namespace?: string) => import('../lib/html.js').Content} */
function figures(overview, namespace) {
  /** @type {(page: string, query?: object) => string | undefined} */
  const link = (page, query) => (maySee(page) ? withQuery(`#/${page}`, { namespace, ...query }) : undefined);
  const longest = overview.longestWaitSeconds;
  return html`<div class="figures">
    <${Figure} label="Running jobs" value=${number(overview.running)} href=${link('jobs', { state: 'Running' })}>
      in ${namespace || 'all your teams'}
    <//>
    <${Figure} label="Waiting jobs" value=${number(overview.waiting)} href=${link('queues')}>
      for ${counted(overview.waitingGpus, 'GPU')}${longest != null && `, longest ${duration(longest)}`}
    <//>
    <${Figure} label="Spending per hour" value=${money(overview.hourly)} href=${link('jobs', { sort: '-hourly' })}>
      ${money(overview.gpus.idleHourly)} of it on idle GPUs
    <//>
    <${Figure} label="This month" value=${money(overview.month)} href=${link('costs')}>
      ${overview.month == null ? 'You may not see costs' : 'since the 1st, in UTC'}
    <//>
  </div>`;
}

/** @type {(overview: api.Overview, namespace?: string) => import('../lib/html.js').Content} */
function gpus({ gpus: counts, members }, namespace) {
  const parts = gpuParts(counts);
  const scope = maySee('fleet') ? `on ${counted(members, 'member')}` : 'in your jobs';
  const hasTiles = maySee('fleet') && !namespace && members > 1 && members <= MOST_TILES;
  const none = html`<${Empty} title="No members yet">Add a cluster with <code>muster cluster join NAME</code>.<//>`;
  if (maySee('fleet') && members === 0) return html`<${Panel} title="GPUs">${none}<//>`;
  const activity = counts.percent == null ? '' : `, ${counts.percent}% mean activity`;
  return html`<${Panel} title="GPUs" note="${number(counts.total)} ${scope}${activity}"
    controls=${maySee('fleet') && html`<a class="minor" href="#/fleet">Fleet</a>`}>
    <div class="body tall">${bar(parts)}${gpuLegend(parts)}</div>
    ${hasTiles && html`<${Members} />`}
  <//>`;
}

function Members() {
  const members = usePoll(routes.fleet(), 5000).data?.members ?? [];
  // The legend of this page does not tell fragmented GPUs from other free ones.
  return html`<div class="member-strip minor">${members.map((member) => tile({ ...member, fragmented: 0 }))}</div>`;
}

/** @param {{ findings: api.Attention[] }} props */
function Findings({ findings }) {
  const failures = useFailures(findings.flatMap(({ reason, object: job, message, since }) => (
    reason === 'JobFailed' && job ? [{ job, title: `${job.namespace}/${job.name}`, reason: message, version: since }] : [])));
  const others = findings.filter(({ reason }) => reason !== 'JobFailed');
  // Without keys, a new finding would turn the focused link into that of another object.
  const items = others.map((finding) => html`<li key=${JSON.stringify([finding.reason, finding.object])}>
    <div>
      <strong><${State} state=${words(finding.severity)}>${words(finding.reason)}<//></strong>
      <span>${finding.object && objectLink(finding.object)}</span>
      <span class="muted whole minor">${finding.since && `for ${age(finding.since)}`}</span>
    </div>
    <p><${Message} text=${finding.message} /> <span class="muted"><${Message} text=${finding.nextStep} /></span></p>
  </li>`);
  items.push(...failures.map((group) => failureItem(group, 'failed job')));
  return html`<${Panel} title="Needs attention" note=${items.length > 0 && number(items.length)}>
    ${items.length > 0
      ? html`<ul class="attention">${items}</ul>`
      : html`<${Empty} title="Nothing needs attention">Lost members, idle jobs and low budgets would appear here.<//>`}
  <//>`;
}

/** @param {{ namespace?: string }} props */
function NextInLine({ namespace }) {
  const polled = usePoll(routes.queue({ namespace, limit: SHORT_LIST, explain: false }), 5000);
  const all = html`<a href=${withQuery('#/queues', { namespace })}>Queues</a>`;
  return html`<${Panel} title="Next in line" controls=${all}>
    ${loaded(polled, ({ jobs }) => (jobs.length > 0 ? table(WAITING, jobs) : html`<${Empty} title="No job waits" />`))}
  <//>`;
}

/** @param {{ namespace?: string }} props */
function IdleJobs({ namespace }) {
  const polled = usePoll(routes.gpuUse({ namespace, limit: SHORT_LIST }), 5000);
  const idle = polled.data?.jobs.filter((use) => use.gpus.idle > 0) ?? [];
  const all = html`<a href=${withQuery('#/jobs', { namespace, state: 'Running', sort: 'use' })}>Jobs by use</a>`;
  return html`<${Panel} title="Idle money" controls=${all}>
    ${loaded(polled, () => (idle.length > 0 ? table(IDLE, idle) : html`<${Empty} title="No GPU is known to be idle" />`))}
  <//>`;
}
