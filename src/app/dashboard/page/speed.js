// A run's speed as a moving average, as in src/view/speed.rs. Steps arrive in bursts, so an idle second changes
// nothing.

const WINDOW = 60; // the time constant of the average, in seconds
const MAX_DECAY = 0.1; // per advance
const PAUSE = 30; // a stall is this many seconds without a step,
const PAUSE_ADVANCES = 10; // or this many average advances if that is longer

export const unmeasured = () => ({ shards: [], at: 0, steps: 0, seconds: 0, advances: 0 });

/** Records each shard's steps at `now` seconds. Returns steps per second; 0 if unknown or stalled. */
export function observe(pace, now, shards) {
  const before = pace.shards;
  const pause = pace.advances ? Math.max(PAUSE, (PAUSE_ADVANCES * pace.seconds) / pace.advances) : Infinity;
  // A shard's first report may be old work.
  const gained = shards.reduce((sum, done, at) => sum + (before[at] > 0 ? Math.max(0, done - before[at]) : 0), 0);
  if (gained > 0) {
    const taken = Math.min(pause, Math.max(1e-3, now - pace.at));
    const kept = Math.exp(-Math.min(taken / WINDOW, MAX_DECAY));
    pace.steps = pace.steps * kept + gained / shards.length;
    pace.seconds = pace.seconds * kept + taken;
    pace.advances = pace.advances * kept + 1;
  }
  if (gained > 0 || shards.some((done, at) => done > 0 && !before[at])) pace.at = now;
  pace.shards = shards;
  return pace.advances && now - pace.at <= pause ? pace.steps / pace.seconds : 0;
}
