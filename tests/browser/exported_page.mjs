// The exported web page answers as `ffp2p predict` does, or refuses the input with a sentence.
//
//   node tests/browser/exported_page.mjs PROGRAM
//
// With the weights of a ResNet-18 in FFP2P_BACKBONE, models on features are tried as well. One of them downloads the default networks.

import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { deflateSync, gzipSync } from 'node:zlib';

import { PATIENCE, accessible, check, launch, main } from './browser.mjs';

const program = resolve(process.argv[2]);
const home = mkdtempSync(join(tmpdir(), 'ffp2p-page-'));
process.on('exit', () => rmSync(home, { recursive: true, force: true, maxRetries: 5 }));
const env = { ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('XDG_'))), HOME: home };
const ffp2p = (...args) => spawnSync(program, args, { cwd: home, env, encoding: 'utf8', timeout: PATIENCE });

/** Percentage points: the page rounds to a tenth, and browsers decode lossy files slightly differently. */
const [EXACT, LOSSY] = [0.11, 3];

function write(name, content) {
  mkdirSync(dirname(join(home, name)), { recursive: true });
  writeFileSync(join(home, name), content);
  return name;
}

const bytes = (...parts) => Buffer.concat(parts.map((it) => Buffer.from(it, 'latin1')));
const big = (number) => [24, 16, 8, 0].map((shift) => (number >>> shift) & 255);
const little = (number) => big(number).reverse();
const range = (length) => Array.from({ length }, (_, at) => at);
const exif = (orientation) => bytes('MM\0*', big(8), [0, 1, 1, 0x12, 0, 3], big(1), [0, orientation, 0, 0], big(0));

function chunk(type, content) {
  const body = bytes(type, content);
  // gzip ends with the same checksum.
  return bytes(big(content.length), body, gzipSync(body).subarray(-8, -4).reverse());
}

/** A PNG whose samples are `value(x, y, sample)`, from 0 to 1 of `bits` bits. Its rows use the five filters in turn. */
function png(width, height, value, { type = 2, depth = 8, bits = depth, interlaced = false, chunks = [] } = {}) {
  const samples = [1, 0, 3, 1, 2, 0, 4][type];
  const step = Math.ceil((samples * depth) / 8);
  const passes = interlaced ? [[0, 0, 8, 8], [4, 0, 8, 8], [0, 4, 4, 8], [2, 0, 4, 4], [0, 2, 2, 4], [1, 0, 2, 2], [0, 1, 1, 2]] : [[0, 0, 1, 1]];
  const rows = passes.flatMap(([left, top, across, down]) => {
    const [xs, ys] = [[width, left, across], [height, top, down]].map(([all, first, each]) => range(all).filter((it) => it % each === first));
    const plain = (xs.length > 0 ? ys : []).map((y) => {
      const numbers = xs.flatMap((x) => range(samples).map((it) => Math.round(value(x / width, y / height, it) * (2 ** bits - 1))));
      return numbers.map((it) => it.toString(2).padStart(depth, '0')).join('').match(/.{1,8}/g).map((it) => parseInt(it.padEnd(8, '0'), 2));
    });
    return plain.map((row, y) => [y % 5, ...row.map((byte, at) => {
      const [a, b, c] = [row[at - step], plain[y - 1]?.[at], plain[y - 1]?.[at - step]].map((it) => it ?? 0);
      const paeth = [a, b, c].sort((p, q) => Math.abs(a + b - c - p) - Math.abs(a + b - c - q))[0];
      return (byte - [0, a, b, (a + b) >> 1, paeth][y % 5]) & 255;
    })]);
  });
  const header = chunk('IHDR', bytes(big(width), big(height), [depth, type, 0, 0, Number(interlaced)]));
  return bytes('\x89PNG\r\n\x1a\n', header, ...chunks, chunk('IDAT', deflateSync(bytes(...rows))), chunk('IEND', ''));
}

/** Smooth waves that differ by `seed`, and have no symmetry. */
const waves = (seed) => (x, y, sample) => 0.5 + 0.45 * Math.sin((3 + (seed % 5)) * x + (2 + (seed % 3)) * y * y + seed + sample);

/** Trains on classes that overlap, so that answers are not certain and show every difference. */
function train(name, data, ...flags) {
  for (const args of [['train', `--data=${data}`, '--store=none', `--out=${name}.safetensors`, ...flags], ['export', `${name}.safetensors`, `--out=${name}.html`]]) {
    const { status, stderr } = ffp2p(...args);
    if (status !== 0) throw new Error(`ffp2p ${args.join(' ')}: ${stderr}`);
  }
  return name;
}

