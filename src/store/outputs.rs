//! Writes the files that a user has asked for: models, answers, reports and archives.
//!
//! Rule: a write destroys nothing that cannot be made again. All other content stays, as `FILE.old`.

use std::{
    fs::File,
    io::{self, Seek as _},
    path::Path,
};

use ffp2p_files::output_file;
use ffp2p_proto::Hash;

pub(crate) use crate::cache::outputs::Content;
use crate::{
    cache::outputs::{record, recorded},
    env::Env,
    model::{FileKind, Model, ModelError},
    text::shown_path,
};

/// Replaces the file with what `fill` writes, completely or not at all.
pub(crate) fn write(
    env: &Env,
    path: &Path,
    content: Content,
    fill: impl FnOnce(&mut File) -> io::Result<()>,
) -> io::Result<()> {
    let mut written = None;
    let fill = |file: &mut File| {
        fill(file)?;
        written = Some(digest(file)?);
        Ok(())
    };
    let is_worth_keeping =
        || content_of(env, path).is_none_or(|old| !may_replace(env, old, content));
    if let Some(backup) = output_file::replace_keeping(path, fill, is_worth_keeping)? {
        tracing::warn!("the earlier {} is kept as {}", shown_path(path), shown_path(&backup));
    }

    if let Some(Err(error)) = written.map(|digest| record(env, digest, content)) {
        tracing::debug!(%error, "an output is not recorded");
    }
    Ok(())
}

/// Writes a model in the format that the file's ending names.
pub(crate) fn write_model(env: &Env, model: &Model, path: &Path) -> Result<(), ModelError> {
    write_model_as(env, model, path, FileKind::of(path)).map(drop)
}

/// Returns a note if the file can answer differently from the model.
pub(crate) fn write_model_as(
    env: &Env,
    model: &Model,
    path: &Path,
    format: FileKind,
) -> Result<Option<String>, ModelError> {
    let content = content_for(model);
    model.write_through(env, path, format, &[], &|path, fill| write(env, path, content, fill))
}

/// Copies the file that `model` was read from.
#[cfg(feature = "cli")]
pub(crate) fn copy_model(
    env: &Env,
    model: &Model,
    from: &Path,
    to: &Path,
) -> Result<(), ModelError> {
    write(env, to, content_for(model), |file| io::copy(&mut File::open(from)?, file).map(drop))
        .map_err(|source| ModelError::Io { path: to.display().to_string(), source })
}

fn content_for(model: &Model) -> Content {
    Content::Model {
        run: model.spec.run_id(),
        model: model.hash(),
        step: model.step,
        is_finished: model.step >= model.spec.network.steps,
    }
}

/// What a file holds, if ffp2p has written it and nobody has changed it since.
pub(crate) fn content_of(env: &Env, path: &Path) -> Option<Content> {
    // Opening a pipe would block.
    let mut file = path.is_file().then(|| File::open(path).ok())??;
    recorded(env, digest(&mut file).ok()?)
}

fn digest(file: &mut File) -> io::Result<blake3::Hash> {
    file.rewind()?;
    Ok(blake3::Hasher::new().update_reader(file)?.finalize())
}

fn may_replace(env: &Env, old: Content, new: Content) -> bool {
    let Content::Model { run, model, step, is_finished } = old else {
        return old == Content::Report;
    };
    if let Content::Model { run: new_run, step: new_step, is_finished: is_new_finished, .. } = new {
        if old == new || (run == new_run && step < new_step) {
            return true;
        } else if is_finished && !is_new_finished {
            return false;
        }
    }
    is_kept(env, run, model)
}

/// Whether a kept run gives this very model back.
#[cfg(feature = "net")]
fn is_kept(env: &Env, run: Hash, model: Hash) -> bool {
    use super::{StateDir, kept::assembly::assemble};
    use crate::model::Which;

    let Some(kept) = StateDir::of(env).ok().and_then(|state| state.run(run)) else { return false };
    [Which::Best, Which::Tuned].into_iter().any(|which| {
        // Only this way of reading works while a node has the store open.
        let found = assemble(env, &kept.spec, &kept.stores, true, which).map(|(model, _)| model);
        found.is_ok_and(|found| found.step >= kept.spec.network.steps && found.hash() == model)
    })
}

/// Without the catalogue, no run counts as kept.
#[cfg(not(feature = "net"))]
fn is_kept(_: &Env, _: Hash, _: Hash) -> bool {
    false
}
