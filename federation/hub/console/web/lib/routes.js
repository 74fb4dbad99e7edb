// The routes that the console calls. `tsc` checks each path, query and answer against the API's types.

import { path, withQuery } from './query.js';

/** @import { ObjectRef, Routes } from 'api' */

/**
 * The names in the braces of a path.
 * @template {string} P
 * @typedef {P extends `${string}{${infer Name}}${infer Rest}` ? Name | Placeholders<Rest> : never} Placeholders
 */

/**
 * Makes an address from the values of a route's path and query.
 * @template {keyof Routes} N
 * @typedef {(values: Record<Placeholders<Routes[N]['path']>, string>, query?: Routes[N]['query']) => UrlOf<N>} Route
 */

/**
 * @template {keyof Routes} N
 * @typedef {import('./http.js').Url<Routes[N]['answer']>} UrlOf
 */

/** @type {<N extends keyof Routes>(name: N, template: Routes[N]['path']) => Route<N>} */
function route(_name, template) {
  return (/** @type {Record<string, string>} */ values, query) => {
    const filled = template.replace(/\{(\w+)\}/g, (_, key) => encodeURIComponent(values[key]));
    return withQuery(filled, query);
  };
}

/** @type {<N extends keyof Routes>(name: N, template: Routes[N]['path']) => (query?: Routes[N]['query']) => UrlOf<N>} */
const view = (_name, template) => (query) => withQuery(template, query);

/** @type {<N extends 'JOB' | 'EXPLAIN_JOB' | 'JOB_USE' | 'OUTPUTS' | 'CHECKPOINTS' | 'PROVENANCE' | 'JOB_FAILURES'>(name: N, template: Routes[N]['path']) => (job: ObjectRef) => UrlOf<N>} */
const ofJob = (name, template) => (object) => route(name, template)(/** @type {any} */ (object), { kind: object.kind });

/**
 * Tells states of one answer apart. The browser does not send the added part.
 * @type {<T>(url: import('./http.js').Url<T>, version: unknown) => import('./http.js').Url<T>}
 */
export const versioned = (url, version) => `${url}#${version}`;

export const session = view('SESSION', '/muster/v1/session');
export const overview = view('OVERVIEW', '/muster/v1/overview');
export const search = view('SEARCH', '/muster/v1/search');
export const actions = view('ACTIONS', '/muster/v1/actions');
export const events = view('EVENTS', '/muster/v1/events');

export const fleet = view('FLEET', '/muster/v1/fleet');
export const member = route('MEMBER', '/muster/v1/clusters/{name}');
export const pool = route('EXPLAIN_POOL', '/muster/v1/burstpools/{name}/why');
export const gameDayPlan = route('PLAN_GAME_DAY', '/muster/v1/gamedays/{name}/plan');
export const gameDayRuns = route('GAME_DAY_RUNS', '/muster/v1/gamedays/{name}/runs');

export const jobs = view('JOBS', '/muster/v1/jobs');
export const jobRows = view('JOB_ROWS', '/muster/v1/jobs/rows');
export const gpuUse = view('GPU_USE', '/muster/v1/use');
export const job = ofJob('JOB', '/muster/v1/namespaces/{namespace}/jobs/{name}');
export const why = ofJob('EXPLAIN_JOB', '/muster/v1/namespaces/{namespace}/jobs/{name}/why');
export const jobUse = ofJob('JOB_USE', '/muster/v1/namespaces/{namespace}/jobs/{name}/use');
export const outputs = ofJob('OUTPUTS', '/muster/v1/namespaces/{namespace}/jobs/{name}/outputs');
export const curves = route('CURVES', '/muster/v1/namespaces/{namespace}/jobs/{name}/curves');
export const checkpoints = ofJob('CHECKPOINTS', '/muster/v1/namespaces/{namespace}/jobs/{name}/checkpoints');
export const provenance = ofJob('PROVENANCE', '/muster/v1/namespaces/{namespace}/jobs/{name}/provenance');
export const failures = ofJob('JOB_FAILURES', '/muster/v1/namespaces/{namespace}/jobs/{name}/failures');
export const runHistory = view('RUN_HISTORY', '/muster/v1/run-history');
export const comparison = view('COMPARISON', '/muster/v1/curves');

export const treeFolder = route('TREE_FOLDER', '/muster/v1/namespaces/{namespace}/trees/{name}/folder');
export const treeFile = route('TREE_FILE', '/muster/v1/namespaces/{namespace}/trees/{name}/file');
export const liveOutputs = route('LIVE_OUTPUTS', '/muster/v1/namespaces/{namespace}/pods/{name}/outputs');
export const liveFile = route('LIVE_FILE', '/muster/v1/namespaces/{namespace}/pods/{name}/outputs/file');

export const pipelineRuns = view('PIPELINE_RUNS', '/muster/v1/pipelineruns');
export const pipelineRun = route('PIPELINE_RUN', '/muster/v1/namespaces/{namespace}/pipelineruns/{name}');

export const models = view('MODELS', '/muster/v1/models');
export const model = route('MODEL', '/muster/v1/namespaces/{namespace}/models/{name}');
export const storeUse = route('STORE_USE', '/muster/v1/namespaces/{namespace}/trees');

export const templates = route('TEMPLATES', '/muster/v1/namespaces/{namespace}/templates');
export const manifestReviews = route('REVIEW_MANIFEST', '/muster/v1/namespaces/{namespace}/manifestreviews');
export const placementReviews = route('REVIEW_PLACEMENT', '/apis/muster.sh/v1alpha1/namespaces/{namespace}/placementreviews');

export const services = view('SERVICES', '/muster/v1/services');
export const quotas = view('QUOTAS', '/muster/v1/quotas');
export const queue = view('QUEUE', '/muster/v1/queue');
export const tokens = view('TOKENS', '/muster/v1/tokens');
export const cost = view('COST', '/muster/v1/cost');
export const budgets = view('BUDGETS', '/muster/v1/budgets');
export const audit = view('AUDIT', '/muster/v1/audit');
export const replicas = view('REPLICAS', '/muster/v1/replicas');
export const upgrade = view('UPGRADE', '/muster/v1/upgrade');

/**
 * A pod's log, as in Kubernetes.
 * @type {(namespace: string, pod: string, query: object) => string}
 */
export const log = (namespace, pod, query) => withQuery(path`/api/v1/namespaces/${namespace}/pods/${pod}/log`, query);
