// A job's attempts on one time axis, over all clusters.

import { NONE, duration, moment, money, number, percent } from '../../lib/format.js';
import { html } from '../../lib/html.js';
import { Panel } from '../../parts/layout.js';
import { memberLink } from '../../parts/links.js';
import { State, toneOf } from '../../parts/state.js';
import { LeftOut, table } from '../../parts/table.js';

/** @import { JobDetail, JobRun } from 'api' */

/** @param {JobRun} run */
const endOf = (run) => (run.end ? Date.parse(run.end) : Date.now());

/** @param {JobRun} run */
function lostWork({ lostGpuSeconds }) {
  if (lostGpuSeconds === 0) return NONE;
  return lostGpuSeconds < 360 ? `${number(lostGpuSeconds)} GPU s` : `${number(lostGpuSeconds / 3600)} GPU h`;
}

/** @param {{ job: JobDetail }} props */
export function Attempts({ job }) {
  const start = Date.parse(job.createdAt);
  const end = Math.max(start + 1000, ...job.runs.map(endOf));
  /** @param {number} ms */
  const share = (ms) => `${(100 * Math.max(ms, 0)) / (end - start)}%`;
  /** @param {JobRun} run */
  function span(run) {
    const begin = Date.parse(run.start);
    const label = `${moment(run.start)} to ${run.end ? moment(run.end) : 'now'}`;
    return html`<span class="track" role="img" aria-label=${label} title=${label}>
      <i class=${toneOf(run.phase)} style=${{ left: share(begin - start), width: share(endOf(run) - begin) }} />
    </span>`;
  }
  /** @type {import('../../parts/table.js').Column<JobRun>[]} */
  const columns = [
    ...(job.indexes ? [{ title: 'Index', cell: (/** @type {JobRun} */ run) => html`<div class="indexes">${run.indexes || NONE}</div>` }] : []),
    { title: 'Cluster', cell: (run) => memberLink(run.cluster), style: 'whole' },
    { title: 'Outcome', cell: outcome, style: 'whole' },
    { title: 'Start', cell: (run) => moment(run.start).slice(5), style: `whole extra muted ${job.indexes ? 'spare' : ''}` },
    { title: 'Timeline', cell: span, style: 'grow' },
    { title: 'Time', cell: (run) => duration((endOf(run) - Date.parse(run.start)) / 1000), style: 'number minor' },
    { title: 'Use', cell: (run) => percent(run.usePercent), style: 'number extra' },
    { title: 'Lost work', cell: lostWork, style: 'number minor' },
    { title: 'Idle', cell: (run) => money(run.idleCost), style: 'number extra' },
    { title: 'Cost', cell: (run) => money(run.cost), style: 'number' },
  ];
  return html`<${Panel} title="Attempts" note="${duration((end - start) / 1000)} from submission">
    ${table(columns, job.runs, { key: (run) => run.name })}
    <${LeftOut} count=${job.runsLeftOut}>The total cost includes them.<//>
  <//>`;
}

/** @param {JobRun} run */
function outcome({ phase, exitCode }) {
  return html`<${State} state=${phase} />${Boolean(exitCode) && html`<span class="muted minor"> exit ${exitCode}</span>`}`;
}
