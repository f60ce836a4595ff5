// Shows a message of the program as plain sentences, with the original on request.

import { omitted, plain } from './wording.js';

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

/** @param {string} message */
const details = (message) => holding('details', holding('summary', 'Details'), Object.assign(holding('p', message), { className: 'original' }));

/**
 * @param {string} message
 * @returns {(Node | string)[]}
 */
export function explained(message) {
  if (!message) return [];
  const { text, isShortened } = plain(message);
  return isShortened ? [text, details(message)] : [text];
}

/**
 * For a long summary, whose original would mostly repeat it: the details have only the clauses that it lacks.
 * @param {string} message
 * @returns {(Node | string)[]}
 */
export function summarised(message) {
  if (!message) return [];
  const rest = omitted(message);
  return rest ? [plain(message).text, details(rest)] : [plain(message).text];
}

/** @typedef {[address: string, place: string]} MissingFile */

/**
 * For a training that has failed for lack of these files.
 * @param {string} message
 * @param {MissingFile[]} files
 * @returns {(Node | string)[]}
 */
export function missingNetwork(message, files) {
  const byHand = files.map(([address, place]) => {
    const link = Object.assign(holding('a', 'this file'), { href: address, rel: 'noreferrer', target: '_blank' });
    return holding('p', 'Download ', link, ' on another machine, and save it here as ', holding('code', place));
  });
  const text = 'Photos need a pretrained network, and this machine could not get it. Check its internet connection, and try again.';
  return [text, holding('details', holding('summary', 'Without the internet'), ...byHand), details(message)];
}
