// Computes the state of a run from its events. All numbers on the page come from here.
//
// Rule: no clock, DOM or randomness, so live views, replays and tests agree. An invalid event is skipped or throws.

import { observe, unmeasured } from './speed.js';
import { sentence } from './format.js';
import { emptyTimeline, record } from './timeline.js';

/** The trainer of a cell that was finished before the log began. */
export const UNKNOWN = 0xffff;

// Logs are untrusted and must not exhaust memory.
const MAX_CELLS = 1 << 22;
const MAX_BRANCHES = 256;
const MAX_SENTENCES = 100;
const MAX_LINKS = 16;
const MAX_AUDITORS = 1024;

/** The state before the first event. Machines are numbered from 1 in `taken`, `cells` and `owners`. */
export function fresh() {
  return {
    run: '', name: '', data: '', layers: '', classes: [],
    places: [], steps: 0, chapterSteps: 0, shortEnds: [], chapters: 0, branches: 1,
    at: 0, phase: 'waiting', progress: [], speed: 0, pace: unmeasured(), fetching: null,
    machines: [], numbers: new Map(), names: new Map(), // names: of the nodes that write this log
    owners: [], // of each shard, where machines own shards
    taken: new Uint16Array(0), // by chapter and branch: the owner
    cells: new Uint16Array(0), // by shard, chapter and branch: the trainer; 0 while it is not done
    losses: new Float32Array(0), // by shard and chapter
    front: [], // the first chapter of each shard that is not done
    done: 0,
    job: null, stage: null, quick: null, // the latest `job`, `stage` and `quick-model` events
    evals: [], goodness: [], confusion: null, classSummary: null,
    finalMetrics: null, // for labels or a number, whose `metrics` events are in `evals`
    audits: new Map(), // by node: its latest counts
    timeline: emptyTimeline(), speedup: null,
    story: [], told: 0,
  };
}

export function apply(state, event) {
  const at = Number(event.at);
  if (at > state.at) state.at = at;
  const text = sentence(event, state);
  const before = state.machines.length;
  if (Object.hasOwn(HANDLERS, event.event)) HANDLERS[event.event](state, event);
  record(state, event);
  if (event.event === 'peer' || state.machines.length > before) mergeRestarts(state);
  if (text) {
    state.told += 1;
    const about = state.numbers.get(event.peer) ?? 0;
    state.story.push({ number: state.told, at: state.at, text, about, kind: event.state ?? event.event });
    if (state.story.length > MAX_SENTENCES) state.story.shift();
  }
}

/** Whether an event affects the state; others need not be stored. */
export const matters = (event) => Object.hasOwn(HANDLERS, event.event);

/** Finds or adds a machine, and returns its number. */
function numberOf(state, peer, name) {
  let number = state.numbers.get(peer);
  if (number === undefined) {
    if (state.machines.length >= UNKNOWN - 1) return UNKNOWN;
    const unnamed = peer ? { name: 'earlier', state: 'earlier' } : { name: 'this machine', state: 'here' };
    state.machines.push({ peer, ...unnamed, bytes: null, rates: null, links: new Map() });
    number = state.machines.length;
    state.numbers.set(peer, number);
  }
  name ||= state.names.get(peer);
  const machine = state.machines[number - 1];
  if (name && name !== peer && machine.peer === peer) {
    machine.name = name;
    if (machine.state === 'earlier') machine.state = 'here';
  }
  return number;
}

/** A name without the key digits that distinguish duplicates. */
const plain = (machine) => machine.name.replace(` (${machine.peer})`, '');

/** A restarted machine has a new key: merges each process that is gone with a later one of its name. */
function mergeRestarts(state) {
  const gone = new Map();
  for (const machine of [...state.machines]) {
    const name = plain(machine);
    const old = gone.get(name);
    if (old) {
      const [into, from] = [old, machine].map((one) => state.machines.indexOf(one) + 1);
      const moved = (number) => (number === from ? into : number - (number > from && number !== UNKNOWN));
      Object.assign(old, machine, { name });
      state.machines.splice(from - 1, 1);
      for (const table of ['cells', 'taken', 'owners']) state[table] = state[table].map(moved);
      for (const [peer, number] of state.numbers) state.numbers.set(peer, moved(number));
      for (const told of state.story) told.about = moved(told.about);
      gone.delete(name);
    }
    if (machine.state === 'silent' || machine.state === 'left') gone.set(name, old ?? machine);
  }
}

/** The chapter that a step is in. */
export function chapterOf(state, step) {
  return Math.floor(step / state.chapterSteps) + state.shortEnds.filter((end) => end <= step).length;
}

function makeGrid(state) {
  const shards = state.places.length;
  const chapters = Math.ceil(state.steps / Math.max(1, state.chapterSteps)) + state.shortEnds.length;
  state.chapters = Math.min(chapters, Math.floor(MAX_CELLS / Math.max(1, shards)));
  state.branches = 1;
  state.front = state.places.map(() => 0);
  state.taken = new Uint16Array(state.chapters);
  state.cells = new Uint16Array(state.chapters * shards);
  state.losses = new Float32Array(state.chapters * shards).fill(NaN);
}

