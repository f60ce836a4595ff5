// Who has added which photos.

import { classColour, stripes, tag } from './class_colours.js';
import { button, keyed, make, refill } from './dom.js';
import { element } from './parts.js';
import { count } from '../format.js';

/**
 * @typedef {object} Contributor
 * @property {string} id
 * @property {string} name
 * @property {'guest' | 'machine'} kind
 * @property {Record<string, number>} photos By the id of the class.
 * @property {number} waiting Photos that enter the classes after the training.
 * @property {boolean} present
 */

/** With more classes or more letters, a row gives only the sum. */
const [MAX_NAMED, MAX_LETTERS] = [4, 64];

/**
 * @param {Contributor} contributor
 * @param {{ id: string, name: string }[]} classes
 * @param {((contributor: Contributor) => unknown) | null} remove
 */
function row(contributor, classes, remove) {
  const { id, name, kind, photos, waiting, present } = contributor;
  const parts = classes.map((it, at) => ({ name: it.name, colour: classColour(at), size: photos[it.id] ?? 0 })).filter((it) => it.size > 0);
  const all = parts.reduce((sum, it) => sum + it.size, 0);
  const words = parts.map((it) => `${it.size} ${/^\d/.test(it.name) ? '× ' : ''}${it.name}`);
  const named = parts.flatMap((it, at) => [at > 0 && ' ', tag(`${words[at]}${at < parts.length - 1 ? ',' : ''}`, it.colour)]);
  const isSummed = parts.length > MAX_NAMED || (parts.length > 1 && words.join('').length > MAX_LETTERS);
  const amounts = isSummed ? [`${count(all, 'photo')} in ${parts.length} classes`] : all > 0 ? named : ['no photos yet'];
  const remarks = [waiting > 0 && `${waiting} more after this training`, kind === 'machine' && !present && 'not connected'].filter(Boolean);
  const mix = make('span', { className: 'mix', hidden: !isSummed });
  mix.style.background = `linear-gradient(to right, ${stripes(parts, all)})`;
  const text = make('p', { title: words.join(', ') }, make('strong', {}, make('bdi', {}, name)), ': ', ...amounts,
    remarks.length > 0 && make('span', { className: 'hint' }, ` (${remarks.join('; ')})`), mix);
  const removal = Object.assign(button('Take out', `Take out ${name}`, () => remove?.(contributor)), { className: 'quiet', disabled: !remove });
  return keyed(id, make('li', { className: `icon ${kind === 'machine' ? 'laptop' : 'phone'}` }, text, removal));
}

/**
 * @param {{ contributors?: Contributor[], classes: { id: string, name: string }[], process: { phase: string } | null }} shown
 * @param {(action: string, fields: object) => Promise<unknown>} change
 */
export function drawContributors({ contributors = [], classes, process }, change) {
  const remove = process?.phase === 'training' ? null : (/** @type {Contributor} */ { id }) => change('remove-contributor', { contributor: id });
  refill(element('contributors'), contributors.map((it) => row(it, classes, remove)));
}

/**
 * Says who added a photo, and whether it stayed on their machine.
 * @param {{ contributors?: Contributor[] }} shown
 * @param {string} photo
 */
export function origin({ contributors = [] }, photo) {
  const from = contributors.find(({ id }) => photo.startsWith(`from-${id}-`))?.name;
  const isRemote = photo.endsWith('.features');
  return { isRemote, words: isRemote ? `A photo that stayed on ${from ?? 'another machine'}` : from ? `A photo from ${from}` : photo };
}
