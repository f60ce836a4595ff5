//! A shell without state: the blobs that a job reads, and its answer on success and on failure.

#![expect(clippy::wildcard_enum_match_arm, reason = "most outputs are not jobs")]

use crate::{Hash, Input, Merge, Output, Score};

/// The blobs that a job reads.
pub(crate) fn reads_of(job: &Output) -> Vec<Hash> {
    if let Output::Load { checkpoint, .. } = job {
        return checkpoint.iter().copied().collect();
    }
    if let Output::Train { inputs, feedback, .. } | Output::Refresh { inputs, feedback, .. } = job {
        return inputs.iter().chain(feedback).copied().collect();
    }
    if let Output::Merge { start, parts, .. } = job {
        return start.iter().chain(parts.hashes()).copied().collect();
    }
    if let Output::Evaluate { checkpoints, .. } = job { checkpoints.clone() } else { Vec::new() }
}

/// The answer to a job that failed, perhaps because of the blob `bad`; `None` if no answer is due.
pub(crate) fn undone(job: &Output, bad: Option<Hash>) -> Option<Input> {
    Some(match *job {
        Output::Load { shard, load, .. } => Input::Loaded { shard, load, ok: false },
        Output::Train { shard, load, step, .. } | Output::Refresh { shard, load, step, .. } => {
            Input::Refused { shard, load, step, bad }
        }
        Output::Merge { shard, step, .. } => {
            Input::Merged { shard, step, outcome: Merge::Refused(bad) }
        }
        Output::Fetch { blob, from } => Input::FetchFailed { hash: blob.hash, from, lied: false },
        Output::Evaluate { epoch, .. } => Input::Evaluated(
            Score { epoch, samples: 0, softmax_correct: 0, other_correct: 0 },
            Vec::new(),
        ),
        _ => return None,
    })
}

/// The answer to a job that succeeded. Its blobs are named after their kind, shard and step.
#[cfg(any(test, fuzzing))]
pub(crate) fn done(job: &Output) -> Option<Input> {
    let blob = |kind, shard, step| {
        let hash = Hash::of(format!("{kind} {shard} {step}").as_bytes());
        crate::BlobRef { hash, size: 1 }
    };
    Some(match *job {
        Output::Load { shard, load, .. } => Input::Loaded { shard, load, ok: true },
        Output::Train { shard, load, step, emit, checkpoint, .. } => {
            let batch = emit.then(|| blob("batch", shard, step));
            let checkpoint = checkpoint.then(|| (blob("checkpoint", shard, step + 1), 0));
            Input::Trained { shard, load, step, batch, checkpoint }
        }
        Output::Refresh { shard, load, step, .. } => {
            Input::Refreshed { shard, load, step, batch: blob("batch", shard, step) }
        }
        Output::Merge { shard, step, .. } => {
            let checkpoint = blob("merged", shard, step);
            let mean = blob("mean", shard, step);
            Input::Merged { shard, step, outcome: Merge::Made { checkpoint, mean } }
        }
        Output::Check { number, .. } => {
            let made = crate::Recomputed { results: Vec::new(), knows_answer: true };
            Input::Checked { number, made: Some(made) }
        }
        Output::Fetch { blob, .. } => Input::Fetched { hash: blob.hash },
        Output::Evaluate { epoch, .. } => Input::Evaluated(
            Score { epoch, samples: 10, softmax_correct: 7, other_correct: 8 },
            Vec::new(),
        ),
        _ => return None,
    })
}
