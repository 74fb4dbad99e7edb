// Everything around a page: navigation, shortcuts, and messages about the hub.

import { address, go } from '../lib/address.js';
import { duration } from '../lib/format.js';
import { html } from '../lib/html.js';
import { asFailure, send, session } from '../lib/http.js';
import { useKeys } from '../lib/keys.js';
import { failing } from '../lib/poll.js';
import * as routes from '../lib/routes.js';
import { useStore } from '../lib/store.js';
import { sentence, words } from '../lib/text.js';
import { confirmation } from '../parts/actions.js';
import { Dialog } from '../parts/dialog.js';
import { Empty, Facts } from '../parts/layout.js';
import { Sign } from '../parts/state.js';
import { focusRow } from '../parts/table.js';
import { useErrorBoundary, useLayoutEffect, useState } from '../vendor/hooks.js';
import { PAGES, pageAt } from './pages.js';
import { Search } from './search.js';

/** @import { Session } from 'api' */

const CONFIRMATION_MS = 5000;

/** @param {{ user: Session }} props */
export function Frame({ user }) {
  const current = useStore(address);
  const [dialog, setDialog] = useState('');
  const close = () => setDialog('');
  const pages = PAGES.filter((page) => user.pages.includes(page.name));
  const maySubmit = user.namespaces.some((namespace) => namespace.maySubmit);
  useLayoutEffect(() => scrollTo(0, 0), [current.path]);
  useKeys({
    '/': () => setDialog('search'),
    'Control+k': () => setDialog('search'),
    '?': () => setDialog('keys'),
    j: () => focusRow(1),
    k: () => focusRow(-1),
    f: () => /** @type {HTMLElement | null} */ (document.querySelector('main input[type=search]'))?.focus(),
    ...(maySubmit && { n: () => go('#/submit') }),
    ...Object.fromEntries(pages.map((page) => [`g ${page.key}`, () => go(`#/${page.name}`)])),
  });
  const [first = 'overview'] = current.parts;
  const section = ['submit', 'compare'].includes(first) ? 'jobs' : first;
  const links = pages.map(({ name, icon }) => html`
    <a href="#/${name}" aria-current=${name === section ? 'page' : undefined}>
      <svg viewBox="0 0 16 16" aria-hidden="true"><path d=${icon} /></svg>${words(name)}
    </a>`);
  return html`<div class="frame">
    <aside>
      <a class="brand" href="#/"><img src="/console/icon.svg" alt="" />Muster</a>
      <button class="find" onClick=${() => setDialog('search')}>Search<kbd aria-hidden="true">/</kbd></button>
      <nav aria-label="Pages">${links}</nav>
      <div class="account">
        <button class="quiet minor" onClick=${() => setDialog('keys')}>Shortcuts<kbd aria-hidden="true">?</kbd></button>
        <button class="quiet" onClick=${logOut}>Log out</button>
        <span class="minor" title="Muster ${user.version}">${user.user}</span>
      </div>
    </aside>
    <main><${Guard} key=${current.path}>${pageAt(current)}<//></main>
    <div class="messages"><${Outage} /><${Confirmation} /></div>
    ${dialog === 'search' && html`<${Search} pages=${pages} onClose=${close} />`}
    ${dialog === 'keys' && html`<${Shortcuts} pages=${pages} onClose=${close} />`}
  </div>`;
}

async function logOut() {
  try {
    await send({ method: 'DELETE', path: routes.session(), contentType: '', body: null });
    session.set(null);
  } catch (error) {
    if (session.value) confirmation.set(`You are still logged in. ${sentence(asFailure(error).message)}`);
  }
}

/**
 * Keeps the navigation alive if a page fails, such as on an answer of a newer hub.
 * @param {{ children: import('../lib/html.js').Content }} props
 */
function Guard({ children }) {
  const [error] = useErrorBoundary((cause) => console.error(cause));
  return error ? html`<${Empty} title="This page cannot be shown">Reload it. The cause: ${String(error)}<//>` : children;
}

/** The banner of a hub that does not answer. It floats, so that no row moves. */
function Outage() {
  const polls = useStore(failing);
  const [, setTick] = useState(0);
  const isDown = polls.length > 0;
  useLayoutEffect(() => {
    if (!isDown) return;
    const timer = setInterval(() => setTick(Date.now()), 1000);
    return () => clearInterval(timer);
  }, [isDown]);
  if (!isDown) return null;
  const oldest = Math.min(...polls.map((polled) => polled.receivedAt ?? Infinity));
  const dataAge = oldest < Infinity && `The data is ${duration((Date.now() - oldest) / 1000)} old. `;
  return html`<p class="notice warning outage" title=${polls[0].failure?.message}>
    <${Sign} tone="warning" /><span><strong role="alert">The hub does not answer.</strong> ${dataAge}Trying again…</span>
  </p>`;
}

function Confirmation() {
  const text = useStore(confirmation);
  useLayoutEffect(() => {
    const timer = setTimeout(() => confirmation.set(''), CONFIRMATION_MS);
    return () => clearTimeout(timer);
  }, [text]);
  return html`<div role="status">${text && html`<p class="notice">${text}</p>`}</div>`;
}

/** @param {{ pages: typeof PAGES, onClose: () => void }} props */
function Shortcuts({ pages, onClose }) {
  const shortcuts = [
    ['Search everything', '/'],
    ['Filter this page', 'f'],
    ['Next, previous row or job', 'j k'],
    ['Back from a job to its list', 'u'],
    ['New job', 'n'],
    ...pages.map((page) => [words(page.name), `g ${page.key}`]),
  ];
  const facts = shortcuts.map(([what, keys]) => [what, keys.split(' ').map((key) => html`<kbd>${key}</kbd> `)]);
  return html`<${Dialog} label="Shortcuts" onClose=${onClose}>
    <header><h2>Shortcuts</h2></header>
    <${Facts} facts=${Object.fromEntries(facts)} />
    <footer><button onClick=${onClose}>Close</button></footer>
  <//>`;
}
