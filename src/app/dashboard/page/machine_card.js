// A machine as both pages draw it: a laptop whose screen has its share of the work, with its name and its task.

import { css, machine } from './colours.js';
import { percent } from './format.js';
import { setText } from './header.js';

/**
 * @typedef {object} Machine
 * @property {number} number From 1. It chooses the colour.
 * @property {string} name
 * @property {number} share
 * @property {string} task
 * @property {boolean} isGone
 * @property {string} [rates]
 */

const PARTS = ['screen', 'unseen', 'name', 'task', 'rates'];

/**
 * Fills an empty element, or updates it in place, so that focus and selection survive.
 * @param {HTMLElement} card
 * @param {Machine} shown
 */
export function drawMachine(card, { number, name, share, task, isGone, rates = '' }) {
  if (card.children.length === 0) {
    card.classList.add('machine');
    for (const className of PARTS) card.append(Object.assign(document.createElement('span'), { className }), ' ');
  }
  [percent(share), 'of the work:', name, task, rates].forEach((text, at) => setText(card.children[at], text));
  card.title = `${name} has done ${percent(share)} of the work\n${task}`;
  card.style.setProperty('--own', css(/** @type {[number, number, number]} */ (machine(number))));
  card.classList.toggle('gone', isGone);
}
