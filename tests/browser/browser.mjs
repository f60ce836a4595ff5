// Helpers of the browser tests. They use the system's chromium; playwright-core and axe-core come from NODE_PATH or
// node_modules.

import { accessSync, constants } from 'node:fs';
import { createRequire } from 'node:module';
import { delimiter, join } from 'node:path';

export const require = createRequire(import.meta.url);

export const PATIENCE = 480_000;
/** The wait for a page's text after a failure, when the page may hang. */
const REPORT_PATIENCE = 10_000;
export const PHONE = { width: 360, height: 740 };
export const DESKTOP = { width: 1280, height: 900 };

/** Starts the first chromium or chrome on PATH. Its pages wait with `PATIENCE`, because a slow machine needs that. */
export async function launch(options = {}) {
  const names = ['chromium', 'chromium-browser', 'google-chrome', 'google-chrome-stable'];
  const paths = process.env.PATH.split(delimiter).flatMap((folder) => names.map((name) => join(folder, name)));
  const executablePath = paths.find((path) => {
    try {
      accessSync(path, constants.X_OK);
      return true;
    } catch {
      return false;
    }
  });
  if (!executablePath) throw new Error('there is no chromium on PATH');
  const browser = await require('playwright-core').chromium.launch({ executablePath, ...options });
  const newContext = browser.newContext.bind(browser);
  browser.newContext = async (settings) => {
    const context = await newContext(settings);
    context.setDefaultTimeout(PATIENCE);
    return context;
  };
  return browser;
}

/** Runs a test, and ends the process with a sentence and a status if it fails. */
export async function main(test) {
  try {
    await test();
  } catch (error) {
    console.error(`FAILED: ${error.message}`);
    process.exit(1); // a server may still be open
  }
}

/** Fails with a sentence unless it holds. */
export function check(holds, sentence) {
  if (!holds) throw new Error(sentence);
  console.log(`ok: ${sentence}`);
}

/** Waits for a condition in the page; `sentence` names it if it times out. */
export async function until(page, sentence, condition, argument) {
  const held = await page.waitForFunction(condition, argument, { timeout: PATIENCE }).then(() => true, () => false);
  if (!held) console.error(`The page says:\n${await page.locator('body').innerText({ timeout: REPORT_PATIENCE }).catch(String)}`);
  check(held, sentence);
}

/** A full-height screenshot, so that the replay bar is at the bottom. */
export async function picture(page, path, size) {
  const height = await page.evaluate(() => document.documentElement.scrollHeight);
  await page.setViewportSize({ ...size, height });
  // Two frames: one for the new size, one that draws it.
  await page.evaluate(() => new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done))));
  await page.screenshot({ path });
  await page.setViewportSize(size);
}

export async function accessible(page, scheme) {
  await page.emulateMedia({ colorScheme: scheme });
  await page.evaluate(require('axe-core').source);
  const { violations } = await page.evaluate(() => window.axe.run());
  const grave = violations.filter(({ impact }) => impact === 'serious' || impact === 'critical');
  const told = grave.map(({ help, nodes }) => `${help} (${nodes.map((node) => node.target).join(', ')})`).join('; ');
  check(grave.length === 0, `axe finds nothing grave in ${scheme}${told && `, but: ${told}`}`);
}

/** Drops files or folders on an element, as a file manager does. */
export async function drop(page, selector, files) {
  await page.locator(selector).scrollIntoViewIfNeeded();
  const box = await page.locator(selector).boundingBox();
  const session = await page.context().newCDPSession(page);
  const event = { x: box.x + box.width / 2, y: box.y + box.height / 2, data: { items: [], files, dragOperationsMask: 1 } };
  for (const type of ['dragEnter', 'dragOver', 'drop']) await session.send('Input.dispatchDragEvent', { ...event, type });
}
