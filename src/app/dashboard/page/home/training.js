// The Train button, and the progress and curves that the run's events give.

import { ask } from './api.js';
import { labelColours, tagHeadings } from './class_colours.js';
import { $, make } from './dom.js';
import { drawInputs, drawNetwork } from './inputs.js';
import { drawOutcome } from './outcome.js';
import { fill, reveal } from './parts.js';
import { announce } from './projector.js';
import { score } from './review.js';
import { drawSharing } from './sharing.js';
import { stageName, timeLeft } from '../stages.js';
import { drawTeam } from './team_picture.js';
import { Teamwork } from './teamwork.js';
import { uncertainty } from './uncertainty.js';
import { plain, storedWarnings } from './wording.js';
import { confusion } from '../confusion.js';
import { darkness } from '../colours.js';
import { curves } from '../curves.js';
import { finalMetrics } from '../final_metrics.js';
import { count, duration, percent } from '../format.js';
import { setText } from '../header.js';
import { latestMetrics, plainResult } from '../metrics.js';
import { apply, fraction, fresh } from '../run_state.js';

const POLL_INTERVAL = 400; // milliseconds
/** Shorter runs are over before another machine has joined. */
const WORTH_SHARING = 120; // seconds
const SCORES_SHOWN = 4;

// The events read so far, and whose they are.
let log = { project: null };
// Whether the project can be trained, and the state of it that this was asked for.
let estimate = {};

/** Reads new events until the training has ended. */
async function follow(own) {
  const { project } = own;
  own.isFollowed = true;
  try {
    for (;;) {
      const { process, lines, next, log: id } = await ask(project, 'events', { from: own.next });
      if (log !== own || !project.isOpen) return;
      if (id !== own.id && project.shown.joined) return void (await project.refresh());
      if (id !== own.id) break;
      own.next = next;
      if (lines) own.isRead = false;
      for (const event of lines.split('\n').filter(Boolean).map((line) => JSON.parse(line))) {
        apply(own.state, event);
        // No event says that this machine has joined, and it belongs in the picture before it has work.
        if (event.event === 'ready' && event.peer) apply(own.state, { ...event, event: 'peer', state: 'joined' });
        own.teamwork.apply(event);
        if (event.event === 'note') own.notes.push(event.message);
        if (event.event === 'stage') own.progress = event;
        if (event.event === 'warnings') own.warnings = event;
        if (event.event === 'missing-weights') own.missing = event.files;
        if (event.event === 'ready' || event.stage === 'features') own.missing = [];
        if (event.event === 'done') own.model = event.model;
      }
      // The model can be tried while its photos are reviewed.
      if (process?.phase === 'training' && own.model && own.model !== project.shown.model?.hash) await project.refresh();
      drawRun(project);
      if (process?.phase === 'training' || project.shown.joined) await new Promise((resume) => setTimeout(resume, POLL_INTERVAL));
      else if (!lines) break;
    }
    own.isRead = true;
  } finally {
    own.isFollowed = false;
  }
  if (project.isTraining) await project.refresh();
}

/** A project that is contributed to another machine has no process of its own. */
const isRunning = (project) => project.isTraining || Boolean(project.shown.joined && log.state.run && ['waiting', 'training'].includes(log.state.phase));

const showsRoom = (project) => project.shown.model?.room && !isRunning(project) && project.shown.process?.phase !== 'failed';

/** What is going on, unless there is a score to show. */
function status(project, state) {
  const { process, model } = project.shown;
  if (process?.phase === 'failed') return 'The training has failed.';
  if (showsRoom(project)) return `Trained with ${model.room.host}${model.room.scores ? ':' : ', which has its score'}`;
  if (project.shown.joined) return isRunning(project) ? 'Training' : model ? 'The model has arrived' : 'Waiting for the training';
  if (process?.phase === 'training' && log.progress) return stageName(log.progress);
  if (process?.phase === 'training') return state.phase === 'done' ? 'Checking the model' : state.run ? 'Training' : 'Preparing';
  if (log.next > 0 && state.phase !== 'done' && log.isRead) return 'The training was interrupted. Train continues it.';
  return null;
}

