//! A project's folder in which some photos are only features, because they stayed on a contributor's machine.
//!
//! Such a photo is a file `NAME.features` in its class, and a hidden file beside `train/` names their backbone.
//!
//! Rule: the data set depends only on the files' contents and classes, not on who sent them or when.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use ffp2p_files::atomic_file;

use super::{error::FeaturesError, extraction::of_image_files};
use crate::{
    cache::files::read_small,
    data::{
        BackboneId, Data, FeatureRow, FileHash, Hints, MAX_FILE, Reading, Remark, Source, TryWatch,
        counted,
    },
    env::Env,
    spec::{feature_count, is_usable},
};

pub(crate) const ENDING: &str = ".features";
const BACKBONE: &str = ".backbone.json";
const SPLITS: [&str; 2] = ["train", "test"];

pub(crate) fn is_features(name: &str) -> bool {
    name.ends_with(ENDING)
}

/// The backbone of the features in `folder`.
pub(crate) fn pinned_backbone(folder: &Path) -> Option<BackboneId> {
    let id: BackboneId =
        serde_json::from_slice(&read_small(&folder.join(BACKBONE), MAX_FILE)?).ok()?;
    (is_usable(&id) && id.side().is_some()).then_some(id)
}

/// Fixes the backbone of the features in `folder`, or leaves it open again.
pub(crate) fn pin_backbone(folder: &Path, id: Option<&BackboneId>) -> io::Result<()> {
    let path = folder.join(BACKBONE);
    match id {
        Some(id) => atomic_file::replace(&path, serde_json::json!(id).to_string().as_bytes()),
        None if path.exists() => fs::remove_file(path),
        None => Ok(()),
    }
}

fn visible(folder: &Path) -> impl Iterator<Item = (String, PathBuf)> + use<> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let named =
        entries.filter_map(|entry| Some((entry.file_name().into_string().ok()?, entry.path())));
    named.filter(|(name, _)| !name.starts_with('.'))
}

#[derive(Debug)]
struct Example {
    path: PathBuf,
    label: u8,
    is_test: bool,
    is_features: bool,
}

/// The listing of a folder in which some photos are only features.
#[derive(Debug)]
pub(crate) struct Pooled {
    folder: PathBuf,
    backbone: BackboneId,
    classes: Vec<String>,
    examples: Vec<Example>,
}

impl Pooled {
    /// `None` for an ordinary source.
    pub(crate) fn find(source: &Source) -> Option<Self> {
        let Source::Folder { path: folder } = source else { return None };
        let backbone = pinned_backbone(folder)?;
        let classes = visible(&folder.join(SPLITS[0])).filter(|(_, path)| path.is_dir());
        let mut classes: Vec<_> = classes.map(|(name, _)| name).collect();
        classes.sort();
        classes.truncate(usize::from(u8::MAX) + 1);
        let mut examples = Vec::new();
        for (label, class) in (0..=u8::MAX).zip(&classes) {
            for (split, is_test) in SPLITS.into_iter().zip([false, true]) {
                let files = visible(&folder.join(split).join(class));
                examples.extend(files.map(|(name, path)| Example {
                    path,
                    label,
                    is_test,
                    is_features: is_features(&name),
                }));
            }
        }
        let has_features = examples.iter().any(|example| example.is_features);
        has_features.then(|| Self { folder: folder.clone(), backbone, classes, examples })
    }

    pub(crate) fn backbone(&self) -> &BackboneId {
        &self.backbone
    }

    pub(crate) fn feature_only_photos(&self) -> usize {
        self.examples.iter().filter(|example| example.is_features).count()
    }

    /// Computes the features of the photos that are here, and joins them with the others. Without a `watch`, nothing is
    /// computed, and their hashes stand in for them.
    pub(crate) fn read(
        &self,
        env: &Env,
        reading: &Reading,
        hints: &Hints,
        watch: Option<&mut TryWatch<'_>>,
    ) -> Result<Data, FeaturesError> {
        let row = |example: &Example, file: FileHash, features| FeatureRow {
            file,
            name: example.path.file_name().unwrap_or_default().to_string_lossy().into_owned(),
            label: example.label,
            is_test: example.is_test,
            features,
        };
        let mut rows = Vec::new();
        let mut photos = Vec::new();
        let mut files = Vec::new();
        for example in &self.examples {
            let Some(bytes) = read_small(&example.path, MAX_FILE) else { continue };
            let file = *blake3::hash(&bytes).as_bytes();
            if !example.is_features {
                photos.push(example);
                files.push(file);
            } else if bytes.len() == feature_count(&self.backbone) {
                rows.push(row(example, file, bytes));
            }
        }

        let remote = rows.len();
        let mut visit = |offer: &mut dyn FnMut(&[u8]) -> bool| {
            for bytes in photos.iter().filter_map(|photo| read_small(&photo.path, MAX_FILE)) {
                if !offer(&bytes) {
                    break;
                }
            }
        };
        let computed = match watch {
            Some(watch) => of_image_files(env, &files, &self.backbone, &mut visit, watch)?,
            None => {
                let width = feature_count(&self.backbone);
                files
                    .iter()
                    .map(|file| Some(file.iter().copied().cycle().take(width).collect()))
                    .collect()
            }
        };
        let own = photos.iter().zip(files).zip(computed);
        rows.extend(
            own.filter_map(|((example, file), features)| Some(row(example, file, features?))),
        );

        let mut remarks = vec![format!("{} stayed on other machines", counted(remote, "photo"))];
        let unusable = self.examples.len() - rows.len();
        if unusable > 0 {
            remarks.push(format!("{} left out", counted(unusable, "file")));
        }
        let data = Data::from_features(&self.backbone, &self.classes, &rows, reading, hints);
        let data = match data {
            Some(data) if self.classes.len() > 1 => data,
            _ => return Err(FeaturesError::TooFew(self.folder.clone())),
        };
        let remarks =
            remarks.into_iter().map(Remark::Other).chain(data.remarks().to_vec()).collect();
        Ok(data.with_remarks(remarks))
    }
}