/** Grows the tables to this many branches per chapter. */
function widen(state, branches) {
  const spread = (old) => {
    const wide = new Uint16Array((old.length / state.branches) * branches);
    for (let i = 0; i < wide.length; i++) {
      const branch = i % branches;
      if (branch < state.branches) wide[i] = old[((i - branch) / branches) * state.branches + branch];
    }
    return wide;
  };
  [state.taken, state.cells, state.branches] = [spread(state.taken), spread(state.cells), branches];
}

/** Marks a cell as done, and credits each branch to its current owner. */
function finish(state, shard, chapter, by) {
  const { branches, chapters, front } = state;
  const cell = (shard * chapters + chapter) * branches;
  if (!state.cells[cell]) state.done += 1;
  for (let branch = 0; branch < branches; branch++) {
    const had = state.taken[chapter * branches + branch];
    state.cells[cell + branch] = had && (branches > 1 || by === UNKNOWN) ? had : by;
  }
  while (front[shard] < chapters && state.cells[(shard * chapters + front[shard]) * branches]) front[shard] += 1;
}

/** Updates the rates from new byte totals. */
function measure(of, at, bytesIn, bytesOut) {
  const old = of.bytes;
  const seconds = (at - old?.at) / 1000;
  of.bytes = { at, in: bytesIn, out: bytesOut };
  // Totals shrink when a machine restarts.
  if (seconds > 0 && bytesIn >= old.in && bytesOut >= old.out) {
    of.rates = { in: (bytesIn - old.in) / seconds, out: (bytesOut - old.out) / seconds };
  }
}

/** A machine's byte rates, from its own reports or its peers', and its shortest round-trip time. */
export function link(machine) {
  const links = [...machine.links.values()];
  const sum = (way) => links.reduce((all, { rates }) => all + (rates?.[way] ?? 0), 0);
  const known = links.some(({ rates }) => rates);
  return {
    rates: machine.rates ?? (known ? { in: sum('in'), out: sum('out') } : null),
    ms: links.length > 0 ? Math.min(...links.map(({ ms }) => ms)) : null,
  };
}

