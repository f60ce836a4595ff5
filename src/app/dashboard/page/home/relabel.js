// The dialog that moves a marked photo to another class.

import { button } from './dom.js';
import { element, say } from './parts.js';

/**
 * @typedef {object} Project
 * @property {{ classes: { id: string, name: string }[] }} shown
 * @property {Map<string, string>} missed For each marked photo, the class that the model sees.
 * @property {(action: string, fields: object) => Promise<unknown>} change
 */

/**
 * @param {Project} project
 * @param {string} photo
 * @param {string} within The id of its class.
 * @param {Node} picture
 */
export function relabel(project, photo, within, picture) {
  const dialog = /** @type {HTMLDialogElement} */ (element('relabel'));
  const seen = project.missed.get(photo);
  const others = project.shown.classes.filter((it) => it.id !== within).sort((a, b) => Number(b.name === seen) - Number(a.name === seen));
  const moves = others.map(({ id, name }) => button(`Move to ${name}`, `Move to ${name}`, () => {
    dialog.close();
    return project.change('move-photo', { photo, class: id, class_id: id, within });
  }));
  say('relabel-title', `The model sees ${seen}`);
  element('relabel-photo').replaceChildren(picture);
  element('relabel-moves').replaceChildren(...moves, button('Leave it', 'Leave it', () => dialog.close()));
  dialog.showModal();
}
