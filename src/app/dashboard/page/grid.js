// The grid of a run: a row for each layer, a column for each chapter, a colour for each machine.
//
// Rule: a frame's cost depends on the visible area, not on the run's length. A pixel that covers several cells gets
// their mean colour.

import { FONT, machine as colour, styled } from './colours.js';
import { setText } from './header.js';
import { UNKNOWN } from './run_state.js';
import { list, place } from './format.js';

const GAP = 3;
const AXIS = 20;
const TAKEN = 0.36;
const FADED = 0.12;
const LEGEND = 'A light cell is taken, a full one is done. Point at one, or use the arrow keys, to read it.';

const $ = (id) => document.getElementById(id);
const [box, span, canvas, closer] = ['grid', 'span', 'canvas', 'closer'].map($);
const context = canvas.getContext('2d');
const image = document.createElement('canvas');

let state = null;
let redraw = () => {};
let close = null; // null until the user chooses: zoom in only if the run does not fit
let follow = true;
let cursor = null; // the selected cell: shard, chapter, branch
let chosen = 0;

/** Sizes in CSS pixels: width of a chapter and height of a row. */
function sizes() {
  const wide = box.clientWidth;
  const fit = wide / Math.max(1, state.chapters);
  const near = Math.max(14, state.branches * 6 + 2);
  const rows = Math.max(1, state.places.length);
  const high = Math.max(6, Math.min(34, Math.floor(260 / rows) - GAP));
  const isClose = fit < near && (close ?? fit < 2);
  return { wide, fit, near, isClose, chapter: isClose ? near : fit, high, rows };
}

/** A cell's owner, and whether it is done. */
function look(shard, chapter, branch) {
  const { branches, chapters, cells, taken, owners, front } = state;
  const by = cells[(shard * chapters + chapter) * branches + branch];
  if (by) return [by, true];
  return [taken[chapter * branches + branch] || (front[shard] === chapter ? owners[shard] : 0), false];
}

/** One row of the image: the mean colours of the cells that each pixel covers. */
function paint(data, row, wide, first, last, colours) {
  const { branches } = state;
  const slices = (last - first) * branches;
  for (let x = 0; x < wide; x++) {
    const from = Math.floor((x * slices) / wide);
    const to = Math.max(from + 1, Math.floor(((x + 1) * slices) / wide));
    let [red, green, blue, all] = [0, 0, 0, 0];
    for (let slice = from; slice < to; slice++) {
      const branch = slice % branches;
      const [by, done] = look(row, first + (slice - branch) / branches, branch);
      if (!by) continue;
      const weight = (done ? 1 : TAKEN) * (chosen && by !== chosen ? FADED : 1);
      const own = by === UNKNOWN ? colours[0] : colours[by];
      red += own[0] * weight;
      green += own[1] * weight;
      blue += own[2] * weight;
      all += weight;
    }
    if (all === 0) continue;
    const at = (row * wide + x) * 4;
    data[at] = red / all;
    data[at + 1] = green / all;
    data[at + 2] = blue / all;
    data[at + 3] = (all / (to - from)) * 255;
  }
}

/** The numbers of the chapters below the grid, as many as there is room for. */
function ticks(first, last, chapter, left, top) {
  context.fillStyle = styled('muted');
  context.font = FONT;
  context.textBaseline = 'top';
  const room = 56 / chapter;
  const scale = 10 ** Math.floor(Math.log10(Math.max(1, room)));
  const step = [1, 2, 5, 10].map((by) => by * scale).find((by) => by >= room) ?? scale * 10;
  for (let at = Math.ceil(first / step) * step; at < last; at += step) {
    const x = at * chapter - left;
    if (x >= 0 && x < box.clientWidth - 24) context.fillText(at === 0 ? 'chapter 0' : `${at}`, x + 1, top + 5);
    if (at === 0 && room > 0 && step * chapter < 72) at += step;
  }
}

