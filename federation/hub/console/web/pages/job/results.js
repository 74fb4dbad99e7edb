// What a job has cost.

import { money } from '../../lib/format.js';
import { html } from '../../lib/html.js';
import { words } from '../../lib/text.js';
import { Empty, Panel } from '../../parts/layout.js';
import { table } from '../../parts/table.js';

/** @import * as api from 'api' */
/** @import { Column } from '../../parts/table.js' */

/** @type {Column<api.PriceLine>[]} */
const LINES = [
  { title: 'Line', cell: (line) => html`${words(line.kind)}<div class="small muted">${line.basis}</div>`, style: 'grow' },
  { title: 'Amount', cell: (line) => money(line.amount), style: 'number top' },
];

/** @param {{ job: api.JobDetail }} props */
export function CostLines({ job }) {
  return html`<${Panel} title="Cost" controls=${html`<strong>${money(job.cost)}</strong>`}>
    ${Number(job.cost) > 0 ? table(LINES, job.lines) : html`<${Empty} title="No cost so far" />`}
  <//>`;
}
