// Where a job's results or a model's version came from.

import { shortDigest } from '../lib/differences.js';
import { html } from '../lib/html.js';
import { shellLine } from '../lib/text.js';
import { objectLink } from './links.js';

/** @import { Provenance, UsedData } from 'api' */
/** @import { Content } from '../lib/html.js' */

/** @param {string} whole */
export const digest = (whole) => whole && html`<code class="whole" title=${whole}>${shortDigest(whole)}</code>`;

/** @param {{ isGone: boolean }} part */
const gone = ({ isGone }) => isGone && html`<span class="tag">no longer stored</span>`;

/** @type {<T>(items: T[], show: (item: T) => Content) => Content} */
const each = (items, show) => items.length > 0 && items.map((item) => html`<div>${show(item)}</div>`);

/** @param {string} text */
const block = (text) => html`<pre class="command" tabindex="0">${text}</pre>`;

/** @type {(origin: Provenance, job: { kind: string, namespace: string }) => Record<string, Content>} */
export function originFacts(origin, { kind, namespace }) {
  const { command, setup, code, git, rerunOf } = origin;
  const values = Object.entries(origin.values).map((pair) => pair.join('='));
  /** @type {(used: UsedData, name?: Content) => Content} */
  const version = (used, name = used.name) => html`${name} ${used.job ? `from ${used.job} (${used.version})` : used.version} ${digest(used.digest)} ${gone(used)}`;
  return {
    Command: command.length > 0 ? block(shellLine(command)) : origin.images.length > 0 && "The image's own",
    Setup: setup && block(setup),
    Sweep: each(values.length > 0 ? values : origin.sweep, (text) => html`<code>${text}</code>`),
    Variables: each(origin.variables, (variable) => (variable.value == null
      ? html`${variable.name === '*' ? 'All keys' : html`<code>${variable.name}</code>`} <span class="muted">from ${variable.source}</span> ${gone(variable)}`
      : html`<code>${variable.name}=${variable.value}</code>`)),
    Images: each(origin.images, ({ name, digests }) => html`${name} ${each(digests, (whole) => html`<code>${whole}</code>`)}`),
    Commit: git && html`<code>${git.commit}</code> ${git.isDirty ? 'with uncommitted changes' : 'unchanged'}`,
    Code: code && html`${digest(code.digest)} ${gone(code)}`,
    Datasets: each(origin.datasets, version),
    Models: each(origin.models, (used) => version(used, objectLink({ kind: 'Model', namespace, name: used.name }, used.name))),
    Inputs: each(origin.inputs, version),
    'Rerun of': rerunOf && objectLink({ kind, namespace, name: rerunOf }, rerunOf),
    Notes: each(origin.warnings, (text) => text),
  };
}
