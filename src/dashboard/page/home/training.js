// The Train button, and the progress and curves that the run's events give.

import { ask } from './api.js';
import { $ } from './dom.js';
import { confusion } from '../confusion.js';
import { darkness } from '../colours.js';
import { curves } from '../curves.js';
import { count, duration, percent } from '../format.js';
import { setText } from '../header.js';
import { machines } from '../machines.js';
import { apply, fraction, fresh, tally } from '../run_state.js';

const POLL_INTERVAL = 400; // milliseconds
/** Shorter runs are over before another machine has joined. */
const WORTH_SHARING = 120; // seconds

// The events read so far, and whose they are.
let log = { project: null };

function reset(project) {
  log = { project, state: fresh(), next: 0, notes: [] };
}

/** Reads new events until the training has ended. */
async function follow(own) {
  const { project } = own;
  for (;;) {
    const { process, lines, next } = await ask(project.name, 'events', { from: own.next });
    if (log !== own || !project.isOpen) return;
    own.next = next;
    for (const event of lines.split('\n').filter(Boolean).map((line) => JSON.parse(line))) {
      apply(own.state, event);
      if (event.event === 'note') own.notes.push(event.message);
    }
    drawRun(project);
    if (process?.phase === 'training') await new Promise((resume) => setTimeout(resume, POLL_INTERVAL));
    else if (!lines) break;
  }
  if (project.isTraining) await project.refresh();
}

function sentence({ shown: { process, model } }, state) {
  const last = state.evals.at(-1);
  if (process?.phase === 'failed') return `The training has failed: ${process.reason}`;
  if (process?.phase === 'training') return state.run ? 'Training' : 'Preparing';
  if (state.phase === 'done' && last) return `Trained: ${percent(last.softmax_accuracy, 1)} right, of ${count(last.samples, 'test example')}`;
  if (log.next > 0 && state.phase !== 'done') return 'The training was interrupted. Train continues it.';
  return model ? 'Trained' : '';
}

export function drawRun(project) {
  const { state, notes } = log;
  setText($('phase'), sentence(project, state));
  const found = notes.find((note) => note.startsWith('found '));
  setText($('notes'), (project.isTraining && !state.run ? notes.at(-1) : !project.shown.table && found) || '');
  $('progress').hidden = !project.isTraining;
  if (state.run) $('bar').value = fraction(state);
  else $('bar').removeAttribute('value');
  for (const section of document.querySelectorAll('.curve')) section.hidden = !state.run;
  const options = { theme: darkness.matches, work: tally(state), chosen: 0, choose() {} };
  curves(state, options);
  machines(state, options);
  // Once photos are trained, their review takes the place of this matrix.
  confusion(project.isTraining || project.shown.table ? state : fresh(), options);
}

async function drawEstimate(project) {
  const { shown } = project;
  const answer = await ask(project.name, 'estimate').catch((error) => ({ problem: error.message }));
  if (project.shown !== shown || !project.isOpen) return;
  const { seconds, download, problem } = answer;
  $('train').disabled = $('afresh').disabled = Boolean(problem);
  const first = download ? ` Photos need a pretrained network, which is downloaded once from huggingface.co: ${download}.` : '';
  $('estimate').textContent = problem ? `Not ready yet: ${problem}.` : `Takes about ${duration(seconds)}.${first}`;
  $('others-words').textContent = seconds >= WORTH_SHARING
    ? 'While it trains, type this line on other machines of this network. Where they can take over a part, it ends sooner.'
    : 'This machine is enough for this run. Another one of this network that types this line after Train gets a copy of the model.';
}

/** A QR code, with the light margin that readers need. */
function drawCode(rows) {
  const context = Object.assign($('qr'), { width: rows.length + 8, height: rows.length + 8 }).getContext('2d');
  context.fillStyle = 'white';
  context.fillRect(0, 0, rows.length + 8, rows.length + 8);
  context.fillStyle = 'black';
  rows.forEach((row, y) => [...row].forEach((module, x) => module === '#' && context.fillRect(x + 4, y + 4, 1, 1)));
}

export function drawTraining(project) {
  const { model, table, join, qr, secret } = project.shown;
  const train = (afresh) => async () => {
    $('train').disabled = $('afresh').disabled = true;
    await project.change('train', { afresh });
    reset(project);
    await follow(log);
  };
  if (log.project !== project) {
    reset(project);
    $('estimate').textContent = '';
    $('train').disabled = true;
    follow(log);
  }
  Object.assign($('train'), { hidden: project.isTraining, textContent: model ? 'Train again' : 'Train', onclick: train(false) });
  Object.assign($('afresh'), { hidden: project.isTraining || !model || Boolean(table), onclick: train(true) });
  Object.assign($('stop'), { hidden: !project.isTraining, onclick: () => ask(project.name, 'stop').then(() => project.refresh()) });
  Object.assign($('lock'), { checked: secret !== null, disabled: project.isTraining, onchange: () => project.change('lock', { locked: $('lock').checked }) });
  $('join').textContent = join;
  drawCode(qr);
  drawRun(project);
  if (!project.isTraining) drawEstimate(project);
}
