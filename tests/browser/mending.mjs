// The loop that makes a model good: find wrong labels, ask why, correct an answer, add a class, and sort a folder.
//
// node tests/browser/mending.mjs FFP2P OUTDIR TAR-OF-HAND-SIGNS WEIGHTS

import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, mkdirSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { createInterface } from 'node:readline';

import { accessible, check, drop, launch, main, picture, until } from './browser.mjs';

const SCREEN = { width: 1280, height: 800 };
/** The folder of each class in the archive. */
const SIGNS = { zero: '0', 'open hand with five fingers': '5', peace: '2' };
const [ZERO, OPEN, PEACE] = Object.keys(SIGNS);
const [PHOTOS, SWAPPED, NEW] = [40, 2, 10];

const [program, out, archive, weights] = process.argv.slice(2).map((path) => resolve(path));
const home = mkdtempSync(join(tmpdir(), 'ffp2p-mending-'));
const options = { cwd: home, env: { PATH: process.env.PATH, HOME: home, HF_HUB_OFFLINE: '1' } };
let server = null;
process.on('exit', () => {
  server?.kill('SIGKILL');
  rmSync(home, { recursive: true, force: true, maxRetries: 5 });
});

const shows = (page, id, pattern, sentence) =>
  until(page, sentence, ([id, pattern]) => new RegExp(pattern).test(document.getElementById(id).textContent), [id, pattern]);
const click = (page, name) => page.getByRole('button', { name, exact: true }).click();
const filesIn = (folder) => readdirSync(join(home, folder)).sort().map((name) => join(home, folder, name));

function copy(file, to) {
  mkdirSync(dirname(join(home, to)), { recursive: true });
  copyFileSync(file, join(home, to));
}

/** One in twenty photos of the first two classes lies in the other one. */
function deal() {
  execFileSync('tar', ['xf', archive, '-C', home]);
  for (const [name, sign] of Object.entries(SIGNS)) {
    const other = { [ZERO]: OPEN, [OPEN]: ZERO }[name];
    filesIn(`train/${sign}`).filter((_, at) => at % 3 === 0).slice(0, PHOTOS).forEach((file, at) => {
      if (other) copy(file, at < SWAPPED ? `signs/${other}/swapped-${sign}-${at}.jpg` : `signs/${name}/${sign}-${at}.jpg`);
      else copy(file, `later/${sign}-${at}.jpg`);
    });
    filesIn(`test/${sign}`).slice(0, NEW).forEach((file, at) => copy(file, `new/${sign}/${at}.jpg`));
  }
  copy(weights, '.cache/ffp2p/models/resnet18.safetensors');
}

async function mendLabels(page) {
  await drop(page, 'h1', [join(home, 'signs')]);
  await shows(page, 'added', 'photos added', 'the photos are added');
  await click(page, 'Train');
  await page.locator('#see-missed').waitFor();
  check(await page.locator('#classes .mark').count() >= 2 * SWAPPED, 'missed photos are marked in their classes');
  check(await page.locator('#classes .mark').evaluateAll((all) => all.every((it) => getComputedStyle(it).opacity === '1')), 'also without the pointer on them');
  await page.locator('#classes .mark').first().press('Enter');
  check(/^Move to/.test(await page.locator('#relabel :focus').textContent()), 'a marked photo can be relabelled in place');
  await page.screenshot({ path: join(out, 'mending-relabel.png') });
  await click(page, 'Leave it');
  await page.screenshot({ path: join(out, 'mending-trained.png') });
  await accessible(page, 'light');
  await page.locator('#see-missed').click();
  const first = (await page.locator('#cell-photos > li').allTextContents()).slice(0, 2 * SWAPPED + 1);
  check(first.filter((text) => text.includes('swapped')).length === 2 * SWAPPED, 'the wrong labels are at the top of the list');
  await page.screenshot({ path: join(out, 'mending-list.png') });
  for (let moved = 1; moved <= 2 * SWAPPED; moved++) {
    await page.getByRole('button', { name: /^Move to .*: swapped/ }).first().click();
    await shows(page, 'cell-title', `${moved} moved`, 'one click mends a label');
  }
  check(await page.locator('#purge').isHidden(), 'a move leaves nothing to delete for good');
  await click(page, 'Put aside');
}

async function addClass(page) {
  await click(page, 'Add a class');
  await until(page, 'a new class has the focus', () => document.activeElement.value === 'Class 1');
  await page.keyboard.type(`${PEACE}\n`);
  await page.getByLabel(`Add photos to ${PEACE}`).setInputFiles(filesIn('later'));
  await shows(page, 'added', `${PHOTOS} photos added`, 'and takes the name that is typed');
  await click(page, 'Train again');
  await shows(page, 'history', '% → .*%', 'the scores of both trainings are shown');
  const isCut = await page.locator('.naming input').evaluateAll((all) => all.some((it) => it.scrollWidth > it.clientWidth));
  check(!isCut, 'no name of a class is cut');
}

