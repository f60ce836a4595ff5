// The page of `ffp2p open` loses nothing, gives nothing away and shows nothing false: focus, undo, tabs, sharing, renames.
//
// node tests/browser/projects.mjs FFP2P OUTDIR
//
// It trains on small pictures and a table, so it needs no pretrained network.

import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { createInterface } from 'node:readline';

import { DESKTOP, PATIENCE, PHONE, accessible, check, drop, launch, main, picture, until } from './browser.mjs';

const [program, out] = process.argv.slice(2).map((path) => resolve(path));
const home = mkdtempSync(join(tmpdir(), 'ffp2p-projects-'));
const outside = Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(XDG_|FFP2P_SECRET)/.test(name)));
const options = (env) => ({ cwd: home, env: { ...outside, HOME: home, ...env }, encoding: 'utf8' });
const network = ['--no-mdns', `--rendezvous=${join(home, 'rendezvous')}`];
const projects = join(home, '.local/share/ffp2p/projects');
const ffp2p = (args, env) => spawnSync(program, args, { ...options(env), timeout: PATIENCE });
let server = null;
process.on('exit', () => {
  server?.kill('SIGKILL');
  rmSync(home, { recursive: true, force: true, maxRetries: 5 });
});

/** Starts the program, after a kill of the one before, and returns the address of its page. */
async function start(env) {
  if (server?.kill('SIGKILL')) await once(server, 'exit');
  server = spawn(program, ['open', '--no-browser', '--dashboard=127.0.0.1:0', ...network], options(env));
  for await (const line of createInterface(server.stdout)) if (line.includes('http://')) return line.match(/http:\S+/)[0];
  throw new Error('ffp2p open has ended without an address');
}

const shows = (page, id, text, sentence) =>
  until(page, sentence, ([id, text]) => document.getElementById(id).checkVisibility() && document.getElementById(id).textContent.includes(text), [id, text]);
const click = (page, name) => page.getByRole('button', { name, exact: true }).click();
const hasCards = (page, wanted, sentence) => until(page, sentence, (wanted) =>
  [...document.querySelectorAll('.class')].map((it) => `${it.querySelector('input').ariaLabel.slice(18)} ${parseInt(it.querySelector('.hint').textContent)}`).join() === wanted, wanted);
const field = (page, at) => page.locator('.class input[type="text"]').nth(at);

function write(path, content) {
  mkdirSync(dirname(join(home, path)), { recursive: true });
  writeFileSync(join(home, path), content);
  return join(home, path);
}

/** Grey pictures of 8 x 8 pixels, with the upper or the lower half bright. */
const pictures = (isUpper, number, path) => Array.from({ length: number }, (_, at) => {
  const pixels = Array.from({ length: 64 }, (_, place) => (place < 32 === isUpper ? 180 : 10) + ((at * 37 + place * (at + 3) * 11) % 61));
  return write(path(at), Buffer.concat([Buffer.from('P5 8 8 255\n'), Buffer.from(pixels)]));
});

async function train(page, button) {
  await shows(page, 'estimate', 'Takes about', 'it can be trained');
  await Promise.all([page.waitForResponse((it) => it.request().postData()?.includes('"afresh"')), click(page, button)]);
  await until(page, 'the training ends', () => document.getElementById('stop').hidden && document.getElementById('changed').hidden);
  await shows(page, 'phase', 'Trained: ', 'it has one figure');
}

/** Whether another machine finds a run. */
const isFound = (env) => ffp2p(['status', ...network], { HOME: join(home, 'other'), ...env }).status === 0;

async function naming(page) {
  await page.getByLabel('Name', { exact: true }).fill('Insects');
  await click(page, 'New project');
  await page.getByLabel('Add photos to Class 1').setInputFiles(pictures(true, 12, (at) => `card ${at}/IMG_0001.pgm`));
  await shows(page, 'added', '12 photos added', 'files of one name are all added');
  pictures(false, 20, (at) => `bees/bee ${at}.pgm`);
  for (let at = 0; at <= 20_000; at++) write(`bees/.git/${at}`, '');
  await drop(page, '.class >> nth=1', [join(home, 'bees')]);
  await shows(page, 'added', '20 photos added', 'hidden files do not count');

  // The answer to the first rename comes in the middle of typing the second name.
  await field(page, 0).fill('wasps');
  await field(page, 1).click();
  await page.keyboard.press('Control+A');
  await page.keyboard.type('honey ees');
  for (const key of Array(3).fill('ArrowLeft')) await page.keyboard.press(key);
  await hasCards(page, 'wasps 12,Class 2 20', 'a rename moves no card');
  await page.keyboard.type('b');
  await click(page, 'Add a class');
  await hasCards(page, 'wasps 12,honey bees 20,Class 1 0', 'the text and the caret stay, and a new class comes last');
}

