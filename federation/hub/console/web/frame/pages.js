// The pages, and the addresses that lead to them.

import { html } from '../lib/html.js';
import { Audit } from '../pages/audit.js';
import { Costs } from '../pages/costs.js';
import { Fleet } from '../pages/fleet.js';
import { GameDay } from '../pages/fleet/game_day.js';
import { Member } from '../pages/fleet/member.js';
import { Pool } from '../pages/fleet/pool.js';
import { GameDays } from '../pages/game_days.js';
import { Hub } from '../pages/hub.js';
import { Jobs } from '../pages/jobs.js';
import { Models } from '../pages/models.js';
import { Model } from '../pages/models/model.js';
import { Overview } from '../pages/overview.js';
import { Pipelines } from '../pages/pipelines.js';
import { PipelineRun } from '../pages/pipelines/run.js';
import { Queues } from '../pages/queues.js';
import { Service, Services } from '../pages/services.js';
import { StoreUsage } from '../pages/store.js';
import { Submit } from '../pages/submit.js';
import { Empty, Heading } from '../parts/layout.js';
import { onDemand } from './on_demand.js';

const Job = onDemand(async () => (await import('../pages/job.js')).Job);
const Compare = onDemand(async () => (await import('../pages/compare.js')).Compare);

/** The entries of the navigation. `key` follows `g` on the keyboard, and `icon` is a path on a grid of 16 by 16. */
export const PAGES = [
  { name: 'overview', key: 'o', view: Overview, icon: 'M2 2h5v7H2zM9.5 2H14v4H9.5zM2 11.5h5V14H2zM9.5 8.5H14V14H9.5z' },
  { name: 'fleet', key: 'f', view: Fleet, icon: 'M2 2.5h12V7H2zM2 9h12v4.5H2zM4.5 4.75h1M4.5 11.25h1' },
  { name: 'jobs', key: 'j', view: Jobs, icon: 'M2 2.5h12v11H2zM5 6l2 2-2 2M9 10h2' },
  { name: 'pipelines', key: 'p', view: Pipelines, icon: 'M1.5 6h4v4h-4zM10.5 1.5h4v4h-4zM10.5 10.5h4v4h-4zM5.5 8H8M10.5 3.5H8v9h2.5' },
  { name: 'services', key: 's', view: Services, icon: 'M1.5 8h12.5M6 8l3-4.5h5M6 8l3 4.5h5' },
  { name: 'queues', key: 'q', view: Queues, icon: 'M2 3.5h12M2 8h8.5M2 12.5h5' },
  { name: 'models', key: 'm', view: Models, icon: 'M8 1.5l5.5 3v7l-5.5 3-5.5-3v-7zM2.5 4.5l5.5 3 5.5-3M8 7.5v7' },
  { name: 'store', key: 't', view: StoreUsage, icon: 'M1.5 2.5h13v3h-13zM2.5 5.5v8h11v-8M6.5 8.5h3' },
  { name: 'costs', key: 'c', view: Costs, icon: 'M2 14h12M4 11.5V8M8 11.5v-9M12 11.5v-6' },
  { name: 'gameDays', key: 'd', view: GameDays, icon: 'M9 1.5L3 9h4.5L7 14.5 13 7H8.5z' },
  { name: 'audit', key: 'a', view: Audit, icon: 'M3.5 2h9v12h-9zM6 5.5h4M6 8h4M6 10.5h2' },
  { name: 'hub', key: 'h', view: Hub, icon: 'M6 2h4v4H6zM1.5 10h4v4h-4zM10.5 10h4v4h-4zM7 6l-3 4M9 6l3 4M5.5 12h5' },
];

const FLEET_VIEWS = new Map([['members', Member], ['pools', Pool], ['gamedays', GameDay]]);

/** @param {import('../lib/address.js').Address} address */
export function pageAt({ parts, query, path }) {
  const [page = 'overview', group, name] = parts;
  if (page === 'submit') return html`<${Submit} query=${query} />`;
  if (page === 'compare') return html`<${Compare} query=${query} />`;
  if (page === 'models' && name) return html`<${Model} key=${path} namespace=${group} name=${name} query=${query} />`;
  if (page === 'pipelines' && name) return html`<${PipelineRun} key=${path} namespace=${group} name=${name} query=${query} />`;
  // `kfp.Client` prints these links, with an id that is `NAMESPACE.NAME`.
  if (page === 'runs' && name) return pageAt({ parts: ['pipelines', ...name.split('.')], query, path });
  if (page === 'experiments' && name) return html`<${Pipelines} query=${{ namespace: name.split('.')[0], ...query }} />`;
  if (page === 'jobs' && name) {
    const object = { kind: query.kind ?? '', namespace: group, name };
    return html`<${Job} key=${path + object.kind} object=${object} query=${query} />`;
  }
  if (page === 'services' && name) return html`<${Service} key=${path} namespace=${group} name=${name} />`;
  const detail = page === 'fleet' && name ? FLEET_VIEWS.get(group) : undefined;
  const view = group ? detail : PAGES.find((entry) => entry.name === page)?.view;
  if (view) return html`<${view} key=${path} name=${name} query=${query} />`;
  return html`<${Heading} title="No such page" />
    <${Empty} title="This link leads nowhere">Go to the <a href="#/">overview</a>, or press <kbd>/</kbd> to search.<//>`;
}