function trainOnImages(name, image, ...flags) {
  const classes = ['two  spaces', '<b>&amp;', 'ünï'];
  range(24).forEach((at) => write(`${name}/${at < 21 ? 'train' : 'test'}/${classes[at % 3]}/${at}.png`, image(at)));
  return train(name, `folder:${name}`, '--epochs=20', '--batch-size=7', ...flags);
}

const dense = (inputs) => ['--features=none', `--layers=${inputs},128`, '--objective=softmax', '--optimizer=adam', '--lr=0.0002', '--head-lr=0.01'];

/** Opens a page in a browser that, like an iPhone, has no canvas above 16.7 megapixels. */
async function opened(browser, model) {
  const page = await browser.newPage({ offline: true });
  await page.addInitScript(() => {
    const { prototype } = globalThis.HTMLCanvasElement;
    const { getContext } = prototype;
    prototype.getContext = function (...args) {
      return this.width * this.height > 4096 ** 2 ? null : getContext.apply(this, args);
    };
  });
  await page.goto(pathToFileURL(join(home, `${model}.html`)).href);
  await page.getByText('It knows').waitFor({ timeout: PATIENCE });
  return page;
}

/** The page's status line and its percentages by class, after `ask`. */
async function answer(page, ask) {
  await page.locator('#status').evaluate((status) => (status.textContent = 'Computing'));
  await ask();
  await page.locator('#status').filter({ hasNotText: 'Computing' }).waitFor({ timeout: PATIENCE });
  const bars = await page.locator('#bars li').evaluateAll((all) => all.map((it) => [it.firstChild.innerText, parseFloat(it.lastChild.textContent)]));
  return { status: await page.locator('#status').innerText(), shares: new Map(bars) };
}

const predicted = (model, ...inputs) => ffp2p('predict', `${model}.safetensors`, ...inputs, '--json', '--precise', '--top=3').stdout.trim().split('\n').map((it) => JSON.parse(it));

/** `expected` is a tolerance, or the words of a refusal. */
function compare(what, { status, shares }, { top, error }, expected) {
  if (typeof expected === 'string') return check(status.includes(expected) && shares.size === 0, `${what} is refused: ${status}`);
  const gap = Math.max(...(top ?? [{}]).map(({ label, probability }) => Math.abs(100 * probability - shares.get(label))));
  check(gap <= expected, `${what}: the page (${status}) is ${error ?? gap.toFixed(2)} points from predict`);
}

async function askAbout(browser, model, files) {
  const names = files.map(([name, content]) => write(`asked/${model}/${name}`, content));
  const [page, answers] = [await opened(browser, model), predicted(model, ...names)];
  for (const [at, [name, , expected = EXACT]] of files.entries()) {
    const found = await answer(page, () => page.locator('#file').setInputFiles(join(home, names[at])));
    compare(`${model}, ${name}`, found, answers.find(({ file }) => file === names[at]) ?? {}, expected);
  }
  await page.close();
}

/** A picture as the browser encodes it. */
async function encoded(page, type, width, height, alpha = 1) {
  const address = await page.evaluate(([type, width, height, alpha]) => {
    const canvas = Object.assign(globalThis.document.createElement('canvas'), { width, height });
    const context = Object.assign(canvas.getContext('2d'), { globalAlpha: alpha });
    for (let at = 0; at < 30; at++) {
      context.fillStyle = `hsl(${at * 47} 60% ${25 + ((at * 13) % 55)}%)`;
      context.fillRect(((at * 0.37) % 0.9) * width, ((at * 0.23) % 0.9) * height, width / (1 + at / 6), height / (1 + at / 4));
    }
    return canvas.toDataURL(type, 0.9);
  }, [`image/${type}`, width, height, alpha]);
  return Buffer.from(address.split(',')[1], 'base64');
}

const turnedJpeg = (file, orientation) => bytes([0xff, 0xd8, 0xff, 0xe1, 0, 34], 'Exif\0\0', exif(orientation), file.subarray(2));

/** The browser's WebP files have the extended header, which holds the flag of Exif. */
function turnedWebp(file, orientation) {
  const turned = bytes(file, 'EXIF', little(26), exif(orientation));
  turned.set(little(turned.length - 8), 4);
  turned[20] |= 8;
  return turned;
}

