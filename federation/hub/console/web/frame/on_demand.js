// Pages whose modules are fetched at the first visit, so that the console's first load stays small.

import { html } from '../lib/html.js';
import { Failure } from '../lib/http.js';
import { Store, useStore } from '../lib/store.js';
import { loaded } from '../parts/layout.js';
import { useLayoutEffect } from '../vendor/hooks.js';

/** @param {() => Promise<Function>} load Imports the page. */
export function onDemand(load) {
  const page = new Store(/** @type {import('../lib/poll.js').Polled<Function>} */ ({}));
  // A browser remembers a failed import until the tab is reloaded.
  const failure = new Failure(0, 'This page could not be fetched. Reload the tab.');
  return (/** @type {object} */ props) => {
    useLayoutEffect(() => void load().then((data) => page.set({ data }), () => page.set({ failure })), []);
    return loaded(useStore(page), (view) => html`<${view} ...${props} />`);
  };
}
