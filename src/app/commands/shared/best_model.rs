//! Hands the best model of a sweep to the user.
//!
//! Rule: as with `train`, a model that neither `--out` nor a store has taken goes into the current folder.

use super::error::CommandError;
use crate::{
    env::Env,
    events::{Event, EventSink, Note, Topic, notes::note},
    job::{Ended, Job},
    store::{kept::catalogue::Storage, outputs::write_model},
    train::TrainError,
};

pub(crate) fn deliver(
    job: &Job,
    ended: Ended,
    sink: &mut dyn EventSink,
) -> Result<(), CommandError> {
    let env = Env::process();
    let Ended { best, store_failure, .. } = ended;
    let best = best.ok_or_else(|| {
        CommandError::Failed("every run has diverged; their rows say what to lower".to_owned())
    })?;
    let storage = Storage::from_flag(job.store.as_deref());
    let is_stored = storage != Storage::Memory && store_failure.is_none();
    if let Some(reason) = &store_failure {
        note(
            sink,
            format!(
                "this sweep is not kept on disk, so `ffp2p compare` and `ffp2p export` will not find its table and its models: {reason}"
            ),
        );
    }

    let saved = job.out.as_deref().map_or(Ok(()), |path| write_model(env, &best, path));
    let needs_file = !is_stored && (job.out.is_some() || store_failure.is_some());
    let file = match &job.out {
        Some(path) if saved.is_ok() => Some(path.clone()),
        _ if needs_file => best.rescue(env),
        _ => None,
    };
    if let Some(file) = &file {
        let (file, model) = (file.display().to_string(), best.hash().to_string());
        sink.on_event(&Event::Saved { file, model });
    } else if is_stored {
        let text = "`ffp2p export --out FILE` writes the best model, and --run ID another";
        note(sink, Note::about(Topic::Next, text));
    } else if !needs_file {
        note(
            sink,
            Note::about(
                Topic::Next,
                "--store none keeps no model; add --out FILE for the best one",
            ),
        );
    }

    saved?;
    if needs_file && file.is_none() {
        return Err(TrainError::Nowhere.into());
    }
    match (store_failure, storage) {
        (Some(reason), Storage::Folder(_)) => {
            Err(CommandError::Failed(format!("{reason}; free some space, or name another --store")))
        }
        _ => Ok(()),
    }
}
