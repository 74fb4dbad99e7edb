// Shows and saves one file.
//
// A file must never become a page of this origin, where it could use the session. HTML is shown as text. A picture gets a
// `data:` address, which has no origin even in a tab of its own; a `blob:` address would have the console's.

import { bytes } from '../../lib/format.js';
import { html } from '../../lib/html.js';
import { asFailure } from '../../lib/http.js';
import * as routes from '../../lib/routes.js';
import { plainLog, visible } from '../../lib/text.js';
import { Empty, loaded } from '../../parts/layout.js';
import { useLayoutEffect, useState } from '../../vendor/hooks.js';
import { read } from './sources.js';

/** @import { JobFile } from './sources.js' */
/** @typedef {{ picture?: string, text?: string, obstacle?: string }} Shown */

const TEXT_BYTES = 128 << 10;
const PICTURE_BYTES = 8 << 20;
/** A running pod's file is collected in the tab's memory. */
const LIVE_BYTES = 256 << 20;
const SAVE_MS = 60_000;
const PICTURES = new Map(Object.entries({ png: 'png', jpg: 'jpeg', jpeg: 'jpeg', gif: 'gif', webp: 'webp', svg: 'svg+xml' }));

/** @type {(blob: Blob) => Promise<string>} */
function dataUrl(blob) {
  return new Promise((resolve, reject) => {
    const reader = new FileReader();
    reader.onload = () => resolve(String(reader.result));
    reader.onerror = reject;
    reader.readAsDataURL(blob);
  });
}

/** @type {(file: JobFile, signal: AbortSignal) => Promise<Shown>} */
async function previewOf(file, signal) {
  if (file.bytes === 0) return { obstacle: 'This file is empty' };
  const type = PICTURES.get(file.path.toLowerCase().split('.').pop() ?? '');
  if (type && file.bytes > PICTURE_BYTES) return { obstacle: 'This picture is too large for a preview' };
  const content = await read(file, type ? PICTURE_BYTES : TEXT_BYTES, signal);
  if (type) return { picture: await dataUrl(new Blob([content], { type: `image/${type}` })) };
  const text = await content.text();
  if (text.includes('\0')) return { obstacle: 'A binary file has no preview' };
  return { text: file.path.endsWith('.log') ? plainLog(text) : text.replaceAll('\r\n', '\n') };
}

/** @param {{ file: JobFile }} props */
export function Preview({ file }) {
  const [shown, setShown] = useState(/** @type {import('../../lib/poll.js').Polled<Shown>} */ ({}));
  useLayoutEffect(() => {
    const stopped = new AbortController();
    previewOf(file, stopped.signal).then((data) => setShown({ data }), (error) => stopped.signal.aborted || setShown({ failure: asFailure(error) }));
    return () => stopped.abort();
  }, [file.bytes]);
  return html`<div class="preview" role="group" aria-label="Preview">${loaded(shown, ({ picture, text, obstacle }) => html`
    ${obstacle && html`<${Empty} title=${obstacle} />`}
    ${picture && html`<img src=${picture} alt=${visible(file.path)} onError=${() => setShown({ data: { obstacle: 'This picture cannot be read' } })} />`}
    ${text && html`<pre class="log" tabindex="0">${text}</pre>`}
    ${text && file.bytes > TEXT_BYTES && html`<footer>The first ${bytes(TEXT_BYTES)} of ${bytes(file.bytes)}</footer>`}`)}
  </div>`;
}

/** @param {{ file: JobFile, onProblem: (message: string) => void }} props */
export function Download({ file, onProblem }) {
  const [isBusy, setBusy] = useState(false);
  const name = file.path.split('/').pop() ?? '';
  const label = `Download ${visible(name)}`;
  if (!file.source.isLive) return html`<a href=${routes.treeFile(file.source, { path: file.path })} download=${name} aria-label=${label}>Download</a>`;
  if (file.bytes > LIVE_BYTES) return html`<span class="muted">After its end</span>`;
  async function save() {
    setBusy(true);
    onProblem('');
    try {
      const href = URL.createObjectURL(await read(file, LIVE_BYTES));
      Object.assign(document.createElement('a'), { href, download: name }).click();
      setTimeout(() => URL.revokeObjectURL(href), SAVE_MS);
    } catch (error) {
      onProblem(`The download failed: ${asFailure(error).message}`);
    }
    setBusy(false);
  }
  return html`<button class="link" aria-label=${label} disabled=${isBusy} onClick=${save}>Download</button>`;
}
