//! Recognises the sets that the models and stores of earlier versions name.

use crate::{
    label::BYTE_CLASSES,
    limits::MAX_SAMPLES,
    set::{Data, Split},
    shape::SampleKind,
    source::{choices::SplitRule, kind_of, remark::Remark},
    split::division::record::{Overlap, SplitPlan},
};

/// Samples that are hashed at a time.
const BATCH: usize = 64;

impl SplitPlan {
    /// The plan of versions up to 0.5.0.
    pub const LEGACY: Self =
        Self { rule: SplitRule::Ranked, is_unrecorded: true, seen: None, overlap: Overlap::Report };
}

impl Data {
    /// Whether an earlier version may have made another set of the same image files.
    #[doc(hidden)]
    pub fn has_newer_layout(&self) -> bool {
        self.remarks().iter().any(|remark| matches!(remark, Remark::NewerLayout(_)))
    }

    /// Whether this is its [`Data::id`], or the one that an earlier version gave the same samples.
    pub fn has_id(&self, id: &str) -> bool {
        let may_be_legacy =
            self.manifest().is_some_and(|manifest| manifest.sample_kind() != SampleKind::Photos)
                && self.task().is_classification()
                && self.train_split().count() <= MAX_SAMPLES
                && self.shape().classes <= BYTE_CLASSES
                && kind_of(id) == kind_of(self.id());
        self.id() == id || (may_be_legacy && self.legacy_id() == id)
    }

    /// The id that a set of files had in format 2.
    fn legacy_id(&self) -> String {
        let kind = kind_of(self.id());
        let shape = self.shape();
        let mut hasher = blake3::Hasher::new();
        let splits =
            [(self.train_split(), self.train_labels()), (self.test_split(), self.test_labels())];
        if kind == "mnist" {
            // The four IDX files, with their headers.
            for (images, labels) in splits {
                let [count, side] =
                    [labels.len(), shape.height].map(|number| (number as u32).to_be_bytes());
                hasher.update([[0, 0, 8, 3], count, side, side].as_flattened());
                add_pixels(&mut hasher, images);
                hasher.update([[0, 0, 8, 1], count].as_flattened()).update(labels);
            }
        } else {
            let measures = [shape.height, shape.columns(), shape.channels, shape.classes];
            hasher.update(measures.map(|number| (number as u64).to_le_bytes()).as_flattened());
            for (images, labels) in splits {
                hasher.update(&(labels.len() as u64).to_le_bytes());
                hasher.update(labels);
                add_pixels(&mut hasher, images);
            }
        }
        format!("{kind}:{}", hasher.finalize().to_hex())
    }
}

fn add_pixels(hasher: &mut blake3::Hasher, images: &Split) {
    for first in (0..images.count()).step_by(BATCH) {
        hasher.update(&images.read(first..images.count().min(first + BATCH)).pixels);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{images::Images, set::Split, shape::Dims};

    #[test]
    fn a_run_of_format_2_finds_its_files() {
        let idx =
            b"\0\0\x08\x03\0\0\0\x01\0\0\0\x02\0\0\0\x02abcd\0\0\x08\x01\0\0\0\x01\x01".repeat(2);
        let measures = [2u64, 2, 1, 2].map(u64::to_le_bytes).concat();
        let others = [measures, b"\x01\0\0\0\0\0\0\0\x01abcd".repeat(2)].concat();
        for (kind, hashed) in [("mnist", idx), ("npz", others)] {
            let data = |pixels: &[u8]| {
                let splits =
                    [(); 2].map(|()| Split::new(Images::new(4, pixels.to_vec()), vec![1_u8]));
                let dims = Dims { height: 2, columns: 2, channels: 1 };
                Data::of_images(kind, dims, &[], 2, splits)
            };
            let id = format!("{kind}:{}", blake3::hash(&hashed));
            assert!(data(b"abcd").has_id(&id) && !data(b"abce").has_id(&id));
        }
    }
}
