// The page of `ffp2p open` as a newcomer meets it: the example, one screen, colours, plain words, and the machines of a run.
//
// node tests/browser/one_screen.mjs FFP2P OUTDIR
//
// It needs no pretrained network, and shows that none is downloaded for the example.

import { spawn } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { pathToFileURL } from 'node:url';

import { PATIENCE, accessible, check, drop, launch, main, until } from './browser.mjs';
import { replacement } from './tuned_run.mjs';

const SCREEN = { width: 1280, height: 800 };
const PHONE = { width: 390, height: 844 };

const [program, out] = process.argv.slice(2).map((path) => resolve(path));
const folder = mkdtempSync(join(tmpdir(), 'ffp2p-screen-'));
const outside = Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(XDG_|FFP2P_|HF_)/.test(name)));
const [servers, wrong] = [[], []];
process.on('exit', () => {
  for (const server of servers) server.kill('SIGKILL');
  rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
});

/** Starts the program with a home of its own, and opens its page. */
async function machine(browser, name) {
  const flags = ['--no-browser', '--dashboard=127.0.0.1:0', '--no-mdns', `--rendezvous=${join(folder, 'rendezvous')}`];
  const server = spawn(program, ['open', ...flags], { env: { ...outside, HOME: join(folder, name), HF_HUB_OFFLINE: '1' }, stdio: ['pipe', 'pipe', 'inherit'] });
  servers.push(server);
  const page = await (await browser.newContext({ viewport: SCREEN, permissions: ['clipboard-read', 'clipboard-write'] })).newPage();
  page.setDefaultTimeout(PATIENCE);
  page.on('pageerror', (error) => wrong.push(error.message));
  for await (const line of createInterface(server.stdout)) if (line.includes('http://')) return page.goto(line.match(/http:\S+/)[0]).then(() => page);
  throw new Error('ffp2p open has ended without an address');
}

const shows = (page, id, text, sentence) =>
  until(page, sentence, ([id, text]) => document.getElementById(id).checkVisibility() && document.getElementById(id).innerText.includes(text), [id, text]);
const click = (page, name) => page.getByRole('button', { name, exact: true }).click();
const back = (page) => page.getByRole('link', { name: 'All projects' }).click();
const colours = (page, selector) => page.locator(selector).evaluateAll((all) => all.map((it) => getComputedStyle(it).getPropertyValue('--own')));

function write(path, content) {
  mkdirSync(dirname(join(folder, path)), { recursive: true });
  writeFileSync(join(folder, path), content);
  return join(folder, path);
}

/** Writes a folder of classes with grey pictures of noise. */
function pictures(name, classes, side) {
  let seed = 1;
  const noise = () => Buffer.from(Array.from({ length: side * side }, () => (seed = (seed * 48271) % 2147483647) % 256));
  for (let at = 0; at < 6 * classes; at++) write(`${name}/kind ${at % classes}/${at}.pgm`, Buffer.concat([Buffer.from(`P5 ${side} ${side} 255\n`), noise()]));
  return join(folder, name);
}

async function isOneScreen(page, sentence) {
  await page.evaluate(() => scrollTo(0, 0));
  const boxes = await Promise.all(['#data', '#middle', '#right'].map((it) => page.locator(it).boundingBox()));
  check(boxes.every((box, at) => box.y + box.height <= SCREEN.height && box.x >= (at > 0 ? boxes[at - 1].x + boxes[at - 1].width : 0)), sentence);
}

