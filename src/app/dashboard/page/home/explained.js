// Shows a message of the program as plain sentences, with the original on request.

import { plain } from './wording.js';

/**
 * @template {keyof HTMLElementTagNameMap} K
 * @param {K} name
 * @param {(Node | string)[]} children
 */
function holding(name, ...children) {
  const element = document.createElement(name);
  element.append(...children);
  return element;
}

/**
 * @param {string} message
 * @returns {(Node | string)[]}
 */
export function explained(message) {
  if (!message) return [];
  const { text, isShortened, file } = plain(message);
  if (!isShortened) return [text];
  const details = holding('details', holding('summary', 'Details'), Object.assign(holding('p', message), { className: 'original' }));
  if (!file) return [text, details];
  const link = Object.assign(holding('a', 'this file'), { href: file.address, rel: 'noreferrer', target: '_blank' });
  const byHand = holding('p', 'Download ', link, ' on another machine, and save it here as ', holding('code', file.place));
  return [text, holding('details', holding('summary', 'Without the internet'), byHand), details];
}
