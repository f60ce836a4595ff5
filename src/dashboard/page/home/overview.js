// The first view: projects, the runs on this network, and the models kept here.

import { address, ask, change } from './api.js';
import { $, button, freeName, hint, keyed, make, refill, trouble } from './dom.js';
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

function item({ name, id, classes, photos, table, trained, process, shared }) {
  const act = async (action, fields) => {
    trouble('');
    await change({ name, id }, action, fields);
    await drawOverview();
  };
  const rename = () => {
    const typed = prompt('The new name of the project', name);
    return typed && act('rename', { name: typed });
  };
  const data = table ? 'a table' : `${count(photos, 'photo')} in ${classes} ${classes === 1 ? 'class' : 'classes'}`;
  const state = process?.phase === 'training' ? 'training' : trained ? 'trained' : 'not trained';
  const question = `Delete ${name} with its examples and its model?`;
  return keyed(id, make('li', {}, make('a', { href: link(name) }, name), hint(`${data}, ${state}${shared ? ', shared on this network' : ''}`),
    button('Rename', `Rename ${name}`, rename), button('Delete', `Delete ${name}`, () => confirm(question) && act('remove'))));
}

function deleted({ id, project, days }) {
  const act = async (action) => {
    trouble('');
    await ask('', action, { step: id }).finally(drawOverview);
  };
  return keyed(id, make('li', {}, hint(`You deleted ${project}. Its examples and its model are kept on this machine for ${count(days, 'day')}, only for Undo.`),
    button('Undo', `Undo the deletion of ${project}`, () => act('undo-project')),
    button('Delete for good', `Delete for good: ${project}`, () => confirm(`Delete ${project} for good? This cannot be undone.`) && act('purge-project'))));
}

function model({ run, name, project, about }) {
  const source = project ? { project: name, id: project } : { run };
  const download = (format) => make('a', { href: address('download', { ...source, format }), download: `${name ?? run}.${format}` }, format);
  return keyed(project ?? run, make('li', {}, make('strong', {}, name ?? run), hint(about), ...['html', 'onnx', 'safetensors'].map(download)));
}

let pulse = null;

export const overviewPulse = () => pulse;

export async function drawOverview() {
  const answer = await ask('', 'overview');
  pulse = answer.pulse;
  refill($('projects'), answer.projects.map(item));
  refill($('deleted'), answer.deleted.map(deleted));
  refill($('models'), orElse(answer.models.map(model), 'No run has been completed on this machine.'));
}

export async function drawRuns() {
  $('runs').replaceChildren(...orElse([], 'Listening'));
  const runs = await ask('', 'runs');
  $('runs').replaceChildren(...orElse(runs.map(({ about, join }) => make('li', {}, hint(about), make('code', {}, join))), 'Nobody is training here now.'));
}
