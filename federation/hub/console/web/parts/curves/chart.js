// The chart of one tag. Its paths are built once, and the pointer only changes a layer above them.

import { metric, number } from '../../lib/format.js';
import { html } from '../../lib/html.js';
import { extent, linearAxis, logAxis, trend } from '../../lib/scale.js';
import { useMemo, useState } from '../../vendor/hooks.js';
import { lookOf, partsOf, sample, stopsOf } from './lines.js';

/** @import { Content } from '../../lib/html.js' */
/** @import { Axis } from '../../lib/scale.js' */
/** @import { Line } from './lines.js' */
/** @typedef {{ steps: number[], logged: (number | null)[], raw: (number | null)[], smooth: (number | null)[] }} Stroke */
/** @typedef {{ line: Line, strokes: Stroke[] }} Curve */
/** @typedef {{ curves: Curve[], x: Axis, y: Axis }} Plot */
/** @typedef {{ tag: string, lines: Line[], smoothing: number, isLog: boolean }} Subject */
/** @typedef {{ x: number, y: number, box: DOMRect }} Point From 0 to 1, from the lower left corner of the plot's box. */

const SIZE = 4000;
const MOST_VALUES = 10;
/** Behind more smoothed lines than these, the logged values would be a blur. */
const MOST_SHADOWS = 10;
const KEY_STEPS = new Map([['ArrowLeft', -0.02], ['ArrowRight', 0.02]]);
const STEPS = new Intl.NumberFormat('en-US', { notation: 'compact', maximumSignificantDigits: 12 });

/** @param {number} share */
const percent = (share) => `${100 * share}%`;

/** @type {(subject: Subject) => Plot | undefined} */
function plotOf({ tag, lines, smoothing, isLog }) {
  /** @param {(number | null)[]} values */
  const drawable = (values) => (isLog ? values.map((value) => (value != null && value > 0 ? value : null)) : values);
  /** @type {(part: Line['parts'][0]) => Stroke} */
  const strokeOf = ({ series }) => ({ steps: series.steps, logged: series.values, raw: drawable(series.values), smooth: drawable(trend(series, smoothing)) });
  const curves = lines.map((line) => ({ line, strokes: partsOf(line, tag).map(strokeOf) }));
  const strokes = curves.flatMap((curve) => curve.strokes);
  const range = extent(strokes.flatMap(({ raw, smooth }) => [raw, smooth]));
  if (range[0] > range[1]) return undefined;
  return { curves, x: linearAxis(extent(strokes.map(({ steps }) => steps)), 1), y: isLog ? logAxis(range) : linearAxis(range) };
}

/** @type {(plot: Plot, curve: Curve, kind: 'raw' | 'smooth') => Content} */
function path({ x, y }, { line, strokes }, kind) {
  let joined = '';
  let lone = '';
  for (const { steps, [kind]: values } of strokes) {
    values.forEach((value, at) => {
      if (value == null) return;
      const point = `${Math.round(SIZE * x.place(steps[at]))} ${Math.round(SIZE * (1 - y.place(value)))}`;
      if (values[at - 1] != null) joined += `L${point}`;
      else if (values[at + 1] != null) joined += `M${point}`;
      else lone += `M${point}h0.1`;
    });
  }
  return html`${joined && html`<path class="${kind} ${lookOf(line)}" d=${joined} />`}
    ${lone && html`<path class="${kind} lone ${lookOf(line)}" d=${lone} />`}`;
}

/** @param {Content} content */
const layer = (content) => html`<svg viewBox="0 0 ${SIZE} ${SIZE}" preserveAspectRatio="none" aria-hidden="true">${content}</svg>`;

/** @type {(plot: Plot, subject: Subject) => Content} */
function drawing(plot, { tag, lines, smoothing }) {
  const { x, y, curves } = plot;
  const stops = new Set(lines.flatMap((line) => stopsOf(line, tag)));
  return html`
    ${y.ticks.map((tick) => html`<div class="tick y" style=${{ bottom: percent(y.place(tick)) }}><span>${metric(tick, 12)}</span></div>`)}
    ${x.ticks.map((tick) => html`<div class="tick x" style=${{ left: percent(x.place(tick)) }}><span>${STEPS.format(tick)}</span></div>`)}
    ${[...stops].map((step) => html`<i class="stop" style=${{ left: percent(x.place(step)) }} />`)}
    <div class="all ${curves.length > MOST_SHADOWS ? 'crowded' : ''}">${layer([
      smoothing > 0 && curves.length <= MOST_SHADOWS && curves.map((curve) => path(plot, curve, 'raw')),
      curves.map((curve) => path(plot, curve, 'smooth')),
    ])}</div>`;
}

/**
 * Returns each curve's point at the step nearest to the pointer. The curve under the pointer comes first.
 * @param {Plot} plot
 * @param {Point} pointer
 */
