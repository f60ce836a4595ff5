// The classes of a project with their photos, or its table.

import { address } from './api.js';
import { record } from './camera.js';
import { $, button, freeName, hint, make, refill } from './dom.js';
import { chosen } from './files.js';
import { count } from '../format.js';

const FIRST_SHOWN = 14;
const MORE_SHOWN = 140;

export const thumbnail = (project, photo) =>
  make('img', { src: address('thumbnail', { project: project.name, photo }), alt: photo, title: photo, loading: 'lazy' });

// By project: how many photos each class shows.
const unfolded = new WeakMap();

function card(project, { name, photos }) {
  const limits = unfolded.get(project);
  const limit = limits.get(name) ?? FIRST_SHOWN;
  const rename = ({ target }) => {
    target.dataset.sent = true;
    return project.change('rename-class', { class: name, name: target.value });
  };
  const remove = () => (photos.length === 0 || confirm(`Delete ${name} with its ${count(photos.length, 'photo')}?`))
    && project.change('remove-class', { class: name });
  const save = async (files) => {
    await project.add(name, files);
    return project.photosOf(name).length;
  };
  const photo = (it) => make('li', {}, thumbnail(project, it), button('×', `Delete ${it}`, () => project.change('remove-photo', { photo: it })));
  const more = () => {
    limits.set(name, limit + MORE_SHOWN);
    drawClasses(project);
  };
  const files = { type: 'file', multiple: true, accept: 'image/*,.zip', ariaLabel: `Add photos to ${name}` };
  const item = make('li', { className: 'class' },
    make('div', { className: 'row' },
      make('input', { type: 'text', value: name, maxLength: 100, ariaLabel: `Name of the class ${name}`, onchange: rename }),
      hint(count(photos.length, 'photo'))),
    photos.length === 0
      ? make('p', { className: 'hint empty' }, 'Drop photos here')
      : make('ul', { className: 'photos' }, ...photos.slice(0, limit).map(photo)),
    make('div', { className: 'row' },
      make('label', { className: 'open' }, 'Add photos', make('input', { ...files, onchange: ({ target }) => project.add(name, chosen(target)) })),
      button('Camera', `Camera for ${name}`, () => record(name, save)),
      photos.length > limit && button('Show more', `Show more of ${name}`, more),
      button('Delete', `Delete the class ${name}`, remove)));
  item.dataset.class = name;
  return item;
}

export function drawClasses(project) {
  const { classes, table } = project.shown;
  if (!unfolded.has(project)) unfolded.set(project, new Map());
  // A redraw must not swallow a name that is being typed.
  const typing = document.activeElement?.matches('.class input[type="text"]') ? document.activeElement : null;
  const cards = table ? [] : classes.map((it) => card(project, it));
  const same = cards.find((it) => it.dataset.class === typing?.closest('.class').dataset.class);
  refill($('classes'), cards);
  if (same && !typing.dataset.sent) same.querySelector('input').value = typing.value;
  for (const id of ['add-class', 'choose-folder', 'drop-hint']) $(id).hidden = Boolean(table);
  $('add-class').onclick = () => project.change('add-class', { name: freeName('Class', classes.map((it) => it.name)) });
  $('folders').onchange = $('archives').onchange = ({ target }) => project.add(null, chosen(target));
  $('table').hidden = !table;
  if (!table) return;
  $('label').replaceChildren(...table.columns.map((name) => new Option(name, name)));
  $('label').value = table.label;
  $('label').onchange = () => project.change('set-label', { column: $('label').value });
  $('found').textContent = table.found;
}
