// The model of a complete run: its download, and its answer for a drawing or a photo.

import { percent } from './format.js';

/** @param {string} id */
const element = (id) => /** @type {HTMLElement} */ (document.getElementById(id));
const pad = /** @type {HTMLCanvasElement} */ (element('pad'));
const pen = /** @type {CanvasRenderingContext2D} */ (pad.getContext('2d'));

/** As in MNIST: the side of a picture, and that of the box which its strokes fill. */
const SIDE = 28;
const BOX = 18;
const STROKE = 2.4;

/** @type {number[][][]} Lines of points. */
let strokes = [];
let shownRun = '';
let asked = 0;

/** @param {string} run */
function sayClosed(run) {
  element('result-tools').hidden = true;
  element('answer').textContent = `The program has ended. To try the model, type: ffp2p replay ${run.slice(0, 8)}`;
}

/** @param {Blob | null | undefined} picture */
async function ask(picture) {
  if (!picture) return;
  const number = ++asked;
  try {
    const response = await fetch(`predict${location.search}`, { method: 'POST', headers: { 'content-type': 'application/octet-stream' }, body: picture });
    const answer = response.ok ? await response.json() : null;
    const text = answer ? answer.answer ?? `${answer.class} (${percent(answer.probability)} sure)` : await response.text();
    if (number === asked) element('answer').textContent = text;
  } catch {
    sayClosed(shownRun);
  }
}

/**
 * @param {CanvasRenderingContext2D} context
 * @param {number[][][]} lines
 */
function paint(context, lines) {
  const { width, height } = context.canvas;
  context.fillRect(0, 0, width, height);
  Object.assign(context, { strokeStyle: '#fff', lineWidth: (STROKE * width) / SIDE, lineCap: 'round', lineJoin: 'round' });
  for (const line of lines) {
    context.beginPath();
    for (const [x, y] of [line[0], ...line]) context.lineTo(x, y);
    context.stroke();
  }
}

/**
 * @param {CanvasRenderingContext2D} context A picture with some ink on black.
 * @returns {number[]}
 */
function centreOfMass(context) {
  const { width, height } = context.canvas;
  const { data } = context.getImageData(0, 0, width, height);
  let [mass, x, y] = [0, 0, 0];
  for (let pixel = 0; pixel < width * height; pixel += 1) {
    const ink = data[4 * pixel];
    mass += ink;
    x += ink * ((pixel % width) + 0.5);
    y += ink * (Math.floor(pixel / width) + 0.5);
  }
  return [x / mass, y / mass];
}

/** Dense layers know digits only at the usual place and size. */
function askAboutDrawing() {
  const ranges = [0, 1].map((axis) => strokes.flat().map((point) => point[axis])).map((all) => [Math.min(...all), Math.max(...all)]);
  const scale = (pad.width * BOX) / SIDE / Math.max(1, ...ranges.map(([low, high]) => high - low));
  const copy = /** @type {HTMLCanvasElement} */ (pad.cloneNode());
  const context = /** @type {CanvasRenderingContext2D} */ (copy.getContext('2d'));
  /** @param {number[]} centre The point of the drawing that goes into the middle. */
  const paintAround = (centre) => paint(context, strokes.map((line) => line.map((point) => point.map((at, axis) => pad.width / 2 + scale * (at - centre[axis])))));

  // MNIST's digits are centred by their mass, which only a first painting shows.
  const middle = ranges.map(([low, high]) => (low + high) / 2);
  paintAround(middle);
  paintAround(centreOfMass(context).map((at, axis) => middle[axis] + (at - pad.width / 2) / scale));
  copy.toBlob(ask);
}

/** @param {PointerEvent} event */
function extend(event) {
  if (!pad.hasPointerCapture(event.pointerId)) return;
  strokes.at(-1)?.push([event.offsetX, event.offsetY].map((at) => (at * pad.width) / pad.clientWidth));
  paint(pen, strokes);
}

pad.onpointerdown = (event) => {
  pad.setPointerCapture(event.pointerId);
  strokes.push([]);
  extend(event);
};
pad.onpointermove = extend;
pad.addEventListener('lostpointercapture', askAboutDrawing);
element('clear').onclick = () => {
  strokes = [];
  asked += 1;
  paint(pen, strokes);
  element('answer').textContent = 'Draw in the square.';
};
element('picture').onchange = ({ target }) => ask(/** @type {HTMLInputElement} */ (target).files?.[0]);
element('download').setAttribute('href', `model.safetensors${location.search}`);

/**
 * @param {{ run: string, phase: string }} latest The state after all events, whichever moment is shown.
 * @param {string} link As in header.js.
 * @param {boolean} isOwn Whether the events are the server's, and not those of an opened file.
 */
export async function result({ run, phase }, link, isOwn) {
  const complete = isOwn && phase === 'done' ? run : '';
  if (complete && (link === 'lost' || link === 'gone')) sayClosed(run);
  if (complete === shownRun) return;
  shownRun = complete;
  element('result').hidden = true;
  if (!complete) return;
  const model = await fetch(`model.json${location.search}`).then((response) => response.json()).catch(() => undefined);
  if (model === null || shownRun !== run) return;
  element('result').hidden = false;
  if (!model) return sayClosed(run);
  element('result-tools').hidden = false;
  pad.hidden = model.reads !== 'drawings';
  element('clear').hidden = pad.hidden;
  element('choose').hidden = model.reads === 'rows';
  element('answer').textContent = pad.hidden ? '' : 'Draw in the square.';
}
