// The last lines of failed jobs and steps. The hub says which failures are equal.

import { useEach } from '../lib/each.js';
import { counted } from '../lib/format.js';
import { html } from '../lib/html.js';
import * as routes from '../lib/routes.js';
import { Panel } from './layout.js';
import { joined, objectLink } from './links.js';
import { Sign } from './state.js';

/** @import { FailureGroup, ObjectRef } from 'api' */
/** @import { Content } from '../lib/html.js' */

/**
 * @typedef {object} Failed
 * @property {ObjectRef} job
 * @property {string} title
 * @property {string} reason Shown if no log tells more.
 * @property {string | null} [version] A change of it reads the logs again.
 */
/** @typedef {Failed & FailureGroup & { more: number, isFirst: boolean }} Case One way in which a job has failed. */

export const MOST_FAILED = 50;
/** Exit codes above this one stand for signals. */
const SIGNAL_BASE = 128;

/**
 * Returns groups of equal failures, the largest first. Each job is in at least one.
 * @param {Failed[]} failed
 * @returns {Case[][]}
 */
export function useFailures(failed) {
  const urls = failed.map(({ job, version }) => routes.versioned(routes.failures(job), version));
  // The hub can hear of a job's end before that of its pods.
  const answers = useEach(urls, ({ groups }) => groups.length > 0 && groups.every(({ problem }) => !problem));
  const cases = failed.flatMap((one, at) => {
    const { data, failure } = answers[at];
    const unknown = { signature: '', summary: '', lines: [], pods: [], exitCode: null, problem: failure?.message ?? null };
    const groups = data?.groups.length ? data.groups : [unknown];
    return groups.map((group, rank) => (
      { ...one, ...group, summary: group.summary || one.reason, more: data?.more ?? 0, isFirst: rank === 0 }));
  });
  const equal = Map.groupBy(cases, ({ signature, summary, exitCode, problem }) => signature || `${summary} ${exitCode} ${problem}`);
  return [...equal.values()].sort((a, b) => b.length - a.length);
}

/** @param {FailureGroup} group */
export function lastLines({ lines, problem }) {
  if (problem) return html`<p class="muted">The log cannot be read: ${problem}</p>`;
  return lines.length > 0 && html`<pre class="last-lines">${lines.join('\n')}</pre>`;
}

/** @param {Case} one */
function subject({ job, title, pods, more }) {
  const named = [...pods, ...(more > 0 ? [`${counted(more, 'more failed pod')} not read`] : [])].join('; ');
  if (!title) return named;
  const isPlain = pods.length === 0 || (pods.length === 1 && pods[0].startsWith(job.name));
  return html`${objectLink(job, title)}${!isPlain && html`<span class="muted"> (${named})</span>`}`;
}

/** @type {(group: Case[], noun: string) => Content} */
export function failureItem(group, noun) {
  const [first] = group;
  const count = first.title ? group.length : first.pods.length;
  // The log of a killed program does not say why it has ended.
  const wasKilled = first.title && first.signature && (first.exitCode ?? Infinity) > SIGNAL_BASE;
  const reasons = wasKilled ? [...new Set(group.map(({ reason }) => reason))] : [];
  return html`<li key=${`${first.signature || first.summary} ${first.exitCode} ${first.problem}`} class="failure">
    <div>
      <strong><${Sign} tone="failed" /> ${first.summary}</strong>
      <span class="muted whole">${counted(count, noun)}${first.exitCode != null && `, exit code ${first.exitCode}`}</span>
    </div>
    <p>${joined(group.map(subject))}</p>
    ${reasons.map((reason) => html`<p class="muted">${reason}</p>`)}
    ${lastLines(first)}
  </li>`;
}

/** @param {{ groups: Case[][], noun: string, note?: Content }} props */
export function Failures({ groups, noun, note }) {
  return groups.length > 0 && html`<${Panel} title="Failures" note=${note}>
    <ul class="attention">${groups.map((group) => failureItem(group, noun))}</ul>
  <//>`;
}
