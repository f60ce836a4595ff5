// The first view: projects, the runs on this network, and the models kept here.

import { address, ask, change } from './api.js';
import { $, button, freeName, hint, make, refill, trouble } from './dom.js';
import { count } from '../format.js';

export const link = (name) => `#${encodeURIComponent(name)}`;

const orElse = (items, text) => (items.length > 0 ? items : [make('li', {}, hint(text))]);

/** Makes a project with two empty classes, and returns its name. */
export async function create(typed) {
  const taken = (await ask('', 'overview')).projects.map((it) => it.name);
  const name = await ask('', 'create', { name: typed.trim() || freeName('My project', taken, 0) });
  for (const number of [1, 2]) await change(name, 'add-class', { name: `Class ${number}` });
  return name;
}

function item({ name, classes, photos, table, trained, process }) {
  const act = async (action, fields) => {
    trouble('');
    await change(name, action, fields);
    await drawOverview();
  };
  const rename = () => {
    const typed = prompt('The new name of the project', name);
    return typed && act('rename', { name: typed });
  };
  const data = table ? 'a table' : `${count(photos, 'photo')} in ${classes} ${classes === 1 ? 'class' : 'classes'}`;
  const state = process?.phase === 'training' ? 'training' : trained ? 'trained' : 'not trained';
  return make('li', {}, make('a', { href: link(name) }, name), hint(`${data}, ${state}`), button('Rename', `Rename ${name}`, rename),
    button('Delete', `Delete ${name}`, () => confirm(`Delete ${name} with its examples and its model?`) && act('remove')));
}

function model({ run, name, about }) {
  const download = (format) => make('a', { href: address('download', { run, format }), download: `${name ?? run}.${format}` }, format);
  return make('li', {}, make('strong', {}, name ?? run), hint(about), ...['html', 'onnx', 'safetensors'].map(download));
}

export async function drawOverview() {
  const { projects, models } = await ask('', 'overview');
  refill($('projects'), projects.map(item));
  refill($('models'), orElse(models.map(model), 'No run has been completed on this machine.'));
}

export async function drawRuns() {
  $('runs').replaceChildren(...orElse([], 'Listening'));
  const runs = await ask('', 'runs');
  $('runs').replaceChildren(...orElse(runs.map(({ about, join }) => make('li', {}, hint(about), make('code', {}, join))), 'Nobody is training here now.'));
}
