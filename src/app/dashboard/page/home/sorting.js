// Answers many photos at once, and offers them sorted into folders. The least sure come first, because they teach the most.

import { address, ask, naming, post } from './api.js';
import { classChoice } from './class_choice.js';
import { classColour, labelColours, tag } from './class_colours.js';
import { make } from './dom.js';
import { element, reveal, say } from './parts.js';
import { count, percent } from '../format.js';

/**
 * @typedef {import('./class_choice.js').Project & { name: string, shown: import('./class_colours.js').Trained & { model: { hash: string } } }} Project
 * @typedef {{ path: string, file: File, classId?: string }} Photo With the class that the user has chosen for it.
 * @typedef {{ photo: Photo, label: number, confidence: number, isUnsure: boolean, isUnfamiliar: boolean }} Answer
 * @typedef {{ upload?: string, model: string, photos: Photo[], answers: Answer[], failures: string[], pictures: string[] }} Sorting
 */

/** Each answer takes one core. */
const PARALLEL = Math.min(4, navigator.hardwareConcurrency || 2);
const SHOWN_AT_ONCE = 24;

/** @type {Sorting | null} */
let current = null;

/**
 * Differs whenever the answers or their names would.
 * @param {Project} project
 */
const modelOf = ({ shown }) => JSON.stringify([shown.model.hash, shown.model.classes]);

/** Ends the sorting, and frees what it holds here and in the program. */
export function stopSorting() {
  current?.pictures.forEach((picture) => URL.revokeObjectURL(picture));
  // If the program has ended, so has the upload.
  if (current?.upload) ask('', 'cancel-upload', { upload: current.upload }).catch(() => {});
  current = null;
  element('sorted').hidden = true;
}

/**
 * Sorts the same photos again after a training or a rename.
 * @param {Project} project
 */
export async function updateSorting(project) {
  if (!project.shown.model) stopSorting();
  else if (current && current.model !== modelOf(project)) await sortPhotos(project, current.photos);
}

/**
 * Moves a photo to the folder of the class that the user has chosen, if any.
 * @param {Project} project
 * @param {Sorting} sorting
 * @param {Photo} photo
 */
async function correct(project, { upload }, photo) {
  if (!project.shown.classes.some((it) => it.id === photo.classId)) delete photo.classId;
  else await post('correct', { ...naming(project), upload, path: photo.path, class_id: photo.classId }, photo.file);
}

/**
 * @param {Project} project
 * @param {Sorting} sorting
 */
function drawFolders({ shown }, { answers }) {
  const colours = labelColours(shown);
  const folders = new Map([
    ...shown.model.ids.map((id, label) => ({ id, name: shown.model.classes[label], colour: colours[label] })),
    ...shown.classes.map(({ id, name }, at) => ({ id, name, colour: classColour(at) })),
    { id: '', name: 'unsure or unfamiliar', colour: 'var(--muted)' },
  ].map((it) => [it.id, it]));
  const places = answers.map(({ photo, label, isUnsure }) => photo.classId ?? (isUnsure ? '' : shown.model.ids[label]));
  const sized = [...folders.values()].map((it) => ({ ...it, size: places.filter((id) => id === it.id).length }));
  element('sorted-folders').replaceChildren(...sized.filter((it) => it.size > 0).map((it) => tag(`${it.name}: ${it.size}`, it.colour)));
}

/**
 * @param {Project} project
 * @param {Sorting} sorting
 * @param {Answer} answer
 * @param {{ name: string, colour: string }} guess Its class.
 */
