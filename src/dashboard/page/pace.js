// The speed of a run, averaged as in the terminal (src/view/speed.rs).
//
// Rule: pure. Steps arrive in lumps, so a second without one changes nothing.

const WINDOW = 60; // seconds that count most
const RENEWED = 0.1; // the share of the average that one advance replaces, at most
const PAUSE = 30; // seconds without a step that are a pause, at least
const PAUSE_ADVANCES = 10; // the same, in times that an advance takes

export const unmeasured = () => ({ shards: [], at: 0, steps: 0, seconds: 0, advances: 0 });

/** Takes in the steps of each shard at `now` seconds. Returns steps a second; 0 if unknown or paused. */
export function observe(pace, now, shards) {
  const before = pace.shards;
  const pause = pace.advances ? Math.max(PAUSE, (PAUSE_ADVANCES * pace.seconds) / pace.advances) : Infinity;
  // The first steps heard of a shard may have been trained long ago.
  const gained = shards.reduce((sum, done, at) => sum + (before[at] > 0 ? Math.max(0, done - before[at]) : 0), 0);
  if (gained > 0) {
    const taken = Math.min(pause, Math.max(1e-3, now - pace.at));
    const kept = Math.exp(-Math.min(taken / WINDOW, RENEWED));
    pace.steps = pace.steps * kept + gained / shards.length;
    pace.seconds = pace.seconds * kept + taken;
    pace.advances = pace.advances * kept + 1;
  }
  if (gained > 0 || shards.some((done, at) => done > 0 && !before[at])) pace.at = now;
  pace.shards = shards;
  return pace.advances && now - pace.at <= pause ? pace.steps / pace.seconds : 0;
}
