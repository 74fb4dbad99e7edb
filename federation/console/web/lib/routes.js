// The routes that the console calls, with the types of their queries and answers.

import { path, withQuery } from './query.js';

/** @import * as api from 'api' */
/** @import { Url } from './http.js' */

/** @type {Url<api.Session>} */
export const SESSION = '/muster/v1/session';
/** @type {Url<api.Fleet>} */
export const FLEET = '/muster/v1/fleet';
/** @type {Url<api.ReplicaList>} */
export const REPLICAS = '/muster/v1/replicas';
/** @type {Url<api.Upgrade>} */
export const UPGRADE = '/muster/v1/upgrade';

/** @type {(query: api.NamespaceQuery) => Url<api.Overview>} */
export const overview = (query) => withQuery('/muster/v1/overview', query);
/** @type {(query: api.UseQuery) => Url<api.UseList>} */
export const gpuUse = (query) => withQuery('/muster/v1/use', query);
/** @type {(query: api.SearchQuery) => Url<api.SearchResult>} */
export const search = (query) => withQuery('/muster/v1/search', query);
/** @type {(query: api.JobTableQuery) => Url<api.JobTable>} */
export const jobs = (query) => withQuery('/muster/v1/jobs', query);
/** @type {(query: api.JobRowsQuery) => Url<api.JobRows>} */
export const jobRows = (query) => withQuery('/muster/v1/jobs/rows', query);
/** @type {(query: api.EventsQuery) => Url<api.EventList>} */
export const events = (query) => withQuery('/muster/v1/events', query);
/** @type {(query: api.NamespaceQuery) => Url<api.QuotaTrees>} */
export const quotas = (query) => withQuery('/muster/v1/quotas', query);
/** @type {(query: api.QueueQuery) => Url<api.Queue>} */
export const queue = (query) => withQuery('/muster/v1/queue', query);
/** @type {(query: api.CostQuery) => Url<api.CostReport>} */
export const cost = (query) => withQuery('/muster/v1/cost', query);
/** @type {(query: api.NamespaceQuery) => Url<api.BudgetList>} */
export const budgets = (query) => withQuery('/muster/v1/budgets', query);
/** @type {(query: api.AuditQuery) => Url<api.AuditPage>} */
export const audit = (query) => withQuery('/muster/v1/audit', query);
/** @type {(object: api.ObjectRef) => Url<api.ActionList>} */
export const actions = ({ kind, namespace, name }) => withQuery('/muster/v1/actions', { kind, namespace, name });

/** @type {(name: string) => Url<api.MemberDetail>} */
export const member = (name) => path`/muster/v1/clusters/${name}`;
/** @type {(name: string) => Url<api.PoolExplanation>} */
export const pool = (name) => path`/muster/v1/burstpools/${name}/why`;
/** @type {(name: string) => Url<api.GameDayPlan>} */
export const gameDayPlan = (name) => path`/muster/v1/gamedays/${name}/plan`;

/** @type {(object: api.ObjectRef, suffix: string) => string} */
const ofJob = ({ kind, namespace, name }, suffix) =>
  withQuery(path`/muster/v1/namespaces/${namespace}/jobs/${name}` + suffix, { kind });

/** @type {(object: api.ObjectRef) => Url<api.JobDetail>} */
export const job = (object) => ofJob(object, '');
/** @type {(object: api.ObjectRef) => Url<api.Explanation>} */
export const why = (object) => ofJob(object, '/why');
/** @type {(object: api.ObjectRef) => Url<api.JobUseDetail>} */
export const jobUse = (object) => ofJob(object, '/use');
/** @type {(object: api.ObjectRef) => Url<api.OutputList>} */
export const outputs = (object) => ofJob(object, '/outputs');
/** @type {(namespace: string, pod: string, query: object) => string} */
export const log = (namespace, pod, query) => withQuery(path`/api/v1/namespaces/${namespace}/pods/${pod}/log`, query);

/** @type {(namespace: string) => Url<api.TemplateList>} */
export const templates = (namespace) => path`/muster/v1/namespaces/${namespace}/templates`;
/** @type {(namespace: string) => Url<api.ManifestReview>} */
export const manifestReviews = (namespace) => path`/muster/v1/namespaces/${namespace}/manifestreviews`;
/** @type {(namespace: string) => Url<api.PlacementReview>} */
export const placementReviews = (namespace) => path`/apis/muster.sh/v1alpha1/namespaces/${namespace}/placementreviews`;
