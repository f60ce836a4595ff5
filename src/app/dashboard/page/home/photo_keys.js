// Makes the photos of a class one Tab stop, in which the arrow keys go from button to button.

/**
 * @param {HTMLElement} tiles
 * @param {string} key
 * @returns {HTMLElement | null | undefined} The button that the key leads to; null for a key that is not handled here.
 */
function destination(tiles, key) {
  const cells = [.../** @type {NodeListOf<HTMLElement>} */ (tiles.querySelectorAll('li, .more:not([hidden])'))];
  const buttons = [.../** @type {NodeListOf<HTMLElement>} */ (tiles.querySelectorAll('button:not([hidden])'))];
  const focused = /** @type {HTMLElement} */ (document.activeElement);
  const at = cells.findIndex((cell) => cell.contains(focused));
  const row = getComputedStyle(tiles).gridTemplateColumns.split(' ').length;
  const step = { ArrowLeft: -1, ArrowRight: 1, ArrowUp: -row, ArrowDown: row }[key];
  if (key === 'Home' || key === 'End') return buttons.at(key === 'Home' ? 0 : -1);
  if (!step) return null;
  // A marked photo has two buttons.
  if (Math.abs(step) === 1 && buttons.includes(focused)) return buttons[buttons.indexOf(focused) + step];
  // After a deletion, the focus is on the next photo itself.
  const cell = cells[at < 0 ? 0 : step === 1 ? at : at + step];
  return cell?.querySelector('button') ?? cell;
}

/** @param {HTMLElement} tiles Its buttons must have a `tabIndex` of -1. */
export function oneTabStop(tiles) {
  tiles.addEventListener('keydown', (event) => {
    const next = event.altKey || event.ctrlKey || event.metaKey ? null : destination(tiles, event.key);
    if (next === null) return;
    event.preventDefault();
    next?.focus();
  });
  return Object.assign(tiles, { tabIndex: 0, role: 'group' });
}