async function suitsEverybody(page, name) {
  await accessible(page, 'dark');
  await accessible(page, 'light');
  await page.screenshot({ path: join(out, `screen-${name}.png`) });
  await page.setViewportSize(PHONE);
  check(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${name}: nothing is wider than a phone`);
  await page.setViewportSize(SCREEN);
}

async function example(page) {
  await click(page, 'Try the example');
  await click(page, 'Train');
  await shows(page, 'phase', 'Trained: ', 'the example trains without a download');
  await page.locator('#bars li').first().waitFor();
  await isOneScreen(page, 'examples, training and the answer stand side by side');
  const cards = await colours(page, '.class');
  const names = await page.locator('.class input[type="text"]').evaluateAll((all) => all.map((it) => it.value));
  for (const selector of ['#bars li', '#review-table tbody .tag']) {
    await page.locator(selector).first().waitFor();
    const [texts, found] = [await page.locator(selector).allTextContents(), await colours(page, selector)];
    const isSame = names.every((name, at) => found[texts.findIndex((it) => it.startsWith(name))] === cards[at]);
    check(new Set(cards).size === names.length && isSame, `each class has its own colour in ${selector}`);
  }
  await suitsEverybody(page, 'example');

  const [file] = await Promise.all([page.waitForEvent('download'), page.getByRole('link', { name: 'Web page', exact: true }).click()]);
  await file.saveAs(join(folder, 'renamed.html'));
  const exported = await page.context().newPage();
  await exported.goto(pathToFileURL(join(folder, 'renamed.html')).href);
  await shows(exported, 'title', await page.locator('#title').textContent(), 'the exported page has the project’s name');
  check(String([await exported.locator('#classes li').allTextContents(), await colours(exported, '#classes li')]) === String([names, cards]), 'and its classes in their colours');
  await exported.close();
}

/** The page draws whatever events it is given, so these stand in for a run that would take minutes. */
async function replay(page, linesSoFar) {
  const process = { phase: 'training' };
  await page.route('**/do?', async (route) => {
    const { show, events } = route.request().postDataJSON();
    const lines = linesSoFar();
    if (events) return route.fulfill({ json: { process, log: 'tuned', next: lines.length, lines: lines.slice(events.from).map((it) => `${JSON.stringify(it)}\n`).join('') } });
    return show ? route.fulfill({ json: { ...await (await route.fetch()).json(), process, log: 'tuned' } }) : route.continue();
  });
  await page.reload();
}

async function endReplay(page) {
  await page.unrouteAll({ behavior: 'ignoreErrors' });
  await page.reload();
}

async function machines(page) {
  let lines = replacement[0];
  await replay(page, () => lines);
  const holders = (wanted, sentence) => until(page, sentence, (wanted) => [...document.querySelectorAll('#stages .holder')].map((it) => it.textContent).join() === wanted, wanted);
  await holders(',pc-02,pc-02,pc-01', 'the four stages name their machines');
  check(await page.locator('#team-wires path').count() === 2, 'a wire leads from each machine that works');
  lines = replacement.flat();
  await holders(',pc-03,pc-03,pc-01', 'another machine takes the stages of a silent one');
  await shows(page, 'machines', 'replaced by pc-03', 'which is shown as replaced');
  check(await page.locator('#team-time').textContent() === '', 'no saved time is claimed without a measurement');
  await suitsEverybody(page, 'machines');
  const moving = () => page.evaluate(() => document.getAnimations().filter((it) => it instanceof CSSAnimation).length);
  check(await moving() > 0, 'the work is seen to flow');
  await page.emulateMedia({ reducedMotion: 'reduce' });
  check(await moving() === 0, 'unless motion is unwanted');
  await endReplay(page);
}

async function projector(page) {
  await replay(page, () => replacement[0]);
  await click(page, 'Projector');
  await until(page, 'the picture of the machines moves to the projector', () => document.querySelector('#poster #team')?.checkVisibility());
  await page.screenshot({ path: join(out, 'screen-projector-training.png') });
  await click(page, 'Done');
  await endReplay(page);
}

async function inviting(page) {
  await click(page, 'Invite others');
  await shows(page, 'invite-words', 'encrypted against listeners', 'the invitation says where the photos go');
  for (const [button, id, start] of [['Copy the link', 'invite-link', 'http://'], ['Copy the line for machines', 'invite-line', 'ffp2p join ']]) {
    await click(page, button);
    await page.locator(`[data-copies="${id}"]`).filter({ hasText: 'Copied' }).waitFor();
    const copied = await page.evaluate(() => navigator.clipboard.readText());
    check(copied.startsWith(start) && copied === await page.locator(`#${id}`).textContent(), `${button} copies ${copied}`);
  }
  await suitsEverybody(page, 'invitation');
  await projector(page);
  await click(page, 'End the invitation');
  await shows(page, 'exposure', 'Private', 'the invitation can be ended');
}

