// The entry point: receives events and draws each section.
//
// Rule: frames are rate-limited, because the machine may be busy training.

import { confusion } from './confusion.js';
import { darkness } from './colours.js';
import { curves, startCurves } from './curves.js';
import { finalMetrics } from './final_metrics.js';
import { goodness } from './goodness.js';
import { grid, gridAsTable, startGrid } from './grid.js';
import { head } from './header.js';
import { History } from './history.js';
import { lanes } from './lanes.js';
import { machines } from './machines.js';
import { stayPresent } from './presence.js';
import { advance, controls, startReplay } from './replay.js';
import { result } from './result.js';
import { tally } from './run_state.js';
import { story } from './event_list.js';
import { Stream } from './event_stream.js';

const FRAME_INTERVAL = 150; // milliseconds between two live frames
const SLOW_INTERVAL = 300; // milliseconds between updates of charts and lists
const SWEEP_INTERVAL = 2000; // milliseconds between two looks for a sweep
const history = new History();

let link = 'wait';
let opened = 0; // logs; a replay's first one is the server's
let chosen = 0;
let asked = false; // for a frame
let timer = 0;
let drawn = 0;
let slowDrawn = 0;

/** Requests a frame: immediately for user input, otherwise rate-limited. */
function redraw(soon = true) {
  if (asked) return;
  const rest = soon ? 0 : drawn + FRAME_INTERVAL - performance.now();
  if (rest > 0) {
    timer ||= setTimeout(() => redraw(), rest);
    return;
  }
  clearTimeout(timer);
  timer = 0;
  asked = true;
  requestAnimationFrame(draw);
}

function draw() {
  asked = false;
  const more = advance();
  const { state } = history;
  if (chosen > state.machines.length) chosen = 0;
  const options = { link, live: history.live, theme: darkness.matches, chosen, choose, work: tally(state) };
  grid(state, options);
  head(state, options);
  machines(state, options);
  lanes(state);
  result(history.latest, link, opened <= Number(isReplay));
  controls(options);
  const late = performance.now() - slowDrawn >= SLOW_INTERVAL;
  if (late) {
    gridAsTable();
    curves(state, options);
    goodness(state, options);
    confusion(state, options);
    finalMetrics(state);
    story(state, options);
    slowDrawn = performance.now();
  }
  drawn = performance.now();
  if (more) redraw();
  else if (!late) redraw(false);
}

function choose(number) {
  chosen = chosen === number ? 0 : number;
  redraw();
}

const stream = new Stream(history, (state) => {
  link = state;
  redraw(false);
});

/** A browser opens only six connections to one server, so a hidden tab gives its own back. */
function follow() {
  if (stream.ended) return;
  if (document.hidden || isReplay || link === 'file') stream.close();
  else stream.open();
}

// A replay loads the whole log instead of streaming.
const isReplay = new URLSearchParams(location.search).has('replay');
document.addEventListener('visibilitychange', follow);
follow();
startGrid(() => redraw());
startCurves();
const open = startReplay(history, () => redraw(), (message, isOpen) => {
  if (isOpen) {
    stream.close();
    link = 'file';
    opened += 1;
  }
  document.getElementById('message').textContent = message;
  redraw();
});
if (isReplay) {
  const text = async () => (await fetch(`log.jsonl${location.search}`)).text();
  open({ name: 'The log', text });
}

/** A sweep has a page of its own at the same address. */
async function turnsToSweep() {
  const comparison = await fetch(`comparison.json${location.search}`).then((response) => response.json());
  if (comparison) location.reload();
  return Boolean(comparison);
}

const sweepTimer = setInterval(() => document.hidden || turnsToSweep().catch(() => clearInterval(sweepTimer)), SWEEP_INTERVAL);
stayPresent(async () => {
  clearInterval(sweepTimer);
  if (await turnsToSweep()) return false;
  if (!isReplay && link !== 'file') await stream.finish();
  // The last frame must not wait for a timer, which a hidden tab holds back.
  redraw();
  return true;
});
darkness.addEventListener('change', () => redraw());
addEventListener('resize', () => redraw());
redraw();
