// A model: the lineage of one version, all versions, and the moves of its aliases.

import { linkWith } from '../../lib/address.js';
import { NONE, bytes, moment } from '../../lib/format.js';
import { html } from '../../lib/html.js';
import { usePoll } from '../../lib/poll.js';
import * as routes from '../../lib/routes.js';
import { Actions } from '../../parts/actions.js';
import { Empty, Facts, Heading, Panel, loaded } from '../../parts/layout.js';
import { joined, memberLink, objectLink } from '../../parts/links.js';
import { digest, originFacts } from '../../parts/origin.js';
import { table } from '../../parts/table.js';

/** @import * as api from 'api' */
/** @import { Content } from '../../lib/html.js' */
/** @import { Column } from '../../parts/table.js' */

/** @param {api.ModelVersion} version */
const metrics = (version) => Object.entries(version.metrics).map(([name, value]) => `${name} ${value}`).join(', ');

/** @type {Column<api.ModelVersion>[]} */
const VERSIONS = [
  { title: 'Version', cell: ({ version }) => html`<a href=${linkWith({ version })}>Version ${version}</a>`, style: 'whole' },
  { title: 'Aliases', cell: (version) => joined(version.aliases) },
  { title: 'Metrics', cell: (version) => metrics(version) || NONE },
  { title: 'Size', cell: (version) => bytes(version.bytes), style: 'number minor' },
  { title: 'Registered', cell: (version) => moment(version.registered), style: 'number minor' },
];

/** @type {Column<api.AliasMove>[]} */
const MOVES = [
  { title: 'Alias', cell: (move) => move.alias },
  { title: 'Action', cell: (move) => move.action },
  { title: 'Version', cell: (move) => `${move.from ?? 'none'} → ${move.to ?? 'none'}`, style: 'whole' },
  { title: 'User', cell: (move) => move.user, style: 'minor' },
  { title: 'Time', cell: (move) => moment(move.time), style: 'number minor' },
];

/** @type {(lineage: api.ModelLineage, namespace: string) => Record<string, Content>} */
function training({ kind, job, run, cluster, user, images, workdir, datasets, provenance }, namespace) {
  const inputs = datasets.map((dataset) => html`<div>${dataset.name} ${dataset.version} ${digest(dataset.digest)}</div>`);
  return {
    Job: objectLink({ kind, namespace, name: job }, job),
    Attempt: run,
    Member: memberLink(cluster),
    'Submitted by': user,
    ...(provenance
      ? originFacts(provenance, { kind, namespace })
      : { Images: images.join(', '), Code: workdir && digest(workdir), Datasets: inputs.length > 0 && inputs }),
  };
}

/** @type {(version: api.ModelVersion | undefined, namespace: string) => Content} */
function lineage(version, namespace) {
  if (!version) return html`<${Panel} title="Lineage"><${Empty} title="This version does not exist, or was deleted" /><//>`;
  const facts = {
    ...(version.lineage && training(version.lineage, namespace)),
    'Pipeline run': version.pipelineRun && objectLink({ kind: 'PipelineRun', namespace, name: version.pipelineRun }, version.pipelineRun),
    Source: version.url ?? (!version.lineage && !version.pipelineRun && 'An uploaded folder'),
    Digest: digest(version.digest),
    'Registered by': version.registeredBy,
    'Used by': version.usedBy.join(', '),
  };
  return html`<${Panel} title="Lineage" note=${`Version ${version.version}`}><${Facts} facts=${facts} /><//>`;
}

/** @type {(model: api.ModelDetail, wanted: string | undefined) => Content} */
function details({ namespace, aliases, versions, history }, wanted) {
  const chosen = wanted ? versions.find(({ version }) => String(version) === wanted) : versions.at(-1);
  const summary = aliases.map(({ name, version }) => `Version ${version} has the alias ${name}.`).join(' ');
  /** @param {api.ModelVersion} version */
  const mark = (version) => (version === chosen ? 'chosen' : '');
  return html`<p class="headline">${summary || 'No version has an alias.'}</p>
    <div class="columns">
      <div class="stack">
        <${Panel} title="Versions">${table(VERSIONS, [...versions].reverse(), { mark, key: ({ version }) => version })}<//>
        ${history.length > 0 && html`<${Panel} title="History">${table(MOVES, [...history].reverse())}<//>`}
      </div>
      <div class="stack">${lineage(chosen, namespace)}</div>
    </div>`;
}

/** @param {{ namespace: string, name: string, query: import('../../lib/query.js').Query }} props */
export function Model({ namespace, name, query }) {
  const polled = usePoll(routes.model({ namespace, name }), 3000);
  const version = polled.data?.versions.findLast((one) => !query.version || String(one.version) === query.version)?.version ?? 0;
  return html`<${Heading} title=${`${namespace}/${name}`} parent=${['Models', '#/models']}>
      ${version > 0 && html`<${Actions} object=${{ kind: 'Model', namespace, name, version }} />`}
    <//>
    ${loaded(polled, (model) => details(model, query.version))}`;
}
