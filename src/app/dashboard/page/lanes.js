// Draws the timeline: a lane beside each machine, coloured by layer.

import { FONT, layer as colour, styled } from './colours.js';
import { clock } from './format.js';
import { setText } from './header.js';

/**
 * @typedef {object} State
 * @property {import('./timeline.js').Timeline} timeline
 * @property {Map<string, number>} numbers
 * @property {number[][]} places
 * @property {number} at
 * @property {string} phase
 */

/** With narrower bars, in pixels, the oldest are left out. */
const MIN_BAR = 5;
/** The shortest time that the lanes span, in milliseconds. */
const MIN_SPAN = 5000;
/** Older marks are only lines, so that labels do not hide the work. */
const MAX_LABELS = 3;

/** @param {string} id */
const element = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

/** @param {number} layers */
function drawLegend(layers) {
  const legend = element('layers');
  while (legend.children.length > layers) legend.lastChild?.remove();
  while (legend.children.length < layers) legend.append(Object.assign(document.createElement('li'), { textContent: `layer ${legend.children.length}` }));
  legend.querySelectorAll('li').forEach((item, at) => item.style.setProperty('--own', colour(at, layers)));
}

/**
 * @param {CanvasRenderingContext2D} context
 * @param {import('./timeline.js').Mark} mark
 * @param {number} x
 * @param {boolean} hasLabel
 */
function drawMark(context, { text, isLoss }, x, hasLabel) {
  const { clientWidth, clientHeight } = context.canvas;
  const width = context.measureText(text).width + 10;
  const left = x + width > clientWidth ? Math.max(0, x - width) : x;
  context.fillStyle = styled(isLoss ? 'warn' : 'accent');
  context.fillRect(x - 1, 0, 2, clientHeight);
  if (!hasLabel) return;
  context.fillRect(left, 0, width, 17);
  context.fillStyle = styled('card');
  context.fillText(text, left + 5, 13);
}

/** @param {State} state */
export function lanes({ timeline: { bars, marks }, numbers, places, at, phase }) {
  const canvases = [...element('machines').querySelectorAll('canvas')];
  const sizes = canvases.map((canvas) => [canvas.clientWidth, canvas.clientHeight]);
  const layers = new Set(places.map(([layer]) => layer)).size;
  const room = Math.ceil((Math.max(1, ...sizes.map(([width]) => width)) / MIN_BAR) * new Set(bars.map((bar) => bar.peer)).size);
  const from = Math.min(at, ...bars.slice(-room).map((bar) => bar.from));
  const isOver = phase === 'done' || phase === 'stopped';
  const until = isOver ? bars.at(-1)?.to ?? at : Math.max(at, from + MIN_SPAN);
  drawLegend(layers);
  setText(element('lanes-from'), clock(from));
  setText(element('lanes-until'), clock(until));
  canvases.forEach((canvas, index) => {
    const [width, height] = sizes[index];
    canvas.width = width * devicePixelRatio;
    canvas.height = height * devicePixelRatio;
    const context = canvas.getContext('2d');
    if (!context) return;
    context.scale(devicePixelRatio, devicePixelRatio);
    context.font = FONT;
    /** @param {number} time */
    const x = (time) => (width * (time - from)) / Math.max(1, until - from);
    /** @param {{ peer: string }} item */
    const isOwn = ({ peer }) => numbers.get(peer) === index + 1;
    const own = bars.filter((bar) => isOwn(bar) && bar.to > from);
    for (const bar of own) {
      context.fillStyle = colour(places[bar.shard]?.[0] ?? 0, layers);
      context.fillRect(x(bar.from), (height * bar.lane) / bar.lanes, Math.max(1, x(bar.to) - x(bar.from) - 0.5), height / bar.lanes);
    }
    const shown = marks.filter((mark) => isOwn(mark) && mark.at >= from && mark.at <= until);
    const labelled = marks.slice(-MAX_LABELS).findLast(isOwn);
    for (const mark of shown) drawMark(context, mark, x(mark.at), mark === labelled);
    canvas.ariaLabel = [`Timeline: ${own.length} pieces of work`, ...shown.map((mark) => `${mark.text} at ${clock(mark.at)}`)].join('; ');
  });
}
