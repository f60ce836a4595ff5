// The page's title, and its classes with their colours.

/** The colours `--class-N` of page.html. */
const NAMED_COLOURS = 10;
/** Steps of this angle never return to a hue. */
const GOLDEN_ANGLE = 137.5;
const MAX_LISTED_CLASSES = 24;
/** Up to this many classes make a question that serves as the title. */
const MAX_ASKED_CLASSES = 3;

/** @param {string} id */
const part = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

/**
 * `order` has the names of the classes as their project lists them.
 * @type {{ title: string, order: string[] }}
 */
const heading = JSON.parse(new TextDecoder().decode(Uint8Array.from(atob(part('heading').textContent ?? ''), (it) => it.charCodeAt(0))));

/**
 * Gives an element the colour that a class has on the page of `ffp2p open`.
 * @param {HTMLElement} element
 * @param {string} name
 */
export function inClassColour(element, name) {
  const position = heading.order.indexOf(name);
  element.style.setProperty('--own', position < NAMED_COLOURS ? `var(--class-${position})` : `oklch(66% .15 ${(position * GOLDEN_ANGLE) % 360})`);
  return element;
}

/** @param {string[]} classes The names of the model's classes. */
export function drawHeading(classes) {
  heading.order = [...new Set([...heading.order, ...classes])];
  const names = heading.order.filter((it) => classes.includes(it));
  const question = names.length <= MAX_ASKED_CLASSES ? `${names.slice(0, -1).join(', ')} or ${names.at(-1)}?` : 'Which one is it?';
  document.title = part('title').textContent = heading.title || question;
  const item = (/** @type {string} */ textContent) => Object.assign(document.createElement('li'), { textContent });
  part('classes').append(...names.slice(0, MAX_LISTED_CLASSES).map((it) => inClassColour(item(it), it)));
  if (names.length > MAX_LISTED_CLASSES) part('classes').append(item(`and ${names.length - MAX_LISTED_CLASSES} more`));
}
