//! A peer among others who say whatever bytes make them say.
//!
//! Rule: the shell is honest and answers what it was asked; everything else is up to the bytes. The peer must go on,
//! say nothing that others refuse, and not ask to be woken without end.

use crate::{
    Batch, BatchRun, BlobRef, Change, Checkpoint, Config, Correction, Hash, Heartbeat, Input, Kept,
    LayerPlan, Lease, Merge, Message, NodeId, Notice, Output, Placement, Plan, Recomputed, Role,
    Score, ShardId, Span, State, Task, Term, Time,
};

/// Wake-ups at one moment, after which it counts as no end.
const MOST_WAKEUPS: usize = 100;

/// Things that happen to a peer, at most, so that a long input is no slow one.
const MOST_INPUTS: usize = 2000;

/// Numbers out of bytes; zeros when they are used up.
struct Bytes<'b>(&'b [u8]);

impl Bytes<'_> {
    fn byte(&mut self) -> u8 {
        let (byte, rest) = self.0.split_first().unwrap_or((&0, &[]));
        self.0 = rest;
        *byte
    }

    fn bit(&mut self) -> bool {
        self.byte() & 1 == 1
    }

    /// Mostly a small number, sometimes one of the largest.
    fn number(&mut self) -> u64 {
        match self.byte() {
            small @ 0..=239 => u64::from(small % 48),
            large => u64::MAX >> (4 * (u32::from(large) - 240)),
        }
    }

    fn short(&mut self) -> u16 {
        self.number() as u16
    }

    fn list<T>(&mut self, mut one: impl FnMut(&mut Self) -> T) -> Vec<T> {
        (0..self.byte() % 5).map(|_| one(self)).collect()
    }

    /// One of few peers, the first of which is this one.
    fn peer(&mut self) -> NodeId {
        NodeId([1 + self.byte() % 5; 32])
    }

    fn shard(&mut self) -> ShardId {
        ShardId(self.short())
    }

    fn blob(&mut self) -> BlobRef {
        BlobRef { hash: Hash([self.byte() % 32; 32]), size: self.number() }
    }

    fn task(&mut self) -> Task {
        match self.bit() {
            true => Task::Shard(self.shard()),
            false => Task::Branch { chapter: self.number(), branch: self.short() },
        }
    }

    fn lease(&mut self) -> Lease {
        let (task, term) = (self.task(), Term(self.number()));
        Lease { task, term, owner: self.peer(), from: self.number() }
    }

    fn checkpoint(&mut self) -> Checkpoint {
        Checkpoint {
            shard: self.shard(),
            step: self.number(),
            blob: self.blob(),
            by: self.peer(),
            loss_micro: self.number(),
            basis: self.number(),
            from: self.number(),
        }
    }

    fn change(&mut self) -> Change {
        Change {
            shard: self.shard(),
            chapter: self.number(),
            branch: self.bit().then(|| self.short()),
            blob: self.blob(),
            by: self.peer(),
            loss_micro: self.number(),
            basis: self.number(),
            from: self.number(),
        }
    }

    fn score(&mut self) -> Score {
        let [samples, softmax_correct, other_correct] = [(); 3].map(|()| self.number() as u32);
        Score { epoch: self.number(), samples, softmax_correct, other_correct }
    }

    fn batches(&mut self) -> BatchRun {
        BatchRun { shard: self.shard(), from: self.number(), until: self.number() }
    }

    fn heartbeat(&mut self) -> Heartbeat {
        let roles = [Role::Worker, Role::Observer, Role::Onlooker, Role::Paused];
        Heartbeat {
            seq: self.number(),
            role: roles[usize::from(self.byte() % 4)],
            leaving: self.bit(),
            complete: self.bit(),
            basis: self.number(),
            speed: self.number(),
            leases: self.list(Self::lease),
            progress: self.list(|it| (it.shard(), it.number())),
            held: self.list(Self::checkpoint),
            changes: self.list(Self::change),
            batches: self.list(Self::batches),
            scores: self.list(Self::score),
            evaluating: self.number(),
            kept: Kept {
                batches: self.number(),
                checkpoints: self.number(),
                on_disk: self.bit(),
                full: self.bit(),
            },
            avoids: self.list(Self::peer),
            ..Heartbeat::default()
        }
    }

    fn message(&mut self) -> Message {
        match self.byte() % 12 {
            0 | 1 => Message::Heartbeat(self.heartbeat()),
            2 => Message::Leases(self.list(Self::lease)),
            3 => Message::Checkpoints(self.list(Self::checkpoint)),
            4 => Message::Changes(self.list(Self::change)),
            5 => Message::Merged { checkpoint: self.checkpoint(), mean: self.change() },
            6 => Message::Score(self.score()),
            7 => Message::Goodbye,
            8 => Message::Request {
                seq: self.number(),
                reader: self.shard(),
                shards: self.list(Self::shard),
                from: self.number(),
                until: self.number(),
            },
            9 => Message::Announce(self.list(|it| Batch {
                shard: it.shard(),
                step: it.number(),
                blob: it.blob(),
            })),
            10 => Message::Provenance(self.list(|it| Span {
                shard: it.shard(),
                first: it.number(),
                last: it.number(),
                by: it.peer(),
            })),
            _ => Message::Corrected(Correction {
                chapter: self.number(),
                starts: self.list(Self::checkpoint),
                ends: self.list(Self::checkpoint),
                against: self.bit().then(|| self.peer()),
            }),
        }
    }

    /// A small run of any kind.
    fn plan(&mut self) -> Plan {
        let placements = [
            Placement::SingleLayer,
            Placement::AllLayers,
            Placement::Sequential,
            Placement::Federated,
        ];
        let placement = placements[usize::from(self.byte() % 4)];
        let layer = |shards| LayerPlan { shards, step_cost: 1000 };
        let branches = if placement.is_by_chapter() { 1 + u16::from(self.byte() % 3) } else { 1 };
        Plan {
            run: Hash([0; 32]),
            layers: vec![layer(1 + u16::from(self.byte() % 2)), layer(1)],
            steps: 24,
            epoch_steps: 12,
            chapter_steps: 6,
            branches,
            merged: branches > 1,
            placement,
            feedback: branches == 1 && self.bit(),
            refreshed: self.bit(),
            most_bytes: 48,
        }
    }
}

