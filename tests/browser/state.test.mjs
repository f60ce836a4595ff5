// Tests of the page's state, without a browser: node --test tests/browser/state.test.mjs

import assert from 'node:assert/strict';
import test from 'node:test';

import './home_logic.test.mjs';
import { History, read } from '../../src/app/dashboard/page/history.js';
import { latestMetrics, metricsInWords } from '../../src/app/dashboard/page/metrics.js';
import { fraction, jobPercent, link, tally, UNKNOWN } from '../../src/app/dashboard/page/run_state.js';

const READY = { at: 0, event: 'ready', peer: 'aa', name: 'attic', run: 'ab12', listen: [], shards: [[0, 0], [1, 0]], steps: 240, chapter_steps: 60 };
const [ATTIC, KITCHEN] = [{ peer: 'aa', name: 'attic' }, { peer: 'bb', name: 'kitchen' }];
const took = (at, chapter, branch, who, from) => ({ at, event: 'chapter-owner', chapter, branch, ...who, term: 1, from });
const trained = (at, shard, chapter, peer) => ({ at, event: 'chapter', shard, chapter, loss: 0.5, peer });

function after(...events) {
  const history = new History();
  for (const event of [READY, ...events]) assert.ok(history.add({ ...event }));
  return history;
}

test('each branch of a cell counts for the machine that had it when the cell was done', () => {
  const { state } = after(
    took(10, 0, 1, KITCHEN), took(10, 0, 0, ATTIC), trained(20, 0, 0, 'aa'),
    took(30, 0, 1, ATTIC, { ...KITCHEN, reason: 'silent' }), { at: 30, event: 'peer', ...KITCHEN, state: 'silent' },
    trained(40, 1, 0, 'aa'), took(50, 1, 0, ATTIC),
  );
  assert.equal(state.done, 2);
  const work = Object.fromEntries(tally(state).map(({ cells, now }, at) => [state.machines[at].name, { cells, now }]));
  assert.equal(work.kitchen.cells, 0.5);
  assert.equal(work.attic.cells, 1.5);
  assert.deepEqual(work.attic.now, { chapter: 1, branches: [0], shards: [] });
  assert.deepEqual(state.story.map(({ text }) => text), [
    'attic took branch 1 of chapter 0 over from kitchen, which fell silent', 'kitchen fell silent',
  ]);
});

test('short chapters get columns of their own, once', () => {
  const short = { at: 1, event: 'short-chapters', ends: [15, 30] };
  const progress = { at: 10, event: 'progress', shards: [60, 30], owners: [], names: [], peers: 1, steps_per_second: 9 };
  const { state } = after(short, progress, { ...short, at: 20 });
  assert.deepEqual([state.chapters, state.front], [6, [2, 1]]);
});

test('the owner of a layer works at its next chapter', () => {
  const { state } = after({ at: 5, event: 'owner', shard: 1, ...KITCHEN, term: 1 }, trained(10, 1, 0, 'bb'));
  assert.deepEqual(tally(state)[0].now, { chapter: 1, branches: [], shards: [1] });
});

test('a page that comes late knows what is done, but not by whom', () => {
  const progress = { at: 10, event: 'progress', shards: [180, 130], owners: [], names: [], peers: 1, steps_per_second: 9 };
  const { state } = after(progress, trained(20, 0, 2, 'aa'));
  assert.equal(state.done, 4);
  assert.equal(state.cells[0], UNKNOWN);
  assert.equal(state.phase, 'training');
  assert.equal(fraction(state), 310 / 480);
});

test('seeking back and forth gives the same state', () => {
  const traffic = (at, bytes) => ({ at, event: 'traffic', ...ATTIC, bytes_in: bytes, bytes_out: 0 });
  const score = (at, epoch) => ({ at, event: 'eval', epoch, samples: 10, softmax_accuracy: 0.9 });
  const history = after(
    took(10, 0, undefined, ATTIC), traffic(100, 0), trained(200, 0, 0, 'aa'), score(300, 2), score(400, 1), traffic(1100, 500),
  );
  assert.deepEqual(history.latest.evals.map(({ epoch }) => epoch), [1, 2]);
  assert.equal(history.latest.machines[0].rates.in, 500);
  history.seek(150);
  assert.equal(history.state.done, 0);
  assert.equal(history.latest.done, 1);
  history.seek(history.end);
  assert.deepEqual(history.state, history.latest);
});

test('a remote machine is measured by its peers', () => {
  const traffic = (at, bytes) => ({
    at, event: 'traffic', ...ATTIC, bytes_in: bytes, bytes_out: 0, links: [{ peer: 'bb', bytes_in: bytes, bytes_out: 10, round_trip_ms: 2 }],
  });
  const came = { at: 0, event: 'peer', peer: 'bb', name: 'barn', state: 'joined' };
  const { state } = after(took(10, 0, undefined, ATTIC), came, traffic(1000, 0), traffic(2000, 300));
  const barn = state.machines.find(({ name }) => name === 'barn');
  assert.deepEqual(link(barn), { rates: { in: 0, out: 300 }, ms: 2 });
});

test('an untrusted log is harmless', () => {
  const { events, bad } = read('{"event":"note","message":"<b>hi</b>"}\nnot json\n{"event":"constructor"}\n{"event":"ready","run":"x"}\n');
  assert.equal(bad, 1);
  const history = new History();
  assert.deepEqual(events.map((event) => history.add(event)), [true, true, false]);
  assert.equal(history.state.story[0].text, '<b>hi</b>');
  assert.ok(history.add({ ...READY, steps: 1e15, chapter_steps: 1 }));
  assert.ok(history.state.cells.length < 1e7);
});

