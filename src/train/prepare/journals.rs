//! The workspace of a job's readings, and its place in the cache.

use std::{path::PathBuf, sync::Arc};

use crate::{
    cache::{files::scratch_folder, previews::PreviewCache},
    data::{FrameForecast, Source, Workspace},
    env::Env,
};

#[derive(Default)]
pub(super) struct Journals {
    ignores_index: bool,
    frames: Option<Arc<FrameForecast>>,
    open: Option<Open>,
}

struct Open {
    images: PathBuf,
    workspace: Workspace,
    cache: Option<PreviewCache>,
    /// The most files that a reading has found.
    files: Option<usize>,
}

impl Drop for Open {
    fn drop(&mut self) {
        if let Some(cache) = &self.cache {
            cache.end_job(self.workspace.preview_count(), self.files);
        }
    }
}

impl Journals {
    pub(super) fn ignore_index(&mut self) {
        self.ignores_index = true;
    }

    pub(super) fn expect_frames(&mut self, frames: Arc<FrameForecast>) {
        self.frames = Some(frames);
    }

    pub(super) fn note_files(&mut self, count: usize) {
        if let Some(open) = &mut self.open {
            open.files = open.files.max(Some(count));
        }
    }

    /// The workspace for reading `source`. Any error of the cache gives a temporary one.
    pub(super) fn workspace(&mut self, env: &Env, source: &Source) -> Workspace {
        let path = match source {
            Source::Folder { path } => path,
            Source::Csv { .. } => return temporary(env),
            Source::Digits { .. }
            | Source::Mnist { .. }
            | Source::Cifar10 { .. }
            | Source::Npz { .. } => return Workspace::default(),
        };
        self.open.take_if(|open| open.images != *path);
        let open = self.open.get_or_insert_with(|| {
            let images = path.clone();
            if let Ok(cache) = PreviewCache::of(env, path)
                && !self.ignores_index
                && let Ok(workspace) = cache.open(env, temporary(env))
            {
                return Open { images, workspace, cache: Some(cache), files: None };
            }
            Open { images, workspace: temporary(env), cache: None, files: None }
        });
        open.workspace.clone().with_frames(self.frames.clone())
    }
}

fn temporary(env: &Env) -> Workspace {
    Workspace::temporary(&scratch_folder(env), env.threads())
}
