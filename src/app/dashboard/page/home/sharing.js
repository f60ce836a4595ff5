// Says who can get what of a project, and has the buttons that begin and end the sharing.

import { element, say } from './parts.js';
import { plain } from './wording.js';

/**
 * @typedef {object} Shown The parts of the program's answer that concern sharing.
 * @property {{ shared: boolean, invited: boolean, listening: boolean, ended: string | null }} sharing
 * @property {{ phase: string } | null} process
 * @property {{ features: boolean, tuned: boolean } | null} model
 * @property {boolean} tunes Whether the latest training is a tuning.
 * @property {boolean} federated Whether its photos stay on their machines.
 * @property {object | null} table
 * @property {boolean} shareable Whether there is a run on the present examples.
 * @property {string | null} secret The project's own, which takes the place of the room's code.
 * @property {boolean} inherits_secret Whether FFP2P_SECRET does so.
 * @property {string | null} code What lets a machine in while it is shared, unless that is FFP2P_SECRET.
 * @property {string | null} problem Why its settings cannot be read.
 * @property {string} join
 * @property {object | null} [invitation]
 * @property {{ by: string, what: string, at: number }[]} fetched
 */

/** @param {Shown} shown */
function dataInWords({ table, model, shareable, process, tunes, federated }) {
  if (table) return 'the rows of the table, with every column that is learnt from';
  if (federated) return 'none of the photos';
  if (tunes || model?.tuned) return 'the photos themselves, at a reduced size';
  const features = 'numbers that describe each photo';
  if (!model || !shareable || process?.phase === 'training') return `${features}, or the pictures themselves if they are trained on pixels, as small ones are`;
  return model.features ? `${features} (not the photos)` : 'the pictures themselves';
}

/** @param {Shown} shown */
function audience({ sharing, secret, inherits_secret: inherits }) {
  if (sharing.invited) return 'the machines of the invitation';
  if (secret !== null) return 'the machines that have its secret';
  return inherits ? 'the machines that have the secret in FFP2P_SECRET' : 'the machines of your room';
}

/** @param {Shown} shown */
function stateInWords(shown) {
  const { sharing: { shared, listening, ended }, invitation } = shown;
  if (shared) return `Shared with ${audience(shown)}${listening ? '' : ', as soon as the examples are read'}.`;
  const state = invitation ? 'Machines that follow the invitation take part in the next training.' : 'Private: no other machine can see this project.';
  return `${state}${ended ? ` The sharing has ended: ${ended}.` : ''}`;
}

/** @param {Shown} shown */
function drawFetches({ fetched, sharing }) {
  const when = (/** @type {number} */ at) => new Date(1000 * at).toLocaleString([], { dateStyle: 'medium', timeStyle: 'short' });
  const lines = fetched.map(({ by, what, at }) => `${by} fetched the ${what} (${when(at)})`);
  say('fetched', lines.join('\n') || (sharing.shared ? 'Nobody has fetched anything yet.' : ''));
}

/**
 * @param {Shown} shown
 * @param {boolean} isReady Whether the project can be trained.
 * @param {(action: string, fields?: object) => Promise<unknown>} change
 */
export function drawSharing(shown, isReady, change) {
  const { sharing: { shared, invited }, shareable, secret, code, problem } = shown;
  const who = audience(shown);
  const what = `the model, the names of the project and its classes, and ${dataInWords(shown)}`;
  say('share-state', stateInWords(shown));
  say('share-words', problem !== null ? plain(problem).text : (shared
    ? `Now ${who} can fetch ${what}. This ends when you change the project or end ffp2p. Others keep what they have fetched, and can pass it on.`
    : `Sharing lets ${who} fetch ${what}.`));
  element('others').classList.toggle('shared', shared);
  // Two buttons, so that a second click or a change in another tab never turns "end" into "begin".
  Object.assign(element('share'), {
    disabled: shared || problem !== null || !(shareable || isReady),
    textContent: shareable || shared ? 'Share' : 'Train and share',
    onclick: () => change('share', { train: !shareable }),
  });
  Object.assign(element('unshare'), { hidden: !shared, onclick: () => change('unshare') });
  element('own-secret').hidden = secret === null;
  element('use-room').onclick = () => change('lock', { locked: false });
  element('joining').hidden = !shared;
  element('secret-line').hidden = code === null;
  say('join', shown.join);
  say('secret-words', invited || secret !== null ? 'It asks for the code' : 'A machine that is new to your room is asked once for the code');
  say('secret', code ?? '');
  drawFetches(shown);
}
