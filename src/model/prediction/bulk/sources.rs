//! The photos that some paths name: files, folders, archives and standard input.

use std::{
    fs::File,
    io,
    path::{Path, PathBuf},
};

use crate::{
    data::{ImageFlaw, ImageList, is_container},
    model::prediction::{PredictError, read_bounded},
    text::shown_path,
};

/// An archive's list keeps its file open, so further ones are listed again when they are read.
const MAX_OPEN_LISTS: usize = 16;

pub(in crate::model::prediction) const STANDARD_INPUT: &str = "-";

pub(crate) fn read_photo(path: &Path) -> io::Result<Vec<u8>> {
    if path == STANDARD_INPUT {
        read_bounded(io::stdin().lock())
    } else {
        read_bounded(File::open(path)?)
    }
}

/// Whether a path can be read twice, unlike a pipe.
pub(crate) fn is_repeatable(path: &Path) -> bool {
    path != STANDARD_INPUT && (path.is_file() || path.is_dir() || !path.exists())
}

/// A step of a pass over the photos. `T` is what is known of a photo so far.
pub(super) enum Entry<T> {
    Photo(PathBuf, T),
    Failure(PathBuf, PredictError),
    /// The end of a folder or an archive, with a remark on its other files.
    End(Option<String>),
}

impl<T> Entry<T> {
    pub(super) fn photo(&self) -> Option<&T> {
        if let Self::Photo(_, photo) = self { Some(photo) } else { None }
    }

    pub(super) fn is_end(&self) -> bool {
        matches!(self, Self::End(_))
    }

    /// `None` if `convert` gives nothing for a photo.
    pub(super) fn convert<U>(
        self,
        convert: impl FnOnce(PathBuf, T) -> Option<Entry<U>>,
    ) -> Option<Entry<U>> {
        match self {
            Self::Photo(path, photo) => convert(path, photo),
            Self::Failure(path, error) => Some(Entry::Failure(path, error)),
            Self::End(remark) => Some(Entry::End(remark)),
        }
    }

    pub(super) fn new(path: PathBuf, photo: Result<T, ImageFlaw>) -> Self {
        match photo {
            Ok(photo) => Self::Photo(path, photo),
            Err(flaw) => {
                let error = PredictError::Image(shown_path(&path), flaw);
                Self::Failure(path, error)
            }
        }
    }
}

/// Gets the bytes of each photo, and returns whether to continue.
type OnEntry<'a> = dyn FnMut(Entry<Vec<u8>>) -> bool + 'a;

enum Source {
    File,
    Listed(Box<ImageList>),
    Unlisted,
}

pub(crate) struct PhotoSources {
    sources: Vec<(PathBuf, Source)>,
    count: usize,
}

impl PhotoSources {
    /// A path that cannot be listed fails when it is read, in its place.
    pub(crate) fn list(paths: &[PathBuf]) -> Self {
        let mut sources = Vec::new();
        let mut count = 0_usize;
        for path in paths {
            let list = is_container(path).then(|| ImageList::open(path));
            count = count.saturating_add(list.iter().flatten().next().map_or(1, ImageList::count));
            let source = match list {
                None => Source::File,
                Some(Ok(list)) if sources.len() < MAX_OPEN_LISTS => Source::Listed(list.into()),
                Some(_) => Source::Unlisted,
            };
            sources.push((path.clone(), source));
        }
        Self { sources, count }
    }

    pub(crate) fn count(&self) -> usize {
        self.count
    }

    /// Returns false if `each` has ended it.
    pub(super) fn read(&self, each: &mut OnEntry<'_>) -> bool {
        self.sources.iter().all(|(path, source)| {
            let outcome = match source {
                Source::File => read_photo(path)
                    .map(|file| each(Entry::Photo(path.clone(), file)))
                    .map_err(|error| PredictError::Io(shown_path(path), error)),
                Source::Listed(list) => read_list(path, list, each),
                Source::Unlisted => ImageList::open(path)
                    .map_err(PredictError::from)
                    .and_then(|list| read_list(path, &list, each)),
            };
            outcome.unwrap_or_else(|error| each(Entry::Failure(path.clone(), error)))
        })
    }
}

fn read_list(root: &Path, list: &ImageList, each: &mut OnEntry<'_>) -> Result<bool, PredictError> {
    let mut goes_on = true;
    list.read(&mut |path, file| {
        goes_on = goes_on && each(Entry::new(path, file.map(<[u8]>::to_vec)));
        goes_on
    })?;
    let remark = list.remark().map(|remark| format!("{}: {remark}", shown_path(root)));
    Ok(goes_on && each(Entry::End(remark)))
}
