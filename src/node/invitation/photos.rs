//! A member's own photos. Their features are computed again whenever the files or the host's classes change.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use ffp2p_net::BlobSource;
use ffp2p_proto::{BlobRef, Hash};
use parking_lot::Mutex;

use super::states::{Class, HostState};
use crate::{
    backbone::{
        FeaturesError,
        feature_upload::{FeatureUpload, HostClasses},
    },
    data::{BackboneId, Hints, Reading, Source, counted, image_paths, is_container, listed_names},
    env::Env,
    events::{EventSink, Stage, progress::Progress},
    node::{JoinError, trainer::hashed},
    project::host_class_ids,
    text::shown_path,
    train::config::RunConfig,
};

/// How often the files are checked for changes.
pub(super) const RESCAN: Duration = Duration::from_secs(2);

/// The photos that `--data` names, if any.
pub(crate) fn folder_to_contribute(given: &RunConfig) -> Result<Option<PathBuf>, JoinError> {
    let refused = |text: &str| Err(JoinError::Input(text.to_owned()));
    if given.init.is_some() || given.reading != Reading::default() {
        return refused("the host of an invitation chooses the settings; give only --data");
    }
    match given.data.as_deref().map(str::parse).transpose()? {
        None => Ok(None),
        Some(Source::Folder { path }) if is_container(&path) => Ok(Some(path)),
        Some(Source::Folder { path }) => refused(&format!(
            "--data: there is no folder {}; name the one that has your photos, in a folder for each class",
            shown_path(&path)
        )),
        Some(_) => refused(
            "--data: an invitation takes photos; name their folder, as in --data folder:mine",
        ),
    }
}

/// The one blob that a member serves.
#[derive(Debug, Default)]
pub(super) struct UploadSource(Mutex<Option<(Hash, Bytes)>>);

impl BlobSource for UploadSource {
    fn get(&self, hash: &Hash) -> Option<Bytes> {
        let kept = self.0.lock();
        let (kept_hash, bytes) = kept.as_ref()?;
        (kept_hash == hash).then(|| bytes.clone())
    }
}

/// Two numbers side by side would be hard to read.
fn of_class(count: usize, name: &str) -> String {
    if name.starts_with(char::is_alphabetic) {
        format!("{count} {name}")
    } else {
        format!("{count} of \"{name}\"")
    }
}

/// What `read` returns, unless a photo was moved or deleted meanwhile.
/// Added photos do not count, or a growing folder might never be uploaded.
fn unless_moved<T>(folder: &Path, read: impl FnOnce() -> T) -> Option<T> {
    let list = || BTreeSet::from_iter(image_paths(folder).unwrap_or_default());
    let before = list();
    let result = read();
    before.is_subset(&list()).then_some(result)
}

/// What an upload depends on.
#[derive(Debug, PartialEq)]
struct Inputs {
    /// Changes with the files.
    stamp: Option<String>,
    classes: Vec<Class>,
    backbone: BackboneId,
}

/// A check of the files for changes.
#[derive(Debug)]
struct Scan {
    inputs: Inputs,
    at: Instant,
}

#[derive(Debug)]
pub(super) struct Photos {
    folder: PathBuf,
    source: Arc<UploadSource>,
    classes: HostClasses,
    last_scan: Option<Scan>,
    /// Whether the latest upload was dropped, because files moved while they were read.
    are_moving: bool,
    /// The number of photos in the upload, and that of each class in words.
    count: usize,
    by_class: String,
}

impl Photos {
    pub(super) fn new(folder: PathBuf, source: Arc<UploadSource>) -> Self {
        Self {
            folder,
            source,
            classes: HostClasses::default(),
            last_scan: None,
            are_moving: false,
            count: 0,
            by_class: String::new(),
        }
    }

    pub(super) fn source(&self) -> Source {
        Source::Folder { path: self.folder.clone() }
    }

    pub(super) fn count(&self) -> usize {
        self.count
    }

    pub(super) fn are_moving(&self) -> bool {
        self.are_moving
    }

    /// As in "54 photos (34 ants, 20 bees)".
    pub(super) fn in_words(&self) -> String {
        format!("{} ({})", counted(self.count, "photo"), self.by_class)
    }

    /// Whether [`Photos::upload`] is due. It then counts as done, so that a failure is not repeated.
    pub(super) fn take_change(&mut self, host_state: &HostState) -> bool {
        if self.last_scan.as_ref().is_some_and(|scan| scan.at.elapsed() < RESCAN) {
            return false;
        }
        let inputs = Inputs {
            stamp: self.source().stamp(&Reading::TO_TEST, &Hints::default()),
            classes: host_state.classes.clone(),
            backbone: host_state.backbone.clone(),
        };
        let has_changed = self.last_scan.as_ref().is_none_or(|scan| scan.inputs != inputs);
        self.last_scan = Some(Scan { inputs, at: Instant::now() });
        has_changed || self.are_moving
    }

    /// Serves a new upload, and returns its name and remarks on the photos that it leaves out.
    ///
    /// `None` if the files moved while they were read, as when a class follows the host's rename. The host would delete
    /// the photos that such an upload lacks, so it is dropped, and another is due.
    pub(super) fn upload(
        &mut self,
        env: &Env,
        HostState { classes, backbone, .. }: &HostState,
        sink: &mut dyn EventSink,
    ) -> Result<Option<(BlobRef, Vec<String>)>, FeaturesError> {
        let offered: Vec<_> =
            classes.iter().map(|class| [&class.id, &class.name, &class.folder]).collect();
        self.classes.update(&offered);

        let progress = Progress::new(env, sink);
        let mut watch = progress.watch(Stage::Features)?;
        let read = unless_moved(&self.folder, || {
            for (id, folder) in host_class_ids(&self.folder) {
                self.classes.pin(folder, id);
            }
            FeatureUpload::of_folder(env, &self.folder, &self.classes, backbone, &mut watch)
        });
        self.are_moving = read.is_none();
        let Some((upload, remarks)) = read.transpose()? else { return Ok(None) };

        let class_ids: Vec<_> = upload.photos().map(|photo| photo.class).collect();
        let mut counts = Vec::new();
        for class in classes {
            let count = class_ids.iter().filter(|id| **id == class.id).count();
            if count > 0 {
                counts.push(of_class(count, &class.name));
            }
        }
        self.count = class_ids.len();
        self.by_class = listed_names(&counts);

        let (blob, bytes) = hashed(upload.to_bytes());
        *self.source.0.lock() = Some((blob.hash, bytes));
        Ok(Some((blob, remarks)))
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_reading_counts_unless_photos_have_left_their_place() {
        let temp = tempfile::tempdir().unwrap();
        let at = |path: &str| temp.path().join(path);
        let counts = |change: &dyn Fn()| unless_moved(temp.path(), change).is_some();
        let add = |path: &str| fs::write(at(path), include_bytes!("../../../tests/data/grey.jpg"));
        assert!(counts(&|| fs::create_dir(at("ant")).unwrap()));
        assert!(counts(&|| add("ant/1.jpg").unwrap()));
        assert!(counts(&|| add("ant/2.jpg").unwrap()));
        assert!(!counts(&|| fs::rename(at("ant"), at("emmet")).unwrap()));
        assert!(!counts(&|| fs::remove_file(at("emmet/1.jpg")).unwrap()));
        assert!(counts(&|| ()));
    }
}
