// A number and several labels, on the page of a project and on the dashboard of its run. A part of home.mjs.

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

import { DESKTOP, accessible, check, drop, picture, until } from './browser.mjs';
import { load, serve } from './serve.mjs';

const ROWS = 400;

const matches = (page, id, pattern, sentence) =>
  until(page, sentence, ([id, source]) => new RegExp(source).test(document.getElementById(id).textContent), [id, pattern.source]);

function flat(at) {
  const area = 30 + ((at * 37) % 90);
  const town = ['Ash', 'Elm', 'Oak'][at % 3];
  const price = 2000 * area + 20_000 * (at % 3) + ((at * 7919) % 9000);
  const tags = [area > 70 && 'large', town === 'Elm' && 'quiet'].filter(Boolean).join('|');
  return { area, town, price, paid: price, tags };
}

function writeTable(path, columns) {
  const rows = Array.from({ length: ROWS }, (_, at) => columns.map((name) => flat(at)[name]).join(','));
  writeFileSync(path, [columns.join(','), ...rows].join('\n'));
  return path;
}

async function ask(page, area, town) {
  await page.locator('#try-row').getByLabel('town').selectOption(town);
  await page.locator('#try-row').getByLabel('area').fill(area);
  await page.keyboard.press('Enter');
}

/** Opens the dashboard after the end of the project's training. */
async function dashboard(page, headline, part, file) {
  const log = join(await page.locator('#folder').textContent(), 'events.jsonl');
  const { server, url } = await serve(await load(log), { from: Infinity });
  const other = await page.context().browser().newPage({ viewport: DESKTOP });
  await other.goto(url);
  await other.locator(part).first().waitFor();
  await matches(other, 'figures', headline, 'the dashboard has the main metric');
  await other.locator('#accuracy canvas').waitFor();
  const layers = (it) => it.locator('#loss .u-label').filter({ hasText: 'layer' }).allTextContents().then(String);
  check(/^layer 0/.test(await layers(other)) && await layers(page) === await layers(other), 'both pages count layers from 0');
  check(!/accuracy/i.test(await other.locator('body').innerText()), 'it has a curve, and does not speak of accuracy');
  await accessible(other, 'dark');
  await picture(other, file, DESKTOP);
  await other.close();
  server.close();
}

