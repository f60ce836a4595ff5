// The page of a sweep: its table, the curves of its runs, and which machine has which run.

import { css, darkness, machine } from './colours.js';
import { plot } from './curves.js';
import { stayPresent } from './presence.js';

/** @typedef {Record<string, string>} Settings */
/**
 * @typedef {{ run: string, settings: Settings, state: string, percent: number, machines: string[],
 *   validation: number | null, test: number | null, reason: string | null, curve: [number, number][] }} Run
 * @typedef {{ settings: Settings, runs: string[], scored: number, validation: number | null, spread: number | null,
 *   test: number | null, within_noise: boolean, same_model_as: string | null }} Group
 * @typedef {{ name: string | null, complete: boolean, metric: string, curve_metric: string | null, varied: string[],
 *   validation_samples: number, test_samples: number, best: string | null, groups: Group[], runs: Run[],
 *   warnings: string[], notes: string[] }} Comparison
 */

const INTERVAL = 1000; // milliseconds

/** @type {Record<string, string>} */
const METRICS = {
  accuracy: 'accuracy',
  balanced_accuracy: 'balanced accuracy',
  auc: 'AUC',
  log_loss: 'log loss',
  r2: 'R²',
  mae: 'MAE',
  rmse: 'RMSE',
  micro_f1: 'micro-F1',
  macro_f1: 'macro-F1',
  map: 'mAP',
};

/** @param {string} id */
const element = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

/** @param {Settings} settings */
const inWords = (settings) => Object.entries(settings).map(([flag, value]) => `${flag}=${value}`).join(' ');

/**
 * @param {string} metric
 * @returns {(value: number | null) => string}
 */
const scoreOf = (metric) => (value) => {
  if (value === null) return '–';
  if (metric === 'r2') return value.toFixed(3);
  if (metric === 'auc' || metric === 'log_loss') return value.toFixed(4);
  if (metric === 'mae' || metric === 'rmse') return value.toLocaleString('en', { maximumSignificantDigits: 4 });
  return `${(100 * value).toFixed(2)} %`;
};

/**
 * Each group keeps its colour, whatever its rank.
 * @param {Comparison} comparison
 * @returns {Map<string, string>} the colours by run id
 */
function colours({ groups, runs }) {
  const first = (/** @type {Group} */ group) => runs.findIndex(({ run }) => group.runs.includes(run));
  const ordered = groups.toSorted((one, other) => first(one) - first(other));
  const colour = (/** @type {number} */ at) => css(/** @type {[number, number, number]} */ (machine(at + 1)));
  return new Map(ordered.flatMap((group, at) => group.runs.map((run) => [run, colour(at)])));
}

/**
 * @param {string} id
 * @param {string[]} header
 * @param {{ colour?: string, cells: string[] }[]} rows
 */
function fill(id, header, rows) {
  const table = /** @type {HTMLTableElement} */ (element(id));
  table.replaceChildren();
  const cell = (/** @type {string} */ tag, /** @type {string} */ textContent) => Object.assign(document.createElement(tag), { textContent });
  table.createTHead().insertRow().append(...header.map((name) => cell('th', name)));
  const body = table.createTBody();
  for (const { colour, cells } of rows) {
    const row = body.insertRow();
    row.style.setProperty('--own', colour ?? 'transparent');
    for (const [at, text] of cells.entries()) {
      // On a phone, each cell shows the name of its column.
      row.appendChild(cell(at === 0 ? 'th' : 'td', text)).dataset.label = header[at];
    }
  }
}

/** @param {Comparison} comparison */
function verdict({ runs, groups, best, metric, complete, ...samples }) {
  const winner = runs.find(({ run }) => run === best);
  if (!winner) return 'No run has a model yet.';
  const level = groups.filter((group) => group.within_noise).length;
  return [
    `The best${complete ? '' : ' so far'} is ${inWords(winner.settings)} (${winner.run.slice(0, 8)}):`,
    `${METRICS[metric]} ${scoreOf(metric)(winner.test)} on ${samples.test_samples} test samples; ${samples.validation_samples} others chose it.`,
    level ? `Its lead over ${level} ${level === 1 ? 'row' : 'rows'} is less than the noise of samples and seeds.` : '',
  ].join(' ');
}

/** @param {Comparison} comparison */
function drawCaveats({ warnings, notes }) {
  const item = (/** @type {string} */ className, /** @type {string} */ textContent) =>
    Object.assign(document.createElement('li'), { className, textContent });
  element('caveats').replaceChildren(
    ...warnings.map((text) => item('caveat', `Warning: ${text}`)),
    ...notes.map((text) => item('hint', `Note: ${text}`)),
  );
}

/**
 * @param {Group} group
 * @param {number} rank
 */
