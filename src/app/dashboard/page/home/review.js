// The missed photos, and the matrix of all. A click on a cell shows its photos instead. They can be moved or deleted.

import { ask } from './api.js';
import { labelColours, labelPositions, tagHeadings } from './class_colours.js';
import { thumbnail } from './classes.js';
import { origin } from './contributors.js';
import { $, button, keyed, make, refill } from './dom.js';
import { reveal } from './parts.js';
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

/** These guesses, as far as their photos are still in the classes that they had in the training. The surest come first. */
function stillThere(project, guesses) {
  const here = project.shown.model.ids.map((id) => new Set(project.classOf(id)?.photos));
  return guesses.filter((it) => here[it.truth].has(it.photo)).sort((a, b) => b.probability - a.probability);
}

const mistakes = () => review.guesses.filter((it) => it.label !== it.truth);

/** For each photo that the review got wrong, the name of the class that it saw. */
export function missed(project) {
  const fromHost = project.shown.model?.room?.missed.filter((it) => project.classOf(it.within)?.photos.includes(it.photo));
  const guesses = fromHost ?? (score(project) && !project.isTraining ? stillThere(project, mistakes()) : []);
  return new Map(guesses.map((it) => [it.photo, project.shown.model.classes[it.label]]));
}

function doubt(project, { photo, label, truth, probability }) {
  const own = project.classOf(project.shown.model.ids[truth]);
  const move = (id) => project.change('move-photo', { photo, class: id, class_id: id, within: own.id });
  // A photo that stayed on another machine cannot be looked at, so no move is suggested.
  const seen = origin(project.shown, photo).isRemote ? undefined : project.classOf(project.shown.model.ids[label]);
  const others = project.shown.classes.filter((it) => it !== own && it !== seen);
  const choice = make('select', { ariaLabel: `Another class for ${photo}` }, ...others.map(({ name, id }) => new Option(name, id)));
  return keyed(`${own.id} ${label} ${photo}`, make('li', {}, thumbnail(project, photo), make('span', {}, origin(project.shown, photo).words), make('span', { className: 'hint' }, `In ${own.name}; ${percent(probability)} sure of ${project.shown.model.classes[label]}`),
    seen !== undefined && seen !== own && button(`Move to ${seen.name}`, `Move to ${seen.name}: ${photo}`, () => move(seen.id)),
    make('details', {}, make('summary', { ariaLabel: `More for ${photo}` }, 'More'),
      others.length > 0 && choice,
      others.length > 0 && button('Move there', `Move there: ${photo}`, () => move(choice.value)),
      button('Delete', `Delete ${photo}`, () => project.change('remove-photo', { photo, within: own.id })))));
}

/** The numbers stay those of the training. Only the list of photos follows later changes. */
function draw(project) {
  const { classes: names, changed, features } = project.shown.model;
  const cells = names.map(() => names.map(() => []));
  for (const guess of review.guesses) cells[guess.truth][guess.label].push(guess);
  const how = features ? 'Each photo was tested by a model that had not seen it.' : 'These are the test pictures, which the model was not trained on.';
  $('review-words').textContent = review.guesses.length === 0 ? 'Changed since training: train again to see this.'
    : `${changed ? 'Changed since training: these numbers are those of the training. ' : ''}${how} Choose a number to see its photos: some may be in the wrong class.`;
  // The matrix has the order of the cards.
  const positions = labelPositions(project.shown);
  const order = names.map((_, label) => label).sort((a, b) => positions[a] - positions[b]);
  const show = (cell) => {
    review.cell = cell;
    draw(project);
    reveal('review', 'cell-title');
  };
  const counts = order.map((truth) => order.map((seen) => cells[truth][seen].length));
  const colours = labelColours(project.shown);
  const table = matrix(counts, (at) => names[order[at]], (row, column) => show([order[row], order[column]]));
  refill($('review-table'), review.guesses.length === 0 ? [] : [keyed('matrix', tagHeadings(table, order.map((label) => colours[label])))]);
  const [truth, seen] = review.cell ?? [];
  const all = review.cell ? cells[truth][seen] : mistakes();
  const photos = stillThere(project, all);
  const gone = all.length > photos.length ? `; ${all.length - photos.length} moved or deleted since` : '';
  const which = review.cell ? `in ${names[truth]}, seen as ${names[seen]}` : 'missed, the most confident first';
  $('cell-title').hidden = !review.cell && all.length === 0;
  $('cell-title').textContent = `${count(all.length, 'photo')} ${which}${gone}`;
  refill($('cell-photos'), photos.slice(0, MAX_SHOWN).map((it) => doubt(project, it)));
  $('missed-line').hidden = project.missed.size === 0;
  Object.assign($('see-missed'), { textContent: `Check ${count(project.missed.size, 'missed photo')}`, onclick: () => show(null) });
}

export async function drawReview(project) {
  const { model, table } = project.shown;
  $('review').hidden = !model || model.inputs.length > 0 || Boolean(table) || project.isTraining || Boolean(project.shown.joined || model.room);
  $('missed-line').hidden ||= project.missed.size === 0 || $('review').hidden;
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
    if (review !== own || !project.isOpen) return;
    // Any redraw shows the score from now on, so the matrix must not wait for the refresh.
    project.draw(project);
    // The review has added its score to the project's history.
    await project.refresh();
  } catch (error) {
    // The failure may be temporary, so the next redraw asks again.
    if (!own.guesses) own.model = null;
    if (review === own) $('review-words').textContent = plain(error.message).text;
  }
}
