// The page header: the run, its progress and the connection state. Unknown figures are omitted.

import { fraction, jobPercent } from './run_state.js';
import { count, duration, percent, rate } from './format.js';
import { latestMetrics, metricsOf } from './metrics.js';
import { stageName } from './stages.js';

const $ = (id) => document.getElementById(id);

const PHASES = { waiting: 'Waiting', training: 'Training', done: 'Done', stopped: 'Stopped' };

const STAGE_TIMEOUT = 3000; // milliseconds for which the estimate of a `stage` event holds

/** Sets text only if it differs, to spare screen readers and layout. */
export function setText(element, text) {
  if (element.textContent !== text) element.textContent = text;
}

/** Seconds left; null while the speed is unknown. */
function left(state) {
  const isUnderWay = state.phase === 'waiting' || state.phase === 'training';
  if (isUnderWay && state.at - state.stage?.at < STAGE_TIMEOUT) return state.stage.seconds_left ?? null;
  return state.speed > 0 && state.phase === 'training' ? (state.steps * (1 - fraction(state))) / state.speed : null;
}

function figures(state, live) {
  const all = [];
  const last = state.evals.at(-1);
  const measured = latestMetrics(state);
  if (measured) all.push(...metricsOf(measured.metrics).slice(0, 2).map(({ name, text }) => [`test ${name}${measured === last ? `, epoch ${last.epoch}` : ''}`, text]));
  else if (last) all.push([`test accuracy, epoch ${last.epoch}`, percent(last.softmax_accuracy, 1)]);
  if (state.quick) all.push(['test accuracy, quick model', percent(state.quick.accuracy, 1)]);
  const here = state.machines.filter((machine) => machine.state === 'here').length;
  if (state.machines.length > 0 && state.phase !== 'done') all.push([here === 1 ? 'machine here' : 'machines here', `${here}`]);
  if (state.speedup) all.push(['the fastest machine alone (estimate)', `${state.speedup.toFixed(1)} ×`]);
  if (state.speed >= 1) all.push(['steps a second', `${Math.round(state.speed)}`]);
  else if (state.speed > 0) all.push(['steps a minute', `${Number((state.speed * 60).toPrecision(2))}`]);
  const seconds = left(state);
  if (seconds !== null) {
    const end = new Date(Date.now() + seconds * 1000);
    const at = end.toLocaleTimeString('en-GB', { hour: '2-digit', minute: '2-digit' });
    all.push([live ? `left, until about ${at}` : 'left', duration(seconds)]);
  }
  const named = state.machines.filter((machine) => machine.state !== 'earlier').length;
  if (state.phase === 'done' && named > 0) all.push([named === 1 ? 'machine took part' : 'machines took part', `${named}`]);
  const audits = [...state.audits.values()].reduce((sum, { checked, probed }) => sum + checked + probed, 0);
  if (audits > 0) all.push(['audits done', `${audits}`]);
  return all;
}

function title(state, link) {
  if (state.name) return state.name;
  if (state.run) return state.data || (state.phase === 'done' ? 'A trained network' : 'A network in training');
  if (state.job?.stage) return state.job.name ?? 'A new run';
  if (link === 'live') return 'No run yet';
  return link === 'none' ? 'Open a log to see a run' : 'Loading';
}

/** Draws the header. `link` is 'wait', 'live', 'lost' (retrying), 'gone', 'none' (never connected) or 'file'. */
export function head(state, { link, live }) {
  const known = state.run !== '';
  const done = jobPercent(state) / 100;
  const isPreparing = !known && Boolean(state.job?.stage);
  let phase = known || link === 'live' ? PHASES[state.phase] : 'Connecting';
  if (isPreparing) phase = stageName(state.job);
  if (state.fetching) phase = `Fetching data, ${percent(state.fetching.bytes / Math.max(1, state.fetching.of))}`;
  const lost = (link === 'lost' || link === 'gone') && state.phase !== 'done';
  if (lost) phase = link === 'lost' ? 'Connection lost, trying again' : 'Connection lost';
  if (link === 'none' && !known) phase = 'No live run here';
  if (!live && known) phase = `Replay: ${phase.toLowerCase()}`;
  setText($('phase'), phase);
  $('phase').dataset.phase = lost ? 'lost' : state.phase;
  setText($('title'), title(state, link));
  const about = [
    isPreparing && 'Machines and charts appear when the training begins',
    state.name && state.data,
    state.layers && `layers ${state.layers}`,
    !state.layers && known && count(state.places.length, 'layer'),
    known && count(state.chapters, 'chapter'),
    known && `run ${state.run.slice(0, 8)}`,
    state.fetching && `${rate(state.fetching.bytes_per_second)} from ${count(state.fetching.peers, 'machine')}`,
    lost && known && 'if the program has ended, “ffp2p replay” shows the whole run',
  ];
  setText($('about'), about.filter(Boolean).join(' · '));
  const shown = percent(done);
  setText($('percent'), shown);
  $('bar').value = done;
  document.title = known ? `${shown} ${state.name || state.data || `run ${state.run.slice(0, 8)}`} - ffp2p` : 'ffp2p';
  if (isPreparing) document.title = `${shown} ${title(state, link)} - ffp2p`;
  const items = figures(state, live);
  while ($('figures').children.length > items.length) $('figures').lastChild.remove();
  items.forEach(([name, value], at) => {
    let item = $('figures').children[at];
    if (!item) {
      item = document.createElement('div');
      item.append(document.createElement('dt'), document.createElement('dd'));
      $('figures').append(item);
    }
    setText(item.firstChild, name);
    setText(item.lastChild, value);
  });
}