/** Draws the grid of a state. */
export function grid(next, options) {
  [state, chosen] = [next, options.chosen];
  box.dataset.done = state.done;
  const { wide, fit, near, isClose, chapter, high, rows } = sizes();
  const tall = rows * (high + GAP) + AXIS;
  closer.hidden = fit >= near;
  closer.setAttribute('aria-pressed', String(isClose));
  span.style.width = `${Math.max(wide, Math.floor(state.chapters * chapter))}px`;
  if (isClose && follow) box.scrollLeft = Math.max(0, Math.max(0, ...state.front) * chapter - wide * 0.7);
  const dots = Math.min(2, devicePixelRatio || 1);
  if (canvas.width !== Math.round(wide * dots) || canvas.height !== Math.round(tall * dots)) {
    [canvas.width, canvas.height] = [Math.round(wide * dots), Math.round(tall * dots)];
    [canvas.style.width, canvas.style.height] = [`${wide}px`, `${tall}px`];
  }
  context.setTransform(dots, 0, 0, dots, 0, 0);
  context.clearRect(0, 0, wide, tall);
  labels(high);
  setText($('cell'), cursor ? describe() : state.chapters ? LEGEND : '');
  if (!state.chapters || !wide) return;

  const left = box.scrollLeft;
  const first = Math.floor(left / chapter);
  const last = Math.min(state.chapters, Math.ceil((left + wide) / chapter));
  const pixels = Math.max(1, Math.min((last - first) * state.branches, Math.round(wide * dots)));
  const data = new ImageData(pixels, rows);
  const colours = [[140, 146, 156], ...state.machines.map((_, index) => colour(index + 1))];
  for (let row = 0; row < rows; row++) paint(data.data, row, pixels, first, last, colours);
  [image.width, image.height] = [pixels, rows];
  image.getContext('2d').putImageData(data, 0, 0);

  context.imageSmoothingEnabled = false;
  const [x, width] = [first * chapter - left, (last - first) * chapter];
  context.fillStyle = styled('empty');
  const put = (from, slices, start, end) => {
    for (let row = 0; row < rows; row++) {
      const y = row * (high + GAP);
      context.fillRect(start, y, end - start, high);
      context.drawImage(image, from, row, slices, 1, start, y, end - start, high);
    }
  };
  const apart = chapter >= 5 && pixels === (last - first) * state.branches;
  if (!apart) put(0, pixels, x, x + width);
  const gap = chapter >= 12 ? 2 : 1;
  const edge = (at) => Math.round((at * chapter - left) * dots) / dots;
  for (let at = first; apart && at < last; at++) {
    put((at - first) * state.branches, state.branches, edge(at), edge(at + 1) - gap);
  }
  ticks(first, last, chapter, left, tall - AXIS);
  if (cursor) {
    const part = chapter / state.branches;
    context.strokeStyle = styled('ink');
    context.lineWidth = 2;
    context.strokeRect(cursor.chapter * chapter + cursor.branch * part - left, cursor.shard * (high + GAP), Math.max(3, part), high);
  }
}

/** The names of the rows. */
function labels(high) {
  const names = $('rows');
  while (names.children.length > state.places.length) names.lastChild.remove();
  while (names.children.length < state.places.length) names.append(document.createElement('span'));
  [...names.children].forEach((name, shard) => {
    setText(name, `layer ${place(state, shard)}`);
    name.style.height = `${high + GAP}px`;
  });
}

/** The chosen cell in words. */
function describe() {
  const { shard, chapter, branch } = cursor;
  const [by, done] = look(shard, chapter, branch);
  const name = by === UNKNOWN ? 'somebody, before this log began' : state.machines[by - 1]?.name;
  const loss = state.losses[shard * state.chapters + chapter];
  const where = `Layer ${place(state, shard)}, chapter ${chapter}${state.branches > 1 ? `, branch ${branch}` : ''}`;
  if (!by) return `${where}: nobody has it yet`;
  const figure = done && !Number.isNaN(loss) ? `, loss ${loss.toPrecision(3)}` : '';
  return `${where}: ${done ? 'trained' : 'taken'} by ${name}${figure}`;
}

