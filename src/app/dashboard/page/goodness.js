// The chart of Forward-Forward itself: each layer's goodness for positive and for negative samples, against the threshold.

import { layer, styled } from './colours.js';
import { plot } from './curves.js';
import { percent } from './format.js';
import { setText } from './header.js';

/** @typedef {{ positive: number | null, negative: number | null, dead_share: number }} LayerGoodness */
/** @typedef {{ epoch: number, threshold: number | null, layers: LayerGoodness[] }} Summary */

/** @type {['positive' | 'negative', number[]][]} */
const SIDES = [['positive', []], ['negative', [7, 4]]];

/** @param {string} id */
const element = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

/** @type {{ epochs?: Summary[], count?: number, theme?: boolean }} */
let drawn = {};

/**
 * Draws the chart, if there is anything new in it.
 * @param {{ goodness: Summary[] }} state
 * @param {{ theme: boolean }} options
 */
export function goodness({ goodness: epochs }, { theme }) {
  if (drawn.epochs === epochs && drawn.count === epochs.length && drawn.theme === theme) return;
  drawn = { epochs, count: epochs.length, theme };
  const last = epochs.findLast(({ layers }) => layers[0].positive !== null);
  element('goodness-section').hidden = !last;
  if (!last) return;

  const names = [];
  const styles = [];
  /** @type {(number | null)[][]} */
  const data = [epochs.map(({ epoch }) => epoch)];
  for (const at of last.layers.keys()) {
    for (const [side, dash] of SIDES) {
      names.push(`layer ${at} ${side}`);
      styles.push({ stroke: layer(at, last.layers.length), dash });
      data.push(epochs.map(({ layers }) => layers[at]?.[side] ?? null));
    }
  }
  if (last.threshold !== null) {
    names.push('threshold');
    styles.push({ stroke: styled('muted'), dash: [2, 3] });
    data.push(epochs.map(() => last.threshold));
  }

  const dead = last.layers.map((it) => percent(it.dead_share)).join(', ');
  setText(element('goodness-words'), `Mean of a unit on test samples. Each layer learns to raise it for true data (positive), and to lower it for wrong labels or hybrids (negative). Dead units after epoch ${last.epoch}, by layer: ${dead}`);
  /** @type {(chart: unknown, least: number, most: number) => number[]} */
  const range = (_chart, least, most) => [0.9 * least, 1.1 * most || 1];
  /** @param {number} value */
  const show = (value) => String(Number(value.toPrecision(3)));
  plot('goodness', { names, styles, theme, data, x: 'epoch', log: false, range, show });
}
