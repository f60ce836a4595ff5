// Draws a QR code on a canvas.

import { element } from './parts.js';

/** The light modules around a QR code that readers need. */
const MARGIN = 4;

/**
 * @param {string} id
 * @param {string[]} rows
 */
export function drawCode(id, rows) {
  const side = rows.length + 2 * MARGIN;
  const context = Object.assign(/** @type {HTMLCanvasElement} */ (element(id)), { width: side, height: side }).getContext('2d');
  if (!context) return;
  context.fillStyle = 'white';
  context.fillRect(0, 0, side, side);
  context.fillStyle = 'black';
  rows.forEach((row, y) => [...row].forEach((module, x) => module === '#' && context.fillRect(x + MARGIN, y + MARGIN, 1, 1)));
}
