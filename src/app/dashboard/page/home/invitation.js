// The invitation to add photos, and the view of a project that follows another machine's invitation.

import { element, input, say } from './parts.js';
import { drawCode } from './qr_code.js';
import { plain } from './wording.js';

/**
 * @typedef {object} Shown The parts of the program's answer that concern invitations.
 * @property {string} name
 * @property {{ link: string, key: string, short: string, qr: string[], line: string, code: string | null, problem: string | null, shows_model: boolean } | null} [invitation]
 * @property {{ host: string, words: string } | null} [joined]
 * @property {{ photos: Record<string, number>, waiting: number }[]} [contributors]
 * @property {{ shared: boolean }} sharing
 * @property {object | null} table
 */

/**
 * @param {Shown} shown
 * @param {(action: string, fields?: object) => Promise<unknown>} change
 */
export function drawInvitation(shown, change) {
  const { invitation, joined, sharing, table } = shown;
  const exposure = [invitation && 'Open to contributors', joined && `Contributing to ${joined.host}`, sharing.shared && 'Shared'].filter(Boolean);
  say('exposure', exposure.join(' · ') || 'Private');
  element('exposure').classList.toggle('exposed', exposure.length > 0);
  element('together').hidden = Boolean(table || joined);
  // The button that was pressed goes, so the focus moves to the heading.
  const press = (/** @type {string} */ action) => () => change(action).then(() => element('together-title').focus());
  Object.assign(element('invite'), { hidden: Boolean(invitation), onclick: press('invite') });
  Object.assign(element('uninvite'), { hidden: !invitation, onclick: press('uninvite') });
  element('invitation').hidden = !invitation;
  say('invite-words', invitation
    ? 'Photos from phones come to this machine, encrypted against listeners. Machines with the code keep theirs, train along, and get the model and its data.'
    : 'Let others on this network add photos, from a phone or their own machine.');
  element('invite-problem').hidden = !invitation?.problem;
  say('invite-problem', invitation?.problem ? plain(invitation.problem).text : '');
  if (!invitation) return;
  say('invite-link', `${invitation.link}#${invitation.key}`);
  say('invite-line', invitation.line);
  element('invite-secret-line').hidden = invitation.code === null;
  say('invite-secret', invitation.code ?? '');
  drawCode('invite-qr', invitation.qr);
  const showing = input('invite-model');
  Object.assign(showing, { checked: invitation.shows_model, onchange: () => change('show-model', { on: showing.checked }) });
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