function pointsAt({ curves, x, y }, pointer) {
  const points = curves.flatMap(({ line, strokes }) => {
    let nearest;
    // Of equal steps the later one counts, because its pod has repeated lost work.
    for (const { steps, logged, smooth } of strokes) {
      for (let at = 0; at < steps.length; at++) {
        const gap = Math.abs(x.place(steps[at]) - pointer.x);
        if (!nearest || gap <= nearest.gap) nearest = { gap, step: steps[at], value: logged[at], smooth: smooth[at] };
      }
    }
    if (!nearest) return [];
    const rise = nearest.smooth == null ? 1 : y.place(nearest.smooth) - pointer.y;
    return [{ ...nearest, line, strokes, distance: Math.hypot(nearest.gap, rise) }];
  });
  return points.sort((a, b) => a.distance - b.distance);
}

/** @type {(plot: Plot, pointer: Point, isSmoothed: boolean) => Content} */
function readout(plot, pointer, isSmoothed) {
  const points = pointsAt(plot, pointer);
  const [nearest] = points;
  const shown = points.slice(0, MOST_VALUES).sort((a, b) => (b.smooth ?? 0) - (a.smooth ?? 0));
  const place = plot.x.place(nearest.step);
  const hasMoreRoomLeft = pointer.box.left + place * pointer.box.width > innerWidth / 2;
  return html`
    ${points.length > 1 && layer(path(plot, nearest, 'smooth'))}
    <i class="cursor" style=${{ left: percent(place) }} />
    ${shown.map(({ line, step, smooth }) => smooth != null && html`<i class="dot ${lookOf(line)}"
      style=${{ left: percent(plot.x.place(step)), bottom: percent(plot.y.place(smooth)) }} />`)}
    <div class="readout" role="status" style=${hasMoreRoomLeft ? { right: percent(1 - place) } : { left: percent(place) }}>
      <div class="muted"><span>Step ${number(nearest.step)}</span><span>Value</span><span>${isSmoothed && 'Smoothed'}</span></div>
      ${shown.map(({ line, step, value, smooth }) => html`<div class=${line === nearest.line ? 'nearest' : ''}>
        <span>${sample(line)}${line.label}${step !== nearest.step && html`<span class="muted"> at ${number(step)}</span>`}</span>
        <span>${metric(value)}</span><span>${isSmoothed && metric(smooth ?? undefined)}</span>
      </div>`)}
      ${points.length > shown.length && html`<div class="muted"><span>${points.length - shown.length} more are further away</span></div>`}
    </div>`;
}

/** @param {Subject & { marked?: number }} props `marked` is the position of the line that stands out. */
export function Chart(props) {
  const { tag, lines, smoothing, isLog, marked } = props;
  const [pointer, setPointer] = useState(/** @type {Point | null} */ (null));
  const plot = useMemo(() => plotOf(props), [tag, lines, smoothing, isLog]);
  const drawn = useMemo(() => plot && drawing(plot, props), [plot]);
  if (!plot) return html`<figure><figcaption><strong>${tag}</strong></figcaption><p class="empty muted">No ${isLog ? 'positive' : 'finite'} values</p></figure>`;
  /** @param {PointerEvent & { currentTarget: Element }} event */
  function point({ currentTarget, clientX, clientY }) {
    const box = currentTarget.getBoundingClientRect();
    setPointer({ x: (clientX - box.left) / box.width, y: (box.bottom - clientY) / box.height, box });
  }
  /** @param {KeyboardEvent & { currentTarget: Element }} event */
  function press(event) {
    const move = KEY_STEPS.get(event.key);
    if (move) setPointer({ x: Math.min(Math.max((pointer?.x ?? 1) + move, 0), 1), y: 0, box: event.currentTarget.getBoundingClientRect() });
  }
  const leave = () => setPointer(null);
  const hasHidden = isLog && plot.curves.some(({ strokes }) => extent(strokes.map(({ logged }) => logged))[0] <= 0);
  const front = plot.curves[marked ?? -1];
  const labelWidth = Math.max(...plot.y.ticks.map((tick) => metric(tick, 12).length), 3);
  return html`<figure>
    <figcaption><strong>${tag}</strong> <span class="muted small">by step${hasHidden && ', without values of 0 or less'}</span></figcaption>
    <div class="plot ${front ? 'dimmed' : ''}" style=${{ marginLeft: `${labelWidth + 1}ch` }} tabindex="0" role="group" aria-label="${tag} by step"
      onPointerMove=${point} onPointerLeave=${leave} onKeyDown=${press} onBlur=${leave}>
      ${drawn}
      ${front && layer(path(plot, front, 'smooth'))}
      ${pointer && readout(plot, pointer, smoothing > 0)}
    </div>
  </figure>`;
}
