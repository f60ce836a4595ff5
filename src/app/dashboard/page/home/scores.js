// How well the model knows the photos of each contributor, and how well it would if it had never seen any of theirs.

import { ask } from './api.js';
import { button, keyed, make, refill } from './dom.js';
import { element, fill, reveal, say } from './parts.js';
import { plain } from './wording.js';
import { percent } from '../format.js';

/** @typedef {{ id: string, name: string, right: number, of: number, unseen: number | null }} Score */

/**
 * The scores of one model; `rows` is missing until they have arrived.
 * @type {{ key?: string, isChanged?: boolean, rows?: Score[], problem?: string }}
 */
let scores = {};

/**
 * @param {number} right
 * @param {number} of
 */
const cell = (right, of) => make('td', {}, make('progress', { value: right / of, ariaHidden: 'true' }),
  make('strong', {}, percent(right / of)), ' ', make('span', { className: 'hint' }, `${right} of ${of}`));

function draw() {
  const rows = (scores.rows ?? []).filter((it) => it.of > 0);
  const strangers = rows.filter((it) => it.unseen !== null);
  element('scores').hidden = rows.length === 0 && !scores.problem;
  element('scores-table').hidden = rows.length === 0;
  element('unseen-column').hidden = strangers.length === 0;
  // The rows of contributors who were taken out are missing, and so would they be in the sum.
  element('unseen-score').hidden = strangers.length === 0 || Boolean(scores.isChanged);
  const changed = scores.isChanged ? 'Changed since training: these numbers are those of the training. ' : '';
  say('scores-words', scores.problem ?? changed + (strangers.length > 0
    ? 'A model often finds it easier to recognise photos from people it has learnt from. The last column shows what somebody new can expect.'
    : 'With three contributors or more, this also shows how the model does for somebody whom it has never seen.'));
  refill(element('score-rows'), rows.map(({ id, name, right, of, unseen }) => keyed(id, make('tr', {},
    make('th', { scope: 'row' }, make('bdi', {}, name || 'This machine')), cell(right, of), strangers.length > 0 && (unseen === null ? make('td', {}) : cell(unseen, of))))));
  const [right, of] = strangers.reduce((sums, it) => [sums[0] + (it.unseen ?? 0), sums[1] + it.of], [0, 0]);
  const more = Object.assign(button('See each', 'See each contributor’s score', () => reveal('scores')), { className: 'link' });
  fill('unseen-score', of > 0 ? [make('strong', {}, percent(right / of, 1)), ' on a contributor whom it has never seen. ', more] : []);
}

/**
 * @param {{ name: string, id: string, shown: { model: { hash: string, changed: boolean } | null, contributors?: object[] } }} project
 * @param {boolean} isReviewed Whether the review of this model is there, which the scores come from.
 */
export async function drawScores(project, isReviewed) {
  const { model, contributors = [] } = project.shown;
  const key = isReviewed && contributors.length > 0 ? JSON.stringify([project.id, model?.hash, model?.changed, contributors.length]) : undefined;
  if (scores.key === key) return;
  /** @type {typeof scores} */
  const own = (scores = { key, isChanged: model?.changed });
  draw();
  if (!key) return;
  try {
    own.rows = await ask(project, 'scores');
  } catch (error) {
    own.problem = plain(/** @type {Error} */ (error).message).text;
  }
  draw();
}
