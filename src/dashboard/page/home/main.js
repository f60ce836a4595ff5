// The entry point of the home page: shows the view that the address names, and routes dropped files.

import { drawClasses } from './classes.js';
import { $, trouble } from './dom.js';
import { dropped } from './files.js';
import { create, drawOverview, drawRuns, link } from './overview.js';
import { Project } from './project.js';
import { drawReview } from './review.js';
import { drawTraining } from './training.js';
import { drawTrying, stopTrying, tryPhoto } from './trying.js';
import { darkness } from '../colours.js';
import { startCurves } from '../curves.js';

const TITLE = $('title').textContent;

let project = null;

function draw(shown) {
  $('project').hidden = false;
  $('about').textContent = `Everything is saved as you go, in ${shown.shown.folder}`;
  for (const part of [drawClasses, drawTraining, drawReview, drawTrying]) part(shown);
}

async function show() {
  const name = decodeURIComponent(location.hash.slice(1));
  if (project) project.isOpen = false;
  project = name ? new Project(name, draw) : null;
  stopTrying();
  trouble('');
  $('recorder').close();
  $('added').textContent = '';
  $('project').hidden = true;
  $('overview').hidden = Boolean(name);
  $('back').hidden = !name;
  $('title').textContent = name || TITLE;
  $('title').focus();
  $('about').textContent = 'Give examples of each class, train, and try the model. Nothing is sent to the internet.';
  document.title = name ? `${name} - ffp2p` : 'ffp2p';
  await (project ? project.refresh() : Promise.all([drawOverview(), drawRuns()]));
}

async function openNew() {
  history.pushState(null, '', link(await create($('new-name').value)));
  $('new-name').value = '';
  await show();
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
  if (zone.id === 'try') return tryPhoto(project, event.dataTransfer.files[0]);
  const files = await dropped(event.dataTransfer);
  if (files.length === 0) return;
  const isLoose = ({ path = '', file }) => !path.includes('/') && file.type?.startsWith('image/');
  const hasClass = zone.dataset.class !== undefined;
  if (!project) await openNew();
  if (!hasClass && files.every(isLoose)) return trouble('Drop single photos on the class that they belong to.');
  await project.add(zone.dataset.class ?? null, files);
});

$('new').addEventListener('submit', (event) => {
  event.preventDefault();
  openNew();
});
$('look').addEventListener('click', drawRuns);
$('trouble-close').addEventListener('click', () => trouble(''));
// Handlers do not catch refusals: they all end here.
addEventListener('unhandledrejection', (event) => {
  event.preventDefault();
  $('recorder').close();
  trouble(event.reason.message);
});
addEventListener('hashchange', show);
darkness.addEventListener('change', () => project?.refresh());
startCurves();
show();
