// The colour of each class, which follows from its position in the project.
//
// Rule: a colour only accompanies the name, and is never that of text.

import { make } from './dom.js';

/** The colours `--class-N` of page.css. */
const NAMED = 10;
/** Steps of this angle never return to a hue. */
const GOLDEN_ANGLE = 137.5;

/** @param {number} position A class that was deleted has -1, and is grey. */
export function classColour(position) {
  if (position < 0) return 'var(--muted)';
  return position < NAMED ? `var(--class-${position})` : `oklch(66% .15 ${(position * GOLDEN_ANGLE) % 360})`;
}

/** @typedef {{ classes: { id: string, name: string }[], model: { classes: string[], ids: string[] }, table: object | null }} Trained */

/**
 * The positions of the model's classes, by label.
 * @param {Trained} shown
 */
export const labelPositions = ({ classes, model, table }) => model.classes.map((name, label) => {
  const position = classes.findIndex((it) => it.id === model.ids[label]);
  // A model that came from another machine knows only the names.
  return table ? label : position < 0 ? classes.findIndex((it) => it.name === name) : position;
});

/** @param {Trained} shown */
export const labelColours = (shown) => labelPositions(shown).map(classColour);

/**
 * @template {HTMLElement} T
 * @param {T} element
 * @param {string} colour
 */
export function coloured(element, colour) {
  element.style.setProperty('--own', colour);
  return element;
}

/**
 * Text behind a dot of this colour.
 * @param {string} text
 * @param {string} colour
 * @returns {HTMLElement}
 */
export const tag = (text, colour) => coloured(make('span', { className: 'tag' }, text), colour);

/**
 * Puts the dots before the names in a confusion matrix.
 * @param {HTMLElement} matrix
 * @param {string[]} colours
 */
export function tagHeadings(matrix, colours) {
  for (const part of ['thead', 'tbody']) {
    matrix.querySelectorAll(`${part} th`).forEach((cell, label) => cell.replaceChildren(tag(cell.textContent ?? '', colours[label])));
  }
  return matrix;
}

/**
 * The stops of a gradient in which each part has its share of `whole`, and the rest is empty.
 * @param {{ colour: string, size: number }[]} parts
 * @param {number} whole
 */
export function stripes(parts, whole) {
  let end = 0;
  const stops = parts.filter((it) => it.size > 0).map(({ colour, size }) => `${colour} 0 ${((100 * (end += size)) / whole).toFixed(2)}%`);
  return [...stops, 'var(--empty) 0 100%'].join(', ');
}