async function keyboard(page) {
  const after = async (...keys) => {
    for (const key of keys) await page.keyboard.press(key);
    return page.evaluate(() => document.activeElement.ariaLabel);
  };
  const photos = await page.locator('.class >> nth=1').locator('.photos button').evaluateAll((all) => all.map((it) => it.ariaLabel));
  await page.getByRole('button', { name: 'Delete the class honey bees' }).focus();
  check(/photos of honey bees$/.test(await after('Tab')), 'the photos of a class are a Tab stop');
  check(await after('ArrowRight', 'ArrowRight', 'ArrowDown') === photos[9] && await after('Home') === photos[0], 'arrow keys go through them');
  check(await after('Tab') === 'Name of the class Class 1', 'and Tab leaves them');
}

async function undoing(page) {
  await page.getByRole('button', { name: 'Delete bee 0.pgm' }).focus();
  await page.keyboard.press('Enter');
  await shows(page, 'undo-words', 'deleted the photo bee 0.pgm', 'a deletion offers Undo');
  for (const key of ['Enter', 'Space']) await page.keyboard.press(key);
  await click(page, 'Delete the class wasps');
  await hasCards(page, 'honey bees 19,Class 1 0', 'further keys delete no further photo');
  await page.goto(`${await start()}#Insects`);
  await click(page, 'Put aside');
  await click(page, 'Undo');
  await hasCards(page, 'wasps 12,honey bees 19,Class 1 0', 'after a kill, a class comes back to its place');
  await page.keyboard.press('Control+Z');
  await hasCards(page, 'wasps 12,honey bees 20,Class 1 0', 'Ctrl-Z takes the step before back');
}

async function tabs(page) {
  const stale = await page.context().newPage();
  await stale.route('**/do?', (route) => (route.request().postData().includes('"pulse"') ? route.abort() : route.continue()));
  await stale.goto(page.url());
  await hasCards(stale, 'wasps 12,honey bees 20,Class 1 0', 'a second tab opens');
  for (const args of [['rm', 'Insects', '--class=Class 1'], ['rename', 'Insects', 'Who? A/B', '--class=wasps'], ['rename', 'Insects', 'Bugs']]) ffp2p(['projects', ...args]);
  await hasCards(page, 'Who? A/B 12,honey bees 20', 'a tab follows other changes, and a class has any name');
  await shows(page, 'title', 'Bugs', 'it follows a renamed project');
  const [one] = pictures(true, 13, (at) => `more/${at}.pgm`).slice(-1);
  await stale.getByLabel('Add photos to Class 1').setInputFiles(one);
  await shows(stale, 'trouble-words', 'was deleted', 'a stale tab does not make a deleted class again');
  await stale.getByLabel('Add photos to wasps').setInputFiles(one);
  await hasCards(page, 'Who? A/B 13,honey bees 20', 'its photos reach the renamed class');

  await stale.route('**/upload?*', () => {});
  await Promise.all([stale.waitForRequest('**/upload?*'), stale.getByLabel('Add photos to honey bees').setInputFiles(one)]);
  await stale.locator('#title').click();
  let question = null;
  stale.on('dialog', (dialog) => (question = dialog.type()) && dialog.accept());
  await stale.reload();
  check(question === 'beforeunload', 'a reload during an upload asks first');
  await shows(stale, 'trouble-words', 'Not added, because the page was reloaded: 1 file', 'and says what was not added');
  await stale.close();
}