/// What an honest shell says to an output, or nothing.
fn answer(output: Output, bytes: &mut Bytes<'_>) -> Option<Input> {
    let ok = !bytes.byte().is_multiple_of(8);
    Some(match output {
        Output::Load { shard, load, .. } => Input::Loaded { shard, load, ok },
        Output::Train { shard, load, step, emit, checkpoint, .. } if ok => Input::Trained {
            shard,
            load,
            step,
            batch: emit.then(|| bytes.blob()),
            checkpoint: checkpoint.then(|| (bytes.blob(), bytes.number())),
        },
        Output::Refresh { shard, load, step, .. } if ok => {
            Input::Refreshed { shard, load, step, batch: bytes.blob() }
        }
        Output::Train { shard, load, step, inputs, .. }
        | Output::Refresh { shard, load, step, inputs, .. } => {
            Input::Refused { shard, load, step, bad: inputs.first().copied() }
        }
        Output::Merge { shard, step, parts, .. } => {
            let outcome = match ok {
                true => Merge::Made { checkpoint: bytes.blob(), mean: bytes.blob() },
                false => Merge::Refused(parts.hashes().first().copied()),
            };
            Input::Merged { shard, step, outcome }
        }
        Output::Fetch { blob, .. } if ok => Input::Fetched { hash: blob.hash },
        Output::Fetch { blob, from } => {
            Input::FetchFailed { hash: blob.hash, from, lied: bytes.bit() }
        }
        Output::Evaluate { epoch, .. } => Input::Evaluated(Score { epoch, ..bytes.score() }),
        Output::Audit { chapter, .. } | Output::Probe { chapter, .. } => {
            let made = Recomputed { ends: bytes.list(Bytes::blob), changes: Vec::new() };
            Input::Audited { chapter, made: ok.then_some(made) }
        }
        Output::Notify(Notice::Complete(_)) => Input::Assembled,
        Output::Broadcast(message) | Output::Send { message, .. } => {
            assert!(message.is_bounded(), "others refuse this: {message:?}");
            return None;
        }
        Output::Diverged
        | Output::Unload { .. }
        | Output::Drop(_)
        | Output::Keep(_)
        | Output::HurryScore
        | Output::Notify(_)
        | Output::Finished => return None,
    })
}

/// The next thing that happens to the peer, at `now`.
fn input(bytes: &mut Bytes<'_>, asked: &mut Vec<Output>, now: &mut u64) -> Option<Input> {
    match bytes.byte() % 16 {
        0 => *now += bytes.number().min(1 << 20),
        1 => return Some(Input::Connected(bytes.peer())),
        2 => return Some(Input::Disconnected(bytes.peer())),
        3 => return Some(Input::Speed(bytes.number().min(1 << 32))),
        4 if bytes.byte() == 0 => return Some(Input::Leave),
        5 => return Some(if bytes.bit() { Input::Pause } else { Input::Resume }),
        6..=10 => return Some(Input::Received { from: bytes.peer(), message: bytes.message() }),
        _ if !asked.is_empty() => return answer(asked.remove(0), bytes),
        _ => *now += 100,
    }
    Some(Input::Wakeup)
}

/// Has everything happen to a peer that these bytes say.
///
/// # Panics
/// If the peer does, says what others refuse, or wants to be woken without end.
pub fn decisions(bytes: &[u8]) {
    let mut bytes = Bytes(bytes);
    let (plan, mut now) = (bytes.plan(), 0);
    let config = Config { audit_percent: bytes.number(), ..Config::default() };
    let mut state = State::new(NodeId([1; 32]), Role::Worker, plan, config, Time(now));
    let mut asked = Vec::new();
    for _ in 0..MOST_INPUTS {
        if bytes.0.is_empty() {
            return;
        }
        let Some(input) = input(&mut bytes, &mut asked, &mut now) else { continue };
        asked.extend(state.handle(input, Time(now)));
        let mut wakeups = 0;
        while state.next_wakeup() <= Time(now) {
            asked.extend(state.handle(Input::Wakeup, Time(now)));
            wakeups += 1;
            assert!(wakeups < MOST_WAKEUPS, "it wants to be woken without end");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::decisions;

    #[test]
    fn a_peer_goes_on_whatever_it_is_told() {
        let mut bytes = [0; 4000];
        for seed in 0..1000_u64 {
            blake3::Hasher::new().update(&seed.to_le_bytes()).finalize_xof().fill(&mut bytes);
            decisions(&bytes);
        }
    }

    /// What a fuzzer found on its way: each line comes to other lines of the code.
    #[test]
    fn a_peer_goes_on_whatever_it_was_told_before() {
        let found = include_str!("../../../../tests/fuzz/decisions.txt");
        let byte =
            |digits: &[u8]| u8::from_str_radix(std::str::from_utf8(digits).unwrap(), 16).unwrap();
        for line in found.lines() {
            decisions(&line.as_bytes().chunks(2).map(byte).collect::<Vec<_>>());
        }
    }
}
