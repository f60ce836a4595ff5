// The classes of a project with their photos, or its table.

import { address, naming } from './api.js';
import { record } from './camera.js';
import { classColour, coloured } from './class_colours.js';
import { origin } from './contributors.js';
import { $, button, freeName, hint, keyed, make, refill } from './dom.js';
import { summarised } from './explained.js';
import { chosen } from './files.js';
import { fill } from './parts.js';
import { oneTabStop } from './photo_keys.js';
import { relabel } from './relabel.js';
import { drawIgnored, drawRows } from './table_rows.js';
import { count } from '../format.js';

/** Tiles in a row. The last tile is the button that shows more. */
const ROW = 8;
const MORE_SHOWN = 18 * ROW;
/** The rows of each class that fit on a screen, by the number of classes. More classes have one. */
const ROWS = [3, 3, 3, 2];
export const narrow = matchMedia('(max-width: 38rem)');

export function thumbnail(project, photo) {
  const { isRemote, words } = origin(project.shown, photo);
  return isRemote ? make('span', { className: 'remote icon laptop', role: 'img', ariaLabel: words, title: words })
    : make('img', { src: address('thumbnail', { ...naming(project), photo }), alt: words, title: words, loading: 'lazy' });
}

// By project: the card of each class. A card is made once, so a redraw disturbs neither typing nor a click.
const cards = new WeakMap();

function card(project, id) {
  let [name, photos, extra, renames] = ['', [], 0, 0];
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
  const mark = (it) => {
    const words = `The model sees ${project.missed.get(it)}`;
    return project.missed.has(it) && !origin(project.shown, it).isRemote && make('button', { type: 'button', tabIndex: -1, className: 'mark', ariaLabel: `${words}: relabel ${it}`, title: words, onclick: () => relabel(project, it, id, thumbnail(project, it)) }, '?');
  };
  const photo = (it) => keyed(it, make('li', {}, thumbnail(project, it), mark(it), Object.assign(button('×', `Delete ${it}`, () => project.change('remove-photo', { photo: it, within: id })), { tabIndex: -1 })));
  const field = make('input', { type: 'text', maxLength: 100, onchange: rename, onfocus: (event) => event.target.select() });
  const files = make('input', { type: 'file', multiple: true, accept: 'image/*,.heic,.heif,.zip', onchange: () => project.add(id, chosen(files)) });
  const [number, empty, list] = [hint(''), make('p', { className: 'hint empty' }, 'Drop photos here'), make('ul', { className: 'photos' })];
  const [camera, deletion] = [button('Camera', '', () => record(name, save)), button('Delete', '', remove)];
  const more = button('Show more', '', () => {
    extra += MORE_SHOWN;
    drawClasses(project);
  });
  [camera.className, deletion.className, more.className] = ['icon camera', 'icon bin bare quiet', 'more'];
  deletion.title = 'Delete the class';
  more.tabIndex = -1;
  const tiles = oneTabStop(make('div', { className: 'tiles' }, list, more));
  const item = keyed(`${project.id} ${id}`, make('li', { className: 'class card' }, make('div', { className: 'naming' }, field, number),
    make('div', { className: 'sources' }, make('label', { className: 'open icon photo' }, 'Add', files), camera, deletion), empty, tiles));
  item.dataset.class = id;
  return (now, position) => {
    if (renames === 0 && field.value === name && name !== now.name) field.value = now.name;
    // Photos that have just arrived come first, and those without a picture last.
    const [known, present] = [new Set(photos), new Set(now.photos)];
    const all = [...now.photos.filter((it) => !known.has(it)), ...photos.filter((it) => present.has(it))];
    [name, photos] = [now.name, all.sort((a, b) => a.endsWith('.features') - b.endsWith('.features'))];
    const rows = ROWS[project.shown.classes.length] ?? 1;
    // A phone's rows are half as long.
    const room = extra + (narrow.matches ? (ROW / 2) * Math.min(rows, 2) : ROW * rows);
    const limit = photos.length > room ? room - 1 : room;
    coloured(item, classColour(position));
    field.readOnly = deletion.hidden = Boolean(project.shown.joined);
    more.textContent = `+${photos.length - limit}`;
    const labels = [[field, 'Name of the class'], [files, 'Add photos to'], [camera, 'Camera for'], [more, `${more.textContent}: show more of`], [deletion, 'Delete the class'], [tiles, 'Arrow keys go through the photos of']];
    for (const [control, words] of labels) control.ariaLabel = `${words} ${name}`;
    number.textContent = count(photos.length, 'photo');
    [empty.hidden, tiles.hidden] = [photos.length > 0, photos.length === 0];
    if (photos.length <= limit && document.activeElement === more) item.focus({ preventScroll: true });
    more.hidden = photos.length <= limit;
    item.style.setProperty('--letters', name.length);
    // Until the photos change, the missed ones come first.
    const isFirst = (it) => !project.shown.model?.changed && project.missed.has(it);
    refill(list, photos.toSorted((a, b) => isFirst(b) - isFirst(a)).slice(0, limit).map(photo));
    return item;
  };
}

export function drawClasses(project) {
  const { classes, table } = project.shown;
  if (!cards.has(project)) $('classes').replaceChildren();
  const updates = new Map((table ? [] : classes).map(({ id }) => [id, cards.get(project)?.get(id) ?? card(project, id)]));
  cards.set(project, updates);
  refill($('classes'), [...updates].map(([id, update], position) => update(project.classOf(id), position)));
  $('classes').hidden = $('choose-folder').hidden = Boolean(table);
  $('add-class').hidden = Boolean(table || project.shown.joined);
  $('drop-hint').hidden = Boolean(table) || classes.some((it) => it.photos.length > 0);
  $('add-class').onclick = () => project.change('add-class', () => ({ name: freeName('Class', project.shown.classes.map((it) => it.name)) }))
    .then(() => {
      $('classes').scrollTo({ top: $('classes').scrollHeight });
      const name = $('classes').lastElementChild?.querySelector('input[type="text"]');
      if (document.activeElement !== $('add-class')) return;
      name?.focus();
      name?.select();
    });
  $('folders').onchange = $('archives').onchange = ({ target }) => project.add(null, chosen(target));
  $('table').hidden = !table;
  if (!table) return;
  refill($('label'), table.columns.map((name, at) => keyed(at, new Option(name, name))));
  $('label').value = table.label;
  $('label').onchange = () => project.change('set-label', { column: $('label').value });
  $('task').value = table.task;
  $('task').onchange = () => project.change('set-task', { task: $('task').value });
  fill('found', summarised(table.found));
  drawIgnored(project, table);
  drawRows(table, project.shown.model?.classes ?? []);
}
