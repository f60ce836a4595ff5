// Helpers of the browser tests. They use the system's chromium; playwright-core and axe-core come from NODE_PATH or
// node_modules.

import { accessSync, constants } from 'node:fs';
import { createRequire } from 'node:module';
import { delimiter, join } from 'node:path';

export const require = createRequire(import.meta.url);

/** Starts the first chromium or chrome on PATH. */
export function launch(options = {}) {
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
  return require('playwright-core').chromium.launch({ executablePath, ...options });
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