test('the speed is steady when steps come in bursts', () => {
  const history = after();
  for (let second = 0; second < 100; second++) {
    const done = 1 + 10 * Math.floor(second / 5);
    history.add({ at: second * 1000, event: 'progress', shards: [done, done], steps_per_second: 0 });
    if (second >= 5) assert.equal(history.state.speed.toFixed(2), '2.00');
  }
});

test('a machine that comes back is one machine, even before it was missed', () => {
  const peer = (id, name, state) => ({ event: 'peer', peer: id, name, state });
  for (const events of [
    [peer('bb', 'kitchen', 'silent'), peer('cc', 'kitchen', 'joined')],
    [peer('cc', 'kitchen (cc)', 'joined'), peer('bb', 'kitchen (bb)', 'silent')],
    [{ ...READY, peer: 'dd' }, peer('cc', 'kitchen', 'joined')],
  ]) {
    const { state } = after(peer('bb', 'kitchen', 'joined'), trained(1, 0, 0, 'bb'), ...events, trained(2, 0, 1, 'cc'), trained(3, 1, 0, 'ff'));
    assert.deepEqual(state.machines.map((one) => `${one.name} ${one.state}`), ['kitchen here', 'earlier earlier']);
    assert.deepEqual(tally(state).map(({ cells }) => cells), [2, 1]);
  }
});

test('each node counts with its latest audits', () => {
  const audits = (at, peer, checked) => ({ at, event: 'audits', peer, checked, unchecked: 0, probed: 1 });
  const { state } = after(audits(1, 'aa', 1), audits(2, 'bb', 4), audits(3, 'aa', 2));
  assert.deepEqual([...state.audits.values()], [{ checked: 2, probed: 1 }, { checked: 4, probed: 1 }]);
});

test('the timeline shows layers side by side, a loss and its takeover', () => {
  const { bars, marks } = after(
    took(10, 0, 0, ATTIC), trained(20, 0, 0, 'aa'), took(22, 1, 0, KITCHEN), trained(30, 1, 0, 'aa'), trained(32, 0, 1, 'bb'),
    { at: 50, event: 'peer', ...KITCHEN, state: 'silent' }, took(51, 1, 0, ATTIC, { ...KITCHEN, reason: 'silent' }), trained(70, 1, 1, 'aa'),
  ).state.timeline;
  assert.deepEqual(bars.map(({ peer, shard, from, to }) => [peer, shard, from, to]), [['aa', 0, 10, 20], ['aa', 1, 20, 30], ['bb', 0, 22, 32], ['aa', 1, 51, 70]]);
  assert.deepEqual(marks.map(({ peer, text }) => [peer, text]), [['bb', 'lost'], ['aa', 'takes over from kitchen']]);
});

test('the timeline credits a backup, and shows that a lost machine is back', () => {
  const kitchen = (at, state) => ({ at, event: 'peer', ...KITCHEN, state });
  const { bars, marks } = after(
    kitchen(5, 'joined'), took(10, 0, 0, KITCHEN), trained(20, 0, 0, 'bb'), trained(40, 1, 0, 'aa'), kitchen(50, 'silent'), kitchen(60, 'joined'),
  ).state.timeline;
  assert.deepEqual(bars.map(({ peer }) => peer), ['bb', 'aa']);
  assert.deepEqual(marks.map(({ peer, text }) => [peer, text]), [['bb', 'lost'], ['aa', 'takes over from kitchen'], ['bb', 'is back']]);
});

test('an old backup is not the takeover of a later loss', () => {
  const loss = { at: 60_000, event: 'peer', ...KITCHEN, state: 'silent' };
  const { marks } = after(took(10, 0, 0, KITCHEN), trained(20, 0, 0, 'aa'), loss).state.timeline;
  assert.deepEqual(marks.map(({ text }) => text), ['lost']);
});

test('the speed-up is over the fastest machine, and absent if the program gives none', () => {
  const pace = (speedup) => after({ at: 5, event: 'pace', speedup, machines: [{ peer: 'aa', gflops: 10 }, { peer: 'bb', gflops: 20 }] }).state.speedup;
  assert.deepEqual([3, null].map(pace), [1.5, null]);
});

test('the percentage is that of the job, before the run and in it', () => {
  const history = new History();
  const progress = { event: 'progress', shards: [120, 120] };
  const shown = [{ event: 'job', percent: 20, stage: 'features' }, READY, { event: 'job', percent: 60 }, progress, { event: 'done' }].map((event) => {
    assert.ok(history.add({ ...event }));
    return jobPercent(history.state);
  });
  assert.deepEqual(shown, [20, 20, 60, 60, 100]);
  assert.equal(jobPercent(after(progress).state), 50);
});

test('the metrics of a number are those of the latest epoch, until the result has its own', () => {
  const scored = (epoch, r2) => ({ event: 'metrics', epoch, samples: 9, metrics: { mae: 12345.6, r2 } });
  const words = (...events) => metricsInWords(latestMetrics(after(...events).state).metrics);
  assert.equal(words(scored(2, -0.25), scored(1, 0.5)), 'R² -0.250, MAE 12,346');
  assert.equal(words(scored(1, -1e-5)), 'R² 0.000, MAE 12,346');
  assert.equal(words(scored(1, 0.5), { event: 'final-metrics', test: { metrics: { r2: 0.75, mae: 0.012345678 } } }), 'R² 0.750, MAE 0.01235');
  assert.equal(latestMetrics(after({ event: 'eval', epoch: 1, softmax_accuracy: 1 }).state), null);
});
