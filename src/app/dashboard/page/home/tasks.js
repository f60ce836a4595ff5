// What a model predicts, and its answer if that is labels or a number.
//
// Rule: only this file knows the names of the tasks.

import { labelColours, tag } from './class_colours.js';
import { hint } from './dom.js';
import { rounded } from '../metrics.js';

/** @typedef {{ task: string } | null | undefined} Model */
/** @typedef {{ value: number, low: number | null, high: number | null } | { labels: { label: string }[] }} Answer As `predict --json` gives it. */

/** @param {Model} model */
export const hasClasses = (model) => model?.task === 'classification';

/** @param {Model} model */
export const hasNumber = (model) => model?.task === 'regression';

/**
 * @param {Answer} answer
 * @param {import('./class_colours.js').Trained} shown
 * @returns {(Node | string)[]}
 */
export function labelsOrNumber(answer, shown) {
  if ('value' in answer) {
    const { value, low, high } = answer;
    return low === null || high === null ? [rounded(value)] : [rounded(value), ' ', hint(`90 % interval: ${rounded(low)} to ${rounded(high)}`)];
  }
  const colours = labelColours(shown);
  const tags = answer.labels.flatMap(({ label }) => [tag(label, colours[shown.model.classes.indexOf(label)]), ' ']);
  return tags.length > 0 ? tags : ['No label'];
}
