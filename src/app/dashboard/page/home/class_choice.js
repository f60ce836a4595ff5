// The control that adds a tried photo to the class that it really belongs to.

import { button, make } from './dom.js';

/**
 * @typedef {object} Project
 * @property {{ classes: { id: string, name: string }[] }} shown
 * @property {(classId: string, files: { path: string, file: Blob }[]) => Promise<void>} add
 */

/**
 * A list of the classes and a button. The list alone would act on each arrow key.
 * @param {Project} project
 * @param {object} choice
 * @param {string} choice.name What screen readers call the photo.
 * @param {string} choice.prompt The list's first entry.
 * @param {string} [choice.guess] The name of the class that is chosen at first.
 * @param {() => Blob} choice.photo
 * @param {(classId: string) => Promise<void>} [choice.onAdded]
 * @returns {HTMLElement}
 */
export function classChoice(project, { name, prompt, guess, photo, onAdded }) {
  const options = project.shown.classes.map((it) => new Option(it.name, it.id, false, it.name === guess));
  const list = make('select', { ariaLabel: `The class of ${name}` }, new Option(prompt, ''), ...options);
  const outcome = make('span', { className: 'hint', role: 'status' });
  const add = button('Add', `Add ${name} to that class`, async () => {
    if (!list.value) return list.focus();
    const file = photo();
    const path = file instanceof File ? file.name : `photo-${Date.now()}.jpg`;
    const words = `Added to ${list.selectedOptions[0].text}`;
    const classId = list.value;
    await project.add(classId, [{ path, file }]);
    await onAdded?.(classId);
    outcome.textContent = words;
    list.value = '';
  });
  return make('div', { className: 'choice' }, list, add, outcome);
}