async function folders(page) {
  await drop(page, '#title', [pictures('Many kinds', 12, 96)]);
  await shows(page, 'added', '72 photos added', 'a dropped folder is read');
  check(await page.locator('#title').textContent() === 'Many kinds', 'and names its project');
  await isOneScreen(page, 'twelve classes scroll inside their column');
  await click(page, 'Train');
  await shows(page, 'failure', 'pretrained network', 'a missing pretrained network is named');
  check(!/--|\/|error/.test(await page.locator('#failure').innerText()), 'without a flag, a path or an error chain');
  await page.getByText('Without the internet').click();
  check((await page.getByRole('link', { name: 'this file' }).first().getAttribute('href')).startsWith('https://'), 'its address is a link');
  check(await page.getByRole('button', { name: 'Try again' }).isEnabled(), 'and a button tries again');
}

async function table(page) {
  await click(page, 'New project');
  await page.locator('.class').nth(1).waitFor();
  const rows = Array.from({ length: 400 }, (_, at) => `${(at * 7) % 13},${(at % 31) + 0.5},${at % 10 === 3 ? 'ill' : 'well'}`);
  await page.locator('#archives').setInputFiles(write('patients.csv', ['age,weight,label', ...rows].join('\n')));
  await shows(page, 'title', 'patients', 'a table names a project that had no name');
  check(String(await page.locator('#rows tbody tr >> nth=3 >> td').allTextContents()) === 'ill,8,3.5', 'its first rows are shown, the label first');
  await click(page, 'Train');
  await shows(page, 'notes', 'Mostly missed: “ill”', 'a missed class stands beside the accuracy');
  await suitsEverybody(page, 'table');
  await page.getByLabel('The column to learn').selectOption('weight');
  await until(page, 'a column of fractions is taken for a number', () => document.getElementById('task').value === 'regression');
  await page.getByLabel('It holds').selectOption('one class');
  await shows(page, 'found', 'Learn it as a number, or choose another label column.', 'a column that cannot be learnt gets a plain sentence');
}

async function helping(browser, host) {
  await host.getByLabel('The column to learn').selectOption('label');
  await host.locator('#share').click();
  await shows(host, 'share-state', 'Shared with the machines of your room.', 'a run is shared');
  const page = await machine(browser, 'helper');
  for (const [secret, id, text] of [['a wrong guess', 'unlock-words', 'No other machine answers'], [await host.locator('#secret').textContent(), 'runs', 'patients']]) {
    await page.getByLabel('Code', { exact: true }).fill(secret);
    await click(page, 'Enter');
    await shows(page, id, text, `another machine’s page says "${text}"`);
  }
  await page.reload();
  await page.getByRole('button', { name: /^(Join|Get the model): patients/ }).click();
  await shows(host, 'fetched', 'fetched the', 'a click joins the run');
  // The run is short. Once it has ended, the button no longer changes from Leave to Close.
  await shows(page, 'leave', 'Close', 'the run ends');
  await shows(page, 'helping-words', 'this machine has the model', `and the helper has its model: ${await page.locator('#helping-words').textContent()}`);
  await suitsEverybody(page, 'start');
  await click(page, 'Close');
  await page.locator('#helping').waitFor({ state: 'hidden' });
  await page.getByLabel('Help with any run').click();
  await page.locator('#helping').waitFor();
  await page.reload();
  await until(page, 'Help with any run stays on', () => document.getElementById('help-any').checked);
  await click(page, 'Leave');
  await until(page, 'until the machine leaves', () => document.getElementById('helping').hidden && !document.getElementById('help-any').checked);
}

await main(async () => {
  if (!out) throw new Error('usage: node tests/browser/one_screen.mjs FFP2P OUTDIR');
  mkdirSync(out, { recursive: true });
  const browser = await launch();
  const page = await machine(browser, 'host');
  try {
    for (const part of [example, machines, inviting, back, folders, back, table]) await part(page);
    await helping(browser, page);
    await back(page);
    await until(page, 'each project has one row', () => document.querySelectorAll('#projects li').length === 3 && !document.querySelector('#models li'));
    check(wrong.length === 0, `no errors ${wrong.join('; ')}`);
  } catch (error) {
    await page.screenshot({ path: join(out, 'screen-failed.png'), fullPage: true });
    throw error;
  } finally {
    await browser.close();
    for (const server of servers) server.kill('SIGKILL');
  }
});
