// Asks the model about a photo, the camera or a row, and lists the downloads.

import { address, naming, post } from './api.js';
import { frame, startCamera, stopCamera } from './camera.js';
import { $, hint, keyed, make, refill, trouble } from './dom.js';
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
// The answer on the screen, and the hash of the model that the page shows.
let [latest, shownModel] = [null, null];

async function answer(project, body) {
  const number = ++asked;
  const { classes, probabilities, note } = await post('predict', naming(project), body);
  if (!project.isOpen || number !== asked) return;
  latest = { probabilities, note };
  drawAnswer(classes);
}

function drawAnswer(classes) {
  const { probabilities, note } = latest;
  const all = classes.map((name, label) => ({ name, value: probabilities[label] }));
  const best = all.toSorted((a, b) => b.value - a.value).slice(0, MAX_BARS);
  // Only the class is announced, and the bars keep their order, so that a camera does not make them flicker.
  setText($('answer'), note ? `${best[0].name} (${note})` : best[0].name);
  $('bars').replaceChildren(...all.filter((it) => best.includes(it)).map(({ name, value }) =>
    make('li', {}, make('span', {}, name), make('progress', { value, ariaHidden: 'true' }), percent(value, 1))));
}

/** Switches the camera off, and forgets the last answer. */
export function stopTrying() {
  asked++;
  latest = null;
  stopCamera($('try-video'));
  URL.revokeObjectURL($('try-image').src);
  $('try-video').hidden = $('try-image').hidden = true;
  $('try-camera').ariaPressed = 'false';
  for (const id of ['answer', 'bars']) $(id).replaceChildren();
}

export async function tryPhoto(project, file) {
  if (!file) return;
  stopTrying();
  trouble('');
  await answer(project, file);
  Object.assign($('try-image'), { src: URL.createObjectURL(file), hidden: false });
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

/** One field for each column. The row goes as CSV, so it is read as `ffp2p predict` reads it. */
function drawFields(project) {
  const { inputs, hash } = project.shown.model;
  if ($('try-row').dataset.model === hash) return;
  $('try-row').dataset.model = hash;
  const fields = inputs.map(({ categories }) =>
    categories.length > 0 ? make('select', {}, ...categories.map((it) => new Option(it, it))) : make('input', { type: 'text' }));
  $('try-row').replaceChildren(...fields.map((field, at) => make('label', {}, inputs[at].name, field)), make('button', {}, 'Ask'));
}

export function drawTrying(project) {
  const { model, table, classes } = project.shown;
  const isTable = model?.inputs.length > 0;
  if (shownModel !== model?.hash) stopTrying();
  shownModel = model?.hash;
  if (latest) drawAnswer(model.classes);
  $('try').hidden = !model;
  $('try-photo').hidden = isTable;
  $('try-row').hidden = !isTable;
  if (isTable) drawFields(project);
  $('try-file').onchange = () => {
    const [file] = $('try-file').files;
    // The same photo can then be tried on the next model.
    $('try-file').value = '';
    return tryPhoto(project, file);
  };
  $('try-camera').onclick = () => toggleCamera(project);
  $('try-row').onsubmit = (event) => {
    event.preventDefault();
    const line = (cells) => cells.map((cell) => `"${cell.replaceAll('"', '""')}"`).join(',');
    const typed = model.inputs.map((_, at) => $('try-row').elements[at].value || '?');
    answer(project, `${line(model.inputs.map((it) => it.name))}\n${line(typed)}\n`);
  };
  const data = ['zip', 'Zip', table ? 'The table' : 'The photos, in a folder for each class'];
  $('take').hidden = !model && !table && classes.every((it) => it.photos.length === 0);
  refill($('downloads'), [...(model ? MODEL_FILES : []), data].map(([format, name, words]) =>
    keyed(format, make('li', {}, make('a', { href: address('download', { ...naming(project), format }), download: `${project.name}.${format}` }, name), hint(words)))));
}
