// The rows of the job table. Their values change in place, and their order holds while the user is at the table.

import { usePoll } from '../../lib/poll.js';
import * as routes from '../../lib/routes.js';
import { sortedMetric } from '../../parts/metrics.js';
import { useMemo, useRef } from '../../vendor/hooks.js';

/** @import { JobRow, JobTable } from 'api' */
/** @import { Query } from '../../lib/query.js' */

export const PAGE_SIZE = 50;
export const MOST_OFFSET = 10_000;
export const DELETED = 'Deleted';

const ORDER_MS = 2000;
const RANKS_MS = 5000;
const VALUES_MS = 700;

/**
 * Picks the table's query from an address.
 * @param {Query} query
 */
export function tableQuery({ search, namespace, kind, state, queue, cluster, user, labels, sort, offset }) {
  const skipped = Math.min(Math.max(Math.floor(Number(offset)) || 0, 0), MOST_OFFSET);
  return { search, namespace, kind, state, queue, cluster, user, labels, sort: sortedMetric(sort) ? undefined : sort, offset: skipped || undefined };
}

/**
 * Returns the order if it is by a shown metric. The history sorts then, which knows only some of the filters.
 * @param {Query} query
 */
export function metricOrder({ sort, metrics, search, kind, state, queue, cluster }) {
  const name = sortedMetric(sort);
  const isShown = name && metrics?.split('\n').includes(name);
  return isShown && !(search || kind || state || queue || cluster) ? sort : undefined;
}

/** @type {(address: Query) => import('../../lib/poll.js').Polled<JobTable & { pending?: number }>} */
function usePage(address) {
  const query = tableQuery(address);
  const sort = metricOrder(address);
  const { namespace, user, labels, offset } = query;
  const listed = usePoll(routes.jobs({ ...query, limit: PAGE_SIZE }), ORDER_MS);
  const ranked = usePoll(sort ? routes.runHistory({ namespace, user, labels, offset, sort, firstPerJob: true, limit: PAGE_SIZE }) : null, RANKS_MS);
  const url = ranked.data ? routes.jobRows({ ids: ranked.data.rows.map(({ id }) => id).join() }) : null;
  const found = usePoll(url, ORDER_MS);
  const last = useRef(listed);
  last.current = useMemo(() => {
    if (!sort) return listed;
    if (!listed.data || !ranked.data || !found.data) return { failure: listed.failure ?? ranked.failure ?? found.failure };
    if (found.url !== url) return last.current;
    const { total, pending } = ranked.data;
    return { ...found, url: ranked.url, data: { states: listed.data.states, rows: found.data.rows, total, pending } };
  }, [sort, listed, ranked, found]);
  return last.current;
}

/**
 * @param {Query} query
 * @param {boolean} isHeld Keeps the rows and their order. A new query replaces them all the same.
 */
export function useRows(query, isHeld) {
  const polled = usePage(query);
  const latest = polled.data?.rows ?? [];
  const shown = useRef({ polled, rows: latest });
  const follows = !isHeld || shown.current.rows.length === 0;
  const isOtherTable = polled.url !== shown.current.polled.url || !polled.data;
  if (isOtherTable || (follows && polled !== shown.current.polled)) shown.current = { polled, rows: latest };

  const ids = shown.current.rows.map((row) => row.id);
  const url = ids.length > 0 ? routes.jobRows({ ids: ids.join(',') }) : null;
  const values = usePoll(url, VALUES_MS);
  const areNewer = values.url === url && (values.receivedAt ?? 0) >= (shown.current.polled.receivedAt ?? 0);
  if (values.data && areNewer) shown.current.rows = updated(shown.current.rows, values.data.rows);

  return {
    polled,
    rows: shown.current.rows,
    // A failure makes its row taller, so it waits like a new row.
    failed: shown.current.polled.data?.rows.filter((row) => row.state === 'Failed') ?? [],
    newCount: latest.filter((row) => !ids.includes(row.id)).length,
    isBehind: latest.length !== ids.length || latest.some((row, index) => row.id !== ids[index]),
    catchUp: () => void (shown.current = { polled, rows: latest }),
  };
}

/**
 * A deleted job keeps its row, so that those below it stay in place.
 * @type {(rows: JobRow[], current: JobRow[]) => JobRow[]}
 */
function updated(rows, current) {
  const byId = new Map(current.map((row) => [row.id, row]));
  return rows.map((row) => byId.get(row.id) ?? { ...row, state: DELETED, reason: '' });
}
