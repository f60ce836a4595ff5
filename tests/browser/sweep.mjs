// The page of a sweep in a real browser, from its first run to its table.
//
//     node tests/browser/sweep.mjs target/debug/ffp2p FOLDER-FOR-PICTURES

import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';

import { DESKTOP, PHONE, accessible, check, launch, main, picture, until } from './browser.mjs';

const [program, pictures] = process.argv.slice(2);
const work = mkdtempSync(join(tmpdir(), 'ffp2p-sweep-'));
const children = [];

process.on('exit', () => {
  children.forEach((child) => child.kill('SIGKILL'));
  rmSync(work, { recursive: true, force: true, maxRetries: 3 });
});

const environment = (machine) =>
  ({ ...process.env, XDG_STATE_HOME: join(work, machine), XDG_CACHE_HOME: join(work, machine, 'cache'), FFP2P_SECRET: 'the room of the test' });

function start(machine, line) {
  const words = [...line.split(' '), '--no-mdns', `--rendezvous=${join(work, 'meet')}`];
  const child = spawn(program, words, { env: environment(machine), stdio: ['ignore', 'pipe', 'pipe'] });
  children.push(child);
  return child;
}

/** The first address that a command prints. */
function address(stream) {
  return new Promise((found) => {
    createInterface(stream).on('line', (line) => line.includes('http://') && found(line.match(/http:\/\/[^\s;]+/)[0]));
  });
}

const says = (page, id, pattern, sentence) =>
  until(page, sentence, ([id, source]) => new RegExp(source).test(document.getElementById(id)?.textContent), [id, pattern.source]);

/** A hidden tab has no event stream, and the browser holds its timers back. */
function hide() {
  Object.defineProperty(document, 'hidden', { value: true });
  window.setTimeout = window.setInterval = () => 0;
}

/** Each command ends by itself while its page is in a hidden tab. It is held until that page has loaded. */
async function lastStates(context) {
  const run = '--data=digits:600+100 --layers=784,20 --threads=1 --dashboard=127.0.0.1:0';
  for (const [machine, line] of [
    ['sweeper', `sweep ${run} --vary=epochs=1,9 --swarm=a`],
    ['pair', `up --nodes=2 ${run} --epochs=9 --out=${join(work, 'pair.safetensors')} --swarm=b`],
    ['single', `join ${run} --epochs=9 --exit-when-done --swarm=c`],
  ]) {
    const control = (word) => execFileSync(program, [word], { env: environment(machine) });
    control('pause');
    const child = start(machine, line);
    const ended = once(child, 'exit');
    const page = await context.newPage();
    await page.addInitScript(hide);
    await Promise.all([page.waitForRequest(/\/end\?/), page.goto(await address(child.stdout))]);
    control('resume');
    check((await ended)[0] === 0, `${line.split(' ')[0]} has ended`);
    await says(page, 'phase', /Complete|Done/, 'and its hidden page has the last state');
    if (machine === 'sweeper') await says(page, 'verdict', /The best is epochs=9/, 'with the winner');
    await page.close();
  }
}

await main(async () => {
  const browser = await launch();
  const page = await (await browser.newContext({ viewport: DESKTOP })).newPage();
  const errors = [];
  page.on('pageerror', (error) => errors.push(error.message));

  // The helper's page is open before the sweep begins.
  const helper = start('helper', 'join --wait --threads=1 --node-name=attic --dashboard=127.0.0.1:0');
  await page.goto(await address(helper.stdout));
  const vary = '--vary=lr=0.001,0.01,1e9 --vary=seed=1..2';
  const owner = start('owner', `sweep --data=digits:6000+1000 --layers=784,200,200 --epochs=12 --threads=1 --node-name=desk ${vary}`);
  owner.stdout.resume();
  const ended = once(owner, 'exit');

  await says(page, 'runs', /training, \d+ %(desk|attic)/, 'the page turns to the sweep, and shows which machine has which run');
  await says(page, 'phase', /Complete/, 'the sweep is complete');
  check((await ended)[0] === 0, 'its command has ended');

  const onlooker = start('onlooker', 'compare --dashboard 127.0.0.1:0');
  await page.goto(await address(onlooker.stderr));
  await says(page, 'verdict', /The best is lr=0\.0\d+ seed=\d .* on 500 test samples/, 'a third machine shows the winner');
  check(await page.locator('#groups tbody tr').count() === 3 && await page.locator('#runs tbody tr').count() === 6, 'each group and each run has a row');
  await says(page, 'runs', /diverged at step/, 'a diverged run has its reason');
  await page.locator('#curves canvas').waitFor();
  await says(page, 'curves', /lr=0\.01 seed=1[\d.]+ %/, 'the legend names each run, with its score');
  await page.locator('#curves .u-over').hover({ position: { x: 1, y: 20 } });
  await says(page, 'curves', /epoch1lr=/, 'and shows the epoch under the pointer');
  await page.keyboard.press('Tab');
  check(await page.locator(':focus table').count() === 1, 'the keyboard reaches the table');

  for (const [scheme, size] of [['light', DESKTOP], ['dark', PHONE]]) {
    await page.setViewportSize(size);
    await accessible(page, scheme);
    await picture(page, join(pictures, `sweep-${scheme}.png`), size);
    check(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `the page is no wider than its window in ${scheme}`);
    check(await page.locator('#runs').evaluate((table) => table.scrollWidth <= table.parentElement.clientWidth), 'and shows every column of the runs');
  }
  check(errors.length === 0, `no script fails${errors.map((error) => `, but: ${error}`).join('')}`);
  await lastStates(page.context());
  await browser.close();
  process.exit(0);
});
