// Works out from a run's events which machine trained which layer, and when.
//
// Rule: no clock or DOM. Events tell only when a layer's chapter ended, so it is taken to have begun as soon as it could.

/**
 * @typedef {{ peer: string, shard: number, from: number, to: number, lane: number, lanes: number, owner?: string }} Bar
 * @typedef {{ peer: string, at: number, text: string, isLoss: boolean }} Mark
 * @typedef {object} Timeline
 * @property {Bar[]} bars
 * @property {Mark[]} marks
 * @property {Map<number, Map<number, { peer: string, ready: number }>>} claims By chapter and branch.
 * @property {number[]} ends When each shard last ended a chapter, or changed its owner.
 * @property {string[]} owners Of each shard, where machines own shards.
 * @property {number} began
 */

const MAX_BARS = 2400;
const MAX_MARKS = 64;
const MAX_CLAIMS = 256;
/** A loss is noticed within this many milliseconds. Older backups had other causes. */
const DETECTION_TIME = 6000;

/** @returns {Timeline} */
export const emptyTimeline = () => ({ bars: [], marks: [], claims: new Map(), ends: [], owners: [], began: 0 });

/**
 * @param {Timeline} timeline
 * @param {Mark} mark
 */
function addMark({ marks }, mark) {
  if (marks.some((it) => it.peer === mark.peer && it.text === mark.text && mark.at - it.at < 5000)) return;
  if (marks.push(mark) > MAX_MARKS) marks.shift();
}

/**
 * @param {Timeline} timeline
 * @param {Record<string, any>} event
 * @param {number} at
 * @param {{ shards: number, branches: number }} run
 */
function addBars(timeline, { shard, chapter, peer }, at, { shards, branches }) {
  const { bars, ends, owners } = timeline;
  const ready = ends[shard] ?? timeline.began;
  const claims = [...timeline.claims.get(chapter)?.values() ?? []];
  ends[shard] = at;
  if (claims.length === 0) {
    // A machine that owns shards trains them side by side.
    const own = Array.from({ length: shards }, (_, it) => it).filter((it) => it === shard || (owners[it] ?? peer) === peer);
    bars.push({ peer, shard, from: ready, to: at, lane: own.indexOf(shard), lanes: own.length });
  }
  for (const claim of claims) {
    // A backup has no claim of its own. With several branches, the event names only who merged them.
    const trainer = branches === 1 && peer ? peer : claim.peer;
    const free = bars.findLast((bar) => bar.peer === trainer)?.to ?? 0;
    const from = Math.max(ready, claim.ready, free);
    if (from < at) bars.push({ peer: trainer, shard, from, to: at, lane: 0, lanes: 1, owner: claim.peer });
    claim.ready = at;
  }
  if (bars.length > MAX_BARS) bars.splice(0, MAX_BARS / 4);
}

/**
 * @param {{ timeline: Timeline, at: number, places: number[][], phase: string, branches: number }} state
 * @param {Record<string, any>} event
 */
export function record({ timeline, at, places, phase, branches }, event) {
  const { claims } = timeline;
  const { peer } = event;
  if (event.from?.reason) addMark(timeline, { peer, at, text: `takes over from ${event.from.name || event.from.peer}`, isLoss: false });
  if (event.event === 'ready') {
    timeline.began = at;
    timeline.ends = [];
  } else if (event.event === 'peer' && event.state === 'silent' && phase !== 'done') {
    addMark(timeline, { peer, at, text: 'lost', isLoss: true });
    // A backup is often done before the loss is noticed.
    const last = timeline.bars.findLast((bar) => bar.owner === peer);
    if (last && last.peer !== peer && at - last.to < DETECTION_TIME) addMark(timeline, { peer: last.peer, at: last.from, text: `takes over from ${event.name || peer}`, isLoss: false });
  } else if (event.event === 'peer' && event.state === 'joined' && timeline.marks.findLast((mark) => mark.peer === peer)?.isLoss) {
    addMark(timeline, { peer, at, text: 'is back', isLoss: false });
  } else if (event.event === 'owner' && event.shard < places.length) {
    timeline.owners[event.shard] = peer;
    timeline.ends[event.shard] = at;
  } else if (event.event === 'chapter-owner' && (event.branch ?? 0) < MAX_CLAIMS) {
    claims.set(event.chapter, (claims.get(event.chapter) ?? new Map()).set(event.branch ?? 0, { peer, ready: at }));
    if (claims.size > MAX_CLAIMS) claims.delete(claims.keys().next().value ?? 0);
  } else if (event.event === 'chapter' && event.shard < places.length) {
    addBars(timeline, event, at, { shards: places.length, branches });
  }
}
