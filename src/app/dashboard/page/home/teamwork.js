// Works out from a run's events which machine has which stage, each one's share, and the time saved.
//
// Rule: no clock or DOM, and no figure that the events do not support.

import { UNKNOWN, chapterOf, tally } from '../run_state.js';

/**
 * @typedef {object} State The parts of run_state.js's state that are read here.
 * @property {{ peer: string, name: string, state: string }[]} machines
 * @property {Map<string, number>} numbers
 * @property {Map<string, string>} names
 * @property {number[][]} places
 * @property {number[]} progress
 * @property {number[]} front
 * @property {number[]} owners
 * @property {Uint16Array} taken
 * @property {Uint16Array} cells
 * @property {number} chapters
 * @property {number} branches
 * @property {number} steps
 * @property {string} layers
 * @property {string} phase
 */

/** @typedef {{ at: number, own: number, all: number }} Sample The steps of this machine and of the run, at a time in seconds. */

/** Seconds of this machine's own training before its speed counts as known. */
const MIN_MEASURED = 10;
/** A smaller gain is within the error: of the program's measurement, and of the rougher one from reports a second apart. */
const MIN_SPEEDUP = { done: 1.1, running: 1.5 };

/** @param {number[]} numbers */
const sum = (numbers) => numbers.reduce((all, it) => all + it, 0);

/** What run_state.js does not keep. */
export class Teamwork {
  /** @type {Sample | null} */
  #first = null;
  /** @type {Sample | null} The latest at which the run had advanced. */
  #advanced = null;
  /** @type {Sample[]} The latest four. */
  #samples = [];
  #busy = { steps: 0, seconds: 0 };
  /** @type {number | null} The program's own measurement, which comes at the end. */
  #speedup = null;
  /** @type {Map<string, string>} By the key of a machine that has gone: the name of the one that took its work. */
  #heirs = new Map();
  #news = '';
  #own = '';

  /** The latest arrival, departure or replacement, as a sentence. */
  get news() {
    return this.#news;
  }

  /** @param {Record<string, any>} event */
  apply(event) {
    const name = event.name || event.peer;
    if (event.event === 'ready') {
      [this.#first, this.#samples, this.#speedup, this.#news] = [null, [], null, ''];
      [this.#own, this.#busy] = [event.peer, { steps: 0, seconds: 0 }];
    } else if (event.event === 'progress' && event.own_steps) {
      this.#sample({ at: event.at / 1000, own: sum(event.own_steps), all: sum(event.shards) });
    } else if (event.event === 'contribution' && event.own) {
      this.#speedup = event.speedup ?? null;
    } else if (event.event === 'peer' && event.peer !== this.#own) {
      if (event.state === 'joined' || event.state === 'resumed') this.#heirs.delete(event.peer);
      if (!this.#heirs.has(event.peer)) this.#news = event.state === 'silent' ? `${name} no longer answers.` : `${name} has ${event.state}.`;
    } else if (['chapter-owner', 'takeover'].includes(event.event) && event.from?.reason) {
      this.#heirs.set(event.from.peer, name);
      this.#news = `${name} took over from ${event.from.name || event.from.peer}.`;
    }
  }

  /** @param {Sample} sample */
  #sample(sample) {
    const previous = this.#samples.at(-1);
    if (sample.own > 0) this.#first ??= previous ?? sample;
    if (previous?.all !== sample.all) this.#advanced = sample;
    this.#samples = [...this.#samples.slice(-3), sample];
    // This machine may have waited in the first and the last interval of a stretch of work, so those do not count.
    if (this.#samples.length < 4 || !this.#samples.every((it, at, all) => at === 0 || it.own > all[at - 1].own)) return;
    const [, from, to] = this.#samples;
    this.#busy.steps += to.own - from.own;
    this.#busy.seconds += to.at - from.at;
  }

  /**
   * How much faster the run is than this machine alone, and the seconds that this has saved; null while that is unknown.
   * @param {boolean} isDone
   */
  gain(isDone) {
    // Reports go on after the last step.
    const [first, last] = [this.#first, isDone ? this.#advanced : this.#samples.at(-1)];
    if (!first || !last || last.at <= first.at) return null;
    const [seconds, busy] = [last.at - first.at, this.#busy];
    const measured = busy.seconds >= MIN_MEASURED ? (last.all - first.all) / seconds / (busy.steps / busy.seconds) : null;
    const speedup = isDone ? this.#speedup : measured;
    return speedup === null ? null : { speedup, saved: speedup >= MIN_SPEEDUP[isDone ? 'done' : 'running'] ? (speedup - 1) * seconds : 0 };
  }

  /**
   * The machines, numbered from 1. `stage` is the one that a machine trains now, or -1.
   * @param {State} state
   */
  machines(state) {
    const [work, holders] = [tally(state).map((/** @type {{ cells: number }} */ it) => it.cells), stages(state).map((it) => it.holders)];
    return state.machines.map(({ peer, name, state: presence }, at) => ({
      number: at + 1, name, presence, isOwn: !peer || state.names.has(peer), heir: this.#heirs.get(peer),
      share: work[at] / (sum(work) || 1), stage: presence === 'here' ? holders.findIndex((it) => it.includes(at + 1)) : -1,
    }));
  }
}

/**
 * For each stage: the machines that have it now, and who trained each of its parts (0 if not done, -1 if unknown).
 * @param {State} state
 */
export function stages(state) {
  const { chapters, branches, cells, taken } = state;
  const isAlone = state.names.size === 0 && state.machines.length === 1;
  return state.places.map((_, shard) => {
    const chapter = Math.max(state.front[shard], chapterOf(state, state.progress[shard]));
    const isOpen = chapter < chapters && state.progress[shard] < state.steps && state.phase !== 'done' && state.phase !== 'stopped';
    const owners = isAlone ? [1] : [state.owners[shard], ...taken.subarray(chapter * branches, (chapter + 1) * branches)];
    const trainers = Array.from(cells.subarray(shard * chapters * branches, (shard + 1) * chapters * branches), (it) => (it === UNKNOWN ? -1 : it));
    return { holders: isOpen ? [...new Set(owners)].filter((it) => it > 0 && it !== UNKNOWN) : [], trainers };
  });
}
