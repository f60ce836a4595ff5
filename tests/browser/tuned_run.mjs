// The events of a tuned run on three machines, of which one falls silent.

export const [HOST, SECOND, THIRD] = [1, 2, 3].map((number) => ({ peer: `0000000${number}`, name: `pc-0${number}` }));

export const READY = {
  at: 0, event: 'ready', ...HOST, run: 'ab12', listen: [], shards: [0, 1, 2, 3].map((layer) => [layer, 0]), steps: 400, chapter_steps: 100, layers: '3x96x96,64r,128r,256r,512r',
};

const took = (chapter, who, from) => ({ at: 1000, event: 'chapter-owner', chapter, branch: 0, ...who, term: 1, from });
const trained = (shard, chapter, { peer }) => ({ at: 1000, event: 'chapter', shard, chapter, loss: 0.5, peer });

/** The events before it falls silent, and those of its replacement. */
export const replacement = [
  [
    READY, took(0, HOST), ...[SECOND, THIRD].map((who) => ({ at: 1000, event: 'peer', ...who, state: 'joined' })), took(1, SECOND),
    ...[0, 1, 2].map((shard) => trained(shard, 0, HOST)), trained(0, 1, SECOND), { at: 1000, event: 'progress', shards: [200, 140, 100, 30] },
  ],
  [{ at: 2000, event: 'peer', ...SECOND, state: 'silent' }, took(1, THIRD, { ...SECOND, reason: 'silent' })],
];