async function truth(page) {
  await train(page, 'Train');
  await page.locator('#try-file').setInputFiles(join(home, 'bees/bee 1.pgm'));
  await shows(page, 'answer', 'honey bees', 'it answers');
  const figures = () => page.evaluate(() => [...document.querySelectorAll('#phase, #review-table td')].map((it) => it.textContent).join());
  const before = await figures();
  await field(page, 1).fill('"Bees"');
  await page.keyboard.press('Enter');
  for (const id of ['answer', 'review-table']) await shows(page, id, '"Bees"', `a rename carries over to #${id}`);
  const [file] = await Promise.all([page.waitForEvent('download'), page.getByRole('link', { name: 'Safetensors' }).click()]);
  const { label } = JSON.parse(ffp2p(['predict', await file.path(), 'more/12.pgm', '--json']).stdout);
  check(label === 'Who? A/B' && await page.locator('#changed').isHidden(), 'the download has the exact names');
  await page.getByRole('button', { name: 'Delete bee 0.pgm' }).press('Enter');
  await shows(page, 'changed', 'Changed since training', 'another change shows');
  check(await figures() === before, 'the figures stay those of the training');
  for (const command of ['show', 'review']) check(ffp2p(['projects', command, 'Bugs']).stdout.includes('changed since training'), `projects ${command} says so`);
  await picture(page, join(out, 'projects-changed.png'), DESKTOP);
  await accessible(page, 'light');
  await train(page, 'Train again');
  check(await page.locator('#answer').textContent() === '', 'no answer of the earlier model stays');
  const top = await page.evaluate(async () => {
    const { uPlot } = window;
    let made = null;
    window.uPlot = Object.assign(function (...args) { return (made = new uPlot(...args)); }, uPlot);
    const evals = [1, 2].map((epoch) => ({ epoch, softmax_accuracy: 1 }));
    (await import('./curves.js')).curves({ evals, done: 0 }, { theme: 'another' });
    await new Promise(requestAnimationFrame);
    window.uPlot = uPlot;
    return made.scales.y.max;
  });
  check(top === 1, 'the axis of a perfect accuracy ends at 100 %');
}

async function sharing(page) {
  const rows = Array.from({ length: 200 }, (_, at) => `${at % 50},${at % 7},${at % 50 < 25 ? 'pass' : 'fail'}`);
  await drop(page, '#title', [write('marks.csv', ['mark,age,label', ...rows].join('\n'))]);
  await shows(page, 'title', 'marks', 'a dropped table names its project');
  await train(page, 'Train');
  check(await page.evaluate(() => document.getElementById('trainer').contains(document.activeElement)), 'the focus stays in the Train card');
  check(!isFound(), 'Train is private');
  await page.locator('#ignoring summary').click();
  for (const [words, isLeftOut] of [['Columns left out: age', true], ['Leave columns out', false]]) {
    await page.getByRole('checkbox', { name: 'age' }).click();
    await shows(page, 'ignored-words', words, words);
    check(/age \(left out\).*--ignore age/s.test(ffp2p(['projects', 'show', 'marks']).stdout) === isLeftOut, 'projects show agrees');
    check(await page.locator('#changed').isVisible() === isLeftOut, 'and the model is out of date only meanwhile');
  }
  await shows(page, 'share-words', 'the rows of the table', 'the page says what sharing gives away');
  const share = async () => {
    await click(page, 'Share');
    await shows(page, 'share-state', 'Shared with the machines', 'Share shares');
    await until(page, 'once the examples are read', () => !document.getElementById('share-state').textContent.includes('as soon as'));
  };
  await share();
  const line = async () => (await page.locator('#join').textContent()).split(' ').slice(1);
  const code = { FFP2P_SECRET: await page.locator('#secret').textContent() };
  check(!isFound() && isFound(code), 'only the code that it shows opens it');
  const copy = ffp2p([...await line(), ...network, '--node-name=attic', '--store=none', '--audit=all', '--exit-when-done'], { HOME: join(home, 'other'), ...code });
  check(copy.status === 0, `the line fetches the run ${copy.stderr}`);
  await shows(page, 'fetched', 'fetched the data', 'the page shows who fetched it');
  await picture(page, join(out, 'projects-shared.png'), DESKTOP);
  await accessible(page, 'dark');
  await page.setViewportSize(PHONE);
  check(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), 'nothing is wider than a phone');
  await page.setViewportSize(DESKTOP);
  await click(page, 'End sharing');
  await shows(page, 'share-state', 'Private', 'sharing can be ended');
  check(!isFound(code), 'and the run is gone');
  const settings = join(projects, 'marks/settings.json');
  const own = { FFP2P_SECRET: 'a stored secret' };
  writeFileSync(settings, JSON.stringify({ ...JSON.parse(readFileSync(settings)), secret: own.FFP2P_SECRET }));
  await share();
  check(!isFound(code) && isFound(own), 'a project keeps the secret that an earlier version gave it');
  await click(page, 'Use the room’s code');
  await shows(page, 'share-state', 'Shared with the machines of your room.', 'until its owner chooses the room');
  check(isFound(code) && !isFound(own), 'which then has it');
  await click(page, 'End sharing');
  await share();
  ffp2p(['projects', 'label', 'marks', 'age']);
  await shows(page, 'share-state', 'The sharing has ended: the project was changed', 'a change ends it');
  ffp2p(['projects', 'label', 'marks', 'label']);
  await click(page, 'Train and share');
  await shows(page, 'share-state', 'Shared with the machines', 'a training can be shared from its start');
  await click(page, 'End sharing');
  await shows(page, 'phase', 'Trained: ', 'and ends privately');
  await share();
  const secret = { FFP2P_SECRET: 'from the environment' };
  await page.goto(`${await start(secret)}#marks`);
  await shows(page, 'share-state', 'Private', 'it is private after a restart');
  await share();
  check(!isFound() && isFound(secret), 'the secret of the environment locks it');
  await click(page, 'Train again');
  await shows(page, 'share-state', 'another training began', 'sharing does not extend to the next training');
  await until(page, 'that ends', () => document.getElementById('stop').hidden);
  writeFileSync(join(projects, 'marks/settings.json'), '{"secret":"cut');
  await shows(page, 'share-words', 'settings.json cannot be read', 'damaged settings are named');
  check(await page.locator('#share').isDisabled() && !isFound(secret), 'and nothing is shared');
}

