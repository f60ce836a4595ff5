// The classes of a project with their photos, or its table.

import { address, naming } from './api.js';
import { record } from './camera.js';
import { $, button, freeName, hint, keyed, make, refill } from './dom.js';
import { chosen } from './files.js';
import { count } from '../format.js';

const FIRST_SHOWN = 14;
const MORE_SHOWN = 140;

export const thumbnail = (project, photo) =>
  make('img', { src: address('thumbnail', { ...naming(project), photo }), alt: photo, title: photo, loading: 'lazy' });

// By project: the card of each class. A card is made once, so a redraw disturbs neither typing nor a click.
const cards = new WeakMap();

function card(project, id) {
  let [name, photos, limit, renames] = ['', [], FIRST_SHOWN, 0];
  const own = () => ({ class: name, class_id: id });
  const rename = async () => {
    const typed = field.value;
    renames++;
    try {
      await project.change('rename-class', { ...own(), name: typed });
    } finally {
      if (--renames === 0 && field.value === typed && typed !== name) field.value = name;
    }
  };
  const remove = () => (photos.length === 0 || confirm(`Delete ${name} with its ${count(photos.length, 'photo')}?`))
    && project.change('remove-class', own());
  const save = async (files) => {
    await project.add(id, files);
    return photos.length;
  };
  const photo = (it) => keyed(it, make('li', {}, thumbnail(project, it), button('×', `Delete ${it}`, () => project.change('remove-photo', { photo: it, within: id }))));
  const field = make('input', { type: 'text', maxLength: 100, onchange: rename });
  const files = make('input', { type: 'file', multiple: true, accept: 'image/*,.zip', onchange: () => project.add(id, chosen(files)) });
  const [number, empty, list] = [hint(''), make('p', { className: 'hint empty' }, 'Drop photos here'), make('ul', { className: 'photos' })];
  const [camera, deletion] = [button('Camera', '', () => record(name, save)), button('Delete', '', remove)];
  const more = button('Show more', '', () => {
    limit += MORE_SHOWN;
    drawClasses(project);
  });
  const item = keyed(`${project.id} ${id}`, make('li', { className: 'class' }, make('div', { className: 'row' }, field, number), empty, list,
    make('div', { className: 'row' }, make('label', { className: 'open' }, 'Add photos', files), camera, more, deletion)));
  item.dataset.class = id;
  return (now) => {
    if (renames === 0 && field.value === name && name !== now.name) field.value = now.name;
    ({ name, photos } = now);
    const labels = [[field, 'Name of the class'], [files, 'Add photos to'], [camera, 'Camera for'], [more, 'Show more of'], [deletion, 'Delete the class']];
    for (const [control, words] of labels) control.ariaLabel = `${words} ${name}`;
    number.textContent = count(photos.length, 'photo');
    [empty.hidden, list.hidden] = [photos.length > 0, photos.length === 0];
    if (photos.length <= limit && document.activeElement === more) item.focus({ preventScroll: true });
    more.hidden = photos.length <= limit;
    refill(list, photos.slice(0, limit).map(photo));
    return item;
  };
}

export function drawClasses(project) {
  const { classes, table } = project.shown;
  if (!cards.has(project)) $('classes').replaceChildren();
  const updates = new Map((table ? [] : classes).map(({ id }) => [id, cards.get(project)?.get(id) ?? card(project, id)]));
  cards.set(project, updates);
  refill($('classes'), [...updates].map(([id, update]) => update(project.classOf(id))));
  for (const id of ['add-class', 'choose-folder', 'drop-hint']) $(id).hidden = Boolean(table);
  $('add-class').onclick = () => project.change('add-class', () => ({ name: freeName('Class', project.shown.classes.map((it) => it.name)) }));
  $('folders').onchange = $('archives').onchange = ({ target }) => project.add(null, chosen(target));
  $('table').hidden = !table;
  if (!table) return;
  refill($('label'), table.columns.map((name, at) => keyed(at, new Option(name, name))));
  $('label').value = table.label;
  $('label').onchange = () => project.change('set-label', { column: $('label').value });
  $('found').textContent = table.found;
}