async function askWhy(page) {
  await page.locator('#try-file').setInputFiles(filesIn('new/0')[0]);
  await shows(page, 'answer', ZERO, 'a new photo is recognised');
  await click(page, 'Why?');
  await shows(page, 'reasons-title', `Why ${ZERO}`, 'the reasons arrive');
  const similar = await page.locator('#reasons-photos li').allTextContents();
  check(similar.length === 4 && similar[0] === ZERO, `the most similar photos are of ${similar}`);
  await accessible(page, 'light');
  await page.screenshot({ path: join(out, 'mending-why.png') });
  await page.keyboard.press('Escape');
  await page.getByLabel('The class of this photo').selectOption({ label: PEACE });
  await click(page, 'Add this photo to that class');
  await shows(page, 'classes', `${PHOTOS + 1} photos`, 'a correction adds the photo to its class');
  await page.screenshot({ path: join(out, 'mending-corrected.png') });
}

async function sortFolder(page) {
  await drop(page, '#viewer', [join(home, 'new')]);
  await shows(page, 'sorted-words', `^${3 * NEW} photos sorted`, 'a dropped folder is sorted');
  const shares = (await page.locator('#sorted-photos li').allTextContents()).flatMap((text) => text.match(/(\d+) % sure/)?.[1] ?? []).map(Number);
  check(shares.length > NEW && shares.every((share, at) => at === 0 || share >= shares[at - 1]), 'the least sure photos come first');
  await accessible(page, 'dark');
  await accessible(page, 'light');
  await picture(page, join(out, 'mending-sorted.png'), SCREEN);
  const [zip] = await Promise.all([page.waitForEvent('download'), page.getByRole('link', { name: 'Download in folders' }).click()]);
  execFileSync('python3', ['-m', 'zipfile', '-e', await zip.path(), 'by-page'], options);
  execFileSync(program, ['predict', '.local/share/ffp2p/projects/signs/model.safetensors', 'new', '--sort=by-command'], options);
  const sizes = (top) => JSON.stringify(readdirSync(join(home, top)).filter((name) => name !== '.origins.csv').sort().map((name) => [name, filesIn(`${top}/${name}`).length]));
  check(sizes('by-page') === sizes('by-command'), `the page sorts as predict does: ${sizes('by-page')}`);
}

async function correctSorting(page) {
  const names = async () => {
    const [zip] = await Promise.all([page.waitForEvent('download'), page.getByRole('link', { name: 'Download in folders' }).click()]);
    return String(execFileSync('python3', ['-m', 'zipfile', '-l', await zip.path()], { ...options, stdio: 'pipe' }));
  };
  const tile = page.locator('#sorted-photos li').first();
  const photo = await tile.locator('.hint').first().textContent();
  await tile.locator('select').selectOption({ label: ZERO });
  await tile.getByRole('button').click();
  await tile.getByText(`Added to ${ZERO}`).waitFor();
  check((await names()).includes(`${ZERO}/${photo}`), 'a corrected photo moves to its folder');
  await page.locator('.naming input').first().fill('ring');
  await page.keyboard.press('Enter');
  await shows(page, 'sorted-folders', 'ring: ', 'the photos are sorted again after a rename');
  check((await names()).includes(`ring/${photo}`), 'and the correction stays');
}

async function switchToPixels(page) {
  await click(page, 'Train as drawings');
  await shows(page, 'inputs-words', 'from the pixels', 'the page says that it trains on pixels');
  await shows(page, 'activity', 'About .* left', 'and how long that takes');
  await page.screenshot({ path: join(out, 'mending-pixels.png') });
  await click(page, 'Train as photos');
  await shows(page, 'phase', 'each tested by a model that had not seen it', 'and goes back to features');
}

await main(async () => {
  mkdirSync(out, { recursive: true });
  deal();
  server = spawn(program, ['open', '--no-browser', '--dashboard=127.0.0.1:0', '--no-mdns', `--rendezvous=${join(home, 'rendezvous')}`], options);
  const [line] = await once(createInterface(server.stdout), 'line');
  const browser = await launch();
  const page = await browser.newPage({ viewport: SCREEN });
  const errors = [];
  page.on('pageerror', (error) => errors.push(error.message));
  await page.goto(line.match(/http:\S+/)[0]);
  for (const part of [mendLabels, addClass, askWhy, sortFolder, correctSorting, switchToPixels]) await part(page);
  check(errors.length === 0, `the page has thrown no error ${errors}`);
  await browser.close();
  process.exit(0);
});
