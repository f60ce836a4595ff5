// The invitation to add photos, and the view of a project that follows another machine's invitation.

import { element, input, say } from './parts.js';
import { plain } from './wording.js';
import { count } from '../format.js';

/**
 * @typedef {object} Shown The parts of the program's answer that concern invitations.
 * @property {string} name
 * @property {{ link: string, qr: string[], line: string, problem: string | null } | null} [invitation]
 * @property {{ host: string, words: string } | null} [joined]
 * @property {{ photos: Record<string, number> }[]} [contributors]
 * @property {{ shared: boolean }} sharing
 * @property {object | null} table
 * @property {string | null} secret
 * @property {boolean} inherits_secret
 */

/** The light modules around a QR code that readers need. */
const MARGIN = 4;

/**
 * @param {string} id
 * @param {string[]} rows
 */
function drawCode(id, rows) {
  const side = rows.length + 2 * MARGIN;
  const context = Object.assign(/** @type {HTMLCanvasElement} */ (element(id)), { width: side, height: side }).getContext('2d');
  if (!context) return;
  context.fillStyle = 'white';
  context.fillRect(0, 0, side, side);
  context.fillStyle = 'black';
  rows.forEach((row, y) => [...row].forEach((module, x) => module === '#' && context.fillRect(x + MARGIN, y + MARGIN, 1, 1)));
}

/**
 * The invitation for a projector.
 * @param {Shown} shown
 */
function drawPoster({ name, invitation, contributors = [] }) {
  const poster = /** @type {HTMLDialogElement} */ (element('poster'));
  if (!invitation) return poster.close();
  const photos = contributors.flatMap((it) => Object.values(it.photos)).reduce((all, it) => all + it, 0);
  say('poster-title', `Add your photos to ${name}`);
  say('poster-link', invitation.link);
  say('poster-line', invitation.line);
  say('poster-count', photos > 0 ? `${count(photos, 'photo')} from ${count(contributors.length, 'contributor')} so far` : 'Scan the code with a phone on this network.');
  drawCode('poster-qr', invitation.qr);
  element('enlarge').onclick = () => poster.showModal();
  element('poster-close').onclick = () => poster.close();
}

/**
 * @param {Shown} shown
 * @param {(action: string, fields?: object) => Promise<unknown>} change
 */
export function drawInvitation(shown, change) {
  const { invitation, joined, sharing, table, secret, inherits_secret: inherits } = shown;
  const exposure = [invitation && 'Open to contributors', joined && `Contributing to ${joined.host}`, sharing.shared && 'Shared on this network'].filter(Boolean);
  say('exposure', exposure.join(' · ') || 'Private');
  element('exposure').classList.toggle('exposed', exposure.length > 0);
  element('together').hidden = Boolean(table || joined);
  // The button that was pressed goes, so the focus moves to the heading.
  const press = (/** @type {string} */ action) => () => change(action).then(() => element('together-title').focus());
  Object.assign(element('invite'), { hidden: Boolean(invitation), onclick: press('invite') });
  Object.assign(element('uninvite'), { hidden: !invitation, onclick: press('uninvite') });
  element('invitation').hidden = !invitation;
  say('invite-words', invitation
    ? 'Photos from phones come to this machine, and are not encrypted on the way. Machines keep theirs, train along, and get the model and its data. Unless it is locked, any machine on this network can join.'
    : 'Let others on this network add photos, from a phone or their own machine.');
  element('invite-problem').hidden = !invitation?.problem;
  say('invite-problem', invitation?.problem ? plain(invitation.problem).text : '');
  drawPoster(shown);
  if (!invitation) return;
  say('invite-link', invitation.link);
  say('invite-line', invitation.line);
  say('invite-secret', secret ?? '');
  drawCode('invite-qr', invitation.qr);
  const lock = input('invite-lock');
  Object.assign(lock, { checked: secret !== null || inherits, disabled: inherits, onchange: () => change('lock', { locked: lock.checked }) });
}

/**
 * @param {Shown} shown
 * @param {() => Promise<unknown>} leave
 */
export function drawJoined({ joined }, leave) {
  element('joined').hidden = !joined;
  element('training').hidden = element('others').hidden = Boolean(joined);
  if (!joined) return;
  say('joined-title', `Together with ${joined.host}`);
  say('joined-words', plain(joined.words).text);
  element('joined-leave').onclick = leave;
}
