// A game day: the faults that a run would inject now.

import { duration, moment } from '../../lib/format.js';
import { html } from '../../lib/html.js';
import { usePoll } from '../../lib/poll.js';
import * as routes from '../../lib/routes.js';
import { Actions } from '../../parts/actions.js';
import { Events } from '../../parts/events.js';
import { Empty, Heading, Notice, Panel, loaded } from '../../parts/layout.js';
import { table } from '../../parts/table.js';

/** @type {import('../../parts/table.js').Column<import('api').GameDayStep>[]} */
const STEPS = [
  { title: 'Fault', cell: (step) => `${step.kind} ${step.target}` },
  { title: 'Effect', cell: (step) => step.effect },
  { title: 'After', cell: (step) => duration(step.afterSeconds), style: 'number minor' },
  { title: 'For', cell: (step) => duration(step.forSeconds), style: 'number' },
];

/** @param {{ name: string }} props */
export function GameDay({ name }) {
  const polled = usePoll(routes.gameDayPlan({ name }), 5000);
  const object = { kind: 'GameDay', namespace: '', name };
  return html`
    <${Heading} title=${name} parent=${['Fleet', '#/fleet']}>${polled.data && html`<${Actions} object=${object} state=${polled.data.refused} />`}<//>
    ${loaded(polled, ({ refused, steps, next }) => html`
      ${refused && html`<${Notice} text=${refused} />`}
      <${Panel} title="Fault plan" note=${next.length > 0 && `Next run ${moment(next[0])}`}>
        ${steps ? table(STEPS, steps) : html`<${Empty} title="There is no plan" />`}
      <//>
      <${Events} object=${object} />`)}`;
}
