// The guests' page: a name, and then a card for each class with the guest's own photos.

import { Refusal, ask, enrol, forgetProposal, recallKey, thumbnail } from './api.js';
import { drawModel } from './model.js';
import { reduced } from './reduce.js';
import { count } from '../format.js';
import { classColour, coloured, tag } from '../home/class_colours.js';
import { make } from '../home/dom.js';

/**
 * @typedef {object} Own
 * @property {string} name
 * @property {{ name: string, class: string }[]} photos
 * @property {{ hash: string, used: number, results: import('./model.js').Results | null } | null} model `used` of the photos went into it.
 *
 * @typedef {object} State
 * @property {string} project
 * @property {string} id
 * @property {string} host
 * @property {{ id: string, name: string }[]} classes
 * @property {boolean} training
 * @property {Own | null} own
 */

const POLL_INTERVAL = 2000; // milliseconds
const FIRST_SHOWN = 8;
const MORE_SHOWN = 48;

/** @param {string} id */
const element = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

/**
 * Leaves equal text alone, so that it is not announced again.
 * @param {HTMLElement} target
 * @param {string} text
 */
function say(target, text) {
  if (target.textContent !== text) target.textContent = text;
}

/**
 * @param {string} news
 * @param {string} trouble
 */
function tell(news, trouble = '') {
  element('bar').hidden = !news && !trouble;
  element('dismiss').hidden = !trouble;
  say(element('news'), news);
  say(element('trouble'), trouble);
}

/** Photos are sent one after the other, also those of several picks. */
let sending = Promise.resolve();

/**
 * @param {string} id The class.
 * @param {File[]} files
 */
async function send(id, files) {
  /** @type {string[]} */
  const flaws = [];
  for (const [at, file] of files.entries()) {
    tell(`Sending ${at + 1} of ${files.length}`);
    try {
      await ask('photo', { class: id }, await reduced(file));
    } catch (error) {
      flaws.push(/** @type {Error} */ (error).message);
      // The same reason three times will hold for the rest.
      if (flaws.filter((it) => it === flaws.at(-1)).length < 3) continue;
      flaws.push(...files.slice(at + 1).map(() => flaws[0]));
      break;
    }
  }
  tell('', flaws.length > 0 ? `${count(flaws.length, 'photo')} not added. ${flaws[0]}` : '');
  await refresh();
}

/**
 * A card is made once, so that a redraw disturbs neither the focus nor an open picker.
 * @param {string} id
 */
function card(id) {
  /** @type {Map<string, HTMLElement>} */
  const tiles = new Map();
  let limit = FIRST_SHOWN;
  const picker = (/** @type {object} */ kind) => {
    const input = make('input', { type: 'file', accept: 'image/*', ...kind });
    input.onchange = () => {
      const files = [...input.files];
      input.value = '';
      sending = sending.then(() => send(id, files)).catch(fail);
    };
    return input;
  };
  const [camera, gallery] = [picker({}), picker({ multiple: true })];
  camera.setAttribute('capture', 'environment');
  const [title, number, list] = [make('span'), make('span', { className: 'hint' }), make('ul', { className: 'photos' })];
  const heading = make('h2', { tabIndex: -1 }, title, number);
  const more = make('button', { type: 'button', className: 'more' }, 'Show more');
  more.onclick = () => {
    limit += MORE_SHOWN;
    return refresh();
  };
  const remove = async (/** @type {string} */ photo) => {
    await ask('remove', { photo }, '');
    heading.focus({ preventScroll: true });
    await refresh();
  };
  const tile = (/** @type {string} */ photo) => make('li', {}, thumbnail(photo),
    make('button', { type: 'button', ariaLabel: 'Remove this photo', onclick: () => remove(photo) }, '×'));
  const ways = make('div', { className: 'ways' }, make('label', { className: 'open' }, 'Take a photo', camera), make('label', { className: 'open' }, 'Choose photos', gallery));
  const item = make('li', { className: 'class' }, heading, ways, list, more);
  /** @type {(name: string, position: number, photos: string[]) => HTMLElement} */
  return (name, position, photos) => {
    say(title, name);
    say(number, count(photos.length, 'photo'));
    [camera.ariaLabel, gallery.ariaLabel] = [`Take a photo for ${name}`, `Choose photos for ${name}`];
    for (const photo of [...tiles.keys()].filter((it) => !photos.includes(it))) tiles.delete(photo);
    for (const photo of photos.filter((it) => !tiles.has(it))) tiles.set(photo, make('li'));
    // The latest come first, and only those that are shown load their picture.
    const shown = [...tiles.keys()].reverse().slice(0, limit);
    for (const photo of shown.filter((it) => !tiles.get(it)?.firstChild)) tiles.set(photo, tile(photo));
    arrange(list, shown.map((it) => /** @type {HTMLElement} */ (tiles.get(it))));
    more.hidden = photos.length <= limit;
    return coloured(item, classColour(position));
  };
}

