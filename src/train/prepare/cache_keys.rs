//! The keys under which a preparation finds what an earlier one has kept.
//!
//! Rule: each key has the same text in every version, or cached sets and recorded choices are no longer found.

use std::time::Duration;

use super::request::DataRequest;
use crate::{
    backbone::PhotoStorage,
    data::{Data, Frame, Source},
};

/// For the copy of a set of pixels.
pub(super) fn pixels(DataRequest { source, reading, hints }: &DataRequest) -> String {
    format!("{} {} {}", files(source), reading.key(), hints.cache_key())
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

/// For what `--time` has chosen.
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
    format!("({pixels:?}, {}, {:?}, {})", images.shape().key(), images.names(), tones.key())
}

fn files(source: &Source) -> String {
    match source.clone().anywhere() {
        Some(source) => format!("Some({})", source.key()),
        None => "None".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data::{Hints, Reading};

    #[test]
    #[cfg(unix)]
    fn cached_sets_keep_their_keys() {
        let source = Source::Folder { path: "/photos".into() };
        let storages = [PhotoStorage::Pixels, PhotoStorage::Compact, PhotoStorage::Jpeg];
        for (storage, kind) in storages.into_iter().zip(["photos", "compact photos", "JPEG photos"])
        {
            assert_eq!(
                resized_photos(&source, storage, Frame::whole(64)),
                format!(
                    "Some(Folder {{ path: \"/photos\" }}) {kind} \
                     Frame {{ side: 64, resized: 64, turn: First, is_squeezed: false }}"
                )
            );
        }

        let request = DataRequest {
            source: Source::DIGITS,
            reading: Reading::TO_TEST,
            hints: Hints { rules: crate::data::Rules::V07, ..Hints::default() },
        };
        assert_eq!(
            pixels(&request),
            "None Reading { image_size: None, test_share: None, colour: false, test_only: true, table: [] } \
             Hints { label: None, classes: [], tones: None, rules: Current, ignored: [], is_detailed: false, \
             are_classes: false, labels: None, group_by: None, seen: {}, date_order: None, \
             unordered_dates: [], percentages: [] } stable"
        );
    }

    #[test]
    fn a_stamp_keeps_its_outline() {
        let images = Data::from_images([1, 1, 1], (&[0, 9], &[0, 1]), (&[0], &[0])).unwrap();
        let expected = format!(
            "(Some(\"{}\"), Shape {{ width: 1, height: 1, channels: 1, classes: 2, train: 2, test: 1 }}, {:?}, \
             Tones {{ bits: None, window: None, ground: None, fast_decode: false }})",
            images.id(),
            images.names()
        );
        assert_eq!(outline(&images), expected);
    }

    #[test]
    fn a_choice_keeps_its_key() {
        let flags = ["--data".to_owned(), "a \"b\"".to_owned()];
        let key = choice(&flags, Duration::from_millis(90_500), true, 800);
        assert_eq!(key, r#"(["--data", "a \"b\""], 90.5s, true, 800)"#);
    }
}
