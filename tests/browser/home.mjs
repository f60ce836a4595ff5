// The page of `ffp2p open`, by clicks alone: from an empty home to a model, which is tried and exported.
//
// node tests/browser/home.mjs FFP2P OUTDIR [TAR-OF-ANTS-AND-BEES]
//
// It downloads the pretrained network, as a new user would.

import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { tmpdir } from 'node:os';
import { basename, join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { pathToFileURL } from 'node:url';

import { DESKTOP, PATIENCE, PHONE, accessible, check, drop, launch, main, picture, until } from './browser.mjs';
import { numberAndLabels } from './targets.mjs';

const [program, out, photos] = process.argv.slice(2).map((path) => resolve(path));
const home = mkdtempSync(join(tmpdir(), 'ffp2p-home-'));
const outside = Object.entries(process.env).filter(([name]) => !name.startsWith('XDG_'));
const options = { cwd: home, env: { ...Object.fromEntries(outside), HOME: home }, encoding: 'utf8', stdio: 'pipe', timeout: PATIENCE };
const network = ['--no-mdns', `--rendezvous=${join(home, 'rendezvous')}`];
const ffp2p = (...args) => execFileSync(program, args, options);
let server = null;
process.on('exit', () => {
  server?.kill('SIGKILL');
  rmSync(home, { recursive: true, force: true, maxRetries: 5 });
});

/** Starts the program, and returns the address of its page. */
async function start() {
  server = spawn(program, ['open', '--no-browser', '--dashboard=127.0.0.1:0', ...network], { ...options, timeout: undefined });
  for await (const line of createInterface(server.stdout)) if (line.includes('http://')) return line.match(/http:\S+/)[0];
  throw new Error('ffp2p open has ended without an address');
}

const shows = (page, id, text, sentence) =>
  until(page, sentence, ([id, text]) => document.getElementById(id).textContent.includes(text), [id, text]);
const click = (page, name) => page.getByRole('button', { name, exact: true }).click();

/** Trains, and returns the accuracy in percent. */
async function train(page, button = 'Train') {
  await shows(page, 'estimate', 'Takes about', 'the time stands beside the button');
  await click(page, button);
  await page.locator('#stop').waitFor();
  await until(page, 'the training ends', () => document.getElementById('stop').hidden);
  await shows(page, 'phase', 'Trained: ', 'the result has its figure');
  const said = await page.locator('#phase').textContent();
  check(said.startsWith('Trained: '), said);
  return parseFloat(said.slice('Trained: '.length));
}

async function download(page, name) {
  const [file] = await Promise.all([page.waitForEvent('download'), page.getByRole('link', { name, exact: true }).click()]);
  await file.saveAs(join(home, file.suggestedFilename()));
  return join(home, file.suggestedFilename());
}

/** The class with the longest bar, and its percentage. */
async function best(page) {
  await page.locator('#bars li').first().waitFor();
  const bars = await page.locator('#bars li').evaluateAll((items) => items.map((it) => [it.firstChild.textContent, parseFloat(it.lastChild.textContent)]));
  return bars.sort((a, b) => b[1] - a[1])[0];
}

/** Opens an exported page from disk, without a network, and returns its answer to `ask`. */
async function exported(browser, file, ask) {
  const page = await browser.newPage({ offline: true });
  await page.goto(pathToFileURL(file).href);
  await shows(page, 'status', 'It knows', 'the exported page opens without a network');
  check(await page.title() === basename(file, '.html') && await page.locator('#classes li').count() === 2, 'it has the name of its file, and lists its classes');
  await ask(page);
  const answer = await best(page);
  await accessible(page, 'light');
  await page.close();
  return answer;
}

function agree(answer, model, input, who) {
  const { probability, label: name } = JSON.parse(ffp2p('predict', model, input, '--json').split('\n')[0]);
  const share = 100 * probability;
  check(answer[0] === name && Math.abs(answer[1] - share) < 1.5, `${who} says ${answer.join(' ')}, predict says ${name} ${share.toFixed(1)}`);
}

/** Writes photos of a red disc. */
async function discs(page, number) {
  const draw = (at) => {
    const canvas = Object.assign(document.createElement('canvas'), { width: 300, height: 240 });
    const context = Object.assign(canvas.getContext('2d'), { fillStyle: `hsl(${at * 37} 40% 80%)` });
    context.fillRect(0, 0, 300, 240);
    context.fillStyle = 'red';
    context.arc(100 + 7 * at, 120, 40 + 3 * at, 0, 7);
    context.fill();
    return canvas.toDataURL('image/jpeg').split(',')[1];
  };
  const paths = Array.from({ length: number }, (_, at) => join(home, `disc ${String.fromCharCode(97 + at)}.jpg`));
  for (const [at, path] of paths.entries()) writeFileSync(path, await page.evaluate(draw, at), 'base64');
  return paths;
}

/** Chooses the accurate network and then the fast one again, without training. */
async function networkByKeyboard(page) {
  const stored = () => JSON.parse(readFileSync(join(home, '.local/share/ffp2p/projects/Things/settings.json'), 'utf8')).network;
  const select = page.getByRole('combobox', { name: 'Pretrained network' });
  check(await select.inputValue() === 'fast', 'a new project is fast');
  await select.press('ArrowDown');
  await shows(page, 'estimate', 'SigLIP (372 MB', 'the download follows the choice');
  await shows(page, 'network-state', 'starts afresh', 'the fast model will not be continued');
  check(stored() === 'accurate', 'the choice is stored');
  await accessible(page, 'light');
  await picture(page, join(out, 'home-network.png'), DESKTOP);
  await page.keyboard.press('ArrowUp');
  await until(page, 'going back keeps the model', () => document.getElementById('network-state').textContent === '');
  check(stored() === 'fast', 'the control has kept the focus');
}

async function cameraAndFiles(browser, page) {
  const [unseen, ...files] = await discs(page, 13);
  const [marked, named] = ['<img src=x>', 'Name of the class'];
  await page.getByLabel('Name', { exact: true }).fill('Things');
  await click(page, 'New project');
  await page.getByLabel(`${named} Class 1`).fill('R&D <b>');
  await page.keyboard.press('Enter');
  await page.getByLabel(/^Add photos to R&D/).setInputFiles(files);
  await shows(page, 'added', '12 photos added', 'chosen photos are counted');
  writeFileSync(join(home, `${marked}.jpg`), 'no photo');
  await drop(page, '.class >> nth=0', [join(home, `${marked}.jpg`)]);
  await shows(page, 'trouble-words', 'img src=x', 'a broken file is named');
  await click(page, 'Camera for Class 2');
  for (const _ of [1, 2, 3]) {
    const before = await page.locator('#taken').textContent();
    await page.locator('#hold').hover();
    await page.mouse.down();
    await until(page, 'holding takes a series', () => parseInt(document.getElementById('hold').textContent) >= 5);
    await page.mouse.up();
    await until(page, 'the series is saved', (before) => document.getElementById('taken').textContent !== before, before);
  }
  await click(page, 'Done');
  await shows(page, 'estimate', 'BSD 3-Clause', 'the download is named before it starts');
  await train(page);

  await click(page, 'Camera');
  await shows(page, 'answer', 'Class 2', 'the camera is recognised');
  await page.locator('#try-file').setInputFiles(unseen);
  await shows(page, 'answer', 'R&D', 'a new photo is recognised');
  const model = await download(page, 'Safetensors');
  agree(await best(page), model, unseen, 'the page');
  const ask = (page) => page.locator('#file').setInputFiles(unseen);
  agree(await exported(browser, await download(page, 'Web page'), ask), model, unseen, 'the exported page');

  await click(page, 'Share');
  await shows(page, 'share-state', 'Shared with the machines of your room.', 'the finished run is shared');
  const line = await page.locator('#join').textContent();
  ffp2p(...line.split(' ').slice(1), ...network, '--store=none', '--out=copy.safetensors', '--exit-when-done');
  const hash = (file) => JSON.parse(ffp2p('inspect', file, '--json')).model;
  check(hash(model) !== undefined && hash('copy.safetensors') === hash(model), `"${line}" brings the model to a second machine`);

  // Offline, the command has only the networks that the page has named and downloaded.
  cpSync(join(home, '.local/share/ffp2p/projects/Things/photos'), join(home, 'things'), { recursive: true });
  const offline = { ...options, env: { ...options.env, HF_HUB_OFFLINE: '1' } };
  execFileSync(program, ['train', '--data=things', '--store=none', '--out=command.safetensors'], offline);
  check(readFileSync(model).includes('resnet18-i8'), 'a new project gets the networks that its page names');
  check(hash('command.safetensors') === hash(model), "the command makes the page's model of the same photos");
  await networkByKeyboard(page);

  // Layers that learn from pixels have other operators than the pretrained network.
  const data = `--data=folder:${await download(page, 'Zip')}`;
  for (const flags of [['--recipe=images', '--layers=3x16x16,8c3p2+8c3,8c3p2'], ['--layers=768,20,20'], ['--layers=768,20,20', '--objective=goodness']]) {
    ffp2p('train', data, '--features=none', '--image-size=16', ...flags, '--epochs=30', '--batch-size=4', '--branches=1', '--store=none', '--out=pixels.safetensors');
    ffp2p('export', 'pixels.safetensors', '--out=pixels.html');
    agree(await exported(browser, join(home, 'pixels.html'), ask), 'pixels.safetensors', unseen, `the page of ${flags.join(' ')}`);
  }
}

async function table(browser, page) {
  const row = (at) => `${at % 50},${['red', 'blue', 'green'][at % 3]},${at % 50 < 25 ? 'small' : 'large'},${at}`;
  writeFileSync(join(home, 'sizes.csv'), ['length,colour,size,number', ...Array.from({ length: 400 }, (_, at) => row(at))].join('\n'));
  writeFileSync(join(home, 'row.csv'), 'length,colour,number\n45,blue,7\n');
  await drop(page, '#title', [join(home, 'sizes.csv')]);
  await page.getByLabel('The column to learn').selectOption('size');
  await shows(page, 'found', '2 classes', 'a dropped table has a label to choose');
  check(await train(page) > 90, 'the table is learned');
  const ask = async (page) => {
    for (const [column, value] of [['length', '45'], ['number', '7']]) {
      for (const field of await page.locator('form label').filter({ hasText: column }).locator('input').all()) await field.fill(value);
    }
    await page.locator('form select').selectOption('blue');
    await click(page, 'Ask');
  };
  await ask(page);
  const model = await download(page, 'Safetensors');
  agree(await best(page), model, 'row.csv', 'the page');
  const { importance } = JSON.parse(ffp2p('eval', model, '--data=sizes.csv', '--json').trim().split('\n').at(-1));
  await shows(page, 'importance-bars', `length${(100 * importance[0].lost).toFixed(1)}`, 'the page and eval agree on the most important column');
  agree(await exported(browser, await download(page, 'Web page'), ask), model, 'row.csv', 'the exported page');
}

async function tickets(page) {
  const things = 'lamp kettle bicycle mattress printer jacket sofa camera guitar blender mirror helmet'.split(' ');
  const rows = things.flatMap((it) => [`Where is my ${it}?,shipping`, `The ${it} never arrived,shipping`, `Refund the ${it} please,billing`, `I paid twice for the ${it},billing`]);
  writeFileSync(join(home, 'tickets.csv'), ['message,label', '<img src=x onerror=fail()> is late,shipping', ...rows].join('\n'));
  await drop(page, '#title', [join(home, 'tickets.csv')]);
  await shows(page, 'rows', '<img src=x', 'a text stays text');
  await shows(page, 'estimate', 'Texts need a pretrained network', 'the download is announced');
  await train(page);
  const sentence = '# my parcel, "urgent", has not arrived';
  await page.locator('#try-row').getByLabel('message').fill(sentence);
  await page.keyboard.press('Enter');
  const answer = await best(page);
  check(answer[0] === 'shipping', 'the box answers a new sentence');
  agree(answer, await download(page, 'Safetensors'), `--text=${sentence}`, 'the page');
  await accessible(page, 'light');
  await picture(page, join(out, 'home-text.png'), DESKTOP);
}

async function antsAndBees(page) {
  const folder = join(home, 'insects');
  mkdirSync(folder);
  execFileSync('tar', ['-xf', photos, '-C', folder, '--no-same-permissions']);
  const wrong = readdirSync(join(folder, 'train/bees')).sort()[0];
  renameSync(join(folder, 'train/bees', wrong), join(folder, 'train/ants', wrong));
  await drop(page, '#title', ['train', 'test'].map((part) => join(folder, part)));
  await shows(page, 'added', 'photos added', 'dropped folders become classes');
  check(await train(page) >= 93, 'at least 93 % of the ants and bees are right');
  await page.locator('#review-table tbody tr >> nth=0 >> td >> nth=1 >> button').click();
  await picture(page, join(out, 'home-light.png'), DESKTOP);
  await accessible(page, 'light');
  await accessible(page, 'dark');
  await page.setViewportSize(PHONE);
  check(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), 'nothing is wider than a phone');
  await picture(page, join(out, 'home-phone.png'), PHONE);
  await page.setViewportSize(DESKTOP);
  await page.getByRole('button', { name: new RegExp(`^Move to bees: .*${wrong}`) }).click();
  await until(page, 'the wrongly sorted photo is found in the matrix, and moved',
    (wrong) => !document.getElementById('cell-photos').textContent.includes(wrong), wrong);
  check(await train(page, 'Train again') >= 93, 'training goes on from the model');
}

