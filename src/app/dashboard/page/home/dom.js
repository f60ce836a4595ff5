// Builds elements, and shows failures.
//
// Rule: children are appended as nodes or as text, so a name can never become markup.

import { explained } from './explained.js';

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
  $('trouble-words').replaceChildren(...explained(text));
}

/** Names the thing that a list's item stands for. */
export function keyed(key, item) {
  item.dataset.key = key;
  item.tabIndex = -1;
  return item;
}

const CONTROLS = 'a, button, input, select';

/** Replaces a list's items. An unchanged item stays in place, and the focus never passes to a control of another thing. */
export function refill(list, items) {
  const [old, focused] = [[...list.children], document.activeElement];
  const byKey = new Map(old.map((it) => [it.dataset.key, it]));
  const kept = items.map((it) => (it.isEqualNode(byKey.get(it.dataset.key) ?? null) ? byKey.get(it.dataset.key) : it));
  const [at, staying] = [old.findIndex((it) => it.contains(focused)), new Set(kept)];
  for (const item of old) if (!staying.has(item)) item.remove();
  kept.forEach((item, place) => list.children[place] === item || list.insertBefore(item, list.children[place] ?? null));
  if (at < 0 || document.activeElement === focused) return;
  const same = kept.find((it) => it.dataset.key === old[at].dataset.key);
  const [before, after] = [old[at], same].map((it) => [...(it?.querySelectorAll(CONTROLS) ?? [])]);
  const words = (control) => control.ariaLabel ?? control.textContent;
  const twin = focused.isConnected ? focused : after.find((it) => words(it) === words(focused)) ?? (before.length === after.length && after[before.indexOf(focused)]);
  // No key does anything on an item itself, and Tab goes on from there.
  const target = twin || Object.assign(same ?? kept[at] ?? kept.at(-1) ?? list.closest('li, section'), { tabIndex: -1 });
  target.focus({ preventScroll: true });
}

/** The first of "Class 1", "Class 2", ... that is not taken. */
export function freeName(stem, taken, first = 1) {
  for (let number = first; ; number++) {
    const name = number === 0 ? stem : `${stem} ${number}`;
    if (!taken.some((other) => other.toLowerCase() === name.toLowerCase())) return name;
  }
}
