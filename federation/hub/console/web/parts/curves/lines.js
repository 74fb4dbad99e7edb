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
/** Lightning's `version_3`, or the digits of a date and a time. */
const NAME_OF_A_START = /^version_\d+$|(\d[-_:T]*){8}/;

/** @type {(series: Series) => string} */
const lastingFolder = ({ folder }) => folder.split('/').filter((name) => !NAME_OF_A_START.test(name)).join('/');

/**
 * Returns the name that tells a curve from the pod's others with its tag. `Series::curve` in the API explains the rule.
 * @type {(series: Series, ofPod: Series[]) => string}
 */
export function curveOf(series, ofPod) {
  const lasting = lastingFolder(series);
  const together = ofPod.filter((other) => other.tag === series.tag && other.steps[0] === series.steps[0]);
  const hasParallel = together.some((other) => other !== series && lastingFolder(other) === lasting);
  return hasParallel ? series.folder : lasting;
}

/** @param {Series[]} ofPod */
function hasSeveralCurves(ofPod) {
  const byTag = [...Map.groupBy(ofPod, ({ tag }) => tag).values()];
  return byTag.some((ofTag) => new Set(ofTag.map((series) => curveOf(series, ofTag))).size > 1);
}

/**
 * Joins the series of pods that have replaced each other. Folders count only if one pod has several curves with one tag.
 * @param {{ name: string, curves: JobCurves }[]} jobs The name is empty on a job's own page.
 * @returns {Line[]}
 */
export function linesOf(jobs) {
  const lines = jobs.flatMap(({ name, curves: { pods } }) => {
    const hasFolders = pods.some(({ series }) => hasSeveralCurves(series));
    const parts = pods.flatMap((pod) => pod.series.toSorted((a, b) => a.steps[0] - b.steps[0]).map((series) => ({ ...pod, series, folder: hasFolders ? curveOf(series, pod.series) : '' })));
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
