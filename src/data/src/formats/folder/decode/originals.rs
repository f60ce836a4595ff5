//! The photos of a set that has been read: from what the pass has kept, or else from their files.
//!
//! A file is read a second time if its set needs a rule for deep or transparent images, if the job needs an unexpected
//! size, or if the copies would take too much of the disk.

use super::{
    files::{FileBytes, Files, Work},
    preview::{Findings, Stored},
};
use crate::{
    error::DataError,
    frame::Frame,
    picture::{ImageFlaw, Original, Target, kept::kept_photo, photo, tones::Tones},
    set::{OnPhoto, Originals},
    split::FileHash,
    store::workspace::Workspace,
};

pub(in crate::formats::folder) struct PhotoFiles {
    files: Files,
    workspace: Workspace,
    tones: Tones,
    by_row: Vec<Option<(FileHash, Original)>>,
    /// The row of each sample.
    rows: Vec<usize>,
}

// A record that a panic has cut short is never found.
impl std::panic::RefUnwindSafe for PhotoFiles {}

impl PhotoFiles {
    pub(in crate::formats::folder) fn new(
        files: Files,
        workspace: &Workspace,
        findings: Findings,
        tones: Tones,
        rows: Vec<usize>,
    ) -> Self {
        let by_row = findings.into_files();
        Self { files, workspace: workspace.clone(), tones, by_row, rows }
    }
}

struct Framing<'a> {
    set: &'a PhotoFiles,
    frame: Frame,
}

impl Work for Framing<'_> {
    type Output = Result<Vec<u8>, ImageFlaw>;

    fn without_file(&self, row: usize) -> Option<Self::Output> {
        let PhotoFiles { files, workspace, tones, by_row, .. } = self.set;
        let (hash, original) = by_row[row]?;
        if let Some(photo) = kept_photo(&hash, original, self.frame, *tones, &workspace.photos) {
            return Some(Ok(photo));
        }
        let stored = Stored::find(&workspace.previews, &files.state(row), Target::AsIs, *tones)
            .filter(|stored| stored.hash == hash)?;
        let photo = stored.picture.resized(Target::Photo(self.frame))?;
        Some(Ok(photo.pixels.repeat(3 / photo.dims.channels)))
    }

    fn with_file(&self, row: usize, bytes: &FileBytes) -> Self::Output {
        match (bytes, self.set.by_row[row]) {
            (Ok(bytes), Some((hash, _))) if blake3::hash(bytes) == hash => {
                photo(bytes, self.set.tones, self.frame)
            }
            _ => Err(ImageFlaw::VANISHED),
        }
    }
}

impl Originals for PhotoFiles {
    fn each_photo(
        &self,
        samples: &[usize],
        frame: Frame,
        each: &mut OnPhoto<'_>,
    ) -> Result<(), DataError> {
        // Disks are fastest in the order of the files.
        let mut samples = samples.to_vec();
        samples.sort_by_cached_key(|sample| self.rows[*sample]);
        let rows = Vec::from_iter(samples.iter().map(|sample| self.rows[*sample]));
        let mut lacks_memory = false;
        self.files.visit(&rows, &Framing { set: self, frame }, &mut |at, photo| {
            lacks_memory = photo == Err(ImageFlaw::NO_MEMORY);
            photo.is_ok_and(|photo| each(samples[at], photo))
        })?;
        if lacks_memory { Err(self.files.no_memory()) } else { Ok(()) }
    }

    fn is_turned(&self, sample: usize) -> bool {
        self.by_row[self.rows[sample]].is_some_and(|(_, file)| file.orientation.is_some())
    }
}
