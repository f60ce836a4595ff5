//! What accompanies a reading without changing its result.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use super::journal::Journal;
use crate::{frame::Frame, limits::threads::cores};

/// What a set of photos will probably be like, judged by a few of them.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Outlook {
    /// Photos in all.
    pub photos: u32,
    /// Photos that will be trained on.
    pub training_photos: u32,
    /// As [`crate::Data::usual_side`].
    pub usual_side: usize,
    /// As [`crate::Data::has_oblong_files`].
    pub are_oblong: bool,
    /// Whether the central square cuts off half of the image in most of its files.
    pub are_narrow: bool,
}

/// The frames in which a job may need such photos.
pub type FrameForecast = dyn Fn(&Outlook) -> Vec<Frame> + Send + Sync;

/// Where a reading keeps its samples, and what it prepares for later stages.
#[derive(Clone)]
pub struct Workspace {
    pub(crate) folder: PathBuf,
    pub(crate) threads: usize,
    /// The small image of each file, by its path, size and time.
    pub(crate) previews: Arc<Journal>,
    /// What gives a file's photo in a frame, by the file's hash.
    pub(crate) photos: Arc<Journal>,
    pub(crate) frames: Option<Arc<FrameForecast>>,
}

impl std::fmt::Debug for Workspace {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Workspace({:?})", self.folder)
    }
}

impl Default for Workspace {
    fn default() -> Self {
        Self::temporary(&std::env::temp_dir(), cores())
    }
}

impl Workspace {
    /// A workspace that leaves nothing behind.
    pub fn temporary(folder: &Path, threads: usize) -> Self {
        Self {
            folder: folder.to_owned(),
            threads,
            previews: Journal::temporary(folder).into(),
            photos: Journal::temporary(folder).into(),
            frames: None,
        }
    }

    /// Skips the files that an earlier reading has left in these journals.
    #[must_use]
    pub fn with_journals(self, previews: Journal, photos: Journal) -> Self {
        Self { previews: previews.into(), photos: photos.into(), ..self }
    }

    /// Prepares each photo in these frames, while it is decoded.
    #[must_use]
    pub fn with_frames(self, frames: Option<Arc<FrameForecast>>) -> Self {
        Self { frames, ..self }
    }

    /// The number of small images in its journal.
    pub fn preview_count(&self) -> usize {
        self.previews.count()
    }
}
