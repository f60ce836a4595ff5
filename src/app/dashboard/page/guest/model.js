// What a guest sees of the model: its score, its answer for a new photo, and the guest's photos that it missed.

import { address, ask } from './api.js';
import { forTrying } from './reduce.js';
import { count, percent } from '../format.js';
import { classColour, tag } from '../home/class_colours.js';
import { keyed, make, refill } from '../home/dom.js';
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
  refill(element('missed-photos'), missed.slice(0, MAX_MISSED).map((it) => keyed(it.name, make('li', {},
    make('img', { src: address('thumbnail', { photo: it.name }), alt: 'Your photo', loading: 'lazy' }),
    make('span', { className: 'hint' }, `${nameOf(it.class)}, seen as ${nameOf(it.seen)}`)))));
}
