// One run of a pipeline: its graph, its steps, and its results.

import { NONE, duration, moment, money } from '../../lib/format.js';
import { html } from '../../lib/html.js';
import { usePoll } from '../../lib/poll.js';
import * as routes from '../../lib/routes.js';
import { Actions } from '../../parts/actions.js';
import { Failures, MOST_FAILED, useFailures } from '../../parts/failures.js';
import { Empty, Facts, Heading, Notice, Panel, loaded } from '../../parts/layout.js';
import { joined, memberLink, objectLink } from '../../parts/links.js';
import { State } from '../../parts/state.js';
import { LeftOut, table } from '../../parts/table.js';
import { runTime } from '../pipelines.js';
import { Graph } from './graph.js';

/** @import * as api from 'api' */
/** @import { Content } from '../../lib/html.js' */

/** @param {api.PipelineStep} step */
const note = ({ message, metrics }) => message || Object.entries(metrics).map(([name, value]) => `${name} ${value}`).join(', ');

/** @type {(namespace: string) => import('../../parts/table.js').Column<api.PipelineStep>[]} */
const columns = (namespace) => [
  { title: 'Step', cell: ({ job, path }) => (job ? objectLink({ kind: 'Job', namespace, name: job }, path) : path), style: 'roomy' },
  { title: 'State', cell: (step) => html`<${State} state=${step.state} />${step.retries > 0 && html` <span class="muted whole">try ${step.retries + 1}</span>`}` },
  { title: 'Member', cell: (step) => (step.cluster ? memberLink(step.cluster) : NONE), style: 'minor whole' },
  { title: 'Time', cell: (step) => (step.cluster ? duration(step.durationMs / 1000) : NONE), style: 'number' },
  { title: 'Cost', cell: (step) => (step.cluster ? money(step.cost) : NONE), style: 'number minor' },
  { title: 'Note', cell: (step) => note(step) || NONE, style: 'minor' },
];

/** @param {api.PipelineRunDetail} detail */
function facts({ run, cost, outputs, outputsTree, models }) {
  const { namespace } = run;
  const versions = models.map((version) => objectLink({ kind: 'Model', namespace, name: version.split('@')[0] }, version));
  const values = Object.entries(outputs).map(([name, value]) => html`<div>${name} = ${value}</div>`);
  return {
    Pipeline: run.pipeline,
    User: run.user,
    Created: moment(run.createdAt),
    Time: runTime(run),
    Cost: money(cost),
    Outputs: values.length > 0 && values,
    Files: outputsTree && html`<code>muster outputs pipelinerun/${run.name} -n ${namespace}</code>`,
    Models: versions.length > 0 && joined(versions),
  };
}

/** @param {{ namespace: string, steps: api.PipelineStep[] }} props */
function FailedSteps({ namespace, steps }) {
  const failed = steps.flatMap(({ state, job, path, message }) => (
    state === 'Failed' && job ? [{ job: { kind: 'Job', namespace, name: job }, title: path, reason: message }] : []));
  const groups = useFailures(failed.slice(0, MOST_FAILED));
  return html`<${Failures} groups=${groups} noun="step" note=${failed.length > MOST_FAILED && `of the first ${MOST_FAILED} failed steps`} />`;
}

/** @type {(detail: api.PipelineRunDetail, chosen: string | undefined) => Content} */
function details(detail, chosen) {
  const { run, nodes, steps, moreSteps } = detail;
  const list = steps.length > 0
    ? table(columns(run.namespace), steps, { key: ({ path }) => path })
    : html`<${Empty} title="No step has begun" />`;
  return html`${run.phase === 'Failed' && html`<${Notice} tone="failed" text=${run.message} />`}
    ${detail.warnings.map((text) => html`<${Notice} text=${text} />`)}
    <${Panel} title="Graph"><${Graph} nodes=${nodes} chosen=${chosen} /><//>
    <div class="columns with-side">
      <div class="stack">
        <${FailedSteps} namespace=${run.namespace} steps=${steps} />
        <${Panel} title="Steps" note=${chosen}>${list}<${LeftOut} count=${moreSteps}>Choose a node of the graph.<//><//>
      </div>
      <div class="stack"><${Panel} title="Run"><${Facts} facts=${facts(detail)} /><//></div>
    </div>`;
}

/** @param {{ namespace: string, name: string, query: import('../../lib/query.js').Query }} props */
export function PipelineRun({ namespace, name, query }) {
  const polled = usePoll(routes.pipelineRun({ namespace, name }, { step: query.step }), 2000);
  const state = polled.data && html`<${State} state=${polled.data.run.phase} />`;
  return html`<${Heading} title=${`${namespace}/${name}`} parent=${['Pipelines', '#/pipelines']} beside=${state}>
      ${polled.data && html`<${Actions} object=${{ kind: 'PipelineRun', namespace, name }} state=${polled.data.run.phase} />`}
    <//>
    ${loaded(polled, (detail) => details(detail, query.step))}`;
}
