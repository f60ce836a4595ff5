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
addEventListener('unhandledrejection', (event) => {
  const { reason } = event;
  if (reason instanceof Refusal) event.preventDefault();
  $('status').textContent = reason instanceof Refusal ? reason.message : `That did not work: ${reason.message}`;
});

const metadata = await call({ model: $('model').textContent });
const classes = JSON.parse(metadata['ffp2p.classes']);
const table = JSON.parse(metadata['ffp2p.table'] ?? 'null');
const domains = JSON.parse(metadata['ffp2p.domain'] ?? '[]');
drawHeading(classes);

/** Counts the questions, so that a slow answer is never shown for a later question. */
let asked = 0;

/** Takes the last answer away. */
function begin() {
  $('status').textContent = 'Computing';
  $('bars').replaceChildren();
  $('photo').hidden = true;
  return ++asked;
}

async function ask(name, input, note = '') {
  const own = asked;
  const ranked = (await call({ name, input })).map((share, label) => [classes[label], share]).sort((a, b) => b[1] - a[1]);
  if (own !== asked) return;
  const percent = (share) => `${(100 * share).toFixed(1)} %`;
  $('status').replaceChildren(inClassColour(make('span', { className: 'answer' }, ranked[0][0]), ranked[0][0]), `, ${percent(ranked[0][1])}`);
  if (note) $('status').append('\n', make('strong', {}, note));
  $('bars').replaceChildren(...ranked.slice(0, 10).map(([label, value]) =>
    inClassColour(make('li', {}, make('span', {}, label), make('progress', { value, ariaHidden: 'true' }), percent(value)), label)));
}

/** The longer side of the picture that is shown, at most. */
const SHOWN_SIDE = 1024;

function askAbout(raster) {
  const shrink = Math.max(1, Math.max(raster.width, raster.height) / SHOWN_SIDE);
  const [width, height] = [raster.width, raster.height].map((it) => Math.ceil(it / shrink));
  const image = new ImageData(width, height);
  const stored = (at) => Math.floor((at * shrink) / raster.scale);
  for (let at = 0; at < width * height; at++) {
    const from = raster.origin + stored(at % width) * raster.across + stored(Math.floor(at / width)) * raster.down;
    for (let channel = 0; channel < 4; channel++) image.data[4 * at + channel] = channel < 3 ? raster.data[from + channel] : 255;
  }
  Object.assign($('photo'), { width, height, hidden: false }).getContext('2d').putImageData(image, 0, 0);
  return ask('image', imageInput(raster, metadata));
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
  const own = begin();
  const raster = await pictureIn(file, metadata).catch((error) => own === asked && Promise.reject(error));
  if (own === asked) await askAbout(raster);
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
  begin();
  while (stream === own) await askAbout(rasterOf(video, video.videoWidth, video.videoHeight));
});

// Fields come last, because their names hide the form's own properties.
const [columns, button] = [[], $('row').lastElementChild];
$('row').addEventListener('submit', async (event) => {
  event.preventDefault();
  begin();
  const row = columns.map(readColumn);
  await ask('row', rowInput(row), guessNote(row));
});
$(table ? 'row' : 'photos').hidden = false;
for (const input of table ?? []) {
  const [name, , , category] = input;
  const last = columns.at(-1);
  if (category !== null && last?.name === name) last.inputs.push(input);
  else columns.push({ name, inputs: [input], domain: domains[columns.length] });
}
for (const column of columns) {
  const { name, inputs } = column;
  const categories = inputs.map((it) => it[3]).filter((it) => it !== null);
  // A list shows repeated spaces as one, unless they are of the kind that does not break.
  const options = categories.map((it) => new Option(it.replace(/\s\s+/g, (spaces) => '\xa0'.repeat(spaces.length)) || '(missing)', it));
  column.field = categories.length > 0
    ? make('select', { name }, ...options, new Option(categories.includes('') ? '(another)' : '(another, or missing)', ''))
    : make('input', { name, autocomplete: 'off' });
  button.before(make('label', {}, name, column.field));
}
$('status').textContent = `It knows ${classes.length} classes.`;
