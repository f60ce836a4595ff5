// The plot of predicted against true values.
//
// Rule: both axes have the same scale, so right answers lie on the diagonal.

import { rounded } from './metrics.js';

const SVG = 'http://www.w3.org/2000/svg';
const SIDE = 300;
const LEFT = 84;
const TOP = 10;
const RIGHT = 30;
const BOTTOM = 44;
const MAX_TICKS = 5;
/** Logs are untrusted. */
const MAX_POINTS = 2000;

/**
 * @param {string} name
 * @param {Record<string, string | number>} attributes
 * @param {(Node | string)[]} children
 */
function shape(name, attributes, ...children) {
  const element = document.createElementNS(SVG, name);
  for (const [key, value] of Object.entries(attributes)) element.setAttribute(key, String(value));
  element.append(...children);
  return element;
}

/**
 * Round numbers in this range.
 * @param {number} low
 * @param {number} high
 */
function ticks(low, high) {
  const least = (high - low) / MAX_TICKS;
  const step = [1, 2, 5, 10].map((factor) => factor * 10 ** Math.floor(Math.log10(least))).find((it) => it >= least) ?? least;
  const first = Math.ceil(low / step);
  return Array.from({ length: MAX_TICKS + 1 }, (_, at) => (first + at) * step).filter((it) => it <= high);
}

/** @param {[truth: number, predicted: number][]} all */
export function scatter(all) {
  const points = all.slice(0, MAX_POINTS);
  const least = Math.min(...points.flat());
  const most = Math.max(...points.flat());
  const margin = (most - least) / 30 || 1;
  const low = least - margin;
  const high = most + margin;
  /** @param {number} value */
  const x = (value) => LEFT + (SIDE * (value - low)) / (high - low);
  /** @param {number} value */
  const y = (value) => TOP + SIDE - (x(value) - LEFT);
  const grid = ticks(low, high).flatMap((tick) => [
    shape('line', { x1: x(tick), x2: x(tick), y1: y(low), y2: y(high) }),
    shape('line', { x1: x(low), x2: x(high), y1: y(tick), y2: y(tick) }),
    shape('text', { x: x(tick), y: y(low) + 16, 'text-anchor': 'middle' }, rounded(tick)),
    shape('text', { x: LEFT - 6, y: y(tick) + 4, 'text-anchor': 'end' }, rounded(tick)),
  ]);
  const label = 'Predicted against true values. Right answers lie on the diagonal.';
  return shape('svg', { class: 'scatter', viewBox: `0 0 ${LEFT + SIDE + RIGHT} ${TOP + SIDE + BOTTOM}`, role: 'img', 'aria-label': label },
    ...grid,
    shape('line', { class: 'ideal', x1: x(low), y1: y(low), x2: x(high), y2: y(high) }),
    ...points.map(([truth, predicted]) => shape('circle', { cx: x(truth), cy: y(predicted), r: 2.5 })),
    shape('text', { x: LEFT + SIDE / 2, y: y(low) + 38, 'text-anchor': 'middle' }, 'true'),
    shape('text', { transform: `translate(12 ${TOP + SIDE / 2}) rotate(-90)`, 'text-anchor': 'middle' }, 'predicted'));
}