function pngs() {
  const of = (options, width = 37, height = 29) => png(width, height, waves(40), options);
  const palette = [chunk('PLTE', range(48).map((at) => (at * 67) % 256)), chunk('tRNS', [0, 60, 120, 200])];
  const frame = (number) => chunk('fcTL', bytes(big(number), big(37), big(29), big(0), big(0), [0, 1, 0, 1, 0, 0]));
  // Browsers show the animation, and `predict` the default image, which is not part of it.
  const animated = bytes(of({ chunks: [chunk('acTL', bytes(big(1), big(0)))] }).subarray(0, -12), frame(0),
    chunk('fdAT', bytes(big(1), deflateSync(Buffer.alloc(29 * (1 + 37 * 3))))), chunk('IEND', ''));
  return [
    ...[[0, 1], [0, 2], [0, 4], [0, 8], [0, 16], [2, 8], [2, 16], [4, 8], [4, 16], [6, 8], [6, 16]].map(([type, depth], at) =>
      [`type ${type} of ${depth} bits.png`, of({ type, depth, interlaced: at % 2 === 0 })]),
    ...[2, 3, 4, 5, 6, 7, 8].map((it) => [`orientation ${it}.png`, of({ chunks: [chunk('eXIf', exif(it))] })]),
    ['palette.png', of({ type: 3, depth: 4, chunks: palette })],
    ['colour key.png', of({ type: 0, depth: 2, chunks: [chunk('tRNS', [0, 1])] })],
    ['gamma.png', of({ chunks: [chunk('gAMA', big(100_000))] })],
    ['tiny.png', of({ interlaced: true }, 3, 2)],
    ['animated.png', animated],
    ['cut.png', of().subarray(0, 200), 'cut or damaged'],
  ];
}

async function pictures(browser) {
  const page = await browser.newPage();
  const [jpeg, large, huge] = [await encoded(page, 'jpeg', 150, 110), await encoded(page, 'jpeg', 611, 403), await encoded(page, 'jpeg', 5003, 3401)];
  const [webp, clear] = [await encoded(page, 'webp', 150, 110), await encoded(page, 'webp', 150, 110, 0.4)];
  await page.close();
  const stored = (name) => [name, readFileSync(new URL(`../data/${name}`, import.meta.url)), LOSSY];
  const pixels = range(4 * 4 * 3).map((at) => (at * 89) % 256);
  await askAbout(browser, trainOnImages('colour', (at) => png(16, 16, waves(at)), ...dense(768)), [
    ...pngs(),
    ...['progressive.jpg', 'grey.jpg', 'subsampled.jpg'].map(stored),
    ['turned.jpg', turnedJpeg(jpeg, 6), LOSSY],
    ['large.jpg', turnedJpeg(large, 7), LOSSY],
    ['huge.jpg', huge, LOSSY],
    ['turned.webp', turnedWebp(webp, 6), LOSSY],
    ['clear.webp', clear, LOSSY],
    ['plain.bmp', bytes('BM', ...[102, 0, 54, 40, 4, 4, 1 + (24 << 16), 0, 48, 0, 0, 0, 0].map(little), pixels)],
    ['cut.jpg', jpeg.subarray(0, -200), 'cut or damaged'],
    ['plain.ppm', bytes('P6 4 4 255\n', pixels), 'cannot read TIFF or PNM'],
    ['plain.tif', exif(1), 'cannot read TIFF or PNM'],
    ['drawing.svg', '<svg xmlns="http://www.w3.org/2000/svg" width="9" height="9"/>', 'no PNG, JPEG'],
  ]);

  const deep = (seed, options) => png(16, 16, waves(seed), { type: 0, depth: 16, bits: 12, ...options });
  await askAbout(browser, trainOnImages('twelve', deep, ...dense(256)), [
    ['12 bits.png', deep(40)], ['16 bits.png', deep(41, { bits: 16 })], ['8 bits.png', deep(42, { depth: 8, bits: 8 })], ['colour.png', deep(43, { type: 2 })],
  ]);
  const stroke = (seed, ink, paper) => (x, y) => (Math.hypot(x - 0.5, y - 0.5) < 0.38 && waves(seed)(2 * x, 2 * y, 0) > 0.6 ? ink : paper);
  await askAbout(browser, trainOnImages('drawings', (at) => png(16, 16, stroke(at, 1, 0), { type: 0 }), ...dense(256)), [
    ['alike.png', png(40, 40, stroke(40, 1, 0))], ['inverted.png', png(50, 40, stroke(40, 0.2, 0.8))],
  ]);
  await askAbout(browser, trainOnImages('wide', (at) => png(12, 8, waves(at)), ...dense(288)), [
    ['fitting.png', png(8, 12, waves(40), { chunks: [chunk('eXIf', exif(8))] })], ['other.png', png(24, 16, waves(40)), 'the model sees 12 x 8'],
  ]);
  if (!process.env.FFP2P_BACKBONE) return console.log('skipped: set FFP2P_BACKBONE to try a model on features');
  await askAbout(browser, trainOnImages('features', (at) => png(16, 16, waves(at)), `--features=${resolve(process.env.FFP2P_BACKBONE)}`), [
    ['turned.png', png(90, 70, waves(40), { chunks: [chunk('eXIf', exif(6))] }), 0.3], ['huge.jpg', turnedJpeg(huge, 6), LOSSY],
  ]);
  await askAbout(browser, train('transformer', 'folder:features', '--features=resnet18-i8+dinov2', '--epochs=10'), [
    ['first.png', png(90, 70, waves(40)), 0.5], ['second.png', png(70, 90, waves(41)), 0.5],
  ]);
  const tuning = ['--tune', '--crop=false', '--image-size=32', '--batch-size=7', '--epochs=2', `--features=${resolve(process.env.FFP2P_BACKBONE)}`];
  await askAbout(browser, train('tuned', 'folder:features', ...tuning), [
    ['oblong.png', png(90, 70, waves(40), { chunks: [chunk('eXIf', exif(6))] })],
  ]);
  const adapters = ['--tune', '--compare=false', '--image-size=42', '--batch-size=7', '--epochs=4'];
  await askAbout(browser, train('adapters', 'folder:features', ...adapters), [['oblong.png', png(90, 70, waves(40)), 0.5]]);
  const ensemble = ['--tune', '--features=dinov2', '--resolution=56', '--image-size=42', '--batch-size=7', '--epochs=4'];
  await askAbout(browser, train('ensemble', 'folder:features', ...ensemble), [['oblong.png', png(90, 70, waves(40)), LOSSY]]);
}

