// The Copy buttons. Each names, in `data-copies`, the element whose text it copies.

import { element, say } from './parts.js';

const CONFIRMATION = 2000; // milliseconds

/** @param {HTMLElement} source */
async function copy(source) {
  try {
    await navigator.clipboard.writeText(source.textContent ?? '');
    return true;
  } catch {
    // A page that is not encrypted has the clipboard only on the machine that serves it.
    getSelection()?.selectAllChildren(source);
    return document.execCommand('copy');
  }
}

export function startCopying() {
  for (const button of /** @type {NodeListOf<HTMLElement>} */ (document.querySelectorAll('[data-copies]'))) {
    const label = button.ariaLabel;
    button.onclick = async () => {
      const isCopied = await copy(element(button.dataset.copies ?? ''));
      button.textContent = isCopied ? 'Copied' : 'Ctrl-C';
      button.ariaLabel = null;
      say('copied', isCopied ? 'Copied' : 'Selected; press Ctrl-C');
      setTimeout(() => {
        Object.assign(button, { textContent: 'Copy', ariaLabel: label });
        say('copied', '');
      }, CONFIRMATION);
    };
  }
}
