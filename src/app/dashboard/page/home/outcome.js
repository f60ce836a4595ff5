// What the Train card shows beside its sentence: the ring, the reason for a failure, and warnings about the accuracy.

import { classColour, labelColours } from './class_colours.js';
import { drawDial } from './dial.js';
import { keyed, make, refill } from './dom.js';
import { explained, missingNetwork } from './explained.js';
import { element, fill } from './parts.js';
import { leaks, weaknesses } from './wording.js';
import { percent } from '../format.js';

/**
 * @typedef {object} Shown The parts of the program's answer that concern the outcome.
 * @property {{ id: string, name: string, photos: string[] }[]} classes
 * @property {{ classes: string[], ids: string[], features: boolean, warning: string | null } | null} model
 * @property {{ columns: string[] } | null} table
 * @property {{ phase: string, reason?: string } | null} process
 */

/**
 * @typedef {object} Run
 * @property {boolean} isRunning
 * @property {number | null} done The part that is done, once that is known.
 * @property {number[][] | null} counts The matrix behind the page's accuracy.
 * @property {import('../metrics.js').PlainResult} [metric] What stands for the accuracy of labels or a number.
 * @property {import('./wording.js').Warnings} warnings
 * @property {import('./explained.js').MissingFile[]} missing
 */

/** @param {number[]} numbers */
const sum = (numbers) => numbers.reduce((all, it) => all + it, 0);

/**
 * @param {Shown} shown
 * @param {Run} run
 */
function drawRing({ classes, model, table }, { isRunning, done, counts, metric }) {
  element('dial').classList.toggle('waiting', isRunning && !done);
  if (isRunning) {
    // Rounded down, so that 100 % means done.
    return drawDial(percent(Math.floor((done ?? 0) * 100) / 100), 'done', [{ colour: 'var(--accent)', size: done || 0.2 }], 1);
  }
  if (model && counts) {
    const parts = labelColours({ classes, model, table }).map((colour, label) => ({ colour, size: counts[label]?.[label] ?? 0 }));
    const [right, all] = [sum(parts.map((it) => it.size)), sum(counts.flat())];
    return drawDial(percent(right / all, right < all ? 1 : 0), 'right', parts, all);
  }
  if (metric) return drawDial(metric.figure, metric.words, [{ colour: 'var(--accent)', size: metric.share }], 1, metric.lead);
  if (table) return drawDial(String(table.columns.length), 'columns', [], 1);
  const parts = classes.map(({ photos }, at) => ({ colour: classColour(at), size: photos.length }));
  const all = sum(parts.map((it) => it.size));
  drawDial(String(all), all === 1 ? 'photo' : 'photos', parts, all);
}

/**
 * @param {Shown} shown
 * @param {Run} run
 */
export function drawOutcome(shown, run) {
  const { model, process } = shown;
  drawRing(shown, run);
  element('bench').classList.toggle('running', run.isRunning);
  element('bench').classList.toggle('trained', Boolean(model));
  const reason = process?.phase === 'failed' ? process.reason ?? '' : '';
  element('failure').hidden = !reason;
  const why = run.missing.length > 0 ? missingNetwork(reason, run.missing) : explained(reason);
  fill('failure', reason ? [make('div', {}, ...why)] : []);
  const warnings = run.isRunning || !model ? [] : [...leaks(run.warnings, model), ...(run.counts ? weaknesses(run.counts, model.classes) : [])];
  refill(element('notes'), warnings.map((text) => keyed(text, make('li', {}, text))));
}
