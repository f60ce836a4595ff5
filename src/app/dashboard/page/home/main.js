// The entry point of the home page: shows the view that the address names, and routes dropped files.

import { ask } from './api.js';
import { drawBench, startBench } from './bench.js';
import { drawClasses, narrow } from './classes.js';
import { drawContributors } from './contributors.js';
import { startCopying } from './copying.js';
import { $, trouble } from './dom.js';
import { dropped, guarded, interrupted } from './files.js';
import { drawImportance } from './importance.js';
import { drawInvitation, drawJoined } from './invitation.js';
import { create, drawOverview, link, overviewPulse } from './overview.js';
import { Project } from './project.js';
import { nameOf } from './project_name.js';
import { drawProjector } from './projector.js';
import { drawReview, missed, score } from './review.js';
import { drawRuns, startRuns } from './runs.js';
import { drawScores } from './scores.js';
import { stopSorting } from './sorting.js';
import { drawTraining } from './training.js';
import { drawTrying, stopTrying, tryPhotos } from './trying.js';
import { drawUndo } from './undo.js';
import { darkness } from '../colours.js';
import { startCurves } from '../curves.js';

const TITLE = $('title').textContent;
const PULSE_INTERVAL = 600; // milliseconds
const FORBIDDEN = 403;

let project = null;

function draw(shown) {
  $('project').hidden = false;
  if ($('title').textContent !== shown.name) {
    history.replaceState(null, '', link(shown.name));
    $('title').textContent = shown.name;
    document.title = `${shown.name} - ffp2p`;
  }
  $('folder').textContent = shown.shown.folder;
  shown.missed = missed(shown);
  for (const part of [drawClasses, drawReview, drawTraining, drawTrying, drawProjector]) part(shown);
  const change = (action, fields) => shown.change(action, fields);
  for (const part of [drawInvitation, drawContributors]) part(shown.shown, change);
  drawJoined(shown.shown, () => ask('', 'leave').then(() => shown.refresh()));
  drawScores(shown, score(shown) !== null);
  drawImportance(shown);
  drawUndo(() => shown.shown.undo, change, shown.isTraining);
  drawBench();
}

async function show() {
  const name = decodeURIComponent(location.hash.slice(1));
  if (project) project.isOpen = false;
  project = name ? new Project(name, draw) : null;
  stopTrying();
  stopSorting();
  trouble('');
  $('recorder').close();
  $('reasons').close();
  $('poster').close();
  $('exposure').textContent = '';
  $('added').textContent = '';
  $('project').hidden = true;
  $('overview').hidden = $('start').hidden = Boolean(name);
  $('back').hidden = !name;
  $('title').textContent = name || TITLE;
  $('title').focus();
  document.title = name ? `${name} - ffp2p` : 'ffp2p';
  drawRuns();
  await (project ? project.refresh() : drawOverview());
}

/** Shows what other tabs and the terminal have changed. */
async function follow() {
  const own = project;
  const seen = own ? own.shown?.pulse : overviewPulse();
  let isRestarted = false;
  const pulse = await ask(own ?? '', 'pulse').catch((error) => {
    isRestarted = error.status === FORBIDDEN;
    return null;
  });
  $('lost').hidden = pulse !== null || isRestarted;
  $('restarted').hidden = !isRestarted;
  if (pulse === null || pulse === seen || own !== project) return;
  if (!own) return drawOverview();
  if (await own.refresh().then(() => true, () => false)) return;
  const { projects } = await ask('', 'overview');
  if (projects.some(({ id, name }) => (own.id ? id === own.id : name === own.name))) return;
  if (own !== project) return;
  history.replaceState(null, '', '#');
  show();
  trouble(`There is no project ${own.name} any more: it was ${own.id ? '' : 'renamed or '}deleted.`);
}

async function open(name) {
  history.pushState(null, '', link(name));
  await show();
}

async function openNew(suggested) {
  const name = await create($('new-name').value, suggested);
  $('new-name').value = '';
  await open(name);
}

const zoneOf = (target) => target.closest?.('.class, #try') ?? document.body;
const unmark = () => document.querySelector('.drop')?.classList.remove('drop');

addEventListener('dragover', (event) => {
  event.preventDefault();
  unmark();
  zoneOf(event.target).classList.add('drop');
});
addEventListener('dragleave', unmark);
addEventListener('drop', async (event) => {
  event.preventDefault();
  unmark();
  const zone = zoneOf(event.target);
  if (zone.id === 'try' && project.shown.model) return tryPhotos(project, await dropped(event.dataTransfer));
  const [target, hadFiles] = [project, event.dataTransfer.files.length > 0];
  const files = await guarded({}, () => dropped(event.dataTransfer));
  if (files.length === 0) return hadFiles && trouble('Nothing was added: there are only hidden files, or none.');
  // Not every system knows the type of HEIC.
  const isLoose = ({ path = '', file }) => !path.includes('/') && (file.type?.startsWith('image/') || /\.hei[cf]$/i.test(file.name));
  const hasClass = zone.dataset.class !== undefined;
  if (!target) await openNew(files.every(isLoose) ? '' : nameOf(files));
  if (!hasClass && files.every(isLoose)) return trouble('Drop single photos on the class that they belong to.');
  await (target ?? project).add(zone.dataset.class ?? null, files);
});

$('new').addEventListener('submit', (event) => {
  event.preventDefault();
  openNew();
});
$('example').addEventListener('click', async () => {
  $('example').disabled = true;
  await open(await ask('', 'example').finally(() => ($('example').disabled = false)));
  if (project) project.isExample = true;
});
$('trouble-close').addEventListener('click', () => trouble(''));
// Handlers do not catch refusals: they all end here.
addEventListener('unhandledrejection', (event) => {
  event.preventDefault();
  $('recorder').close();
  $('poster').close();
  trouble(event.reason.message);
});
addEventListener('hashchange', show);
for (const medium of [darkness, narrow]) medium.addEventListener('change', () => project?.refresh());
startCurves();
startBench();
startCopying();
startRuns((name) => (name ? open(name) : drawOverview()));
show();
interrupted().then((text) => text && trouble(text));
for (;;) {
  await new Promise((resume) => setTimeout(resume, PULSE_INTERVAL));
  // The next round tries again.
  await follow().catch(() => {});
}