function tile(project, sorting, { photo, confidence, isUnfamiliar }, guess) {
  const { path, file } = photo;
  /** @param {string} classId */
  const onAdded = async (classId) => {
    photo.classId = classId;
    if (current !== sorting) return;
    await correct(project, sorting, photo);
    drawFolders(project, sorting);
  };
  const picture = URL.createObjectURL(file);
  sorting.pictures.push(picture);
  const words = isUnfamiliar ? 'unlike the training photos' : `${percent(confidence)} sure`;
  return make('li', {},
    make('img', { src: picture, alt: '', loading: 'lazy' }),
    make('span', { className: 'hint', title: path }, file.name),
    make('span', {}, tag(guess.name, guess.colour), `, ${words}`),
    classChoice(project, { name: path, prompt: 'Class…', guess: guess.name, photo: () => file, onAdded }));
}

/**
 * @param {Project} project
 * @param {Sorting} sorting
 * @param {{ name: string, colour: string }[]} classes By label.
 */
function drawResult(project, sorting, classes) {
  const { answers, failures, upload } = sorting;
  const unread = failures.length > 0 ? ` ${count(failures.length, 'file')} could not be read, such as ${failures[0]}.` : '';
  say('sorted-words', `${count(answers.length, 'photo')} sorted.${unread}`);
  drawFolders(project, sorting);
  element('sorted-result').hidden = answers.length === 0;
  Object.assign(element('sorted-zip'), { href: address('download', { ...naming(project), format: 'zip', upload }), download: `${project.name} sorted.zip` });
  const waiting = answers.toSorted((one, other) => one.confidence - other.confidence);
  const showMore = () => {
    const next = waiting.splice(0, SHOWN_AT_ONCE);
    element('sorted-photos').append(...next.map((it) => tile(project, sorting, it, classes[it.label])));
    element('sorted-more').hidden = waiting.length === 0;
  };
  element('sorted-more').onclick = showMore;
  showMore();
}

/**
 * @param {Project} project
 * @param {Photo[]} photos
 */
export async function sortPhotos(project, photos) {
  const isRepeat = current?.photos === photos;
  stopSorting();
  /** @type {Sorting} */
  const sorting = { model: modelOf(project), photos, answers: [], failures: [], pictures: [] };
  current = sorting;
  const colours = labelColours(project.shown);
  const classes = project.shown.model.classes.map((name, label) => ({ name, colour: colours[label] }));
  const bytes = photos.reduce((sum, { file }) => sum + file.size, 0);
  sorting.upload = await ask(project, 'begin-upload', { files: photos.length, bytes });
  if (current !== sorting) return;
  const progress = /** @type {HTMLProgressElement} */ (element('sorted-progress'));
  const waiting = photos.toReversed();
  const drawProgress = () => {
    Object.assign(progress, { max: photos.length, value: sorting.answers.length + sorting.failures.length });
    say('sorted-count', `${progress.value} of ${photos.length}`);
  };
  const answerNext = async () => {
    for (let photo = waiting.pop(); photo && current === sorting; photo = waiting.pop()) {
      try {
        /** @type {{ probabilities: number[], note: string | null, is_unsure: boolean }} */
        const found = await post('predict', { ...naming(project), upload: sorting.upload, path: photo.path }, photo.file);
        const confidence = Math.max(...found.probabilities);
        await correct(project, sorting, photo);
        sorting.answers.push({ photo, confidence, label: found.probabilities.indexOf(confidence), isUnsure: found.is_unsure, isUnfamiliar: found.note !== null });
      } catch (error) {
        sorting.failures.push(`${photo.path} (${/** @type {Error} */ (error).message})`);
      }
      if (current === sorting) drawProgress();
    }
  };
  for (const id of ['sorted-folders', 'sorted-photos']) element(id).replaceChildren();
  say('sorted-words', `Sorting ${count(photos.length, 'file')}`);
  element('sorted-stop').onclick = () => waiting.splice(0);
  element('sorted-result').hidden = true;
  element('sorted-working').hidden = false;
  element('sorted').hidden = false;
  drawProgress();
  if (!isRepeat) reveal('sorted');
  await Promise.all(Array.from({ length: PARALLEL }, answerNext));
  if (current !== sorting) return;
  element('sorted-working').hidden = true;
  drawResult(project, sorting, classes);
}
