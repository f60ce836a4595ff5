// The accuracy and loss charts. A chart is rebuilt only when its series or the theme change.

import { FONT, layer, styled } from './colours.js';
import { setText } from './header.js';
import { percent, place } from './format.js';
import { metricsOf } from './metrics.js';

const HEIGHT = 195;
const DASHES = [[], [7, 4], [2, 3]];
const QUICK = 'quick model';
const SCORES = [
  ['softmax_accuracy', 'all heads'],
  ['goodness_accuracy', 'goodness'],
  ['last_layer_accuracy', 'last layer alone'],
];

// On a logarithmic axis, only powers of ten have a line and a number.
const decades = (_, ticks) => ticks.map((tick) => (Math.abs(Math.log10(tick) % 1) < 1e-6 ? tick : null));

// An accuracy lies between 0 and 100 %, and so does its axis.
function shares(_, least, most) {
  const [low, high] = window.uPlot.rangeNum(least, most, 0.1, true);
  return [Math.max(0, low), Math.min(1, high)];
}

// R² has no lower bound.
function upToOne(_, least, most) {
  const [low, high] = window.uPlot.rangeNum(least, most, 0.1, true);
  return [low, Math.min(1, high)];
}

const charts = new Map();

/** Draws a chart, and reuses the existing one if `names` and `theme` are unchanged. */
export function plot(id, { names, theme, data, x, log, show, range = shares, styles }) {
  const box = document.getElementById(id);
  const key = JSON.stringify([names, theme]);
  let chart = charts.get(id);
  if (chart?.key === key) {
    chart.plot.setData(data);
    return;
  }
  chart?.plot.destroy();
  const only = log ? { grid: { stroke: styled('line'), width: 1, filter: decades }, filter: decades } : { incrs: [0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1, 2, 5, 10, 100, 1000] };
  const axis = {
    stroke: styled('muted'),
    font: FONT,
    grid: { stroke: styled('line'), width: 1 },
    ticks: { show: false },
  };
  const lines = names.map((label, at) => ({
    label,
    stroke: layer(at, names.length),
    width: 2,
    dash: DASHES[at % DASHES.length],
    ...styles?.[at],
    points: { show: data[0].length < 3 },
    spanGaps: true,
    // Without a cursor, the latest.
    value: (chart, value, _, cursor) => {
      const known = value ?? chart.data[at + 1].findLast((one, point) => one !== null && point <= (cursor ?? Infinity));
      return known === undefined ? '' : show(known);
    },
  }));
  chart = {
    key,
    plot: new window.uPlot({
      width: box.clientWidth,
      height: HEIGHT,
      cursor: { drag: { x: false, y: false }, y: false },
      scales: { x: { time: false }, y: log ? { distr: 3 } : { range } },
      axes: [
        { ...axis, size: 30, incrs: [1, 2, 5, 10, 20, 50, 100, 200, 500, 1000, 2000, 5000, 10000, 100000] },
        { ...axis, ...only, size: 52, values: (_, ticks) => ticks.map((tick) => (tick === null ? '' : show(tick))) },
      ],
      series: [{ label: x, value: (chart, value) => value ?? chart.data[0].at(-1) }, ...lines],
    }, data, box),
  };
  charts.set(id, chart);
}

let drawn = {};

/** Draws both charts, if there is anything new in them. `isPlain` leaves out the terms of the trade. */
export function curves(state, { theme, isPlain }) {
  const now = { state, theme, evals: state.evals.length, quick: state.quick, done: state.done };
  const other = drawn.state !== state || drawn.theme !== theme || drawn.quick !== now.quick;
  if (state.evals.length > 0 && (other || drawn.evals !== now.evals)) (state.evals.at(-1).metrics ? mainMetric : accuracy)(state, theme, isPlain);
  if (state.done > 0 && (other || drawn.done !== now.done)) loss(state, theme, isPlain);
  if (state.evals.length === 0 && state.quick && other) quickAccuracy(state.quick.accuracy, theme, isPlain);
  if (state.evals.length === 0 && !state.quick) clear('accuracy', state.phase === 'done' ? 'This run has no score.' : state.run ? 'No test yet: one follows each epoch, if the run has test samples.' : '');
  if (state.done === 0) clear('loss', state.run ? 'No chapter is done yet.' : '');
  setText(document.getElementById('accuracy-title'), title(state, isPlain));
  drawn = now;
}

