// The places that hold a job's files: stored trees, and the outputs of running pods.

import { moment } from '../../lib/format.js';
import { Failure, open } from '../../lib/http.js';
import * as routes from '../../lib/routes.js';

/** @import * as api from 'api' */
/** @typedef {{ namespace: string, name: string, title: string, isLive?: boolean, leftOut?: string | null }} Source A tree or a pod. */
/** @typedef {{ source: Source, path: string, bytes: number }} JobFile */

export const PAGE_SIZE = 200;

const PARTS = { log: 'Log', named: 'Kept files', files: 'Changed files' };

/**
 * @param {string} namespace
 * @param {{ job?: api.JobDetail, outputs?: api.OutputList, checkpoints?: api.CheckpointList, code?: api.UsedCode | null }} known
 * @returns {Source[]}
 */
export function sourcesOf(namespace, { job, outputs, checkpoints, code }) {
  const pods = job?.pods ?? [];
  const labels = new Map(pods.map(({ name, label }) => [name, label]));
  /** @type {(items: api.PodOutput[] | undefined, noun: string) => Source[]} */
  const stored = (items = [], noun) => items.map(({ tree, part, pod, slot, leftOut }) => (
    { namespace, name: tree.name, title: `${part ? PARTS[part] : noun} of ${labels.get(pod) ?? slot}`, leftOut }));
  /** @param {api.PodOutput} output */
  const isOwn = ({ jobUid }) => !job || jobUid === job.uid;
  const running = job?.hasLiveOutputs ? pods.filter(({ phase }) => phase === 'Running') : [];
  return [
    ...running.map(({ name, label }) => ({ namespace, name, title: `Outputs of ${label}, running`, isLive: true })),
    ...stored(outputs?.items, 'Outputs'),
    ...stored(outputs?.extras.filter(isOwn).toSorted((a, b) => Number(a.part === 'log') - Number(b.part === 'log')), ''),
    ...(checkpoints?.items ?? []).map(({ tree, slot, written }) => (
      { namespace, name: tree.name, title: `Checkpoint${job?.indexes ? ` of ${slot}` : ''}, ${moment(written)}` })),
    ...stored(outputs?.inherited?.items, 'Inherited outputs'),
    ...stored(outputs?.earlier.filter(isOwn), 'Earlier outputs'),
    ...(code && !code.isGone ? [{ namespace, name: code.digest, title: 'Code' }] : []),
  ];
}

/**
 * Lists one folder of a running pod, as the hub does for a tree.
 * @type {(outputs: api.LiveOutputs, prefix: string, offset: number) => api.Folder}
 */
export function liveFolder({ files }, prefix, offset) {
  const below = files.filter(({ name }) => name.startsWith(prefix));
  const entries = [...Map.groupBy(below, ({ name }) => name.slice(prefix.length).split('/')[0])].map(([name, own]) => (
    { name, isFolder: own[0].name !== prefix + name, bytes: own.reduce((sum, { bytes }) => sum + bytes, 0), target: null }));
  entries.sort((a, b) => (a.name < b.name ? -1 : 1));
  return { entries: entries.slice(offset, offset + PAGE_SIZE), total: entries.length };
}

/**
 * Reads the start of a file. The result never has a type that a browser would show as a page.
 * @type {(file: JobFile, limit: number, signal?: AbortSignal) => Promise<Blob>}
 */
export async function read({ source, path, bytes }, limit, signal) {
  const wanted = Math.min(bytes, limit);
  const parts = [];
  for (let offset = 0; offset < wanted;) {
    const url = source.isLive ? routes.liveFile(source, { path, offset }) : routes.treeFile(source, { path, limit });
    const part = await (await open(url, { signal })).blob();
    offset += part.size;
    if (source.isLive ? part.size === 0 : offset < wanted) throw new Failure(409, 'The file has changed meanwhile. Try again.');
    parts.push(part);
  }
  return new Blob(parts).slice(0, limit, 'application/octet-stream');
}