/** One figure: for photos that of the review, and otherwise that of the test rows. */
function sentence(project, state) {
  const headline = status(project, state);
  const { model } = project.shown;
  const ofRoom = showsRoom(project) && model.room.scores;
  if (headline !== null) return { headline, end: ofRoom ? ` ${ofRoom}.` : '' };
  const [last, photos] = [state.evals.at(-1), score(project)];
  if (photos) {
    const of = model.features ? `${count(photos.all, 'photo')}, each tested by a model that had not seen it` : `${count(photos.all, 'test picture')} that it was not trained on`;
    const { quick, tunes } = project.shown;
    const advice = quick > photos.right / photos.all ? ', which is better; Train from the start brings it back' : '';
    const both = model.ensemble ? '. It combines the quick and the tuned model' : '';
    const before = model.tuned && quick ? `. On the same pictures the quick model alone had ${percent(quick, 1)}${advice}.` : both && '.';
    const stays = tunes && !model.tuned && log.model === model.hash ? '. Tuning did not help, so the quick model stays.' : '';
    return { headline: `${model.tuned ? 'Tuned' : 'Trained'}: ${percent(photos.right / photos.all, 1)} right`, detail: `${photos.right} of ${of}`, end: uncertainty(photos.right / photos.all, photos.all) + both + before + stays };
  }
  const measured = model && log.model === model.hash && latestMetrics(state);
  const metric = measured && plainResult(measured);
  if (metric) {
    return { headline: `Trained: ${[metric.lead, metric.figure, metric.words].join(' ').trim()}`, detail: `on ${count(measured.samples, 'test row')} that it was not trained on`, end: `.${metric.more}`, metric };
  }
  if (model?.inputs.length > 0 && last && log.model === model.hash) {
    return { headline: `Trained: ${percent(last.softmax_accuracy, 1)} right`, detail: `of ${count(last.samples, 'test row')} that it was not trained on`, end: uncertainty(last.softmax_accuracy, last.samples) };
  }
  return { headline: model ? 'Trained' : '' };
}

/** If the ring shows the score, only screen readers get it again. */
function phase({ headline, detail, end = '' }, hasRing) {
  const unseen = (tag, text) => make(tag, { className: 'unseen' }, text);
  if (detail && hasRing) return [unseen('strong', headline), unseen('span', ' ('), detail, unseen('span', ')'), end];
  return headline ? [make('strong', {}, headline), detail ? ` (${detail})${end}` : end] : [];
}

function drawHistory({ history, model, contributors = [] }, isRunning) {
  const scores = history.filter((it) => it.of > 0).slice(-SCORES_SHOWN);
  // Each contributor changes what is measured, so a room's scores cannot be compared.
  $('history').hidden = isRunning || contributors.length > 0 || scores.length < 2 || scores.at(-1).model !== model?.hash;
  setText($('history'), `By training: ${scores.map((it) => percent(it.right / it.of, 1)).join(' → ')}`);
}

export function drawRun(project) {
  const { model, table, sharing, classes, joined, tunes } = project.shown;
  const said = sentence(project, log.state);
  const running = isRunning(project);
  announce(said.detail && model.changed ? 'Ready to train again' : said.headline);
  drawHistory(project.shown, running);
  // The log may be that of another model than the project has.
  const state = running || (model && (log.model === model.hash || joined)) ? log.state : fresh();
  const named = (note) => classes.reduce((text, { folder, name }) => text.replace(folder, () => name), note);
  const notes = state.run || running ? log.notes.map(named) : [];
  const { data, split } = state.run ? log.warnings ?? storedWarnings(log.notes) : { data: [], split: [] };
  const done = log.progress?.fraction ?? (state.run ? fraction(state) : null);
  const preparing = log.progress?.stage === 'download' && notes.length > 0 && plain(notes.at(-1)).text;
  const left = log.progress ? timeLeft(log.progress) : state.speed > 0 && done < 1 && `About ${duration((state.steps * (1 - done)) / state.speed)} left.`;
  // The host holds the start until the invitation's machines have the data.
  const held = state.done === 0 && state.machines.some((it) => it.state === 'paused' && state.names.has(it.peer)) && 'Waiting for the other machines.';
  setText($('activity'), (running && (preparing || held || left)) || '');
  setText($('log-notes'), [...new Set(notes)].join('\n'));
  $('log').hidden = notes.length === 0;
  $('progress').hidden = !running;
  if (done !== null) $('bar').value = done;
  else $('bar').removeAttribute('value');
  const counts = table ? state.confusion?.epoch === state.evals.at(-1)?.epoch && state.confusion?.counts : score(project)?.counts;
  fill('phase', phase(said, Boolean(counts || said.metric) && !running));
  drawOutcome(project.shown, { isRunning: running, done, counts: counts || null, metric: said.metric, missing: log.missing ?? [], warnings: { data: data.map(named), split: split.map(named) } });
  for (const section of document.querySelectorAll('.curve')) section.hidden = !state.run;
  const options = { theme: darkness.matches, isPlain: true };
  curves(state, options);
  const tested = state.evals.length > 0 && count(state.evals.at(-1).samples, table ? 'test row' : 'test photo');
  setText($('accuracy-words'), tested ? `After each pass over the examples, on ${table ? '' : 'only '}${tested}.` : 'The first test follows one pass over the examples.');
  drawTeam(state, log.teamwork, { isRunning: running && state.phase !== 'done', isShared: sharing.shared || Boolean(joined) });
  drawInputs(project, state.layers ?? '');
  $('ask-help').hidden = !project.isTraining || !tunes || sharing.shared;
  // The review takes the place of this matrix for photos.
  confusion(table && !running ? state : fresh(), options);
  finalMetrics(running ? fresh() : state);
  $('confusion-words').hidden = !state.classSummary;
  if (table && model && !$('confusion-table').querySelector('.tag')) tagHeadings($('confusion-table'), labelColours(project.shown));
}