async function deleting(page) {
  const models = (wanted, sentence) => until(page, sentence, (wanted) => [...document.querySelectorAll('#projects li:has([download]) .name, #models strong')].map((it) => it.textContent).join() === wanted, wanted);
  ffp2p(['train', `--data=folder:${join(projects, 'Bugs/photos')}`, '--epochs=1']);
  check(ffp2p(['runs', '--json']).stdout.includes('"kept"'), 'a command has stored a run of the project');
  await page.reload();
  await models('Bugs,marks', 'each project has one model');
  await click(page, 'Delete Bugs');
  await models('marks', 'a deleted project has none');
  check(!ffp2p(['runs', '--json']).stdout.includes('"kept"') && readdirSync(join(projects, '.runs')).length === 1, 'and no store');
  await picture(page, join(out, 'projects-deleted.png'), DESKTOP);
  await click(page, 'Undo the deletion of Bugs');
  await models('Bugs,marks', 'Undo brings it back');
  for (const args of [['rm', 'Bugs'], ['undo']]) ffp2p(['projects', ...args]);
  check(existsSync(join(projects, 'Bugs/model.safetensors')), 'and so does projects undo');
  await page.reload();
  await click(page, 'Delete Bugs');
  await Promise.all([page.waitForResponse((it) => it.request().postData()?.includes('purge')), click(page, 'Delete for good: Bugs')]);
  check(readdirSync(join(projects, '.undo')).length === 0, 'nothing is left after Delete for good');
}

await main(async () => {
  if (!out) throw new Error('usage: node tests/browser/projects.mjs FFP2P OUTDIR');
  mkdirSync(out, { recursive: true });
  const browser = await launch();
  const page = await (await browser.newContext({ viewport: DESKTOP })).newPage();
  page.setDefaultTimeout(PATIENCE);
  const wrong = [];
  page.on('pageerror', (error) => wrong.push(error.message));
  page.on('dialog', (dialog) => dialog.accept());
  const back = () => page.getByRole('link', { name: 'All projects' }).click();
  try {
    await page.goto(await start());
    for (const part of [naming, keyboard, undoing, tabs, truth, back, sharing, back, deleting]) await part(page);
    check(wrong.length === 0, `no errors ${wrong.join('; ')}`);
  } catch (error) {
    await page.screenshot({ path: join(out, 'projects-failed.png'), fullPage: true });
    throw error;
  } finally {
    await browser.close();
    server?.kill('SIGKILL');
  }
});
