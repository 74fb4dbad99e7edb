// The final metrics of the listed jobs. They are read only on request, because running pods are asked for theirs.

import { metric } from '../../lib/format.js';
import { html } from '../../lib/html.js';
import { usePoll } from '../../lib/poll.js';
import * as routes from '../../lib/routes.js';
import { Notice } from '../../parts/layout.js';
import { BY_METRIC, MetricChoice, finalValue, namesIn, sortedMetric } from '../../parts/metrics.js';
import { useState } from '../../vendor/hooks.js';
import { metricOrder } from './rows.js';

/** @import { JobRow } from 'api' */

const MOST_METRICS = 4;

/**
 * @param {import('../../lib/query.js').Query} query
 * @param {JobRow[]} rows
 */
export function useMetrics(query, rows) {
  const [isChoosing, setChoosing] = useState(false);
  const chosen = namesIn(query.metrics, MOST_METRICS);
  const ids = rows.map(({ id }) => id).sort().join();
  const sort = metricOrder(query) ?? (chosen[0] && BY_METRIC + chosen[0]);
  const isWanted = ids && (isChoosing || chosen.length > 0);
  const { data, failure } = usePoll(isWanted ? routes.runHistory({ ids, sort, firstPerJob: true }) : null, 3000);
  const runs = new Map(data?.rows.map((run) => [run.id, run]));
  const columns = chosen.map((name) => ({
    title: name,
    sort: BY_METRIC + name,
    style: 'number metric minor',
    cell(/** @type {JobRow} */ { id }) {
      const run = runs.get(id);
      const value = finalValue(run, name);
      const index = value !== undefined && run?.index != null && html`<span class="muted small" title="The value of index ${run.index}">#${run.index} </span>`;
      return html`${index}${metric(value)}`;
    },
  }));
  const warnings = failure ? [failure.message] : [...(data?.warnings ?? [])];
  const isUnsorted = chosen.includes(sortedMetric(query.sort) ?? '') && !metricOrder(query);
  return {
    columns,
    button: html`<button class="minor" onClick=${() => setChoosing(true)}>Metrics…</button>`,
    notice: isUnsorted && html`<${Notice} text="The newest jobs come first. To sort by a metric, filter only by team, user and labels, or compare the jobs." />`,
    rest: html`${warnings.map((text) => html`<${Notice} text=${text} />`)}
      ${isChoosing && html`<${MetricChoice} field="metrics" names=${ids && !failure ? data?.metrics : []} chosen=${chosen} most=${MOST_METRICS} onClose=${() => setChoosing(false)} />`}`,
  };
}
