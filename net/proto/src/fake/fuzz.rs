//! Fuzzes one peer's decisions with arbitrary messages and an honest shell.

use super::messages::Bytes;
use super::shell::{done, reads_of, undone};
use crate::{
    Config, Hash, Input, LayerPlan, Merge, NodeId, Notice, Output, Placement, Recomputed, Role,
    RunPlan, Score, ShardId, State, Time,
};

/// Wake-ups at one moment that count as a busy loop.
const MOST_WAKEUPS: usize = 100;

/// Keeps long inputs fast.
const MOST_INPUTS: usize = 2000;

/// A small run of any kind.
fn plan(bytes: &mut Bytes<'_>) -> RunPlan {
    let placements =
        [Placement::SingleLayer, Placement::AllLayers, Placement::Sequential, Placement::Federated];
    let placement = placements[usize::from(bytes.byte() % 4)];
    let layer = |shards| LayerPlan { shards, step_cost: 1000 };
    let branches = if placement.is_by_chapter() { 1 + u16::from(bytes.byte() % 3) } else { 1 };
    RunPlan {
        run: Hash([0; 32]),
        layers: vec![layer(1 + u16::from(bytes.byte() % 2)), layer(1)],
        steps: 24,
        epoch_steps: 12,
        chapter_steps: 6,
        first_chapter_steps: None,
        extra_lag: 0,
        branches,
        merged: branches > 1,
        placement,
        feedback: branches == 1 && bytes.bit(),
        refreshed: bytes.bit(),
        most_bytes: 48,
    }
}

/// The shell's answer to an output. The bytes decide whether it succeeds, and its result.
fn answer(output: Output, bytes: &mut Bytes<'_>) -> Option<Input> {
    let fails = bytes.byte().is_multiple_of(8);
    if let Output::Broadcast(message) | Output::Send { message, .. } = &output {
        assert!(message.is_bounded(), "others refuse this: {message:?}");
    } else if let Output::Notify(Notice::Complete(_)) = output {
        return Some(Input::Assembled);
    } else if let Output::Check { number, .. } = output {
        let results =
            bytes.list(|bytes| (ShardId((bytes.byte() % 3).into()), None, bytes.blob().hash));
        let made = Recomputed { results, knows_answer: bytes.byte() != 1 };
        return Some(Input::Checked { number, made: (!fails).then_some(made) });
    }
    let mut answer =
        if fails { undone(&output, reads_of(&output).first().copied()) } else { done(&output) };
    match &mut answer {
        Some(Input::Trained { batch, checkpoint, .. }) => {
            *batch = batch.map(|_| bytes.blob());
            *checkpoint = checkpoint.map(|_| (bytes.blob(), bytes.number()));
        }
        Some(Input::Refreshed { batch, .. }) => *batch = bytes.blob(),
        Some(Input::Merged { outcome: Merge::Made { checkpoint, mean }, .. }) => {
            *checkpoint = bytes.blob();
            *mean = bytes.blob();
        }
        Some(Input::FetchFailed { lied, .. }) => *lied = bytes.bit(),
        Some(Input::Evaluated(score, _)) => *score = Score { epoch: score.epoch, ..bytes.score() },
        _ => {}
    }
    answer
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

/// Feeds a peer the inputs that these bytes encode.
///
/// # Panics
/// If the peer panics, sends a message that others would refuse, or busy-loops.
pub fn decisions(bytes: &[u8]) {
    let mut bytes = Bytes(bytes);
    let plan = plan(&mut bytes);
    let mut now = 0;
    let config = Config { audit_percent: bytes.number(), ..Config::default() };
    let mut state = State::with_plan(NodeId([1; 32]), Role::Worker, plan, config, Time(now));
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
    fn a_peer_survives_random_input() {
        let mut bytes = [0; 4000];
        for seed in 0..1000_u64 {
            blake3::Hasher::new().update(&seed.to_le_bytes()).finalize_xof().fill(&mut bytes);
            decisions(&bytes);
        }
    }

    /// Replays the fuzzer's corpus; each line reaches different code.
    #[test]
    fn a_peer_survives_the_corpus() {
        let found = include_str!("../../../../tests/fuzz/decisions.txt");
        let byte =
            |digits: &[u8]| u8::from_str_radix(std::str::from_utf8(digits).unwrap(), 16).unwrap();
        for line in found.lines() {
            decisions(&line.as_bytes().chunks(2).map(byte).collect::<Vec<_>>());
        }
    }
}
