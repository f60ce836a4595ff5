// The quick start in a real browser: the timeline of a run that loses a machine, and then a drawn digit.
//
//     node tests/browser/first_run.mjs target/debug/ffp2p FOLDER-FOR-PICTURES [NODES]

import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { createInterface } from 'node:readline';

import { accessible, check, launch, main } from './browser.mjs';

const [program, out, nodes = '4'] = process.argv.slice(2);
const home = mkdtempSync(join(tmpdir(), 'ffp2p-'));
const children = [];

/** Starts a command, and waits for the address of its page. */
function start(...words) {
  const env = { PATH: process.env.PATH, HOME: home };
  const child = spawn(resolve(program), [...words, '--dashboard=127.0.0.1:0'], { cwd: home, env, stdio: ['ignore', 'pipe', 'inherit'] });
  const lines = [];
  children.push(child);
  return new Promise((found, failed) => {
    child.on('exit', () => failed(new Error(lines.join('\n'))));
    createInterface(child.stdout).on('line', (line) => {
      lines.push(line);
      const [url] = line.match(/http:\S+/) ?? [];
      if (url) found({ child, url, lines });
    });
  });
}

const reaches = (page, share) => page.waitForFunction((least) => document.getElementById('bar').value >= least, share);

async function watch(page) {
  const { child, url, lines } = await start('up', '--name=digits', `--nodes=${nodes}`, '--no-mdns', `--rendezvous=${join(home, 'meet')}`);
  const ended = once(child, 'exit');
  await page.goto(url);
  await reaches(page, 0.3);
  process.kill(Number(execFileSync('pgrep', ['-n', '-P', String(child.pid)])), 'SIGKILL');
  // On a crowded host, other nodes may be lost for a moment and come back.
  await page.getByRole('img', { name: /lost at [\d:]+$/ }).waitFor();
  await reaches(page, 0.7);
  await page.screenshot({ path: join(out, `timeline-${nodes}.png`) });
  const { y, height } = await page.locator('.axis').boundingBox();
  check(y + height < 720, 'the whole timeline is on the first screen');
  const curves = await page.locator('#accuracy').boundingBox();
  if (nodes === '4') check(curves.y + curves.height < (await page.locator('.replay').boundingBox()).y, 'and so is the accuracy');
  check((await ended)[0] === 0 && !lines.join().includes('doctor'), 'the run ends without a warning');
  await page.locator('#answer', { hasText: 'ffp2p replay' }).waitFor();
}

async function tryModel(page) {
  await page.goto((await start('replay')).url);
  const digits = { 7: [[20, 20], [70, 20], [40, 90]], 1: [[110, 50], [108, 130]], 2: [[40, 40], [70, 20], [100, 45], [40, 120], [110, 120]] };
  for (const [digit, points] of Object.entries(digits)) {
    await page.getByRole('button', { name: 'Clear' }).click();
    const { x, y } = await page.locator('#pad').boundingBox();
    await page.mouse.move(x + points[0][0], y + points[0][1]);
    await page.mouse.down();
    for (const [across, down] of points) await page.mouse.move(x + across, y + down, { steps: 4 });
    await page.mouse.up();
    const answer = await page.locator('#answer', { hasText: 'sure' }).textContent();
    check(answer.startsWith(digit), `a drawn ${digit} is recognised: ${answer}`);
  }
  await page.screenshot({ path: join(out, 'drawn-digit.png') });
  const [download] = await Promise.all([page.waitForEvent('download'), page.getByRole('link', { name: 'Download the model' }).click()]);
  check(readFileSync(await download.path()).equals(readFileSync(join(home, 'model.safetensors'))), 'the download is the file that the run wrote');
  await accessible(page, 'light');
}

await main(async () => {
  mkdirSync(out, { recursive: true });
  const browser = await launch();
  try {
    const page = await browser.newPage({ viewport: { width: 1280, height: 800 }, bypassCSP: true });
    page.on('pageerror', (error) => check(false, error.message));
    await watch(page);
    await tryModel(page);
  } finally {
    await browser.close();
    // Nodes write to their stores until they have left.
    await Promise.all(children.filter((child) => child.kill()).map((child) => once(child, 'exit')));
    rmSync(home, { recursive: true, force: true, maxRetries: 5 });
  }
});
