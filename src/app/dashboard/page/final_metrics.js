// The result of a run that predicts labels or a number: its metrics beside the baseline, and a plot or a table by label.

import { count } from './format.js';
import { metricsOf, share } from './metrics.js';
import { scatter } from './scatter.js';

/** @typedef {{ samples: number, precision: number, recall: number, f1: number, average_precision: number }} LabelMetrics */
/** @typedef {import('./metrics.js').Measured & { baseline?: import('./metrics.js').MetricValues, by_label?: LabelMetrics[] }} Test */
/** @typedef {{ test: Test, points?: [number, number][] }} FinalMetrics */

/** @param {string} id */
const element = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

/** @type {FinalMetrics | null} */
let drawn = null;

/**
 * @param {string} label
 * @param {string[]} columns
 * @param {string[][]} rows The first cell names the row.
 */
function table(label, columns, rows) {
  /** @type {(text: string, scope: string) => HTMLElement} */
  const heading = (text, scope) => Object.assign(document.createElement('th'), { scope, textContent: text });
  const result = document.createElement('table');
  result.createTHead().insertRow().append(...columns.map((name) => heading(name, 'col')));
  const body = result.createTBody();
  for (const [name, ...cells] of rows) {
    const line = body.insertRow();
    line.append(heading(name, 'row'));
    for (const text of cells) line.insertCell().textContent = text;
  }
  const box = Object.assign(document.createElement('div'), { className: 'scroll', tabIndex: 0, role: 'region', ariaLabel: label });
  box.append(result);
  return box;
}

/** @param {Test} test */
function besideBaseline({ metrics, baseline }) {
  const constant = new Map(metricsOf(baseline).map(({ key, text }) => [key, text]));
  return table('Metrics', ['Metric', 'Model', 'Baseline'], metricsOf(metrics).map(({ key, name, text }) => [name, text, constant.get(key) ?? '']));
}

/**
 * The most frequent label first. One without test samples has no score.
 * @param {LabelMetrics[]} labels
 * @param {string[]} names
 */
function byLabel(labels, names) {
  const named = labels.map((it, at) => ({ ...it, name: names[at] ?? String(at) })).sort((one, other) => other.samples - one.samples);
  const rows = named.map(({ name, samples, precision, recall, f1, average_precision }) =>
    [name, String(samples), ...[precision, recall, f1, average_precision].map((value) => (samples > 0 ? share(value) : '–'))]);
  return table('Metrics by label', ['Label', 'Samples', 'Precision', 'Recall', 'F1', 'Average precision'], rows);
}

/** @param {{ finalMetrics: FinalMetrics | null, classes: string[] }} state */
export function finalMetrics({ finalMetrics: event, classes }) {
  if (event === drawn) return;
  drawn = event;
  element('metrics').hidden = !event;
  if (!event) return;
  const { test, points = [] } = event;
  const labels = test.by_label ?? [];
  const meaning = labels.length > 0
    ? 'The baseline always answers the most common labels. F1 is 100 % if no label is missed and none is wrong.'
    : 'The baseline always answers the mean. R² is 1 if every answer is exact, and MAE is the mean absolute error.';
  element('metrics-words').textContent = `On ${count(test.samples, 'test sample')}. ${meaning}`;
  element('metrics-parts').replaceChildren(besideBaseline(test));
  if (labels.length > 0) element('metrics-parts').append(byLabel(labels, classes));
  if (points.length > 0) element('metrics-parts').append(scatter(points));
}
