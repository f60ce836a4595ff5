// A card for each machine, with its task and its share of the work.
//
// Rule: cards are updated in place, so that focus and selection survive.

import { drawMachine } from './machine_card.js';
import { link } from './run_state.js';
import { list, place, rate } from './format.js';

/** A machine's current task. */
function task(state, machine, now) {
  if (machine.state === 'silent') return 'lost: no longer answers';
  if (machine.state === 'earlier') return 'trained before this node started';
  if (machine.state === 'left') return 'has left';
  if (machine.state === 'paused') return 'paused';
  if (!now) return state.phase === 'done' ? 'has finished' : machine.pace?.idle ?? 'waits for work';
  const layers = now.shards.map((shard) => place(state, shard));
  const parts = [
    layers.length > 0 && `${layers.length === 1 ? 'layer' : 'layers'} ${list(layers)}`,
    `chapter ${now.chapter}`,
    now.branches.length > 0 && `${now.branches.length === 1 ? 'branch' : 'branches'} ${list(now.branches)}`,
  ];
  return parts.filter(Boolean).join(', ');
}

/** A machine's speeds, or in an older log its traffic and round-trip time. */
function exchange(machine) {
  const { rates, ms } = link(machine);
  if (machine.pace) {
    const { gflops, link_mbit: mbit } = machine.pace;
    return [gflops > 0 && `${Math.round(gflops)} GFLOP/s`, mbit && `link ${Number(Number(mbit).toPrecision(2))} Mbit/s`].filter(Boolean).join(', ');
  }
  const parts = [rates && `${rate(rates.in)} in, ${rate(rates.out)} out`, ms !== null && `${ms < 10 ? ms.toFixed(1) : Math.round(ms)} ms`];
  return parts.filter(Boolean).join(', ');
}

function make(choose, number) {
  const item = document.createElement('li');
  const button = document.createElement('button');
  button.type = 'button';
  button.addEventListener('click', () => choose(number));
  item.append(button, Object.assign(document.createElement('canvas'), { role: 'img' }));
  return item;
}

/** Draws the cards; `chosen` is the number of the machine whose cells are shown alone, or 0. */
export function machines(state, { work, chosen, choose }) {
  const box = document.getElementById('machines');
  while (box.children.length > state.machines.length) box.lastChild.remove();
  while (box.children.length < state.machines.length) box.append(make(choose, box.children.length + 1));
  box.classList.toggle('many', state.machines.length > 6);
  const all = work.reduce((sum, one) => sum + one.cells, 0);
  // Processes without a name share one card.
  const earlier = work.filter((_, index) => state.machines[index].state === 'earlier');
  state.machines.forEach((machine, index) => {
    const isEarlier = machine.state === 'earlier';
    const cells = isEarlier ? earlier.reduce((sum, one) => sum + one.cells, 0) : work[index].cells;
    box.children[index].style.display = isEarlier && work[index] !== earlier[0] ? 'none' : '';
    const button = box.children[index].firstChild;
    button.setAttribute('aria-pressed', String(chosen === index + 1));
    drawMachine(button, {
      number: index + 1,
      name: machine.name,
      share: all ? cells / all : 0,
      task: task(state, machine, work[index].now),
      isGone: machine.state === 'silent' || (machine.state === 'left' && state.phase !== 'done'),
      rates: machine.state === 'here' && state.phase !== 'done' ? exchange(machine) : '',
    });
  });
}
