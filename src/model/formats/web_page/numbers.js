// Reads a typed number as `ffp2p predict` reads it in a table of one row, or refuses it.
//
// A field of type "number" would not do: it drops the keys that it does not know, so that 1,5 becomes 15.

import { Refusal } from './raster.js';

const MISSING = ['', 'na', 'n/a', 'nan', 'null', 'none', '?', '#n/a'];
const PLAIN = /^[+-]?(\d+[.,]?\d*|[.,]\d+)(e[+-]?\d+)?$/i;

/** Its mark may also separate thousands. */
const AMBIGUOUS = /^[+-]?[1-9]\d{0,2}[.,]\d{3}(e|$)/i;

/**
 * NaN for a missing number.
 * @param {string} typed
 * @param {[string, number, number]} column Its name, mean and deviation.
 */
export function readNumber(typed, [name, mean, deviation]) {
  const text = typed.trim();
  if (MISSING.includes(text.toLowerCase())) return NaN;
  const [decimal, grouped] = ['.', ''].map((mark) => Number(text.replace(/[.,]/, mark)));
  if (!PLAIN.test(text) || !Number.isFinite(decimal)) {
    throw new Refusal(`“${text}” in ${name} is not a plain number. Write it like -1234.5, without a unit, or leave it empty.`);
  }
  if (!AMBIGUOUS.test(text)) return decimal;
  // The size of the training values decides.
  const error = (/** @type {number} */ value) => Math.abs(Math.log(Math.abs(value) / Math.max(Math.abs(mean), deviation)));
  const [usual, other] = text.includes('.') ? [decimal, grouped] : [grouped, decimal];
  return error(other) < error(usual) ? other : usual;
}