function standing({ scored, within_noise: isLevel, same_model_as: original }, rank) {
  if (rank === 0 || !scored) return '';
  return `${isLevel ? 'within the noise' : 'behind'}${original ? `, same model as ${original.slice(0, 8)}` : ''}`;
}

/**
 * @param {Comparison} comparison
 * @param {Map<string, string>} colour
 */
function drawCurves({ runs, best, ...metrics }, colour) {
  const metric = metrics.curve_metric ?? metrics.metric;
  const drawn = runs.filter(({ curve }) => curve.length);
  element('curves-hint').textContent = drawn.length
    ? `The ${METRICS[metric]} by epoch. The best run is the thick line. Point at an epoch to see its values.`
    : 'No run has ended an epoch yet.';
  if (!drawn.length) return;

  const epochs = [...new Set(drawn.flatMap(({ curve }) => curve.map(([epoch]) => epoch)))].sort((one, other) => one - other);
  const lines = drawn.map(({ curve }) => new Map(curve)).map((points) => epochs.map((epoch) => points.get(epoch) ?? null));
  plot('curves', {
    names: drawn.map(({ run, settings }) => inWords(settings) || run.slice(0, 8)),
    theme: [darkness.matches, best, element('curves').clientWidth, epochs.length < 3],
    data: [epochs, ...lines],
    x: 'epoch',
    log: false,
    show: (/** @type {number} */ value) => (metric === 'r2' ? value.toFixed(2) : `${+(100 * value).toFixed(1)} %`),
    // R² has no lower bound.
    range: metric === 'r2' ? (/** @type {unknown} */ _, /** @type {number} */ least, /** @type {number} */ most) => [least - 0.01, Math.min(1, most + 0.01)] : undefined,
    styles: drawn.map(({ run }) => ({ stroke: colour.get(run), dash: [], width: run === best ? 4 : 1.5 })),
  });
}

/** @param {Comparison} comparison */
function draw(comparison) {
  const { name, complete, groups, runs, metric } = comparison;
  const score = scoreOf(metric);
  const colour = colours(comparison);
  const percent = Math.floor(runs.reduce((sum, run) => sum + run.percent, 0) / runs.length);

  document.title = `${name ?? 'Comparison'} · ffp2p`;
  element('title').textContent = name ?? 'Kept runs';
  element('about').textContent = `${runs.filter((run) => run.percent === 100).length} of ${runs.length} runs have ended`;
  element('percent').textContent = `${percent} %`;
  element('bar').setAttribute('value', String(percent));
  if (complete) setPhase('done', 'Complete');
  else if (!hasEnded) setPhase('training', 'Under way');
  element('verdict').textContent = verdict(comparison);
  drawCaveats(comparison);

  fill('groups', ['settings', 'runs', 'validation', 'spread', 'test', 'against the best'], groups.map((group, rank) => ({
    colour: colour.get(group.runs[0]),
    cells: [
      inWords(group.settings) || 'all seeds',
      `${group.scored} of ${group.runs.length}`,
      ...[group.validation, group.spread, group.test].map(score),
      standing(group, rank),
    ],
  })));
  fill('runs', ['settings', 'run', 'state', 'machines', 'validation', 'test'], runs.map((run) => ({
    colour: colour.get(run.run),
    cells: [
      inWords(run.settings),
      run.run.slice(0, 8),
      run.reason ?? (run.state === 'training' ? `training, ${run.percent} %` : run.state),
      run.machines.join(', '),
      score(run.validation),
      score(run.test),
    ],
  })));
  drawCurves(comparison, colour);
}

/**
 * @param {string} phase
 * @param {string} text
 */
function setPhase(phase, text) {
  element('phase').dataset.phase = phase;
  if (element('phase').textContent !== text) element('phase').textContent = text;
}

/** @type {Comparison | null} */
let shown = null;
let shownText = '';

/** Requests take turns, so that an older state never replaces a newer one. */
let updating = Promise.resolve(true);
let hasEnded = false;

/** Returns false if the page is reloaded instead. */
async function update() {
  try {
    const text = await (await fetch(`comparison.json${location.search}`)).text();
    // The machine has turned to a single run, which has another page.
    if (text === 'null') {
      location.reload();
      return false;
    }
    if (text !== shownText) {
      shown = /** @type {Comparison} */ (JSON.parse(text));
      shownText = text;
      draw(shown);
    }
  } catch {
    shownText = '';
    if (!shown?.complete) setPhase('lost', 'The program does not answer');
  }
  return true;
}

async function poll() {
  if (hasEnded) return;
  updating = updating.then(update);
  if (await updating) setTimeout(poll, INTERVAL);
}

async function catchUp() {
  hasEnded = true;
  const stays = await updating.then(update);
  if (stays && !shown?.complete) setPhase('lost', 'The program has ended');
  return stays;
}

const redraw = () => shown && draw(shown);
darkness.addEventListener('change', redraw);
addEventListener('resize', redraw);
poll();
stayPresent(catchUp);
