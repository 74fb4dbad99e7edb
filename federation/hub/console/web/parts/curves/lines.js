// The lines of runs. A run has the same colour in every chart. Colours repeat, so pointing also picks out a line.

import { html } from '../../lib/html.js';

/** @import { JobCurves, Series } from 'api' */

/**
 * @typedef {object} Line
 * @property {string} label
 * @property {number} position Its place among all lines, which decides its look.
 * @property {{ series: Series, isInterrupted: boolean }[]} parts Of all tags, the oldest pod first.
 */

const COLOURS = 10;

/**
 * Joins the series of pods that have replaced each other. A resumed program may log into a new folder, so folders count
 * only if one pod has series of a tag that begin together.
 * @param {{ name: string, curves: JobCurves }[]} jobs The name is empty on a job's own page.
 * @returns {Line[]}
 */
export function linesOf(jobs) {
  const lines = jobs.flatMap(({ name, curves: { pods } }) => {
    const hasFolders = pods.some(({ series }) => new Set(series.map(({ tag, steps }) => `${steps[0]} ${tag}`)).size < series.length);
    const parts = pods.flatMap((pod) => pod.series.toSorted((a, b) => a.steps[0] - b.steps[0]).map((series) => ({ ...pod, series, folder: hasFolders ? series.folder : '' })));
    return [...Map.groupBy(parts, ({ line, folder }) => `${line} ${folder}`).values()].map((group) => {
      const { line, label, folder } = group[group.length - 1];
      const run = name && line ? `${name}:${label}` : name || label;
      return { label: `${run} ${folder}`.trim(), parts: group };
    });
  });
  return lines.map((line, position) => ({ ...line, position }));
}

/** @type {(line: Line, tag: string) => Line['parts']} */
export const partsOf = (line, tag) => line.parts.filter(({ series }) => series.tag === tag);

/** @type {(line: Line, tag: string) => number | null | undefined} */
export const lastOf = (line, tag) => partsOf(line, tag).at(-1)?.series.last;

/** @type {(line: Line, tag: string) => number[]} */
export const stopsOf = (line, tag) => partsOf(line, tag).flatMap((part) => (part.isInterrupted ? part.series.steps.slice(-1) : []));

/** @param {Line} line */
export const lookOf = ({ position }) => `colour-${position % COLOURS}`;

/** @param {Line} line */
export const sample = (line) => html`<svg class="sample" viewBox="0 0 22 8" aria-hidden="true"><path class=${lookOf(line)} d="M0 4H22" /></svg>`;
