// Connects the three columns: a wire from each class in sight to the training, and one from there to the answer.

import { element } from './parts.js';
import { drawWires } from './wires.js';

/** @param {DOMRect} box */
const middle = (box) => (box.top + box.bottom) / 2;

export function drawBench() {
  const [list, cards, trainer, dial, answer] = ['classes', 'middle-cards', 'trainer', 'dial', 'answering'].map((id) => element(id).getBoundingClientRect());
  const height = Math.max(cards.top, middle(dial));
  const sources = [.../** @type {NodeListOf<HTMLElement>} */ (document.querySelectorAll('.class, #table:not([hidden])'))];
  /** @type {import('./wires.js').Wire[]} */
  const wires = [{ from: [trainer.right, height], to: [answer.left, Math.min(height, middle(answer))], colour: 'var(--accent)' }];
  for (const source of sources) {
    const box = source.getBoundingClientRect();
    if (source.id !== 'table' && (middle(box) < list.top || middle(box) > list.bottom)) continue;
    wires.push({ from: [box.right, middle(box)], to: [trainer.left, height], colour: source.style.getPropertyValue('--own') || 'var(--accent)' });
  }
  drawWires(element('wires'), wires, 'across');
}

export function startBench() {
  const sizes = new ResizeObserver(drawBench);
  for (const id of ['bench', 'classes', 'table', 'trainer', 'answering']) sizes.observe(element(id));
  element('bench').addEventListener('scroll', drawBench, { capture: true, passive: true });
}
