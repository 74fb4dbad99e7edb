// One job: the answer first, then its evidence.

import { moment, money, number } from '../lib/format.js';
import { html } from '../lib/html.js';
import { usePoll } from '../lib/poll.js';
import { withQuery } from '../lib/query.js';
import * as routes from '../lib/routes.js';
import { Actions } from '../parts/actions.js';
import { Events } from '../parts/events.js';
import { Failures, useFailures } from '../parts/failures.js';
import { Facts, Heading, Message, Panel, labelList, loaded } from '../parts/layout.js';
import { joined, memberLink, queueLink } from '../parts/links.js';
import { originFacts } from '../parts/origin.js';
import { State, toneOf } from '../parts/state.js';
import { Attempts } from './job/attempts.js';
import { Curves } from './job/curves.js';
import { Files } from './job/files.js';
import { Indexes } from './job/indexes.js';
import { Logs } from './job/logs.js';
import { Neighbours } from './job/neighbours.js';
import { Place } from './job/place.js';
import { CostLines } from './job/results.js';
import { GpuUse } from './job/use.js';

/** @import { JobDetail, ObjectRef } from 'api' */
/** @import { Query } from '../lib/query.js' */

/** @param {{ object: ObjectRef, query: Query }} props */
export function Job({ object, query }) {
  const polled = usePoll(routes.job(object), 1000);
  const job = polled.data;
  const list = query.list ? `#/jobs?${query.list}` : '#/jobs';
  return html`
    <${Heading} title=${object.name} parent=${['Jobs', list]} beside=${job && html`<${State} state=${job.state} />`}>
      ${job && html`<${Actions} object=${job} state="${job.state} ${job.priority} ${job.idleDueAt}" />`}
      <${Neighbours} object=${object} list=${query.list} listLink=${list} />
    <//>
    ${loaded(polled, (detail) => html`<${Details} key=${detail.uid} job=${detail} query=${query} />`)}
    ${polled.failure?.status === 404 && html`<${Events} object=${object} /><${Files} object=${object} query=${query} />`}`;
}

/** @param {{ job: JobDetail, query: Query }} props */
function Details({ job, query }) {
  const hasFailed = job.state === 'Failed';
  const origin = usePoll(routes.provenance(job), 30_000, job.state);
  // The log of a job's only pod says it all.
  const hasGroups = job.pods.length !== 1 && (hasFailed || Boolean(job.indexes?.failed));
  const failures = useFailures(hasGroups ? [{ job, title: '', reason: 'No output', version: `${job.state} ${job.indexes?.failed}` }] : []);
  const groups = failures.filter(([first]) => first.pods.length > 0);
  const isLogFirst = hasFailed && !hasGroups;
  const hasStarted = ['Running', 'Complete', 'Failed'].includes(job.state);
  const place = html`<${Place} key="place" job=${job} />`;
  const logs = job.pods.length > 0 && html`<${Logs} key="logs" job=${job} query=${query} />`;
  return html`
    <p class="headline ${toneOf(job.state)}"><${Message} text=${job.headline} /></p>
    <div class="columns with-side">
      <div class="stack">
        <${Failures} groups=${groups} noun="pod" />
        ${isLogFirst && logs}
        ${job.pods.length + job.runs.length > 0 && html`<${Curves} key="curves" job=${job} query=${query} />`}
        ${!hasStarted && place}
        <${Files} object=${job} job=${job} code=${origin.data?.code} query=${query} />
        ${hasStarted && place}
        ${job.indexes && html`<${Indexes} grid=${job.indexes} pods=${job.pods} />`}
        ${job.runs.length > 0 && html`<${Attempts} job=${job} />`}
        ${job.state === 'Running' && job.gpus > 0 && html`<${GpuUse} job=${job} />`}
        ${!isLogFirst && logs}
        <${Events} object=${job} />
      </div>
      <div class="stack">
        <${Panel} title="Details"><${Facts} facts=${factsOf(job)} />${labelList(job.labels)}<//>
        <${Panel} title="Origin">${loaded(origin, (found) => html`<div class="stacked"><${Facts} facts=${originFacts(found, job)} /></div>`)}<//>
        <${CostLines} job=${job} />
      </div>
    </div>`;
}

/** @param {JobDetail} job */
function factsOf(job) {
  return {
    Kind: job.kind,
    Team: html`<a href=${withQuery('#/jobs', { namespace: job.namespace })}>${job.namespace}</a>`,
    User: job.user,
    Owner: job.owner && `${job.owner.kind} ${job.owner.name}`,
    Queue: queueLink(job.queue),
    Priority: number(job.priority),
    GPUs: number(job.gpus),
    Clusters: job.clusters.length > 0 && joined(job.clusters.map(memberLink)),
    Price: Number(job.hourly) > 0 && `${money(job.hourly)} per hour`,
    Created: moment(job.createdAt),
    Started: job.startedAt && moment(job.startedAt),
    Finished: job.finishedAt && moment(job.finishedAt),
  };
}