async function number(page, folder, out) {
  const table = writeTable(join(folder, 'flats.csv'), ['area', 'town', 'paid', 'price']);
  await drop(page, '#title', [table]);
  await matches(page, 'rows', /^price/, 'a table of prices is shown');
  check(await page.getByLabel('It holds').inputValue() === 'regression', 'a price is taken for a number');
  await page.locator('#ignoring summary').press('Enter');
  await page.getByRole('checkbox', { name: 'paid' }).press('Space');
  await matches(page, 'found', /1 column left out: paid/, 'a column that repeats the price is left out');
  check(await page.locator('#ignored :focus').isChecked(), 'its box keeps the focus');
  await page.locator('#train').click();
  await matches(page, 'phase', /^Trained: off by [\d,]+ on average.*R² is 0\.9/, 'the prices are learned');
  await page.reload();
  await page.locator('#metrics circle').first().waitFor();
  check(await page.locator('#confusion').isHidden(), 'a reloaded page has the plot, and no confusion matrix');
  await matches(page, 'importance-bars', /^area[\d,]+town[\d,]+$/, 'the area matters most, and the model has not seen the other column');
  await matches(page, 'ignored-words', /: paid$/, 'that is still left out');
  await ask(page, '80', 'Elm');
  await matches(page, 'answer', /^1[789]\d,\d{3} 90 % interval: [\d,]+ to [\d,]+$/, 'a typed row gets its price and an interval');
  await page.locator('#try-row').getByLabel('area').fill('8');
  check(await page.locator('#answer').textContent() === '', 'an edit takes the answer away');
  await ask(page, '', 'Elm');
  await matches(page, 'answer', /^1[5-8]\d,\d{3} [^%]*area.* is missing, so the answer is a guess/, 'a blank gets a typical price, as a guess');
  await ask(page, '80', '(unknown)');
  await matches(page, 'answer', /town.* is missing/, 'a category can be unknown');
  await matches(page, 'importance-words', /off by so much more on average/, 'the importance is in the unit of the price');
  check(await page.locator('#downloads a').allTextContents().then(String) === 'ONNX,Safetensors,Zip', 'only formats that fit are offered');
  await accessible(page, 'light');
  await picture(page, join(out, 'home-number.png'), DESKTOP);
  await drop(page, '#answering', [table]);
  await matches(page, 'answered-rows', /\(90 %: /, 'a dropped table gets them too');
  const [file] = await Promise.all([page.waitForEvent('download'), page.locator('#answered-csv').click()]);
  const lines = readFileSync(await file.path(), 'utf8').trim().split('\n');
  check(lines.length === 1 + ROWS && lines.every((line) => line.split(',').length === 7), 'its download has all rows with their answers');
  await dashboard(page, /test R²0\.9/, '#metrics circle', join(out, 'dashboard-number.png'));
}

async function labels(page, folder, out) {
  await drop(page, '#title', [writeTable(join(folder, 'tags.csv'), ['area', 'town', 'tags'])]);
  await matches(page, 'label', /tags/, 'another table takes its place');
  await page.getByLabel('It holds').selectOption('several labels');
  await matches(page, 'found', /2 labels/, 'its column can hold several labels');
  await page.locator('#train').click();
  await matches(page, 'phase', /^Trained: (9\d|100)\.\d % label score.*micro-F1/, 'the labels are learned');
  await ask(page, '110', 'Elm');
  await matches(page, 'answer', /^(large quiet|quiet large)/, 'a row gets both labels');
  check(await page.locator('#bars li').count() === 2, 'each has its probability');
  await picture(page, join(out, 'home-labels.png'), DESKTOP);
  await ask(page, '35', 'Ash');
  await matches(page, 'answer', /^No label/, 'another row gets none');
  await dashboard(page, /test micro-F1/, '#metrics th:text("quiet")', join(out, 'dashboard-labels.png'));
}

/** Its columns are called 1, 2 and 3, which a first line of CSV would pass off as a row. */
async function withoutHeader(page, folder) {
  const rows = Array.from({ length: ROWS }, (_, at) => [flat(at).area, at % 3, flat(at).price].join(','));
  writeFileSync(join(folder, 'bare.csv'), rows.join('\n'));
  await drop(page, '#title', [join(folder, 'bare.csv')]);
  await matches(page, 'label', /^123$/, 'a table without a header takes its place');
  await page.locator('#label').selectOption('3');
  await matches(page, 'found', /the number .3./, 'its last column is chosen');
  await page.locator('#train').click();
  await matches(page, 'phase', /^Trained: off by/, 'its last column is learned');
  for (const [area, price] of [['40', /^(9\d|1[01]\d),\d{3} 90/], ['110', /^2[345]\d,\d{3} 90/]]) {
    await page.locator('#try-row').getByLabel('2').fill('1');
    await page.locator('#try-row').getByLabel('1').fill(area);
    await page.keyboard.press('Enter');
    await matches(page, 'answer', price, `an area of ${area} gets its own price`);
  }
  if (await page.locator('#ignored').isHidden()) await page.locator('#ignoring summary').click();
  await page.locator('#ignored').getByRole('checkbox', { name: '2' }).click();
  await matches(page, 'ignored-words', /: 2$/, 'another column is left out');
  await page.reload();
  await matches(page, 'importance-words', /^Changed since training/, 'the importance outlasts that and a reload');
  await until(page, 'it has both columns', () => document.querySelectorAll('#importance-bars li').length === 2);
}

/** Makes one project, from the list of projects. */
export async function numberAndLabels(page, folder, out) {
  await number(page, folder, out);
  await labels(page, folder, out);
  await withoutHeader(page, folder);
}
