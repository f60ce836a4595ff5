// The ring above the Train button. It repeats a figure that the page also gives in words.

import { stripes } from './class_colours.js';
import { element, say } from './parts.js';

/**
 * @param {string} figure
 * @param {string} words
 * @param {{ colour: string, size: number }[]} parts
 * @param {number} whole The size of the full ring.
 * @param {string} [lead] The words before the figure.
 */
export function drawDial(figure, words, parts, whole, lead = '') {
  say('dial-lead', lead);
  say('dial-figure', figure);
  say('dial-words', words);
  element('dial').style.setProperty('--ring', `conic-gradient(${stripes(parts, whole)})`);
}
