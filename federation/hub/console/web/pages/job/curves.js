// The scalars that a job has logged. Each pod of a sweep has a line, and a dashed rule marks each interruption.

import { number } from '../../lib/format.js';
import { html } from '../../lib/html.js';
import { usePoll } from '../../lib/poll.js';
import * as routes from '../../lib/routes.js';
import { extent } from '../../lib/scale.js';
import { lastOf, linesOf, stopsOf } from '../../parts/curves/lines.js';
import { CurvePanel, chosenTags } from '../../parts/curves/panel.js';
import { BY_METRIC, byMetric, metricColumn } from '../../parts/metrics.js';
import { table } from '../../parts/table.js';
import { useLayoutEffect, useMemo, useState } from '../../vendor/hooks.js';

/** @import { Line } from '../../parts/curves/lines.js' */

/** @param {{ job: import('api').JobDetail, query: import('../../lib/query.js').Query }} props */
export function Curves({ job, query }) {
  const [known, setKnown] = useState(/** @type {string[]} */ ([]));
  const tags = chosenTags(query, known);
  const curves = usePoll(routes.curves(job, { kind: job.kind, tags: tags.join('\n') }), 3000).data;
  useLayoutEffect(() => setKnown(curves?.tags ?? []), [curves?.tags.join('\n')]);
  const lines = useMemo(() => (curves ? linesOf([{ name: '', curves }]) : []), [curves]);
  if (!curves || tags.length === 0) return null;
  const order = query.sort ?? (query.best === 'max' ? '-' : '') + BY_METRIC + tags[0];
  /** @param {Line} line */
  const stops = (line) => stopsOf(line, tags[0]).map(number).join('; ');
  /** @param {(line: Line) => import('../../lib/html.js').Content} name */
  function legend(name) {
    /** @type {import('../../parts/table.js').Column<Line>[]} */
    const columns = [
      { title: 'Run', cell: name, style: 'grow whole' },
      ...(lines.some(stops) ? [{ title: 'Interrupted at', cell: stops, style: 'number minor' }] : []),
      { title: 'Step', cell: (line) => number(extent(line.parts.map(({ series }) => series.steps))[1]), style: 'number minor' },
      ...tags.map((tag) => metricColumn(tag, (/** @type {Line} */ line) => lastOf(line, tag))),
    ];
    return html`<div class="scrolled">${table(columns, byMetric(lines, order, lastOf), { order, key: (line) => line.position })}</div>`;
  }
  return html`<${CurvePanel} answers=${[curves]} lines=${lines} tags=${tags} query=${query} legend=${legend} />`;
}
