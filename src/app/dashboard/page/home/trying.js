// Asks the model about a photo, the camera or a row, and lists the downloads.

import { answerTable, forgetTable } from './answered_table.js';
import { address, naming, post } from './api.js';
import { frame, startCamera, stopCamera } from './camera.js';
import { classChoice } from './class_choice.js';
import { classColour, coloured, labelPositions, tag } from './class_colours.js';
import { $, hint, keyed, make, refill, trouble } from './dom.js';
import { chosen } from './files.js';
import { fill } from './parts.js';
import { showReasons } from './reasons.js';
import { sortPhotos, updateSorting } from './sorting.js';
import { hasClasses, hasNumber, labelsOrNumber } from './tasks.js';
import { textBox } from './text_box.js';
import { plain } from './wording.js';
import { percent } from '../format.js';
import { setText } from '../header.js';

const MAX_BARS = 10;
const INTERVAL = 120; // milliseconds between two frames, at least

const MODEL_FILES = [
  ['html', 'Web page', 'One file that works in any browser, without the internet'],
  ['onnx', 'ONNX', 'For onnxruntime and OpenCV'],
  ['safetensors', 'Safetensors', 'For ffp2p predict, and to train further'],
];

// Counts the questions, so that a late answer about the camera does not replace that about a photo.
let asked = 0;
let examples = 0;
// The tried photos that the project has already.
const examplePhotos = new WeakSet();
// The answer on the screen, and the hash of the model that the page shows.
let [latest, shownModel] = [null, null];

async function answer(project, body, parameters = {}) {
  const number = ++asked;
  const reply = await post('predict', { ...naming(project), ...parameters }, body).catch((error) => number === asked && Promise.reject(error));
  if (!project.isOpen || number !== asked || !project.shown.model) return;
  const { classes, probabilities, note, answer: found } = reply;
  latest = { probabilities, note, found, photo: project.shown.model.inputs.length === 0 ? body : null };
  drawAnswer(project, classes);
}

/** The model's classes with their colours, in the order of the cards. */
function inOrder({ shown }, names) {
  const positions = labelPositions(shown);
  return names.map((name, label) => ({ name, label, colour: classColour(positions[label] ?? -1) })).sort((a, b) => positions[a.label] - positions[b.label]);
}

const bar = ({ name, colour, value }, figure) => coloured(make('li', {}, make('span', { title: name }, name), make('progress', { value, ariaHidden: 'true' }), figure), colour);

function drawAnswer(project, classes) {
  const { probabilities, note, found } = latest;
  const remark = note ? [' ', found.guess ? make('span', { className: 'hint warning' }, plain(note).text) : hint(plain(note).text)] : [];
  if (!hasClasses(project.shown.model)) fill('answer', [...labelsOrNumber(found, project.shown), ...remark]);
  if (!probabilities) return;
  const all = inOrder(project, classes).map((it) => ({ ...it, value: probabilities[it.label] }));
  const best = all.toSorted((a, b) => b.value - a.value).slice(0, MAX_BARS);
  // Only the class is announced, and the bars keep their order, so that a camera does not make them flicker.
  if (hasClasses(project.shown.model)) fill('answer', [tag(best[0].name, best[0].colour), ...remark]);
  $('bars').replaceChildren(...all.filter((it) => best.includes(it)).map((it) => bar(it, percent(it.value, 1))));
  drawFollowUp(project);
}

/** Why, and the correction. They are made anew only if the classes change, because the camera answers several times a second. */
function drawFollowUp(project) {
  $('follow-up').hidden = !latest.photo;
  $('why').onclick = () => showReasons(project, latest.photo);
  $('correction').hidden = examplePhotos.has(latest.photo);
  const classes = JSON.stringify([project.id, project.shown.classes.map((it) => [it.id, it.name])]);
  if ($('correction').dataset.classes === classes) return;
  $('correction').dataset.classes = classes;
  $('correction').replaceChildren(classChoice(project, { name: 'this photo', prompt: 'Wrong, it is…', photo: () => latest.photo }));
}

/** Switches the camera off, and forgets the last answer. */
export function stopTrying() {
  asked++;
  latest = null;
  forgetTable();
  stopCamera($('try-video'));
  URL.revokeObjectURL($('try-image').src);
  $('try-video').hidden = $('try-image').hidden = true;
  $('try-camera').ariaPressed = 'false';
  $('follow-up').hidden = true;
  delete $('correction').dataset.classes;
  for (const id of ['answer', 'bars']) $(id).replaceChildren();
}

/** One photo gets its answer, and several are sorted. */
export async function tryPhotos(project, files) {
  if (files.length === 0) return;
  trouble('');
  if (project.shown.model.inputs.length > 0) return tryTable(project, files[0].file);
  await (files.length === 1 ? tryPhoto(project, files[0].file) : sortPhotos(project, files));
}

