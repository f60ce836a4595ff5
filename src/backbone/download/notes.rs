//! Notes on a network from the hub: the progress of its download, and where its use differs from its model card.

use std::time::{Duration, Instant};

use super::failure::Progress;
use crate::{
    data::{BackboneId, MAX_PHOTO_SIDE},
    env::{Cancelled, Env},
    events::{EventSink, Note, NoteKind, Topic, notes::note},
    spec::{origin_of, pinned_encoders, pretrained_of, text_description},
    text::{duration, megabytes},
};

/// The pause between notes doubles from a second to this.
const MAX_PAUSE: Duration = Duration::from_secs(10);

/// A progress callback for a file of `size` bytes, which `what` describes. It also pauses or cancels the download.
pub(crate) fn download_notes(
    env: &Env,
    sink: &mut dyn EventSink,
    what: &str,
    size: u64,
) -> impl FnMut(Progress) -> Result<(), Cancelled> {
    let mut began = Instant::now();
    let mut before = 0;
    let mut next = Duration::from_secs(1);
    move |progress| {
        env.check()?;
        let message = match progress {
            Progress::OtherProcess => format!("waiting for another process that downloads {what}"),
            Progress::Begun { kept } => {
                (began, before) = (Instant::now(), kept);
                let resumed = (kept > 0).then(|| format!(", resuming after {}", megabytes(kept)));
                format!(
                    "downloading {what}{}; it is kept for later runs",
                    resumed.unwrap_or_default()
                )
            }
            Progress::Received(done) => {
                let passed = began.elapsed();
                // After a restart the earlier bytes no longer count.
                before = if done <= before { 0 } else { before };
                if passed < next {
                    return Ok(());
                }
                next = passed + passed.min(MAX_PAUSE);
                let left = passed.as_secs_f64() * (size - done) as f64 / (done - before) as f64;
                let done = megabytes(done);
                let size = megabytes(size);
                let message =
                    format!("downloading: {done} of {size}, about {} left", duration(left));
                sink.on_note(NoteKind::Progress, &message);
                return Ok(());
            }
            Progress::Retry { why, wait } if wait.is_zero() => {
                format!("download: {why}; trying again")
            }
            Progress::Retry { why, wait } => {
                format!("download: {why}; trying again in {}", duration(wait.as_secs_f64()))
            }
        };
        note(sink, Note::about(Topic::Task, message));
        Ok(())
    }
}

/// How one network is used otherwise than it was trained, if that is known.
pub(crate) fn caveat(network: &BackboneId) -> Option<String> {
    if text_description(network).is_some() {
        let origin = origin_of(network);
        let name = origin.as_ref().map_or("this encoder", |origin| origin.repository());
        // Only its model card tells of the prefix.
        if name.split(['/', '-', '_']).any(|word| word.eq_ignore_ascii_case("e5")) {
            return Some(format!(
                "{name} expects `query: ` before each text, which ffp2p does not add; write it into your texts, or compare with the default encoder"
            ));
        }
        let is_default = pinned_encoders().any(|(_, pinned)| pinned.hash() == network.hash());
        if is_default {
            return None;
        }
        return Some(format!(
            "ffp2p takes the mean of the tokens, and ignores any pooling, prompt or length that {name} states; compare it with the default encoder"
        ));
    }

    let side = usize::from(pretrained_of(network).described()?.side);
    (side > MAX_PHOTO_SIDE).then(|| {
        format!(
            "this network was made for {side} pixels, and runs at no more than {MAX_PHOTO_SIDE}"
        )
    })
}
