// The buttons of an object. The hub decides which ones the user gets, and words their previews.

import { go, linkTo } from '../lib/address.js';
import { counted } from '../lib/format.js';
import { html } from '../lib/html.js';
import { Failure, asFailure, get, send } from '../lib/http.js';
import { refresh, usePoll } from '../lib/poll.js';
import * as routes from '../lib/routes.js';
import { Store } from '../lib/store.js';
import { words } from '../lib/text.js';
import { useLayoutEffect, useState } from '../vendor/hooks.js';
import { Dialog } from './dialog.js';
import { Message, Notice, loaded } from './layout.js';
import { joined, objectLink } from './links.js';
import { Plan, planJobs } from './plan.js';

/** @import { ApiRequest, JobPlan, ObjectRef, OfferedAction } from 'api' */
/** @import { Polled } from '../lib/poll.js' */
/** @typedef {ObjectRef & { version?: number, alias?: string }} Subject */
/** @typedef {{ offers: OfferedAction[], plans: JobPlan[] }} Preview */

/** The confirmation of the user's last action. */
export const confirmation = new Store('');

/** The hub tries each action as a dry run, so the offers are read seldom. */
const OFFERS_MS = 20_000;

/** @param {Subject} object */
const offersOf = ({ kind, namespace, name, version, alias }) => routes.actions({ kind, namespace, name, version, alias });

/** @param {{ object: Subject, state?: string }} props A change of `state` reads the offers again at once. */
export function Actions({ object, state }) {
  const url = offersOf(object);
  const polled = usePoll(url, OFFERS_MS, state);
  const [chosen, setChosen] = useState('');
  const offers = polled.url === url ? (polled.data?.actions ?? []) : [];
  const buttons = [...Map.groupBy(offers, (offer) => offer.name)].map(([name, alike]) => {
    const title = alike.length === 1 ? alike[0].title : words(name);
    return html`<button key=${name} onClick=${() => setChosen(name)}>${title}…</button>`;
  });
  return html`${buttons}${chosen && html`<${Confirm} object=${object} name=${chosen} onClose=${() => setChosen('')} />`}`;
}

/** @type {(object: Subject, name: string) => Promise<Preview>} */
async function readPreview(object, name) {
  const { actions } = await get(offersOf(object));
  const offers = actions.filter((offer) => offer.name === name);
  const bodies = name === 'retry' && object.kind === 'Job' ? offers.map((offer) => offer.request.body) : [];
  return { offers, plans: bodies.length > 0 ? await planJobs(object.namespace, bodies) : [] };
}

/**
 * Sends all evictions of a Node's drain, because a disruption budget that keeps one pod must not keep the others.
 * @param {ApiRequest[]} [evictions]
 */
async function evict(evictions = []) {
  const refusals = [];
  for (const eviction of evictions) {
    const failure = await send(eviction).then(() => undefined, asFailure);
    if (failure && failure.status !== 404) refusals.push(failure.message);
  }
  if (refusals.length === 0) return;
  throw new Failure(409, `The Node is cordoned, but the eviction of ${counted(refusals.length, 'pod')} failed: ${refusals[0]}`);
}

/**
 * The preview is read once, so that the user confirms exactly what is shown.
 * @param {{ object: ObjectRef, name: string, onClose: () => void }} props
 */
function Confirm({ object, name, onClose }) {
  const [preview, setPreview] = useState(/** @type {Polled<Preview>} */ ({}));
  const [index, setIndex] = useState(0);
  const [problem, setProblem] = useState('');
  const [isSending, setSending] = useState(false);
  const [alias, setAlias] = useState(/** @type {string | undefined} */ (undefined));
  const [readings, setReadings] = useState(0);
  const read = () => setReadings(readings + 1);
  useLayoutEffect(() => {
    let isCurrent = true;
    setPreview({});
    setProblem('');
    const reading = readPreview({ ...object, alias }, name).then((data) => ({ data }), (error) => ({ failure: asFailure(error) }));
    reading.then((answer) => isCurrent && setPreview(answer));
    return () => void (isCurrent = false);
  }, [alias, readings]);
  const offer = preview.data?.offers[index];
  /** @param {OfferedAction} action */
  async function carryOut(action) {
    setSending(true);
    try {
      const answer = await send(action.request);
      await evict(action.evictions);
      confirmation.set(`Done: ${action.title} · ${object.name}`);
      onClose();
      refresh();
      if (name === 'retry') go(linkTo({ ...object, kind: answer.kind, name: answer.metadata.name }) ?? '#/jobs');
    } catch (error) {
      const failure = asFailure(error);
      setProblem(failure.passing ? `${failure.message} The action may have taken effect.` : failure.message);
    }
    setSending(false);
  }
  const verb = preview.data?.offers.length === 1 ? preview.data.offers[0].title : words(name);
  const title = `${verb}: ${object.name}`;
  // The first preview fills in an alias, which would mix with what the user begins to type.
  const awaitsAlias = alias === undefined && !preview.data && !preview.failure;
  return html`<${Dialog} label=${title} onClose=${onClose}>
    <header><h2>${title}</h2></header>
    ${name === 'promote' && aliasField(alias ?? offer?.choice ?? '', awaitsAlias, setAlias)}
    ${loaded(preview, ({ offers, plans }) => html`
      <div class="body">
        ${offers.length > 1 && choices(offers, index, setIndex)}
        ${offer ? effects(offer) : html`<${Notice} text="This action no longer applies." />`}
        ${problem && html`<${Notice} tone="failed" text=${problem} />`}
      </div>
      ${plans[index] && html`<${Plan} plan=${plans[index]} />`}`)}
    <footer class="pinned">
      <span class="muted">The audit log records this in your name.</span>
      <button onClick=${onClose} autofocus>Close</button>
      ${problem && html`<button onClick=${read}>Preview again</button>`}
      ${offer && !problem && html`<button class=${offer.destructive ? 'danger' : 'primary'} disabled=${isSending || alias === ''}
        onClick=${() => carryOut(offer)}>${offer.title}</button>`}
    </footer>
  <//>`;
}

/** @type {(alias: string, isDisabled: boolean, change: (alias: string) => void) => import('../lib/html.js').Content} */
function aliasField(alias, isDisabled, change) {
  return html`<div class="body"><label class="field">Alias<input value=${alias} maxlength="63" spellcheck=${false} disabled=${isDisabled}
    onInput=${(/** @type {import('./filters.js').FieldEvent} */ event) => change(event.currentTarget.value)} /></label></div>`;
}

/**
 * @param {OfferedAction[]} offers
 * @param {number} chosen
 * @param {(index: number) => void} choose
 */
function choices(offers, chosen, choose) {
  const options = offers.map((offer, index) => html`<label>
    <input type="radio" name="choice" checked=${index === chosen} onChange=${() => choose(index)} />${offer.title}
  </label>`);
  return html`<div class="choices" role="radiogroup" aria-label="Choices">${options}</div>`;
}

/** @param {OfferedAction} offer */
function effects({ effects: sentences, affected, affectedCount }) {
  const others = affectedCount - affected.length;
  const names = [...affected.map((job) => objectLink(job)), ...(others > 0 ? [`${others} more`] : [])];
  return html`
    ${sentences.map((text) => html`<p><${Message} text=${text} /></p>`)}
    ${affectedCount > 0 && html`<p><strong>Affects ${counted(affectedCount, 'job')}:</strong> ${joined(names)}</p>`}`;
}
