// Opens the dashboard of a live run in a browser, and checks content, layout and accessibility.
//
// node tests/browser/dashboard.mjs URL OUTDIR [--expect-loss]

import { mkdirSync } from 'node:fs';
import { join } from 'node:path';

import { check, launch, main, require } from './browser.mjs';

const PATIENCE = 60_000;
const PHONE = { width: 360, height: 740 };
const DESKTOP = { width: 1280, height: 900 };

const [url, out] = process.argv.slice(2).filter((word) => !word.startsWith('--'));
const expectLoss = process.argv.includes('--expect-loss');

const cells = (page) => page.locator('#grid').getAttribute('data-done').then(Number);

/** Waits for a condition in the page; `sentence` names it if it times out. */
async function until(page, sentence, condition, argument) {
  const held = await page.waitForFunction(condition, argument, { timeout: PATIENCE }).then(() => true, () => false);
  check(held, sentence);
}

/** A full-height screenshot, so that the replay bar is at the bottom. */
async function picture(page, name, size) {
  const height = await page.evaluate(() => document.documentElement.scrollHeight);
  await page.setViewportSize({ ...size, height });
  // Two frames: one for the new size, one that draws it.
  await page.evaluate(() => new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done))));
  await page.screenshot({ path: join(out, `${name}.png`) });
  await page.setViewportSize(size);
}

async function accessible(page, scheme) {
  await page.emulateMedia({ colorScheme: scheme });
  await page.evaluate(require('axe-core').source);
  const { violations } = await page.evaluate(() => window.axe.run());
  const grave = violations.filter(({ impact }) => impact === 'serious' || impact === 'critical');
  const told = grave.map(({ help, nodes }) => `${help} (${nodes.map((node) => node.target).join(', ')})`).join('; ');
  check(grave.length === 0, `axe finds nothing grave in ${scheme}${told && `, but: ${told}`}`);
}

await main(async () => {
  if (!url || !out) throw new Error('usage: node tests/browser/dashboard.mjs URL OUTDIR [--expect-loss]');
  mkdirSync(out, { recursive: true });
  const browser = await launch();
  try {
    const page = await browser.newPage({ viewport: DESKTOP, colorScheme: 'light' });
    const wrong = [];
    const { origin } = new URL(url);
    page.on('console', (message) => message.type() === 'error' && wrong.push(`console: ${message.text()}`));
    page.on('pageerror', (error) => wrong.push(`error: ${error.message}`));
    page.on('response', (response) => response.status() >= 400 && wrong.push(`${response.status()}: ${response.url()}`));
    page.on('requestfailed', (request) => wrong.push(`failed: ${request.url()}`));
    page.on('request', (request) => {
      const own = request.url().startsWith('data:') || new URL(request.url()).origin === origin;
      if (!own) wrong.push(`another origin: ${request.url()}`);
    });

    await page.goto(url);
    await until(page, 'the page shows the run', () => document.querySelector('#rows span') !== null);
    const before = await cells(page);
    await until(page, 'the grid fills', (least) => Number(document.getElementById('grid').dataset.done) > least, before);
    await until(page, 'machines are shown', () => document.querySelector('.machine .name')?.textContent !== '');
    if (expectLoss) {
      await until(page, 'the page tells that a machine fell silent',
        () => [...document.querySelectorAll('#told li')].some((item) => item.textContent.includes('fell silent')));
    }
    await picture(page, 'desktop-light', DESKTOP);
    await accessible(page, 'light');
    await accessible(page, 'dark');
    await picture(page, 'desktop-dark', DESKTOP);

    await page.setViewportSize(PHONE);
    const [wide, room] = await page.evaluate(() => [document.documentElement.scrollWidth, innerWidth]);
    check(wide <= room, `nothing is wider than a phone (${wide} of ${room} pixels)`);
    await accessible(page, 'light');
    await picture(page, 'phone-light', PHONE);
    check(wrong.length === 0, `no errors, and no request that fails or leaves the host${wrong.map((one) => `\n  ${one}`).join('')}`);
    check(await page.locator('#title').textContent() === 'pets', 'the title is the name of the run');
    const hide = (value) => {
      Object.defineProperty(document, 'hidden', { value, configurable: true });
      document.dispatchEvent(new Event('visibilitychange'));
    };
    await Promise.all([page.waitForEvent('requestfailed'), page.evaluate(hide, true)]);
    await Promise.all([page.waitForRequest(/after=/), page.evaluate(hide, false)]);
    await until(page, 'a hidden tab releases its stream, and resumes it',
      (least) => Number(document.getElementById('grid').dataset.done) > least, await cells(page));
  } finally {
    await browser.close();
  }
});