async function table(browser) {
  const cities = ['New  York', 'New York', 'Los\tAngeles', '<i>', ''];
  const row = (at) => [(at * 37) % 11, 1000 + ((at * 211) % 1900), `"${cities[at % 5]}"`, 'abc'[(at + (at % 7) + (at % 5) * 2) % 3]].join(',');
  write('rows.csv', ['hidden,price,lastElementChild,label', ...range(200).map(row)].join('\n'));
  const model = train('table', 'csv:rows.csv', '--epochs=5', '--missing=price=-999', '--missing=ask');
  for (const [stem, title] of [['<i>Städte &amp; co', '<i>Städte &amp; co'], ['model', 'a, b or c?']]) {
    ffp2p('export', `${model}.safetensors`, `--out=${stem}.html`);
    const named = await opened(browser, stem);
    check(await named.title() === title && await named.locator('h1').textContent() === title, `${stem}.html is called ${title}`);
    await named.close();
  }
  const page = await opened(browser, model);
  for (const [small, price, city, expected = EXACT] of [
    ...cities.map((city) => ['3', '1500', city]),
    ['1,5', '1,234', 'Paris'], ['1,234', '1.234', '<i>'], ['-.5e1', '', '<i>'], [' +7. ', 'N/A', '<i>'],
    ['3', '-999', '<i>'], ['ask', '1500', '<i>'], ['3', '90000', '<i>'],
    ['(3)', '1500', '<i>', 'is not a plain number'], ['3', '2k', '<i>', 'is not a plain number'],
  ]) {
    const found = await answer(page, async () => {
      await page.getByLabel('hidden').fill(small);
      await page.getByLabel('price').fill(price);
      await page.locator('select').selectOption({ index: await page.locator('option').evaluateAll(
        (all, city) => (all.some((it) => it.value === city) ? all.findIndex((it) => it.value === city) : all.length - 1), city) });
      await page.getByRole('button', { name: 'Ask' }).click();
    });
    const cells = [small, price, city].map((it) => `"${it}"`).join(',');
    const [said] = predicted(model, write('row.csv', `hidden,price,lastElementChild\n${cells}\n`));
    compare(cells, found, said, expected);
    if (expected === EXACT) check(found.status.includes('a guess') === Boolean(said.guess), `${cells} is ${said.guess ? 'a' : 'no'} guess`);
  }
  await accessible(page, 'light');
}

await main(async () => {
  const browser = await launch();
  await pictures(browser);
  await table(browser);
  await browser.close();
});