/**
 * @param {HTMLElement} list
 * @param {HTMLElement[]} items
 */
function arrange(list, items) {
  if (items.length !== list.children.length || items.some((it, at) => list.children[at] !== it)) list.replaceChildren(...items);
}

/**
 * @param {Own} own
 * @param {boolean} isTraining
 */
function standing({ photos, model }, isTraining) {
  const [all, used] = [photos.length, model?.used ?? 0];
  if (all === 0) return 'Add photos to each class. Different backgrounds and angles teach the most.';
  const arrived = `${all === 1 ? 'Your photo has' : `Your ${count(all, 'photo')} have`} arrived.`;
  if (isTraining) return `${arrived} The host is training; what you add now will be in the next training.`;
  if (!model) return `${arrived} The host has not trained yet.`;
  if (used === all) return `${arrived} The model was trained with ${all === 1 ? 'it' : 'all of them'}.`;
  if (used === 0) return `${arrived} The model was trained before that; the next training will include what you added.`;
  return `${arrived} The model was trained with ${used} of them; the next training will include the rest.`;
}

/** @type {Map<string, ReturnType<typeof card>>} */
const cards = new Map();
let wasIn = false;

/** @param {State} state */
function draw({ project, host, classes, training, own }) {
  document.title = `${project} - ffp2p`;
  say(element('title'), project);
  say(element('about'), own ? `You are adding photos as ${own.name}.` : `${host} invites you to teach a model with your photos.`);
  say(element('privacy'), `Your photos go to ${host}, encrypted against listeners. The host can see them, and may show them to the room or share them with machines that help to train.`);
  [element('welcome').hidden, element('classes').hidden, element('standing').hidden] = [own !== null, own === null, own === null];
  if (wasIn && !own) {
    tell('', 'The host has taken your photos out.');
    forgetProposal();
  }
  if (!wasIn && own) tell('');
  wasIn = own !== null;
  drawModel(own?.model?.results, classes);
  if (!own) return element('preview').replaceChildren(...classes.map(({ name }, at) => tag(name, classColour(at))));
  say(element('standing'), standing(own, training));
  arrange(element('classes'), classes.map(({ id, name }, position) => {
    const update = cards.get(id) ?? card(id);
    cards.set(id, update);
    return update(name, position, own.photos.filter((it) => it.class === id).map((it) => it.name));
  }));
}

let [asked, hasEnded, isLost] = [0, false, false];

async function refresh() {
  const number = ++asked;
  /** @type {State} */
  const state = await ask('state');
  if (recallKey(state.id)) return refresh();
  if (number === asked) draw(state);
}

/** @param {Error} error */
function fail(error) {
  if (!(error instanceof Refusal && error.hasEnded)) return tell('', error.message);
  hasEnded = true;
  for (const id of ['welcome', 'model', 'classes', 'privacy', 'bar']) element(id).hidden = true;
  element('standing').hidden = false;
  say(element('standing'), 'This invitation has ended. The photos that you added stay with the host.');
}

element('naming').addEventListener('submit', async (event) => {
  event.preventDefault();
  await enrol(/** @type {HTMLInputElement} */ (element('name')).value);
  tell('');
  await refresh();
  element('classes').querySelector('h2')?.focus();
});
element('dismiss').addEventListener('click', () => tell(''));
addEventListener('unhandledrejection', (event) => {
  event.preventDefault();
  fail(event.reason);
});
while (!hasEnded) {
  try {
    await refresh();
    if (isLost) tell('');
    isLost = false;
  } catch (error) {
    isLost = true;
    fail(/** @type {Error} */ (error));
  }
  await new Promise((resume) => setTimeout(resume, POLL_INTERVAL));
}
