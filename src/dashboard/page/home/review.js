// The matrix of all photos. A click on a cell shows its photos, which can be moved or deleted.

import { ask } from './api.js';
import { thumbnail } from './classes.js';
import { $, button, make, refill } from './dom.js';
import { matrix } from '../confusion.js';
import { count, percent } from '../format.js';

const MAX_SHOWN = 200;

// The guesses of one model, and the chosen cell as [class, guess].
let review = {};

function doubt(project, own, { photo, guess }) {
  const move = (to) => project.change('move-photo', { photo, class: to });
  const others = project.shown.classes.map((it) => it.name).filter((name) => name !== own && name !== guess.class);
  const choice = make('select', { ariaLabel: `Another class for ${photo}` }, ...others.map((name) => new Option(name, name)));
  return make('li', {}, thumbnail(project, photo), make('span', {}, photo), make('span', { className: 'hint' }, `${percent(guess.probability)} sure`),
    guess.class !== own && button(`Move to ${guess.class}`, `Move to ${guess.class}: ${photo}`, () => move(guess.class)),
    others.length > 0 && choice,
    others.length > 0 && button('Move there', `Move there: ${photo}`, () => move(choice.value)),
    button('Delete', `Delete ${photo}`, () => project.change('remove-photo', { photo })));
}

function draw(project) {
  const names = project.shown.classes.map((it) => it.name);
  const judged = (name) => project.photosOf(name).map((photo) => ({ photo, guess: review.guesses.get(photo) })).filter((it) => it.guess);
  const cells = names.map(judged).map((photos) => names.map((name) => photos.filter((it) => it.guess.class === name)));
  const counts = cells.map((row) => row.map((cell) => cell.length));
  const [all, right] = [counts.flat(), counts.map((row, at) => row[at])].map((it) => it.reduce((sum, times) => sum + times, 0));
  $('review-words').textContent = all === 0 ? 'The classes have changed: train again.'
    : `${right} of ${count(all, 'photo')} are recognised by a model that has not seen them. Choose a number to see its photos: some may be in the wrong class.`;
  const choose = (truth, taken) => {
    review.cell = [names[truth], names[taken]];
    draw(project);
    $('cell-title').focus();
  };
  $('review-table').replaceChildren(matrix(counts, (at) => names[at], choose));
  const [own, seen] = review.cell ?? [];
  const photos = (cells[names.indexOf(own)]?.[names.indexOf(seen)] ?? []).sort((a, b) => b.guess.probability - a.guess.probability);
  $('cell-title').hidden = !review.cell;
  $('cell-title').textContent = `${count(photos.length, 'photo')} in ${own}, seen as ${seen}`;
  refill($('cell-photos'), photos.slice(0, MAX_SHOWN).map((it) => doubt(project, own, it)));
}

export async function drawReview(project) {
  const { model, table } = project.shown;
  $('review').hidden = !model || Boolean(table) || project.isTraining;
  if ($('review').hidden) return;
  if (review.project === project && review.model === model.hash) return review.guesses && draw(project);
  const own = (review = { project, model: model.hash });
  $('review-words').textContent = 'Checking every photo';
  for (const id of ['review-table', 'cell-photos']) $(id).replaceChildren();
  $('cell-title').hidden = true;
  try {
    own.guesses = new Map(Object.entries(await ask(project.name, 'review')));
    if (review === own) draw(project);
  } catch (error) {
    if (review === own) $('review-words').textContent = error.message;
  }
}
