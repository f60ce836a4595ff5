// How much a table's model relies on each column, as `eval` computes it.

import { ask } from './api.js';
import { make } from './dom.js';
import { element, say } from './parts.js';
import { hasClasses, hasNumber } from './tasks.js';
import { plain } from './wording.js';
import { rounded } from '../metrics.js';

/** @typedef {{ hash: string, changed: boolean, task: string }} Model */

/**
 * The columns of one model, the most important first.
 * @type {{ key?: string, wasChanged?: boolean, columns?: { column: string, lost: number, added_error?: number }[], problem?: string }}
 */
let found = {};

/** @param {Model | null} model */
function draw(model) {
  const { columns = [], problem } = found;
  element('importance').hidden = columns.length === 0 && !problem;
  const score = hasClasses(model) ? 'points of accuracy' : 'points of the label score';
  const effect = hasNumber(model) ? 'it is off by so much more on average' : `it loses so many ${score}`;
  const changed = model?.changed ? 'Changed since training: these numbers are those of the training. ' : '';
  say('importance-words', problem ?? `${changed}The longer the bar, the more the model relies on the column: ${effect} when that column is shuffled among the test rows.`);
  const bars = columns.map(({ column, lost, added_error: error }) => (error === undefined
    ? { column, size: lost, figure: (100 * lost).toFixed(1).replace('-0.0', '0.0') }
    : { column, size: error, figure: rounded(Math.max(0, Number(error.toPrecision(3)))) })).sort((a, b) => b.size - a.size);
  const most = Math.max(hasNumber(model) ? Number.MIN_VALUE : 0.01, bars[0]?.size ?? 0);
  element('importance-bars').replaceChildren(...bars.map(({ column, size, figure }) => make('li', {}, make('span', {}, column),
    make('progress', { value: Math.max(0, size) / most, ariaHidden: 'true' }), figure)));
}

/** @param {{ name: string, id: string, isTraining: boolean, shown: { table: object | null, model: Model | null } }} project */
export async function drawImportance(project) {
  const { table, model } = project.shown;
  const key = table && model && !project.isTraining ? `${project.id} ${model.hash}` : undefined;
  // A changed table has no figures, until the change is taken back.
  if (found.key === key && !(found.wasChanged && !model?.changed)) return draw(model);
  /** @type {typeof found} */
  const own = (found = { key, wasChanged: model?.changed });
  draw(model);
  if (!key) return;
  try {
    own.columns = await ask(project, 'importance');
  } catch (error) {
    own.problem = plain(/** @type {Error} */ (error).message).text;
  }
  if (found === own) draw(project.shown.model);
}
