//! The workspace of a job's readings, and its place in the cache.

use std::{path::PathBuf, sync::Arc};

use crate::{
    cache::{files::scratch_folder, previews::PreviewCache},
    data::{FrameForecast, Source, Workspace},
    system::pool::Pool,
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
    /// The most that a reading has found.
    files: Option<usize>,
}

impl Drop for Open {
    fn drop(&mut self) {
        self.cache
            .iter()
            .for_each(|cache| cache.end_job(self.workspace.preview_count(), self.files));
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

    /// Any error of the cache gives a temporary one.
    pub(super) fn workspace(&mut self, source: &Source) -> Workspace {
        let temporary = || Workspace::temporary(&scratch_folder(), Pool::default_threads(1));
        let Source::Folder { path } = source else {
            return if matches!(source, Source::Csv { .. }) {
                temporary()
            } else {
                Workspace::default()
            };
        };
        self.open.take_if(|open| open.images != *path);
        let open = self.open.get_or_insert_with(|| {
            let cache = PreviewCache::of(path).ok().filter(|_| !self.ignores_index);
            let (workspace, cache) =
                cache.and_then(|cache| Some((cache.open(temporary()).ok()?, cache))).unzip();
            Open {
                images: path.clone(),
                workspace: workspace.unwrap_or_else(temporary),
                cache,
                files: None,
            }
        });
        open.workspace.clone().with_frames(self.frames.clone())
    }
}