/** A single row is also answered as if it had been typed. */
async function tryTable(project, file) {
  stopTrying();
  if ((await answerTable(project, file)) === 1) await answer(project, file);
}

async function tryPhoto(project, file) {
  stopTrying();
  trouble('');
  await answer(project, file);
  // Most browsers cannot show HEIC or TIFF.
  const onerror = () => { $('try-image').hidden = true; };
  Object.assign($('try-image'), { src: URL.createObjectURL(file), hidden: false, onerror });
}

/** Tries one of the project's photos, from each class in turn. */
async function tryExample(project) {
  const classes = project.shown.classes.map((it) => it.photos.filter((photo) => !photo.endsWith('.features'))).filter((it) => it.length > 0);
  const photos = classes[examples++ % classes.length];
  const response = await fetch(address('thumbnail', { ...naming(project), photo: photos[Math.floor(Math.random() * photos.length)], large: true }));
  if (!response.ok) throw new Error(await response.text());
  const photo = await response.blob();
  examplePhotos.add(photo);
  await tryPhoto(project, photo);
}

async function toggleCamera(project) {
  const video = $('try-video');
  const wasOn = Boolean(video.srcObject);
  stopTrying();
  if (wasOn) return;
  await startCamera(video);
  video.hidden = false;
  $('try-camera').ariaPressed = 'true';
  for (const stream = video.srcObject; video.srcObject === stream; ) {
    const photo = await frame(video);
    if (video.srcObject !== stream) return;
    await Promise.all([answer(project, photo), new Promise((resume) => setTimeout(resume, INTERVAL))]);
  }
}

/** One field for each column. */
function drawFields(project) {
  const { inputs, hash } = project.shown.model;
  if ($('try-row').dataset.model === hash) return;
  $('try-row').dataset.model = hash;
  const fields = inputs.map(({ categories, is_text }) => is_text ? textBox() :
    categories.length > 0 ? make('select', {}, ...categories.filter((it) => it !== '').map((it) => new Option(it, it)), new Option('(unknown)', '')) : make('input', { type: 'text' }));
  $('try-row').replaceChildren(...fields.map((field, at) => make('label', {}, inputs[at].name, field)), make('button', { className: 'primary' }, 'Ask'));
}

/** Takes the last answer and the last error away, because they are about other values. */
function forgetRow() {
  asked++;
  latest = null;
  trouble('');
  for (const id of ['answer', 'bars']) $(id).replaceChildren();
}

export function drawTrying(project) {
  const { model, table, classes } = project.shown;
  const isTable = model?.inputs.length > 0;
  const hasText = model?.inputs.some((it) => it.is_text);
  if (shownModel !== model?.hash) stopTrying();
  if (project.isExample && model && shownModel !== model.hash) tryExample(project);
  shownModel = model?.hash;
  updateSorting(project);
  if (latest) drawAnswer(project, model.classes);
  const known = model ? inOrder(project, model.classes) : (table ? [] : classes).map(({ name }, at) => ({ name, colour: classColour(at) }));
  $('no-bars').hidden = hasNumber(model);
  $('no-bars').replaceChildren(...known.slice(0, MAX_BARS).map((it) => bar({ ...it, value: 0 }, '')));
  const waiting = project.shown.joined ? 'The model will arrive here after the next training.' : 'Train the model, and its answers appear here.';
  setText($('try-hint'), model ? 'Drop a photo here, or a folder to sort. Or show something to the camera.' : waiting);
  $('viewer').hidden = isTable;
  $('try-photo').hidden = !model || isTable;
  Object.assign($('try-example'), { hidden: !classes.some((it) => it.photos.some((photo) => !photo.endsWith('.features'))), onclick: () => tryExample(project) });
  $('try-row').hidden = $('try-table').hidden = !isTable;
  if (isTable) drawFields(project);
  $('try-file').onchange = $('try-folder').onchange = $('try-table-file').onchange = ({ target }) => tryPhotos(project, chosen(target));
  $('try-camera').onclick = () => toggleCamera(project);
  $('try-row').oninput = forgetRow;
  $('try-row').onsubmit = (event) => {
    event.preventDefault();
    forgetRow();
    const fields = $('try-row').querySelectorAll('input, select, textarea');
    answer(project, JSON.stringify(Object.fromEntries(model.inputs.map(({ name }, at) => [name, fields[at].value.trim()]))), { cells: true });
  };
  const data = ['zip', 'Zip', table ? 'The table' : 'The photos, in a folder for each class'];
  $('take').hidden = !model && !table && classes.every((it) => it.photos.length === 0);
  refill($('downloads'), [...MODEL_FILES.filter(([format]) => model && !((hasText || !hasClasses(model)) && format === 'html')), data].map(([format, name, words]) =>
    keyed(format, make('li', {}, make('a', { href: address('download', { ...naming(project), format }), download: `${project.name}.${format}`, title: words }, name)))));
}