async function refusals(address) {
  const { host, searchParams } = new URL(address);
  const own = { 'x-ffp2p-token': searchParams.get('token') };
  const create = { create: { name: 'Intruder' } };
  for (const [name, headers, body, status] of [
    ['another origin', { ...own, origin: 'http://example.org' }, create, 403],
    ['another host', { ...own, host: 'example.org' }, create, 403],
    ['a missing token', {}, create, 403],
    ['100,000 files', own, { 'begin-upload': { files: 100_000, bytes: 1 } }, 400],
  ]) {
    const [response] = await once(request(`http://${host}/do`, { method: 'POST', headers }).end(JSON.stringify(body)), 'response');
    const text = Buffer.concat(await response.toArray()).toString().trim();
    check(response.statusCode === status && !text.includes('\n'), `${name} is refused: ${text}`);
  }
}

await main(async () => {
  if (!out) throw new Error('usage: node tests/browser/home.mjs FFP2P OUTDIR [TAR-OF-ANTS-AND-BEES]');
  mkdirSync(out, { recursive: true });
  const browser = await launch({ args: ['--use-fake-device-for-media-stream', '--use-fake-ui-for-media-stream'] });
  const page = await browser.newPage({ viewport: DESKTOP, colorScheme: 'light' });
  page.setDefaultTimeout(PATIENCE);
  const wrong = [];
  page.on('pageerror', (error) => wrong.push(error.message));
  page.on('request', (it) => /^(data:|blob:|http:\/\/127\.0\.0\.1:)/.test(it.url()) || wrong.push(it.url()));
  const back = () => page.getByRole('link', { name: 'All projects' }).click();
  try {
    const address = await start();
    await page.goto(address);
    await cameraAndFiles(browser, page);
    await back();
    await table(browser, page);
    await back();
    await numberAndLabels(page, home, out);
    await back();
    await tickets(page);
    await back();
    if (photos) await antsAndBees(page);
    await refusals(address);

    server.kill('SIGKILL');
    await once(server, 'exit');
    await page.goto(await start());
    await shows(page, 'projects', '2 classes, trained', 'the projects are there after a kill');
    check(await page.locator('#projects li').count() === (photos ? 5 : 4), 'refused requests have made none');
    await accessible(page, 'light');
    await picture(page, join(out, 'home-overview.png'), DESKTOP);
    const sets = join(home, '.cache/ffp2p/data');
    const features = readdirSync(sets).filter((name) => name.startsWith('features-')).map((name) => join(sets, name, 'content'));
    for (const name of readdirSync(join(home, '.local/share/ffp2p/projects'))) if (!name.startsWith('.')) ffp2p('projects', 'rm', name);
    check(features.length > 1 && features.every((file) => readFileSync(file).every((byte) => byte === 0)), 'deleted projects leave no features in the cache');
    check(wrong.length === 0, `no errors, and no request that leaves the host ${wrong.join('; ')}`);
  } catch (error) {
    await page.screenshot({ path: join(out, 'home-failed.png'), fullPage: true });
    throw error;
  } finally {
    await browser.close();
    server?.kill('SIGKILL');
  }
});
