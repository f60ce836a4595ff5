// Tests of the home page's wording, names and figures, without a browser. state.test.mjs runs them.

import assert from 'node:assert/strict';
import test from 'node:test';

import { isUnnamed, nameOf } from '../../src/app/dashboard/page/home/project_name.js';
import { Teamwork, stages } from '../../src/app/dashboard/page/home/teamwork.js';
import { uncertainty } from '../../src/app/dashboard/page/home/uncertainty.js';
import { leaks, omitted, plain, storedWarnings, weaknesses } from '../../src/app/dashboard/page/home/wording.js';
import { plainResult } from '../../src/app/dashboard/page/metrics.js';
import { apply, fresh } from '../../src/app/dashboard/page/run_state.js';
import { HOST, READY, replacement } from './tuned_run.mjs';

test('a score on few samples has an interval', () => {
  assert.match(uncertainty(1, 15), / 80 to 100 %/);
  assert.match(uncertainty(0, 15), / 0 to 20 %/);
  assert.equal(uncertainty(0.9, 200), '');
});

test('messages lose their flags, paths and system errors', () => {
  for (const [message, text] of [
    ['ffp2p: /home/a b/projects/p/table.csv: it has only one column; separate the cells with commas', 'table.csv: it has only one column. Separate the cells with commas.'],
    ['C:\\Users\\a\\p\\photos: No space left on device (os error 28); check the disk', 'photos: No space left on device. Check the disk.'],
    ['too large for a project; add fewer images, or train on it with --data folder:PATH', 'Too large for a project.'],
    ['/p/table.csv, column `fare`: any words (an aside); choose another (csv:FILE:COLUMN)', 'table.csv, column “fare”: any words (an aside). Choose another.'],
  ]) assert.deepEqual(plain(message), { text, isShortened: true });
});

test('a message that is plain already keeps its names, and needs no details', () => {
  assert.deepEqual(plain('add at least 5 photos to Who? A/B (old)'), { text: 'Add at least 5 photos to Who? A/B (old).', isShortened: false });
});

test('the details of a summary have only what it lacks', () => {
  assert.equal(omitted('found 9 rows; left out a (--ignore); name another with --target'), 'name another with --target');
  assert.equal(omitted('found 9 rows; left out a (--ignore)'), '');
});

test('the result for a number is its mean error', () => {
  assert.deepEqual(plainResult({ metrics: { r2: 0.828, mae: 2.204 }, baseline: { mae: 7 } }), {
    lead: 'off by', figure: '2.20', words: 'on average', more: ' Always answering the mean is off by 7.00. R² is 0.828.', share: 0.828,
  });
  assert.deepEqual([0, 999.7, 12345.6].map((mae) => plainResult({ metrics: { mae } }).figure), ['0', '999.7', '12,346']);
});

test('a leak is a warning, and other notes are not', () => {
  const found = 'found 9 rows to train on; `paid` gives the label away (if new rows will not have it, add --ignore paid); '
    + 'about 80 % of the test rows have near copies in the training split, so the accuracy may be too high (name related rows in a column `group`)';
  const [column, copies, ...others] = leaks(storedWarnings([found, found, 'the recipe chose --epochs 3']));
  assert.match(column, /^“paid” gives the label away, so the accuracy may be too high/);
  assert.match(copies, /^About 80 % of the test rows are nearly the same/);
  assert.deepEqual(others, []);
});

test('a high accuracy does not hide a missed class', () => {
  assert.deepEqual(weaknesses([[95, 0, 0], [4, 1, 0], [0, 0, 0]], ['well', 'ill', 'other']), [
    'Mostly missed: “ill” (1 of 5 found). More examples may help.', 'Always answering “well” would score 95.0 %.', 'Never tested: “other”. Add more examples.',
  ]);
  assert.deepEqual(weaknesses([[38, 2], [3, 37]], ['ants', 'bees']), []);
});

test('dropped files name a project, unless their names say nothing', () => {
  const name = (...paths) => nameOf(paths.map((path) => ({ path })));
  assert.deepEqual([name('iris.csv'), name('pets v1.2.tar.gz'), name('pets/cat/1.jpg', 'pets/dog/1.jpg'), name('bees/1.jpg', 'ants/1.jpg')], ['iris', 'pets v1.2', 'pets', 'ants and bees']);
  assert.deepEqual([name('train/a/1.jpg', 'test/a/1.jpg'), name('1.jpg', '2.jpg'), name('a/1', 'b/1', 'c/1', 'd/1'), name(undefined)], ['', '', '', '']);
  assert.deepEqual(['My project', 'My project 2', 'My projects'].map(isUnnamed), [true, true, false]);
});

function after(events) {
  const [state, teamwork] = [fresh(), new Teamwork()];
  for (const event of events) {
    apply(state, event);
    teamwork.apply(event);
  }
  return { state, teamwork };
}

test('a machine that falls silent keeps its share, and its stage passes on', () => {
  const [before, leaving] = replacement;
  const summary = ({ state, teamwork }) => teamwork.machines(state).map(({ name, stage, share, heir }) => [name, stage, share, heir]);
  assert.deepEqual(summary(after(before)), [['pc-01', 3, 0.75, undefined], ['pc-02', 1, 0.25, undefined], ['pc-03', -1, 0, undefined]]);
  const later = after([...before, ...leaving]);
  assert.deepEqual(summary(later), [['pc-01', 3, 0.75, undefined], ['pc-02', -1, 0.25, 'pc-03'], ['pc-03', 1, 0, undefined]]);
  assert.equal(later.teamwork.news, 'pc-03 took over from pc-02.');
  assert.deepEqual(stages(later.state)[0].trainers, [1, 2, 0, 0]);
});

test('time counts as saved only once this machine’s own speed is known, and was beaten', () => {
  // This machine does one step a second.
  const reports = (seconds, pace) => Array.from({ length: seconds + 1 }, (_, at) => ({ at: 1000 * at, event: 'progress', shards: [pace * at, 0, 0, 0], own_steps: [at, 0, 0, 0] }));
  const gain = (events, isDone) => after([READY, ...events]).teamwork.gain(isDone);
  assert.equal(gain(reports(8, 3), false), null);
  assert.deepEqual(gain(reports(20, 3), false), { speedup: 3, saved: 40 });
  assert.deepEqual(gain(reports(20, 1), false), { speedup: 1, saved: 0 });
  assert.equal(gain(reports(20, 3), true), null);
  const end = [{ ...reports(20, 3).at(-1), at: 50_000 }, { at: 50_000, event: 'contribution', ...HOST, own: true, share: 0.3, speedup: 2.5 }];
  assert.deepEqual(gain([...reports(20, 3), ...end], true), { speedup: 2.5, saved: 30 });
});
