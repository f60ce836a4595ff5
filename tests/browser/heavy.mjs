// Measures the page with the largest run it is made for: 64 machines, 1,000 chapters of 8 layers, 4 branches.
//
// Rule: a frame takes less than 100 ms, with layout and painting, and the page less than 200 MB of heap.
//
// node tests/browser/heavy.mjs

import { check, launch, main } from './browser.mjs';
import { serve } from './serve.mjs';

const [MACHINES, CHAPTERS, LAYERS, BRANCHES] = [64, 1000, 8, 4];
const CHAPTER_MS = 2000;
const MOST_MS = 100;
const MOST_BYTES = 200e6;

/** The log of such a run; now and then a machine falls silent. */
function log() {
  const name = (machine) => ({ peer: `${machine + 1}`.padStart(8, '0'), name: `machine-${machine + 1}` });
  const shards = Array.from({ length: LAYERS }, (_, layer) => [layer, 0]);
  const steps = CHAPTERS * 60;
  const events = [{ at: 0, event: 'ready', ...name(0), run: 'ab'.repeat(32), listen: [], shards, steps, chapter_steps: 60 }];
  for (let machine = 0; machine < MACHINES; machine++) events.push({ at: 0, event: 'peer', ...name(machine), state: 'joined' });
  for (let chapter = 0; chapter < CHAPTERS; chapter++) {
    const at = chapter * CHAPTER_MS;
    const who = (branch) => name((chapter * 7 + branch * 13) % MACHINES);
    for (let branch = 0; branch < BRANCHES; branch++) {
      events.push({ at, event: 'chapter-owner', chapter, branch, ...who(branch), term: 1 });
    }
    for (let shard = 0; shard < LAYERS; shard++) {
      events.push({ at: at + 1000, event: 'taken', shard, step: chapter * 60 });
      events.push({ at: at + 1500, event: 'chapter', shard, chapter, loss: 2 / (chapter + 1) + shard / 100, peer: who(0).peer });
    }
    const done = shards.map(() => (chapter + 1) * 60);
    events.push({ at: at + 1600, event: 'progress', shards: done, owners: [], names: [], peers: MACHINES, steps_per_second: 30 });
    for (let machine = 0; machine < MACHINES; machine++) {
      events.push({ at: at + 1700, event: 'traffic', ...name(machine), bytes_in: chapter * 1e6, bytes_out: chapter * 9e5 });
    }
    const softmax_accuracy = 1 - 1 / (chapter + 2);
    const counts = Array.from({ length: 10 }, (_, row) => Array.from({ length: 10 }, (_, column) => (row === column ? 99 : 1)));
    events.push({ at: at + 1800, event: 'confusion', epoch: chapter + 1, counts });
    events.push({ at: at + 1800, event: 'eval', epoch: chapter + 1, samples: 1000, softmax_accuracy });
    if (chapter % 50 === 49) events.push({ at: at + 1900, event: 'peer', ...name(Math.floor(chapter / 10) % MACHINES), state: 'silent' });
  }
  return events;
}

/** Runs in the page before its scripts: times each frame until its painting is over. */
function watch() {
  window.frames_ms = [];
  const ask = window.requestAnimationFrame.bind(window);
  let end = () => {};
  window.requestAnimationFrame = (draw) => ask((time) => {
    end();
    const began = performance.now();
    let over = false;
    // The next message comes after painting, unless the next frame is even earlier.
    const finish = end = () => {
      if (!over) window.frames_ms.push(performance.now() - began);
      over = true;
    };
    const { port1, port2 } = new MessageChannel();
    port1.onmessage = finish;
    draw(time);
    port2.postMessage(0);
  });
}

await main(async () => {
  const events = log();
  // The first nine tenths come in a burst, the rest live, ten times as fast as it happened.
  const { server, url } = await serve(events, { from: CHAPTERS * CHAPTER_MS * 0.9, speed: 10 });
  const browser = await launch();
  try {
    const page = await browser.newPage({ viewport: { width: 1280, height: 900 } });
    await page.addInitScript(watch);
    const measure = async (what) => {
      const times = (await page.evaluate(() => window.frames_ms.splice(0))).sort((one, other) => one - other);
      const [middle, slow, most] = [0.5, 0.95, 1].map((part) => Math.round(times[Math.ceil(times.length * part) - 1]));
      // A busy machine may hold up a frame or two, whatever the page does.
      check(slow < MOST_MS, `${what}: of ${times.length} frames, half take ${middle} ms, 95 % ${slow} ms, the slowest ${most} ms`);
    };
    const done = (least) => page.waitForFunction((cells) => Number(document.getElementById('grid').dataset.done) >= cells, least);

    await page.goto(url);
    await done(CHAPTERS * LAYERS * 0.92);
    // The initial burst distorts frame times, so only later frames are measured.
    await page.evaluate(() => window.frames_ms.splice(0));
    await done(CHAPTERS * LAYERS * 0.95);
    await measure('live view');
    await page.locator('#play').click();
    await page.locator('#speed').selectOption('256');
    await page.waitForFunction(() => Number(document.getElementById('grid').dataset.done) < 4000);
    await done(CHAPTERS * LAYERS * 0.5);
    await measure('replay');
    await page.locator('#play').click();
    await page.locator('#time').focus();
    for (let back = 0; back < 30; back++) {
      await page.keyboard.press(back % 10 < 5 ? 'PageDown' : 'PageUp');
      await page.evaluate(() => new Promise((drawn) => requestAnimationFrame(drawn)));
    }
    await measure('back and forth');

    const session = await page.context().newCDPSession(page);
    await session.send('Performance.enable');
    const heap = async () => {
      const { metrics } = await session.send('Performance.getMetrics');
      return metrics.find((metric) => metric.name === 'JSHeapUsedSize').value;
    };
    const before = await heap();
    await session.send('HeapProfiler.collectGarbage');
    const after = await heap();
    const mega = (bytes) => `${Math.round(bytes / 1e6)} MB`;
    check(before < MOST_BYTES, `${events.length} events: ${mega(before)} of heap, ${mega(after)} without garbage`);
  } finally {
    await browser.close();
    server.closeAllConnections();
    server.close();
  }
});
