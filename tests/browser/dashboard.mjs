// Opens the dashboard of a live run in a browser, and checks content, layout and accessibility.
//
// node tests/browser/dashboard.mjs URL OUTDIR [--expect-loss]

import { mkdirSync } from 'node:fs';
import { join } from 'node:path';

import { DESKTOP, PHONE, accessible, check, launch, main, picture, until } from './browser.mjs';

const [url, out] = process.argv.slice(2).filter((word) => !word.startsWith('--'));
const expectLoss = process.argv.includes('--expect-loss');

const cells = (page) => page.locator('#grid').getAttribute('data-done').then(Number);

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
    const hues = await page.locator('#layers li').evaluateAll((all) => all.map((it) => parseFloat(it.style.getPropertyValue('--own').split(' ')[2])));
    check(hues.length === 3 && hues.every((hue) => hue === 298), 'layers are violet, so any other colour means a machine');
    await picture(page, join(out, 'desktop-light.png'), DESKTOP);
    await accessible(page, 'light');
    await accessible(page, 'dark');
    await picture(page, join(out, 'desktop-dark.png'), DESKTOP);

    await page.setViewportSize(PHONE);
    const [wide, room] = await page.evaluate(() => [document.documentElement.scrollWidth, innerWidth]);
    check(wide <= room, `nothing is wider than a phone (${wide} of ${room} pixels)`);
    await accessible(page, 'light');
    await picture(page, join(out, 'phone-light.png'), PHONE);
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
