// The names and the wording of the metrics of labels or a number, as in src/model/report/quality.rs.
//
// Rule: no DOM, and none of them is called accuracy.

import { percent } from './format.js';

/** @typedef {Record<string, number>} MetricValues As events have them. */
/** @typedef {{ key: string, name: string, show: (value: number) => string, isShare?: boolean, hasUnit?: boolean }} Kind */
/** @typedef {Kind & { value: number, text: string }} Metric */
/** @typedef {{ samples: number, metrics: MetricValues }} Measured */

/**
 * Four significant digits, or all digits before the point.
 * @param {number} number
 */
export function rounded(number) {
  const size = Math.abs(number);
  if (size >= 1e15 || (size > 0 && size < 1e-4)) return Number(number.toPrecision(4)).toExponential();
  return size >= 1e3 ? Math.round(number).toLocaleString('en-US') : String(Number(number.toPrecision(4)));
}

/** @param {number} value */
export const share = (value) => percent(value, 1);

/** @type {Kind[]} The main one of each task comes first. */
const KINDS = [
  { key: 'r2', name: 'R²', show: (value) => value.toFixed(3).replace('-0.000', '0.000') },
  { key: 'mae', name: 'MAE', show: rounded, hasUnit: true },
  { key: 'rmse', name: 'RMSE', show: rounded, hasUnit: true },
  { key: 'coverage', name: 'in the 90 % interval', show: share, isShare: true },
  { key: 'micro_f1', name: 'micro-F1', show: share, isShare: true },
  { key: 'macro_f1', name: 'macro-F1', show: share, isShare: true },
  { key: 'map', name: 'mAP', show: share, isShare: true },
];

/**
 * Those that are known, the main one first.
 * @param {MetricValues | undefined} values
 * @returns {Metric[]}
 */
export function metricsOf(values) {
  return KINDS.flatMap((kind) => {
    const value = values?.[kind.key] ?? NaN;
    return Number.isFinite(value) ? [{ ...kind, value, text: kind.show(value) }] : [];
  });
}

/**
 * As in "R² 0.812, MAE 2,480".
 * @param {MetricValues} values
 */
export const metricsInWords = (values, most = 2) => metricsOf(values).slice(0, most).map((it) => `${it.name} ${it.text}`).join(', ');

/** @typedef {{ lead: string, figure: string, words: string, more: string, share: number }} PlainResult `share` is the main metric. */

/**
 * Three significant digits, or all digits before the point.
 * @param {number} error
 */
const roughly = (error) => (error >= 1e-4 && error < 999.5 ? error.toPrecision(3) : rounded(error));

/**
 * A result for somebody who does not know the metrics, as in "off by", "2.20", "on average".
 * @param {Measured & { baseline?: MetricValues }} measured
 * @returns {PlainResult | null}
 */
export function plainResult({ metrics, baseline }) {
  const [main] = metricsOf(metrics).filter((it) => !it.hasUnit);
  if (Number.isFinite(metrics.mae)) {
    const mean = baseline?.mae ? ` Always answering the mean is off by ${roughly(baseline.mae)}.` : '';
    const r2 = main?.key === 'r2' ? main : null;
    return { lead: 'off by', figure: roughly(metrics.mae), words: 'on average', more: mean + (r2 ? ` R² is ${r2.text}.` : ''), share: r2?.value ?? 0 };
  }
  return main ? { lead: '', figure: main.text, words: 'label score', more: ` Missed and wrong labels both lower this score (${main.name}).`, share: main.value } : null;
}

/**
 * Those of a run's result, or else of its latest epoch; null for classes.
 * @param {{ evals: Partial<Measured>[], finalMetrics: { test: Measured } | null }} state
 */
export function latestMetrics({ evals, finalMetrics }) {
  const latest = finalMetrics?.test ?? evals.at(-1);
  return latest?.metrics ? latest : null;
}