/** Until the first test, nothing tells what the run predicts. */
function title({ evals, quick }, isPlain) {
  const last = evals.at(-1);
  if (last?.metrics || !(last || quick)) return metricsOf(last?.metrics)[0]?.name ?? 'Test score';
  return isPlain ? 'How often it was right' : 'Accuracy';
}

function clear(id, text) {
  setText(document.getElementById(`${id}-words`), text);
  charts.get(id)?.plot.destroy();
  charts.delete(id);
}

/**
 * Before the first test of a tuning, the chart has only the line to beat.
 * @param {number} share
 * @param {boolean} theme
 * @param {boolean} isPlain
 */
function quickAccuracy(share, theme, isPlain) {
  setText(document.getElementById('accuracy-words'), `${percent(share, 1)} with the quick model; the tuned one has no test yet`);
  plot('accuracy', { names: [QUICK], theme, data: [[0, 1], [share, share]], x: isPlain ? 'pass' : 'epoch', show: (value) => percent(value) });
}

function accuracy(state, theme, isPlain) {
  const { evals } = state;
  const scores = isPlain ? [['softmax_accuracy', 'right']] : SCORES.filter(([field]) => evals.some((one) => one[field] !== undefined));
  const data = [evals.map((one) => one.epoch), ...scores.map(([field]) => evals.map((one) => one[field] ?? null))];
  const names = scores.map(([, name]) => name);
  if (state.quick) {
    names.push(QUICK);
    data.push(evals.map(() => state.quick.accuracy));
  }
  const last = evals.at(-1);
  const best = evals.reduce((top, one) => (one.softmax_accuracy > top.softmax_accuracy ? one : top));
  const more = best === last || best.softmax_accuracy === last.softmax_accuracy
    ? ', the best so far' : `; the best was ${percent(best.softmax_accuracy, 1)} after epoch ${best.epoch}`;
  setText(document.getElementById('accuracy-words'), `${percent(last.softmax_accuracy, 1)} after epoch ${last.epoch}${more}`);
  const digits = Math.min(...data.slice(1).flat().filter((one) => one !== null)) > 0.95 ? 1 : 0;
  plot('accuracy', { names, theme, data, x: isPlain ? 'pass' : 'epoch', show: (value) => percent(value, digits) });
}

/** The curve of R², or those of the F1 scores. */
function mainMetric({ evals }, theme, isPlain) {
  const last = evals.at(-1);
  const lines = metricsOf(last.metrics).filter((it) => !it.hasUnit);
  if (lines.length === 0) return clear('accuracy', 'The score is not known.');
  const [main] = lines;
  setText(document.getElementById('accuracy-words'), `${main.text} after epoch ${last.epoch}`);
  const data = [evals.map((one) => one.epoch), ...lines.map(({ key }) => evals.map((one) => one.metrics?.[key] ?? null))];
  plot('accuracy', { names: lines.map((it) => it.name), theme, data, x: isPlain ? 'pass' : 'epoch', show: main.show, range: main.isShare ? shares : upToOne });
}

function loss(state, theme, isPlain) {
  const { chapters, losses, places } = state;
  const end = Math.min(chapters, Math.max(...state.front) + 1);
  // Zero cannot be drawn on a logarithmic axis.
  const lines = places.map((_, shard) =>
    Array.from(losses.subarray(shard * chapters, shard * chapters + end), (value) => (value > 0 ? value : null)));
  if (lines.every((line) => line.every((value) => value === null))) return clear('loss', 'The losses are not known.');
  const names = places.map((_, shard) => `layer ${place(state, shard)}`);
  const latest = lines.map((line) => line.findLast((value) => value !== null) ?? null);
  const worst = latest.indexOf(Math.max(...latest));
  setText(document.getElementById('loss-words'), `Mean of each chapter; now ${latest[worst].toPrecision(2)} at most, in ${names[worst]}`);
  const data = [Array.from({ length: end }, (_, chapter) => chapter), ...lines];
  plot('loss', { names, theme, data, x: isPlain ? 'round' : 'chapter', log: true, show: (value) => String(Number(value.toPrecision(2))) });
}

/** Keeps the charts as wide as their boxes. */
export function startCurves() {
  const watch = new ResizeObserver((boxes) => {
    for (const { target } of boxes) {
      const plot = charts.get(target.id)?.plot;
      if (plot && plot.width !== target.clientWidth) plot.setSize({ width: target.clientWidth, height: HEIGHT });
    }
  });
  for (const box of document.querySelectorAll('#accuracy, #loss, #goodness')) watch.observe(box);
}
