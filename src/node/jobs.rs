//! Converts state machine outputs to trainer commands, resolving hashes to blobs.

use bytes::Bytes;
use ffp2p_proto::{Hash, Input, Merge, Output, Parts, WholeChapter};

use super::{blobs::BlobStore, trainer::Command};

/// `None` if the output is not a job. If a blob is lost, the error holds the inputs that report the
/// loss and fail the job.
#[expect(clippy::wildcard_enum_match_arm, reason = "the shell handles all other outputs")]
pub(super) fn command(job: Output, store: &BlobStore) -> Result<Option<Command>, Vec<Input>> {
    let lost = |failure: Input| move |hash| vec![Input::Lost { hash }, failure];
    Ok(Some(match job {
        Output::Load { shard, load, step, begin, checkpoint } => {
            let read = checkpoint.map(|hash| blob(hash, store)).transpose();
            let checkpoint = read.map_err(lost(Input::Loaded { shard, load, ok: false }))?;
            Command::Load { shard, load, step, begin, checkpoint }
        }
        Output::Train { shard, load, step, inputs, feedback, emit, checkpoint } => {
            let refused = lost(Input::Refused { shard, load, step, bad: None });
            let (inputs, feedback) = reads(inputs, feedback, store).map_err(refused)?;
            Command::Train { shard, load, step, inputs, feedback, emit, checkpoint }
        }
        Output::Refresh { shard, load, step, inputs, feedback } => {
            let refused = lost(Input::Refused { shard, load, step, bad: None });
            let (inputs, feedback) = reads(inputs, feedback, store).map_err(refused)?;
            Command::Refresh { shard, load, step, inputs, feedback }
        }
        Output::Merge { shard, step, from, start, parts } => {
            let refused = lost(Input::Merged { shard, step, outcome: Merge::Refused(None) });
            let (changes, start) = reads(parts.hashes().to_vec(), start, store).map_err(refused)?;
            let are_means = matches!(parts, Parts::Means(_));
            Command::Merge { shard, step, from, start, changes, are_means }
        }
        _ => return Ok(None),
    }))
}

/// A lost start is left out, so that the trainer fails the chapter.
pub(super) fn whole_chapter(job: &WholeChapter, store: &BlobStore) -> Command {
    let starts =
        job.starts.iter().filter_map(|start| Some((*start, store.read(&start.blob.hash)?)));
    Command::Chapter { chapter: job.chapter, starts: starts.collect() }
}

/// Reads a list of blobs and an optional extra one. The error is the hash of a lost blob.
fn reads(
    inputs: Vec<Hash>,
    feedback: Option<Hash>,
    store: &BlobStore,
) -> Result<(Vec<Bytes>, Option<Bytes>), Hash> {
    let inputs = inputs.into_iter().map(|hash| blob(hash, store)).collect::<Result<_, _>>()?;
    Ok((inputs, feedback.map(|hash| blob(hash, store)).transpose()?))
}

fn blob(hash: Hash, store: &BlobStore) -> Result<Bytes, Hash> {
    store.read(&hash).ok_or_else(|| {
        tracing::warn!(%hash, "a blob that is needed cannot be read; it is fetched or made again");
        hash
    })
}

#[cfg(test)]
mod tests {
    use ffp2p_proto::ShardId;

    use super::*;

    #[test]
    fn a_job_with_a_lost_blob_fails() {
        let store = BlobStore::default();
        let bytes = Bytes::from_static(b"batch");
        let here = Hash::of(&bytes);
        let lost = Hash::of(b"lost");
        store.insert(here, bytes.clone());
        let shard = ShardId(1);
        let load = 2;
        let step = 3;
        let refresh =
            |inputs: Vec<Hash>| Output::Refresh { shard, load, step, inputs, feedback: None };
        let done = command(refresh(vec![here]), &store);
        assert!(matches!(done, Ok(Some(Command::Refresh { inputs, .. })) if inputs == [bytes]));
        let refusal = command(refresh(vec![here, lost]), &store).err().unwrap_or_default();
        let [first, second] = &refusal[..] else { panic!("{refusal:?}") };
        assert!(matches!(first, Input::Lost { hash } if *hash == lost));
        assert!(matches!(second, Input::Refused { step: 3, bad: None, .. }));
        assert!(matches!(command(Output::Finished, &store), Ok(None)));
    }
}
