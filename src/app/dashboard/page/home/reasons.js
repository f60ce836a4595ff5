// Shows why the model gave an answer: the parts of the photo that counted, and the most similar training photos.

import { naming, post } from './api.js';
import { classColour, tag } from './class_colours.js';
import { thumbnail } from './classes.js';
import { make } from './dom.js';
import { element, say } from './parts.js';
import { plain } from './wording.js';

/** Counts the questions, so that a late answer does not replace a newer one. */
let asked = 0;

/**
 * @param {{ name: string, shown: { classes: { name: string, photos: string[] }[] } }} project
 * @param {Blob} photo
 */
export async function showReasons(project, photo) {
  const dialog = /** @type {HTMLDialogElement} */ (element('reasons'));
  const number = ++asked;
  say('reasons-title', 'Looking at each part of the photo…');
  element('reasons-found').hidden = true;
  element('reasons-close').onclick = () => dialog.close();
  dialog.showModal();
  /** @type {{ class: string, caption: string, picture: string, nearest: string[] }} */
  const found = await post('explain', naming(project), photo).catch((error) => {
    dialog.close();
    throw error;
  });
  if (number !== asked) return;
  const { classes } = project.shown;
  const similar = found.nearest.flatMap((name) => {
    const position = classes.findIndex((it) => it.photos.includes(name));
    return position < 0 ? [] : [make('li', {}, thumbnail(project, name), tag(classes[position].name, classColour(position)))];
  });
  say('reasons-title', `Why ${found.class}?`);
  say('reasons-caption', plain(found.caption).text);
  Object.assign(element('reasons-picture'), { src: found.picture });
  element('reasons-photos').replaceChildren(...similar);
  element('reasons-similar').hidden = similar.length === 0;
  element('reasons-found').hidden = false;
}
