// A job's outputs, kept files, checkpoints and code, one folder at a time.

import { go, linkWith } from '../../lib/address.js';
import { bytes, number } from '../../lib/format.js';
import { html } from '../../lib/html.js';
import { ONCE, usePoll } from '../../lib/poll.js';
import * as routes from '../../lib/routes.js';
import { Empty, Notice, Panel, loaded } from '../../parts/layout.js';
import { table } from '../../parts/table.js';
import { useState } from '../../vendor/hooks.js';
import { Download, Preview } from './preview.js';
import { PAGE_SIZE, liveFolder, sourcesOf } from './sources.js';

/** @import * as api from 'api' */
/** @import { Content } from '../../lib/html.js' */
/** @import { Query } from '../../lib/query.js' */
/** @import { Source } from './sources.js' */

/** @type {(files: string, folder?: string, skip?: number) => string} */
const folderLink = (files, folder, skip) => linkWith({ files, folder, skip: skip || undefined, file: undefined });

/** @param {{ object: api.ObjectRef, job?: api.JobDetail, code?: api.UsedCode | null, query: Query }} props A deleted job has only `object`. */
export function Files({ object, job, code, query }) {
  const version = `${job?.state} ${job?.succeeded}`;
  const outputs = usePoll(routes.outputs(object), 10_000, version).data;
  const checkpoints = usePoll(outputs ? routes.checkpoints(object) : null, 10_000, version).data;
  const sources = sourcesOf(object.namespace, { job, outputs, checkpoints, code });
  if (!outputs || sources.length === 0) return null;
  // The link to a running pod's file leads to the stored one afterwards.
  const wanted = [...outputs.items, ...outputs.earlier].find(({ pod }) => pod === query.files)?.tree.name ?? query.files;
  const source = sources.find(({ name }) => name === wanted) ?? sources[0];
  const choice = html`<select aria-label="Files of" value=${source.name}
    onChange=${(/** @type {import('../../parts/filters.js').FieldEvent} */ event) => go(folderLink(event.currentTarget.value))}>
    ${sources.map(({ name, title }) => html`<option value=${name}>${title}</option>`)}
  </select>`;
  const place = wanted && source.name !== wanted ? {} : query;
  return html`<${Panel} title="Files" note=${place.folder && crumbs(source, place.folder)} controls=${choice}>
    ${source.leftOut && html`<div class="body"><${Notice} text="Not stored: ${source.leftOut}" /></div>`}
    <${Listing} key=${`${source.name}/${place.folder}`} source=${source} query=${place} />
    <footer><span>Whole folders: <code>muster outputs ${object.name} -n ${object.namespace}${source.name === code?.digest && ' --code'}</code></span></footer>
  <//>`;
}

/** @type {(source: Source, folder: string) => Content} */
function crumbs({ name }, folder) {
  const parts = folder.split('/');
  const links = ['Top', ...parts.slice(0, -1)].map((part, at) => html`<a class="underlined" href=${folderLink(name, parts.slice(0, at).join('/'))}>${part}</a> / `);
  return [links, parts.at(-1)];
}

/** @param {{ source: Source, query: Query }} props */
function Listing({ source, query: { folder, file, skip } }) {
  const [problem, setProblem] = useState('');
  const offset = Math.max(Math.floor(Number(skip)) || 0, 0);
  const prefix = folder ? `${folder}/` : '';
  const stored = usePoll(source.isLive ? null : routes.treeFolder(source, { path: folder, offset }), ONCE);
  const live = usePoll(source.isLive ? routes.liveOutputs(source) : null, 5000);
  const polled = source.isLive ? { ...live, data: live.data && liveFolder(live.data, prefix, offset) } : stored;
  /** @param {api.FolderEntry} entry */
  const fileOf = (entry) => !entry.isFolder && entry.target == null && { source, path: prefix + entry.name, bytes: entry.bytes };
  /** @param {api.FolderEntry} entry */
  function link({ name, isFolder, target }) {
    if (target != null) return html`${name} <span class="muted">→ ${target}</span>`;
    if (isFolder) return html`<a href=${folderLink(source.name, prefix + name)}><strong>${name}/</strong></a>`;
    return html`<a href=${linkWith({ files: source.name, folder, skip, file: name === file ? undefined : name })}>${name}</a>`;
  }
  /** @type {import('../../parts/table.js').Column<api.FolderEntry>[]} */
  const columns = [
    { title: 'Name', cell: link, style: 'grow' },
    { title: 'Size', cell: (entry) => entry.target == null && bytes(entry.bytes), style: 'number' },
    { title: 'Save', cell: (entry) => fileOf(entry) && html`<${Download} file=${fileOf(entry)} onProblem=${setProblem} />`, style: 'number' },
  ];
  return loaded(polled, ({ entries, total }) => {
    if (total === 0) return html`<${Empty} title=${source.isLive ? 'No files yet' : 'No files'} />`;
    const chosen = entries.find((entry) => entry.name === file && fileOf(entry));
    const next = offset + PAGE_SIZE;
    return html`
      ${problem && html`<div class="body"><${Notice} tone="failed" text=${problem} /></div>`}
      <div class="files">
        <div class="scrolled">${table(columns, entries, { key: ({ name }) => name, mark: (entry) => (entry === chosen ? 'chosen' : '') })}</div>
        ${chosen && html`<${Preview} key=${file} file=${fileOf(chosen)} />`}
      </div>
      ${total > entries.length && html`<footer>
        <span>${number(offset + 1)}–${number(offset + entries.length)} of ${number(total)}</span>
        ${offset > 0 && html`<a class="button" href=${folderLink(source.name, folder, Math.max(offset - PAGE_SIZE, 0))}>Previous</a>`}
        ${next < total && html`<a class="button" href=${folderLink(source.name, folder, next)}>Next</a>`}
      </footer>`}`;
  });
}