const HANDLERS = {
  ready(state, event) {
    // A different run in the same log starts from an empty state.
    if (state.run && event.run !== state.run) Object.assign(state, fresh(), { at: state.at });
    // The log continues after a restart: machines that are still there will join again.
    if (!state.names.has(event.peer) && [...state.names.values()].includes(event.name)) {
      for (const machine of state.machines) if (machine.state !== 'earlier') machine.state = 'left';
      state.names.clear();
    }
    if (event.peer) state.names.set(event.peer, event.name);
    state.pace = unmeasured();
    state.name = event.run_name ?? state.name;
    state.data ||= event.data ?? '';
    state.layers ||= event.layers ?? '';
    if (event.classes?.length) state.classes = event.classes;
    if (state.run) {
      // A stopped run resumes.
      if (state.phase === 'stopped') state.phase = 'waiting';
      return;
    }
    state.run = event.run;
    state.places = event.shards;
    state.steps = event.steps;
    state.chapterSteps = event.chapter_steps;
    state.progress = event.shards.map(() => 0);
    state.owners = event.shards.map(() => 0);
    makeGrid(state);
  },
  'short-chapters'(state, event) {
    // A resumed run says it again.
    if (state.shortEnds.length) return;
    state.shortEnds = event.ends;
    makeGrid(state);
  },
  peer(state, event) {
    // If a merged process reappears, it was another machine with the same name.
    if (state.machines[state.numbers.get(event.peer) - 1]?.peer !== event.peer) state.numbers.delete(event.peer);
    const machine = state.machines[numberOf(state, event.peer, event.name) - 1];
    if (machine.state === 'earlier') machine.name = event.peer;
    machine.state = event.state === 'joined' || event.state === 'resumed' ? 'here' : event.state;
    machine.rates = null;
    machine.links.clear();
    for (const other of state.machines) other.links.delete(event.peer);
  },
  owner(state, event) {
    if (event.shard < state.owners.length) state.owners[event.shard] = numberOf(state, event.peer, event.name);
  },
  // Ownership changes through `owner` events; this one only adds a sentence.
  takeover(state, event) {
    numberOf(state, event.peer, event.name);
  },
  'chapter-owner'(state, event) {
    const branch = event.branch ?? 0;
    if (!(event.chapter < state.chapters) || branch >= MAX_BRANCHES) return;
    if (branch >= state.branches) widen(state, branch + 1);
    state.taken[event.chapter * state.branches + branch] = numberOf(state, event.peer, event.name);
  },
  chapter(state, event) {
    if (!(event.chapter < state.chapters && event.shard < state.places.length)) return;
    finish(state, event.shard, event.chapter, numberOf(state, event.peer));
    state.losses[event.shard * state.chapters + event.chapter] = event.loss ?? NaN;
    if (state.phase === 'waiting') state.phase = 'training';
  },
  progress(state, event) {
    state.progress = event.shards;
    state.speed = observe(state.pace, state.at / 1000, event.shards);
    state.fetching = null;
    if (state.phase === 'waiting' && event.shards.some((steps) => steps > 0)) state.phase = 'training';
    // Chapters from before the log have no events. The latest chapter's event may still arrive.
    event.shards.slice(0, state.places.length).forEach((steps, shard) => {
      const passed = Math.min(state.chapters, chapterOf(state, steps) - 1);
      while (state.front[shard] < passed) finish(state, shard, state.front[shard], UNKNOWN);
    });
  },
  eval(state, event) {
    // Machines score in parallel, so epochs may arrive out of order or twice.
    const later = state.evals.findLastIndex((other) => other.epoch <= event.epoch);
    const twice = state.evals[later]?.epoch === event.epoch;
    state.evals.splice(twice ? later : later + 1, twice ? 1 : 0, event);
  },
  metrics(state, event) {
    if (event.metrics) HANDLERS.eval(state, event);
  },
  'final-metrics'(state, event) {
    if (event.test?.metrics) state.finalMetrics = event;
  },
  goodness(state, event) {
    if (!event.layers?.length || state.goodness.some((other) => other.epoch === event.epoch)) return;
    state.goodness.splice(state.goodness.findLastIndex((other) => other.epoch < event.epoch) + 1, 0, event);
  },
  classes(state, event) {
    if (!(state.classSummary?.epoch > event.epoch)) state.classSummary = event;
  },
  confusion(state, event) {
    if (event.counts?.length && !(state.confusion?.epoch > event.epoch)) state.confusion = event;
  },
  traffic(state, event) {
    const machine = state.machines[state.numbers.get(event.peer) - 1];
    if (machine) measure(machine, state.at, event.bytes_in, event.bytes_out);
    // Machines that do not write to this log are measured by their peers.
    for (const link of (event.links ?? []).slice(0, MAX_LINKS)) {
      const other = state.machines[state.numbers.get(link.peer) - 1];
      if (!other) continue;
      if (!other.links.has(event.peer)) other.links.set(event.peer, { bytes: null, rates: null });
      const seen = other.links.get(event.peer);
      seen.ms = link.round_trip_ms;
      // The directions swap for the other end.
      measure(seen, state.at, link.bytes_out, link.bytes_in);
    }
  },
  pace(state, event) {
    for (const pace of event.machines) {
      const machine = state.machines[state.numbers.get(pace.peer) - 1];
      if (machine) machine.pace = pace;
    }
    // The node compares the run with itself, and may not be the fastest.
    const own = event.machines.find((pace) => state.names.has(pace.peer))?.gflops;
    state.speedup = (event.speedup * own) / Math.max(...event.machines.map((pace) => pace.gflops)) || null;
  },
  audits(state, event) {
    state.audits.set(event.peer, { checked: Number(event.checked) || 0, probed: Number(event.probed) || 0 });
    if (state.audits.size > MAX_AUDITORS) state.audits.delete(state.audits.keys().next().value);
  },
  fetching(state, event) {
    state.fetching = event;
  },
  job(state, event) {
    state.job = event;
  },
  stage(state, event) {
    state.stage = event;
  },
  'quick-model'(state, event) {
    state.quick = event;
  },
  restored() {},
  note() {},
  saved() {},
  stopped(state) {
    state.phase = 'stopped';
    state.speed = 0;
  },
  done(state) {
    state.phase = 'done';
    state.speed = 0;
    state.progress = state.progress.map(() => state.steps);
  },
};

/** Each machine's trained cells and current task. */
export function tally(state) {
  const { branches, chapters, places, cells, taken } = state;
  const work = state.machines.map(() => ({ cells: 0, now: null }));
  for (const by of cells) if (by && by !== UNKNOWN) work[by - 1].cells += 1 / branches;
  if (state.phase === 'done' || state.phase === 'stopped') return work;
  for (let chapter = Math.min(chapters, ...state.front); chapter < chapters; chapter++) {
    const open = places.some((_, shard) => !cells[(shard * chapters + chapter) * branches]);
    for (let branch = 0; open && branch < branches; branch++) {
      const mine = work[taken[chapter * branches + branch] - 1];
      if (!mine) continue;
      if (mine.now?.chapter !== chapter) mine.now = { chapter, branches: [], shards: [] };
      if (branches > 1) mine.now.branches.push(branch);
    }
  }
  state.owners.forEach((owner, shard) => {
    const mine = work[owner - 1];
    if (!mine || state.front[shard] >= chapters) return;
    mine.now ??= { chapter: state.front[shard], branches: [], shards: [] };
    mine.now.shards.push(shard);
  });
  return work;
}

/** The fraction of the run that is done. */
export function fraction(state) {
  const steps = state.progress.reduce((sum, steps) => sum + steps, 0);
  return Math.min(1, steps / (state.steps * state.places.length) || 0);
}

/**
 * The percentage of the whole job, as the terminal shows it. A log without `job` events has only that of the run.
 * @param {ReturnType<typeof fresh>} state
 * @returns {number}
 */
export function jobPercent(state) {
  if (state.phase === 'done') return 100;
  // Rounded down, so that 100 % means done.
  return Number(state.job?.percent) || Math.floor(fraction(state) * 100);
}