/** The grid as an accessible table. */
export function gridAsTable() {
  if (!$('words').open || !state) return;
  const body = $('words').querySelector('tbody');
  const { chapters, branches, cells, losses } = state;
  const rows = state.places.map((_, shard) => {
    const by = new Set();
    let [done, loss] = [0, NaN];
    for (let chapter = 0; chapter < chapters; chapter++) {
      const at = shard * chapters + chapter;
      if (!cells[at * branches]) continue;
      done += 1;
      loss = losses[at];
      for (let branch = 0; branch < branches; branch++) by.add(cells[at * branches + branch]);
    }
    const names = [...by].filter((one) => one !== UNKNOWN).map((one) => state.machines[one - 1].name);
    const who = names.length > 4 ? `${names.length} machines` : list(names);
    return [place(state, shard), `${done} of ${chapters}`, Number.isNaN(loss) ? '' : loss.toPrecision(3), who];
  });
  while (body.rows.length > rows.length) body.deleteRow(-1);
  rows.forEach((texts, at) => {
    const row = body.rows[at] ?? body.insertRow();
    texts.forEach((text, column) => setText(row.cells[column] ?? row.insertCell(), text));
  });
}

function under(event) {
  if (!state?.chapters) return null;
  const { chapter, high, rows } = sizes();
  const area = canvas.getBoundingClientRect();
  const column = (event.clientX - area.left + box.scrollLeft) / chapter;
  const shard = Math.floor((event.clientY - area.top) / (high + GAP));
  if (shard < 0 || shard >= rows || column < 0 || column >= state.chapters) return null;
  return { shard, chapter: Math.floor(column), branch: Math.floor((column % 1) * state.branches) };
}

function step(key) {
  const { branches, chapters, front } = state;
  const slices = chapters * branches;
  cursor ??= { shard: 0, chapter: Math.max(0, front[0] - 1), branch: 0 };
  let at = cursor.chapter * branches + cursor.branch;
  let { shard } = cursor;
  if (key === 'ArrowRight') at += 1;
  if (key === 'ArrowLeft') at -= 1;
  if (key === 'PageDown') at += 10 * branches;
  if (key === 'PageUp') at -= 10 * branches;
  if (key === 'Home') at = 0;
  if (key === 'End') at = slices - 1;
  if (key === 'ArrowDown') shard += 1;
  if (key === 'ArrowUp') shard -= 1;
  at = Math.min(slices - 1, Math.max(0, at));
  shard = Math.min(state.places.length - 1, Math.max(0, shard));
  cursor = { shard, chapter: Math.floor(at / branches), branch: at % branches };
  const { chapter, isClose, wide } = sizes();
  if (isClose) {
    const x = cursor.chapter * chapter;
    if (x < box.scrollLeft || x + chapter > box.scrollLeft + wide) box.scrollLeft = x - wide / 2;
  }
}

/** Installs the pointer and keyboard handlers; `again` requests a frame. */
export function startGrid(again) {
  redraw = again;
  const set = (cell) => {
    cursor = cell;
    redraw();
  };
  canvas.addEventListener('pointermove', (event) => set(under(event)));
  canvas.addEventListener('pointerdown', (event) => set(under(event)));
  canvas.addEventListener('pointerleave', (event) => event.pointerType === 'mouse' && set(null));
  box.addEventListener('blur', () => set(null));
  box.addEventListener('keydown', (event) => {
    if (event.key === 'Escape') set(null);
    if (!state?.chapters || !/^(Arrow|Page|Home|End)/.test(event.key)) return;
    event.preventDefault();
    follow = false;
    step(event.key);
    redraw();
  });
  for (const kind of ['wheel', 'pointerdown']) box.addEventListener(kind, () => { follow = false; }, { passive: true });
  box.addEventListener('scroll', redraw, { passive: true });
  closer.addEventListener('click', () => {
    [close, follow] = [!sizes().isClose, true];
    redraw();
  });
  $('words').addEventListener('toggle', gridAsTable);
}
