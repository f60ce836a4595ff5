// Finds the page's elements, and sets their text.

/** @param {string} id */
export const element = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

/** @param {string} id */
export const input = (id) => /** @type {HTMLInputElement} */ (element(id));

/**
 * Leaves equal text alone, so that it stays selected and is not announced again.
 * @param {string} id
 * @param {string} text
 */
export function say(id, text) {
  if (element(id).textContent !== text) element(id).textContent = text;
}

/**
 * The same for text with markup. It also leaves a part open that the user has unfolded.
 * @param {string} id
 * @param {(Node | string)[]} children
 */
export function fill(id, children) {
  const text = children.map((it) => (typeof it === 'string' ? it : it.textContent)).join('');
  if (element(id).textContent !== text) element(id).replaceChildren(...children);
}

/**
 * Unfolds one of the details, and leads there.
 * @param {string} id
 * @param {string} [control] The id of what gets the focus, instead of the heading.
 */
export function reveal(id, control) {
  const details = /** @type {HTMLDetailsElement} */ (element(id));
  details.open = true;
  details.scrollIntoView({ block: 'center' });
  (control ? element(control) : details.querySelector('summary'))?.focus({ preventScroll: true });
}
