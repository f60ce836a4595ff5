// The machines of a run as a picture: the stages fill with the colours of those who trained them, and a wire leads from
// each machine to the stage that it has now.
//
// Rule: elements are updated in place, so that their animations run on.

import { coloured, stripes } from './class_colours.js';
import { make } from './dom.js';
import { element, say } from './parts.js';
import { stages } from './teamwork.js';
import { drawWires } from './wires.js';
import { css, machine } from '../colours.js';
import { count, duration } from '../format.js';
import { setText } from '../header.js';
import { drawMachine } from '../machine_card.js';

/** @typedef {import('./teamwork.js').State} State */
/** @typedef {import('./teamwork.js').Teamwork} Teamwork */
/** @typedef {ReturnType<Teamwork['machines']>[number]} Member */

const MAX_STAGES = 8;
const MAX_STRIPES = 96;
/** More machines are drawn small. */
const MAX_LARGE = 5;
const MAX_MACHINES = 64;

/** @param {number} number */
const colour = (number) => (number > 0 ? css(/** @type {[number, number, number]} */ (machine(number))) : number < 0 ? 'var(--muted)' : 'var(--empty)');

/**
 * Gives a list this many items, each with a span for each part.
 * @param {string} id
 * @param {number} length
 * @param {string[]} parts
 */
function items(id, length, parts) {
  const list = element(id);
  while (list.children.length > length) list.lastChild?.remove();
  while (list.children.length < length) list.append(make('li', {}, ...parts.flatMap((className) => [make('span', { className }), ' '])));
  return /** @type {HTMLElement[]} */ ([...list.children]);
}

/**
 * @param {State} state
 * @param {Member[]} members
 * @param {string} noun
 */
function drawStages(state, members, noun) {
  const all = stages(state).slice(0, MAX_STAGES);
  items('stages', all.length, ['title', 'tank', 'holder']).forEach((item, at) => {
    const { holders, trainers } = all[at];
    const [title, tank, holder] = /** @type {HTMLElement[]} */ ([...item.children]);
    const every = Math.ceil(trainers.length / MAX_STRIPES);
    const parts = trainers.filter((_, place) => place % every === 0).map((it) => ({ colour: colour(it), size: 1 }));
    const busy = members.filter((it) => it.stage === at);
    const names = (busy.length > 0 ? busy : members.filter((it) => holders.includes(it.number) && it.presence === 'here')).map((it) => it.name);
    setText(title, `${noun} ${at}`);
    setText(holder, names.length > 1 ? count(names.length, 'machine') : names[0] ?? '');
    tank.style.background = `linear-gradient(to top, ${stripes(parts, parts.length)})`;
    coloured(item, busy.length > 0 ? colour(busy[0].number) : 'var(--line)').classList.toggle('busy', busy.length > 0);
  });
}

/**
 * @param {Member} member
 * @param {string} noun
 */
function task({ presence, heir, stage }, noun) {
  if (presence === 'here') return stage < 0 ? 'waits' : `${noun.toLowerCase()} ${stage}`;
  return heir ? `replaced by ${heir}` : { silent: 'no answer', earlier: '' }[presence] ?? presence;
}

/**
 * @param {Member[]} members
 * @param {string} noun
 * @param {boolean} isRunning
 */
function drawMachines(members, noun, isRunning) {
  element('machines').classList.toggle('small', members.length > MAX_LARGE);
  items('machines', members.length, []).forEach((item, at) => {
    const member = members[at];
    const isGone = !['here', 'paused'].includes(member.presence) && (isRunning || Boolean(member.heir));
    drawMachine(item, { ...member, isGone, task: isRunning || isGone ? task(member, noun) : member.isOwn ? 'this machine' : '' });
  });
}

/** @param {Member[]} members */
function connect(members) {
  /** @type {import('./wires.js').Wire[]} */
  const wires = [];
  members.forEach(({ number, stage }, at) => {
    const [from, to] = [element('machines').children[at].firstElementChild, element('stages').children[stage]].map((it) => it?.getBoundingClientRect());
    if (from && to) wires.push({ from: [from.left + from.width / 2, from.top], to: [to.left + to.width / 2, to.bottom], colour: colour(number) });
  });
  drawWires(element('team-wires'), wires, 'down');
}

/** @param {ReturnType<Teamwork['gain']>} gain */
const gainInWords = (gain) => (gain?.saved ? `${gain.speedup.toFixed(1)} times as fast as this machine alone: about ${duration(gain.saved)} saved` : '');

/**
 * While the run trains, the picture is in the Train card or on the projector; afterwards it is among the details.
 * @param {State} state
 * @param {Teamwork} teamwork
 * @param {{ isRunning: boolean, isShared: boolean }} run
 */
export function drawTeam(state, teamwork, { isRunning, isShared }) {
  const isTuned = /\d[rdg]\b/.test(state.layers);
  const all = teamwork.machines(state);
  const members = all.filter((it) => it.share > 0 || (isRunning && it.presence !== 'earlier')).slice(0, MAX_MACHINES);
  const isTeam = members.length > 1;
  const isShown = isRunning ? state.places.length > 0 && (isTuned || (isShared && isTeam)) : isTeam;
  const isProjected = element('poster').hasAttribute('open');
  const picture = element('team');
  const place = element(isRunning ? (isProjected ? 'poster-team' : 'team-live') : 'team-past');
  const isDone = state.phase === 'done';
  const gain = isTeam && (isRunning || isDone) ? teamwork.gain(isDone) : null;
  if (picture.parentElement !== place) place.append(picture);
  picture.hidden = !isShown;
  element('team-past').hidden = !isShown || isRunning;
  element('bench').classList.toggle('tuning', isRunning && isShown && isTuned);
  const verdict = gain && !gain.saved ? ', no faster than this machine alone' : gain ? `, ${gainInWords(gain)}` : '';
  const result = isShown && !isRunning ? `${count(members.length, 'machine')} trained it${verdict}.` : '';
  say('team-result', result);
  if (!isShown) return;
  const noun = isTuned ? 'Stage' : 'Layer';
  drawStages(state, members, noun);
  drawMachines(members, noun, isRunning);
  say('team-time', isRunning ? (gain?.saved ? `Roughly ${gainInWords(gain)} so far.` : '') : result);
  element('machines-title').hidden = !isTeam;
  say('team-news', isRunning ? teamwork.news : 'Each stripe is a piece of the work, in the colour of the machine that did it.');
  connect(members);
}
