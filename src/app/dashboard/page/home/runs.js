// The runs and invitations on this network, and the buttons that join them.

import { ask } from './api.js';
import { button, hint, keyed, make, refill, trouble } from './dom.js';
import { element, input, say } from './parts.js';
import { plain } from './wording.js';

/**
 * @typedef {object} Run
 * @property {'run' | 'invitation' | 'locked'} kind
 * @property {string | null} name
 * @property {string | null} run
 * @property {string} [host] Of an invitation.
 * @property {string} words
 * @property {boolean} finished
 * @property {string} [secret] The code of the invitation with which it was found.
 */

/** Milliseconds from the end of one look to the next. */
const INTERVAL = 5000;

const REMEMBERS = 'This machine remembers a room’s code in place of its present one. It does not keep an invitation’s.';

/** The code of an invitation. It is kept only until the page is reloaded. */
let secret = '';
/** Counts the looks, so that only the latest is shown. */
let looks = 0;
let timer = 0;
/** @type {(project: string | null) => unknown} */
let onJoined = () => {};

/**
 * The list may be seconds old. If the host has since invited again to the same project, that invitation is joined.
 * @param {Run} listed
 * @param {boolean} photos
 */
async function requestJoin({ run, secret, host, name }, photos) {
  try {
    return await ask('', 'join', { run, photos, secret });
  } catch (error) {
    const renewed = host && (await found()).find((it) => it.host === host && it.name === name && it.secret === secret && it.run !== run);
    if (!renewed) throw error;
    return ask('', 'join', { run: renewed.run, photos, secret });
  }
}

/**
 * @param {Run} listed
 * @param {boolean} photos
 */
async function join(listed, photos) {
  trouble('');
  element('runs').ariaBusy = 'true';
  try {
    await onJoined(await requestJoin(listed, photos));
  } finally {
    element('runs').ariaBusy = null;
  }
}

/**
 * @param {Run} found
 * @param {number} at
 */
function row(found, at) {
  const { kind, run, words, finished } = found;
  const name = found.name ?? (kind === 'locked' ? 'Another room' : `Run ${run?.slice(0, 8)}`);
  /** @type {(text: string, photos: boolean, className: string) => HTMLElement} */
  const choice = (text, photos, className) =>
    Object.assign(button(text, `${text}: ${name}`, () => element('runs').ariaBusy || join(found, photos)), { className });
  const choices = {
    invitation: () => [choice('Join with my photos', true, 'primary'), choice('Only help', false, '')],
    run: () => [finished ? choice('Get the model', false, '') : choice('Join', false, 'primary')],
    locked: () => [],
  }[kind]();
  const icon = { invitation: 'people', run: 'laptop', locked: 'lock' }[kind];
  return keyed(`${kind} ${run ?? at}`, make('li', { className: `icon ${icon}` },
    make('div', { className: 'what' }, make('strong', {}, make('bdi', {}, name)), hint(words)), make('div', { className: 'choices' }, ...choices)));
}

/** @param {string} text */
const remark = (text) => keyed('', make('li', {}, hint(text)));

/**
 * A machine that has met its room lists no other rooms, so a button opens the form too.
 * @param {boolean} isShown
 */
function showForm(isShown) {
  element('unlock').hidden = !isShown;
  element('other-room').hidden = isShown;
}

/** @returns {Promise<Run[]>} */
async function found() {
  const typed = secret;
  /** @type {Run[][]} */
  const [open, all] = await Promise.all([ask('', 'runs'), typed ? ask('', 'runs', { secret: typed }) : []]);
  const unlocked = all.filter(({ run }) => run !== null && !open.some((it) => it.run === run)).map((it) => ({ ...it, secret: typed }));
  const listed = [...unlocked, ...open.filter((it) => it.kind !== 'locked' || unlocked.length === 0)];
  if (listed.some((it) => it.kind === 'locked')) showForm(true);
  return listed;
}

/** Looks now, and again for as long as the list is in sight. */
export async function drawRuns() {
  const own = ++looks;
  clearTimeout(timer);
  if (element('overview').hidden) return;
  if (element('runs').children.length === 0) refill(element('runs'), [remark('Listening…')]);
  const rows = document.hidden ? null : await found().then((runs) => runs.map(row), (error) => [remark(plain(error.message).text)]);
  if (own !== looks) return;
  if (rows) refill(element('runs'), rows.length > 0 ? rows : [remark('Nobody is training or inviting here now.')]);
  timer = setTimeout(drawRuns, INTERVAL);
}

/** @param {string} code A room's, which the program remembers, or an invitation's. */
async function enter(code) {
  say('unlock-words', 'Looking…');
  try {
    /** @type {{ remembered: boolean }} */
    const { remembered } = await ask('', 'enter', { code });
    secret = remembered ? '' : code;
  } catch (error) {
    return say('unlock-words', plain(/** @type {Error} */ (error).message).text);
  }
  input('run-secret').value = '';
  say('unlock-words', REMEMBERS);
  showForm(false);
  element('runs').replaceChildren();
  element('runs').focus();
  await drawRuns();
}

/** @param {{ any: boolean, project: string | null, words: string, ended: boolean } | null} helping */
export function drawHelping(helping) {
  element('helping').hidden = !helping;
  input('help-any').checked = Boolean(helping?.any);
  say('helping-words', helping ? plain(helping.words).text : '');
  say('leave', helping?.ended ? 'Close' : 'Leave');
  const project = helping?.project ?? '';
  Object.assign(element('helping-project'), { hidden: !project, href: `#${encodeURIComponent(project)}` });
  say('helping-project', project && `Open ${project}`);
}

/** @param {(project: string | null) => unknown} changed Called after a join or a leave, with the project that it made. */
export function startRuns(changed) {
  onJoined = changed;
  element('look').onclick = () => {
    element('runs').replaceChildren();
    return drawRuns();
  };
  element('leave').onclick = () => ask('', 'leave').finally(() => changed(null));
  element('help-any').onchange = () => ask('', 'help-any', { on: input('help-any').checked }).finally(() => changed(null));
  say('unlock-words', REMEMBERS);
  element('type-code').onclick = () => {
    showForm(true);
    input('run-secret').focus();
  };
  element('unlock').onsubmit = (event) => {
    event.preventDefault();
    return enter(input('run-secret').value.trim());
  };
  document.addEventListener('visibilitychange', drawRuns);
}