function drawButtons(project) {
  const isReady = estimate.project === project && estimate.isReady;
  $('train').disabled = $('afresh').disabled = !isReady;
  $('tuning').hidden = !isReady || project.isTraining || !estimate.tuning;
  setText($('tune-words'), estimate.tuning ?? '');
  drawSharing(project.shown, isReady, (action, fields) => project.change(action, fields));
}

async function drawEstimate(project) {
  const { classes, table, model, network, problem: unreadable } = project.shown;
  const state = JSON.stringify([classes.map((it) => [it.name, it.photos.length]), table, model?.hash, network, unreadable]);
  if (estimate.project === project && estimate.state === state) return;
  if (estimate.problem && estimate.asked !== state) $('estimate').textContent = 'Looking at the examples…';
  const own = (estimate = { project, state, asked: state, isReady: estimate.project === project && estimate.isReady });
  const answer = await ask(project, 'estimate').catch((error) => ({ problem: error.message }));
  if (estimate !== own || !project.isOpen) return;
  const { seconds, download, problem } = answer;
  own.isReady = !problem;
  own.problem = problem;
  own.tuning = answer.tuning;
  // A failure may pass, so the next redraw asks again.
  if (problem) own.state = null;
  drawButtons(project);
  const first = download ? ` ${project.shown.table ? 'Texts' : 'Photos'} need a pretrained network, which is downloaded once from huggingface.co: ${download}.` : '';
  const tuning = answer.tuning_from ? ` With ${answer.tuning_from} photos you can also tune: a slower training that adapts the pretrained network to them.` : '';
  $('estimate').textContent = problem ? plain(problem).text : `Takes about ${duration(seconds)}.${first}${tuning}`;
  $('others-words').textContent = seconds >= WORTH_SHARING
    ? 'Type this line on other machines. While it trains, they can take over a part.'
    : 'Another machine that types this line gets a copy of the model and the data.';
}

export function drawTraining(project) {
  const { model, table, log: id, process, tunes } = project.shown;
  const focused = document.activeElement;
  const hasFailed = process?.phase === 'failed' && !tunes;
  const train = (afresh) => () => project.change('train', () => (project.isTraining ? null : { afresh }));
  if (log.project !== project) $('estimate').textContent = '';
  const isNew = log.project !== project || log.id !== id;
  // Another tab may have begun and ended a training between two redraws.
  if (isNew) log = { project, id, state: fresh(), teamwork: new Teamwork(), next: 0, notes: [] };
  const own = log;
  if (!own.isFollowed && (isNew || project.isTraining || own.pulse !== project.shown.pulse)) follow(own).then(() => log === own && project.isOpen && drawRun(project));
  own.pulse = project.shown.pulse;
  Object.assign($('train'), { hidden: project.isTraining, textContent: hasFailed ? 'Try again' : model ? 'Train again' : 'Train', onclick: train(false) });
  Object.assign($('afresh'), { hidden: project.isTraining || !model || Boolean(table), onclick: train(true) });
  $('train').classList.toggle('primary', !model || model.changed || hasFailed);
  $('estimate').hidden = project.isTraining;
  $('ask-help').onclick = () => reveal('others', 'share');
  const minutes = () => Number(/** @type {HTMLSelectElement} */ ($('tune-time')).value) || null;
  $('tune').onclick = () => project.change('tune', () => (project.isTraining ? null : { minutes: minutes() }));
  Object.assign($('stop'), { hidden: !project.isTraining, onclick: () => ask(project, 'stop').then(() => project.refresh()) });
  for (const note of document.querySelectorAll('.changed')) note.hidden = !model?.changed || Boolean(project.shown.joined) || (project.isTraining && note.id === 'changed');
  drawButtons(project);
  drawNetwork(project);
  drawRun(project);
  // The card takes the focus of a button that has gone. On Stop, a repeated key would end the training.
  if ($('training').contains(focused) && focused.closest('[hidden], :disabled')) $('trainer').focus({ preventScroll: true });
  if (!project.isTraining && !project.shown.joined) drawEstimate(project);
}
