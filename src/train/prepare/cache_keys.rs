//! The keys under which a preparation finds what an earlier one has kept.

use std::time::Duration;

use super::request::DataRequest;
use crate::{
    backbone::PhotoStorage,
    data::{Data, Frame, Hints, Source, SplitPlan},
};

/// For the copy of a set of pixels.
pub(super) fn pixels(DataRequest { source, reading, hints }: &DataRequest) -> String {
    // The split is in the stamp, so that each continued run replaces the set of the one before.
    let hints = Hints { split: SplitPlan::default(), ..hints.clone() };
    format!("{} {reading:?} {hints:?}", files(source))
}

/// For the photos of a tuning.
pub(super) fn resized_photos(source: &Source, storage: PhotoStorage, frame: Frame) -> String {
    let kind = match storage {
        PhotoStorage::Pixels => "photos",
        PhotoStorage::Compact => "compact photos",
        PhotoStorage::Jpeg => "JPEG photos",
    };
    format!("{} {kind} {}", files(source), frame.key())
}

/// For what `--time` has chosen. Its text never changes, or an unfinished run would not be found again.
pub(super) fn choice(flags: &[String], time: Duration, may_tune: bool, samples: usize) -> String {
    format!("({flags:?}, {time:?}, {may_tune}, {samples})")
}

/// A hash of all that the samples of these images follow from. For files, it takes no pass over the pixels.
pub(super) fn stamp(images: &Data) -> String {
    let mut hasher = blake3::Hasher::new();
    hasher.update(outline(images).as_bytes());
    for split in [images.train_split(), images.test_split()] {
        hasher.update(&split.label_bytes(images.shape().classes));
    }
    hasher.update(images.files().as_flattened()).finalize().to_hex().to_string()
}

fn outline(images: &Data) -> String {
    let pixels = images.files().is_empty().then(|| images.id());
    let tones = images.conventions().tones();
    format!("({pixels:?}, {:?}, {:?}, {})", images.shape(), images.names(), tones.key())
}

fn files(source: &Source) -> String {
    format!("{:?}", source.clone().anywhere())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_choice_keeps_its_key() {
        let flags = ["--data".to_owned(), "a \"b\"".to_owned()];
        let key = choice(&flags, Duration::from_millis(90_500), true, 800);
        assert_eq!(key, r#"(["--data", "a \"b\""], 90.5s, true, 800)"#);
    }
}
