// The controls of the page, and the answer as bars.

const $ = (id) => document.getElementById(id);
const make = (tag, properties, ...children) => {
  const element = Object.assign(document.createElement(tag), properties);
  element.append(...children);
  return element;
};

const worker = new Worker(URL.createObjectURL(new Blob([$('engine').textContent])));
const waiting = [];
worker.onmessage = ({ data }) => waiting.shift().resolve(data);
worker.onerror = ({ message }) => waiting.shift().reject(new Error(message));
const call = (message) => new Promise((resolve, reject) => {
  waiting.push({ resolve, reject });
  worker.postMessage(message);
});
addEventListener('unhandledrejection', ({ reason }) => ($('status').textContent = `That did not work: ${reason.message}`));

const metadata = await call({ model: $('model').textContent });
const classes = JSON.parse(metadata['ffp2p.classes']);
const table = JSON.parse(metadata['ffp2p.table'] ?? 'null');

async function ask(name, input) {
  const ranked = (await call({ name, input })).map((share, label) => [classes[label], share]).sort((a, b) => b[1] - a[1]);
  const percent = (share) => `${(100 * share).toFixed(1)} %`;
  $('status').textContent = `${ranked[0][0]}, ${percent(ranked[0][1])}`;
  $('bars').replaceChildren(...ranked.slice(0, 10).map(([label, value]) =>
    make('li', {}, make('span', {}, label), make('meter', { value, ariaHidden: 'true' }), percent(value))));
}

function askAbout(picture, width, height) {
  const context = Object.assign($('photo'), { width, height, hidden: false }).getContext('2d', { willReadFrequently: true });
  context.fillStyle = 'white';
  context.fillRect(0, 0, width, height);
  context.drawImage(picture, 0, 0);
  return ask('image', imageInput($('photo'), metadata));
}

let stream = null;

function stopCamera() {
  stream?.getTracks().forEach((track) => track.stop());
  stream = null;
  $('camera').ariaPressed = 'false';
}

async function open(file) {
  if (!file || table) return;
  stopCamera();
  $('status').textContent = 'Computing';
  const picture = await createImageBitmap(file, { colorSpaceConversion: 'none' });
  await askAbout(picture, picture.width, picture.height);
}

$('file').addEventListener('change', () => open($('file').files[0]));
addEventListener('dragover', (event) => event.preventDefault());
addEventListener('drop', (event) => {
  event.preventDefault();
  open(event.dataTransfer.files[0]);
});
$('camera').hidden = !navigator.mediaDevices;
$('camera').addEventListener('click', async () => {
  if (stream) return stopCamera();
  const own = (stream = await navigator.mediaDevices.getUserMedia({ video: true }));
  const video = make('video', { srcObject: own, muted: true, playsInline: true });
  $('camera').ariaPressed = 'true';
  await video.play();
  while (stream === own) await askAbout(video, video.videoWidth, video.videoHeight);
});

for (const name of new Set(table?.map(([column]) => column))) {
  const categories = table.filter(([column, , , category]) => column === name && category !== null).map((it) => it[3]);
  const field = categories.length > 0
    ? make('select', { name }, ...categories.map((it) => new Option(it)))
    : make('input', { name, type: 'number', step: 'any' });
  $('row').lastElementChild.before(make('label', {}, name, field));
}
$('row').addEventListener('submit', (event) => {
  event.preventDefault();
  ask('row', rowInput(new FormData($('row')), table));
});
$(table ? 'row' : 'photos').hidden = false;
$('status').textContent = `It knows ${classes.length} classes.`;
