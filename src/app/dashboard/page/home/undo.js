// The bar that takes back a project's latest deletion or move.

import { element } from './parts.js';

/**
 * @typedef {object} Steps
 * @property {{ id: number, words: string, days: number, is_move: boolean }} latest
 * @property {boolean} has_deletions
 * @property {number} count
 * @property {number} most
 */

/** Holds the step for which the bar was put aside: it then stands below the examples. */
const DOCKED = 'docked';

/**
 * @param {() => Steps | null} steps What can be undone, as the page shows it at that moment.
 * @param {(action: string, fields: () => object | null) => Promise<unknown>} change
 * @param {boolean} isTraining A training puts the bar aside.
 */
export function drawUndo(steps, change, isTraining) {
  const now = steps();
  if (!now && element('undo-bar').contains(document.activeElement)) element('classes').focus({ preventScroll: true });
  element('undo-bar').hidden = !now;
  if (!now) return;
  const { latest, count, most } = now;
  const words = `You ${latest.words}.`;
  if (element('undo-words').textContent !== words) element('undo-words').textContent = words;
  const days = `${latest.days} ${latest.days === 1 ? 'day' : 'days'}`;
  element('undo-kept').textContent = `Kept on this machine for ${days}, or ${most} further changes.${count > 1 ? ` ${count} changes can be undone.` : ''}`;
  const dock = () => {
    const isDocked = sessionStorage.getItem(DOCKED) === String(latest.id);
    element('undo-bar').classList.toggle('floating', !isDocked);
    element('undo-dock').hidden = isDocked;
    element('purge').hidden = isDocked ? !now.has_deletions : latest.is_move;
  };
  if (isTraining) sessionStorage.setItem(DOCKED, String(latest.id));
  dock();
  element('undo-dock').onclick = () => {
    sessionStorage.setItem(DOCKED, String(latest.id));
    dock();
  };
  // A second click comes before the first has its answer, and means the step before.
  element('undo').onclick = () => change('undo', () => {
    const step = steps()?.latest.id;
    return step === undefined ? null : { step };
  });
  element('purge').onclick = () => confirm('Delete for good all that was deleted from this project? Nothing can be undone afterwards.')
    && change('purge', () => ({ step: latest.id }));
}

addEventListener('keydown', (event) => {
  const isTyping = event.target instanceof HTMLInputElement && event.target.type === 'text';
  const isUndo = (event.ctrlKey || event.metaKey) && !event.shiftKey && !event.altKey && event.key.toLowerCase() === 'z';
  if (!isUndo || isTyping || document.querySelector('dialog[open]')) return;
  const buttons = /** @type {NodeListOf<HTMLElement>} */ (document.querySelectorAll('#undo, #deleted button'));
  const button = [...buttons].find((it) => !it.closest('[hidden]'));
  if (!button) return;
  // The browser would undo the typing in a field that does not have the focus.
  event.preventDefault();
  button.click();
});
