// Builds elements, and shows failures.
//
// Rule: children are appended as nodes or as text, so a name can never become markup.

export const $ = (id) => document.getElementById(id);

/** An element with these properties. Children that are false or null are left out. */
export function make(tag, properties, ...children) {
  const element = Object.assign(document.createElement(tag), properties);
  element.append(...children.filter((child) => child !== false && child !== null));
  return element;
}

export const hint = (text) => make('span', { className: 'hint' }, text);

/** A button. `label` tells screen readers what it acts on. */
export const button = (text, label, onclick) => make('button', { type: 'button', ariaLabel: label, onclick }, text);

export function trouble(text) {
  $('trouble').hidden = !text;
  $('trouble-words').textContent = text;
}

/** Replaces a list's items, and keeps the keyboard's place in it. */
export function refill(list, items) {
  const controls = () => [...list.querySelectorAll('a, button, input, select')];
  const at = controls().indexOf(document.activeElement);
  list.replaceChildren(...items);
  if (at >= 0) (controls()[at] ?? controls().at(-1))?.focus({ preventScroll: true });
}

/** The first of "Class 1", "Class 2", ... that is not taken. */
export function freeName(stem, taken, first = 1) {
  for (let number = first; ; number++) {
    const name = number === 0 ? stem : `${stem} ${number}`;
    if (!taken.some((other) => other.toLowerCase() === name.toLowerCase())) return name;
  }
}
