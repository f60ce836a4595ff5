// The first view: the projects, and the models of other runs.

import { address, ask, change } from './api.js';
import { classColour, stripes } from './class_colours.js';
import { $, button, freeName, hint, keyed, make, refill, trouble } from './dom.js';
import { UNNAMED } from './project_name.js';
import { drawHelping } from './runs.js';
import { hasClasses } from './tasks.js';
import { count, percent } from '../format.js';
import { metricsInWords } from '../metrics.js';

export const link = (name) => `#${encodeURIComponent(name)}`;

const FORMATS = [['html', 'Web page'], ['onnx', 'ONNX'], ['safetensors', 'Safetensors']];

export const freeProjectName = async (stem) => freeName(stem, (await ask('', 'overview')).projects.map((it) => it.name), 0);

/** Makes a project with two empty classes, and returns its name. `suggested` counts if nothing was typed and the program accepts it. */
export async function create(typed, suggested) {
  const named = async (stem) => ask('', 'create', { name: await freeProjectName(stem) });
  const name = await (typed.trim() ? ask('', 'create', { name: typed.trim() }) : named(suggested || UNNAMED).catch(() => named(UNNAMED)));
  for (const number of [1, 2]) await change(name, 'add-class', { name: `Class ${number}` });
  return name;
}

function downloads(source, name, model) {
  const download = ([format, words]) => make('a', { href: address('download', { ...source, format }), download: `${name}.${format}`, ariaLabel: `${words} of ${name}` }, words);
  return make('span', { className: 'formats' }, ...FORMATS.filter(([format]) => format !== 'html' || hasClasses(model)).map(download));
}

function item({ name, id, classes, photos, table, trained, process, shared, invited }, model) {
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
  const ring = make('span', { className: table ? 'badge icon grid-icon' : 'badge ring' });
  if (!table) ring.style.setProperty('--ring', `conic-gradient(${stripes(Array.from({ length: classes }, (_, at) => ({ colour: classColour(at), size: 1 })), classes)})`);
  const more = `${model?.changed ? ', changed since' : ''}${shared ? ', shared' : ''}${invited ? ', open to contributors' : ''}`;
  const actions = [button('Rename', `Rename ${name}`, rename), button('Delete', `Delete ${name}`, () => confirm(question) && act('remove'))];
  return keyed(id, make('li', {}, ring, make('div', { className: 'what' }, make('a', { href: link(name), className: 'name' }, name), hint(`${data}, ${state}${more}`)),
    make('div', { className: 'choices' }, Boolean(model) && downloads({ project: name, id }, name, model), ...actions.map((it) => Object.assign(it, { className: 'quiet' })))));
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

function model({ run, name, about, classes, accuracy, task, metrics }) {
  const words = !hasClasses({ task }) ? `predicts ${classes}${metrics ? `; ${metricsInWords(metrics)} on its test set` : ''}`
    : `classes ${classes}${accuracy === null ? '' : `; ${percent(accuracy, 1)} right on its test set`}`;
  return keyed(run, make('li', {}, make('div', { className: 'what', title: about }, make('strong', {}, name ?? run), hint(words)), downloads({ run }, name ?? run, { task })));
}

let pulse = null;

export const overviewPulse = () => pulse;

export async function drawOverview() {
  const answer = await ask('', 'overview');
  pulse = answer.pulse;
  refill($('projects'), answer.projects.map((it) => item(it, answer.models.find(({ project }) => project === it.id))));
  $('no-projects').hidden = answer.projects.length + answer.deleted.length > 0;
  refill($('deleted'), answer.deleted.map(deleted));
  refill($('models'), answer.models.filter((it) => !it.project).map(model));
  $('other-models').hidden = $('models').children.length === 0;
  drawHelping(answer.helping);
}
