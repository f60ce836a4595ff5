// What a guest sees of the model: its score, its answer for a new photo, and the guest's photos that it missed.

import { ask, thumbnail } from './api.js';
import { forTrying } from './reduce.js';
import { count, percent } from '../format.js';
import { classColour, tag } from '../home/class_colours.js';
import { make } from '../home/dom.js';
import { element, input, say } from '../home/parts.js';

/**
 * @typedef {object} Results
 * @property {{ right: number, of: number } | null} score
 * @property {{ name: string, class: string, seen: string }[]} missed With the ids of both classes.
 *
 * @typedef {{ id: string, name: string }[]} Classes
 */

const MAX_MISSED = 24;

/** Counts the questions, so that a late answer does not replace a newer one. */
let asked = 0;

/** The missed photos that are shown. Their pictures are fetched anew only when this changes. */
let listed = '';

/**
 * @param {File} file
 * @param {Classes} classes
 */
async function tryPhoto(file, classes) {
  const number = ++asked;
  const picture = /** @type {HTMLImageElement} */ (element('tried'));
  say('answer', 'Asking the model…');
  try {
    const photo = await forTrying(file);
    /** @type {{ classes: string[], probabilities: number[], note: string | null }} */
    const found = await ask('predict', {}, photo);
    if (number !== asked) return;
    const confidence = Math.max(...found.probabilities);
    const name = found.classes[found.probabilities.indexOf(confidence)];
    const words = found.note ? 'Only a guess: it is unlike the training photos' : `${percent(confidence, 1)} sure`;
    URL.revokeObjectURL(picture.src);
    Object.assign(picture, { src: URL.createObjectURL(photo), hidden: false });
    element('answer').replaceChildren(tag(name, classColour(classes.findIndex((it) => it.name === name))), ' ', make('span', { className: 'hint' }, words));
  } catch (error) {
    say('answer', '');
    picture.hidden = true;
    throw error;
  }
}

/**
 * @param {Results | null | undefined} results Missing if there is no model, or the host does not show it.
 * @param {Classes} classes
 */
export function drawModel(results, classes) {
  element('model').hidden = !results;
  if (!results) return;
  const { score, missed } = results;
  say('score', score && score.of > 0 ? `The model gets ${percent(score.right / score.of)} of the photos right` : 'The model is ready');
  const picker = input('try');
  picker.onchange = () => {
    const file = picker.files?.[0];
    picker.value = '';
    return file && tryPhoto(file, classes);
  };
  const nameOf = (/** @type {string} */ id) => classes.find((it) => it.id === id)?.name ?? 'a deleted class';
  element('missed').hidden = missed.length === 0;
  say('missed-title', `It missed ${count(missed.length, 'photo')} of yours`);
  const shown = missed.slice(0, MAX_MISSED);
  const list = shown.map((it) => `${it.name} ${nameOf(it.class)} ${nameOf(it.seen)}`).join('\n');
  if (list === listed) return;
  listed = list;
  element('missed-photos').replaceChildren(...shown.map((it) => make('li', {},
    thumbnail(it.name),
    make('span', { className: 'hint' }, `${nameOf(it.class)}, seen as ${nameOf(it.seen)}`))));
}
