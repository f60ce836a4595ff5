// The invitation as a room sees it on a wall: how to join, the photos as they come, and then the machines at work.

import { classColour, coloured, tag } from './class_colours.js';
import { thumbnail } from './classes.js';
import { keyed, make, refill } from './dom.js';
import { element, fill, input, say } from './parts.js';
import { drawCode } from './qr_code.js';
import { count } from '../format.js';

/**
 * @typedef {object} Project
 * @property {string} id
 * @property {boolean} isTraining
 * @property {(project: Project) => void} draw
 * @property {import('./invitation.js').Shown & { classes: { name: string, photos: string[] }[] }} shown
 */

const MAX_PHOTOS = 24;
const MAX_CLASSES = 12;

/**
 * The contributed photos in the order of their arrival, and the id of their project.
 * @type {{ project?: string, photos: string[] }}
 */
let arrivals = { photos: [] };

/** @param {Project} project */
function drawPhotos(project) {
  const positions = new Map(project.shown.classes.flatMap((it, position) => it.photos.map((photo) => [photo, position])));
  const contributed = [...positions.keys()].filter((photo) => photo.startsWith('from-') && !photo.endsWith('.features'));
  const earlier = arrivals.project === project.id ? arrivals.photos.filter((photo) => positions.has(photo)) : [];
  arrivals = { project: project.id, photos: [...new Set([...earlier, ...contributed])] };
  const isShown = element('poster').hasAttribute('open') && input('poster-shows-photos').checked && !project.isTraining;
  const latest = isShown ? arrivals.photos.slice(-MAX_PHOTOS).reverse() : [];
  const tile = (/** @type {string} */ photo) => coloured(make('li', {}, thumbnail(project, photo)), classColour(positions.get(photo) ?? -1));
  refill(element('poster-photos'), latest.map((photo) => keyed(photo, tile(photo))));
}

/**
 * @param {string} headline What the training does, or its score.
 */
export const announce = (headline) => say('poster-phase', headline);

/** @param {Project} project */
export function drawProjector(project) {
  const { name, classes, invitation, contributors = [] } = project.shown;
  const poster = /** @type {HTMLDialogElement} */ (element('poster'));
  if (!invitation) return poster.close();
  const photos = contributors.flatMap((it) => [it.waiting, ...Object.values(it.photos)]).reduce((all, it) => all + it, 0);
  const people = contributors.length === 1 ? '1 person' : `${contributors.length} people`;
  say('poster-title', `Add your photos to ${name}`);
  say('poster-link', invitation.short);
  say('poster-line', invitation.line);
  say('poster-secret', invitation.code ? `with the code ${invitation.code}` : '');
  say('poster-count', contributors.length > 0 ? `${people}, ${count(photos, 'photo')}` : 'Scan the code with a phone on this network');
  const tags = classes.slice(0, MAX_CLASSES).flatMap((it, at) => [tag(it.name, classColour(at)), ' ']);
  fill('poster-classes', classes.length > MAX_CLASSES ? [...tags, `and ${classes.length - MAX_CLASSES} more`] : tags);
  drawCode('poster-qr', invitation.qr);
  drawPhotos(project);
  const open = () => {
    poster.showModal();
    project.draw(project);
  };
  element('enlarge').onclick = open;
  element('project-it').onclick = open;
  element('poster-close').onclick = () => poster.close();
  // The picture of the machines goes back to its card.
  poster.onclose = () => arrivals.project === project.id && !element('project').hidden && project.draw(project);
  input('poster-shows-photos').onchange = () => drawPhotos(project);
  Object.assign(element('poster-train'), { hidden: project.isTraining, onclick: () => element('train').click() });
}
