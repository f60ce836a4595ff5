// The matrix of all photos. A click on a cell shows its photos, which can be moved or deleted.

import { ask } from './api.js';
import { labelColours, tagHeadings } from './class_colours.js';
import { thumbnail } from './classes.js';
import { origin } from './contributors.js';
import { $, button, keyed, make, refill } from './dom.js';
import { plain } from './wording.js';
import { matrix } from '../confusion.js';
import { count, percent } from '../format.js';

const MAX_SHOWN = 200;

// The guesses of one model, and the chosen cell as [label, guessed label].
let review = {};

/** How many photos the model's review got right, and of how many, with its matrix; null until that is known. */
export function score(project) {
  const guesses = review.project === project && review.model === project.shown.model?.hash && review.guesses;
  if (!(guesses?.length > 0)) return null;
  const counts = project.shown.model.classes.map((_, __, all) => all.map(() => 0));
  for (const { truth, label } of guesses) counts[truth][label]++;
  return { right: guesses.filter((it) => it.label === it.truth).length, all: guesses.length, counts };
}

function doubt(project, own, { photo, label, probability }) {
  const move = (id) => project.change('move-photo', { photo, class: id, class_id: id, within: own.id });
  const seen = project.classOf(project.shown.model.ids[label]);
  const others = project.shown.classes.filter((it) => it !== own && it !== seen);
  const choice = make('select', { ariaLabel: `Another class for ${photo}` }, ...others.map(({ name, id }) => new Option(name, id)));
  return keyed(`${own.id} ${label} ${photo}`, make('li', {}, thumbnail(project, photo), make('span', {}, origin(project.shown, photo).words), make('span', { className: 'hint' }, `${percent(probability)} sure`),
    seen !== undefined && seen !== own && button(`Move to ${seen.name}`, `Move to ${seen.name}: ${photo}`, () => move(seen.id)),
    others.length > 0 && choice,
    others.length > 0 && button('Move there', `Move there: ${photo}`, () => move(choice.value)),
    button('Delete', `Delete ${photo}`, () => project.change('remove-photo', { photo, within: own.id }))));
}

/** The numbers stay those of the training. Only the list of photos follows later changes. */
function draw(project) {
  const { classes: names, ids, changed, features } = project.shown.model;
  const cells = names.map(() => names.map(() => []));
  for (const guess of review.guesses) cells[guess.truth][guess.label].push(guess);
  const how = features ? 'Each photo was judged by a model that had not seen it.' : 'These are the test pictures, which the model was not trained on.';
  $('review-words').textContent = review.guesses.length === 0 ? 'Changed since training: train again to see this.'
    : `${changed ? 'Changed since training: these numbers are those of the training. ' : ''}${how} Choose a number to see its photos: some may be in the wrong class.`;
  const choose = (truth, taken) => {
    review.cell = [truth, taken];
    draw(project);
    $('cell-title').focus();
  };
  const counts = cells.map((row) => row.map((cell) => cell.length));
  refill($('review-table'), review.guesses.length === 0 ? [] : [keyed('matrix', tagHeadings(matrix(counts, (at) => names[at], choose), labelColours(project.shown)))]);
  const [truth, seen] = review.cell ?? [];
  const [own, all] = [project.classOf(ids[truth]), cells[truth]?.[seen] ?? []];
  const here = new Set(own?.photos);
  const photos = all.filter((it) => here.has(it.photo)).sort((a, b) => b.probability - a.probability);
  const gone = all.length > photos.length ? `; ${all.length - photos.length} moved or deleted since` : '';
  $('cell-title').hidden = !review.cell;
  $('cell-title').textContent = `${count(all.length, 'photo')} in ${names[truth]}, seen as ${names[seen]}${gone}`;
  refill($('cell-photos'), photos.slice(0, MAX_SHOWN).map((it) => doubt(project, own, it)));
}

export async function drawReview(project) {
  const { model, table } = project.shown;
  $('review').hidden = !model || model.inputs.length > 0 || Boolean(table) || project.isTraining || Boolean(project.shown.joined || model.room);
  if ($('review').hidden) return void (review = {});
  // An undo may have made a review possible.
  const isDue = review.wasChanged && !model.changed && !score(project);
  if (review.project === project && review.model === model.hash && !isDue) return review.guesses && draw(project);
  const own = (review = { project, model: model.hash, wasChanged: model.changed });
  $('review-words').textContent = 'Checking every photo';
  for (const id of ['review-table', 'cell-photos']) $(id).replaceChildren();
  $('cell-title').hidden = true;
  try {
    own.guesses = Object.entries(await ask(project, 'review')).map(([photo, guess]) => ({ photo, ...guess }));
    if (review === own && project.isOpen) project.draw(project);
  } catch (error) {
    if (review === own) $('review-words').textContent = plain(error.message).text;
  }
}
