// The activity of a running job's GPUs.

import { bytes, duration, money, percent } from '../../lib/format.js';
import { html } from '../../lib/html.js';
import { usePoll } from '../../lib/poll.js';
import * as routes from '../../lib/routes.js';
import { sparkline } from '../../parts/bars.js';
import { Empty, Notice, Panel, loaded } from '../../parts/layout.js';
import { Simulated } from '../../parts/state.js';
import { LeftOut, table } from '../../parts/table.js';

/** @import { DeviceUse, JobDetail, JobUseDetail } from 'api' */

const MOST_DEVICES = 16;

/** @type {import('../../parts/table.js').Column<DeviceUse>[]} */
const COLUMNS = [
  { title: 'Node', cell: (device) => device.node, style: 'whole minor' },
  { title: 'GPU', cell: (device) => device.gpu || device.pod, style: 'whole' },
  { title: 'Recent activity', cell: (device) => sparkline(device.recent), style: 'grow' },
  { title: 'Now', cell: (device) => percent(device.percent), style: 'number' },
  { title: 'Memory', cell: (device) => bytes(device.memoryBytes), style: 'number minor' },
];

/** @param {JobUseDetail} use */
function summary({ gpus, idleCost, intervalMs }) {
  if (gpus.percent == null) return '';
  return `${gpus.percent}% active, ${money(idleCost)} spent idle, sampled every ${duration(intervalMs / 1000)}`;
}

/** @param {{ job: JobDetail }} props */
export function GpuUse({ job }) {
  const polled = usePoll(routes.jobUse(job), 4000);
  return html`<${Panel} title="GPU use" note=${polled.data && summary(polled.data)}
    controls=${html`<${Simulated} when=${polled.data?.simulated} />`}>
    ${loaded(polled, ({ devices, problems, leftOut }) => html`
      ${problems.length > 0 && html`<div class="body">${problems.map((text) => html`<${Notice} text=${text} />`)}</div>`}
      ${devices.length > 0 && table(COLUMNS, devices.slice(0, MOST_DEVICES))}
      ${devices.length + problems.length === 0 && html`<${Empty} title="No samples yet" />`}
      <${LeftOut} count=${devices.length + leftOut - MOST_DEVICES}>The least active GPUs come first.<//>`)}
  <//>`;
}
