// A job's last checkpoint, its interruptions, and the pod of a gang that failed first.

import { duration, moment } from '../../lib/format.js';
import { html } from '../../lib/html.js';
import * as routes from '../../lib/routes.js';
import { plainLog } from '../../lib/text.js';
import { memberLink } from '../../parts/links.js';
import { useTail } from './logs.js';

/** @import * as api from 'api' */

const LAST_LINES = 20;

/** @type {import('../../parts/table.js').Column<api.Interruption>[]} */
export const INTERRUPTIONS = [
  { title: 'Interrupted', cell: (row) => moment(row.time), style: 'whole' },
  { title: 'Cluster', cell: (row) => memberLink(row.cluster), style: 'grow' },
  { title: 'Work lost', cell: (row) => duration(row.lostMs / 1000), style: 'number' },
];

/** @param {api.CheckpointStatus} status */
export const checkpointAge = (status) => html`<p><strong>Last checkpoint:</strong> ${status.summary}</p>`;

/** @param {{ job: string, failed: api.FailedPod }} props */
export function FirstFailure({ job, failed }) {
  const [namespace] = job.split('/');
  const { text } = useTail(routes.log(namespace, failed.pod, { container: failed.container, tailLines: LAST_LINES }), false);
  return html`
    <p><strong>Failed first:</strong> pod ${failed.pod} on Node ${failed.node} of ${memberLink(failed.cluster)}: ${failed.evidence}</p>
    ${text && html`<pre class="log" tabindex="0">${plainLog(text)}</pre>`}`;
}
