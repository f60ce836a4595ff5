//! Sets whose samples are the features of photos, and the way from a sample back to its photo.
//!
//! Rule: only features enter the manifest and the pieces, so peers never receive a photo.

use std::sync::Arc;

use super::{Data, Split, manifest::Manifest, pieces};
use crate::{
    backbone_id::BackboneId,
    conventions::Background,
    images::Images,
    picture::enlarged,
    probes::{examples, shading::is_shaded},
    shape::Dims,
    source::kind_of,
    source::reading::{RESIZED_REMARK, TURNED_REMARK},
};

/// BLAKE3 of an image file.
pub type FileHash = [u8; 32];

impl Data {
    /// The backbone that computed the samples, if they are features of photos.
    pub fn backbone(&self) -> Option<&BackboneId> {
        self.manifest()?.backbone()
    }

    /// The file of each training sample, then of each test sample. Empty unless image files were read here.
    #[doc(hidden)]
    pub fn files(&self) -> &[FileHash] {
        &self.files
    }

    #[doc(hidden)]
    pub fn with_files(self, files: Vec<FileHash>) -> Self {
        Self { files: files.into(), ..self }
    }

    /// Whether any of its files asks to be rotated or mirrored.
    #[doc(hidden)]
    pub fn has_turned_files(&self) -> bool {
        self.remarks.iter().any(|remark| remark.ends_with(TURNED_REMARK))
    }

    /// The set with images that can be shown: itself, or the photos behind its features.
    #[doc(hidden)]
    pub fn previews(&self) -> &Self {
        self.previews.as_deref().unwrap_or(self)
    }

    /// Whether the images are colourless drawings on a plain background, rather than photos.
    #[doc(hidden)]
    pub fn are_drawings(&self) -> bool {
        self.background() != Background::Varied
            && !is_shaded(self.shape().dims(), &examples(self.train(1), self.train_labels()))
    }

    /// One of this set's images as the input of a backbone.
    #[doc(hidden)]
    pub fn as_photo(&self, image: &[u8]) -> Vec<u8> {
        enlarged(self.shape().dims(), image)
    }

    /// The same labels and splits with `width` features for each training image, then for each test image.
    #[doc(hidden)]
    pub fn with_features(self, backbone: BackboneId, width: usize, mut features: Vec<u8>) -> Self {
        let test = features.split_off(self.train_labels().len() * width);
        let splits = [(features, self.train_labels()), (test, self.test_labels())]
            .map(|(pixels, labels)| Split::new(Images { width, pixels }, labels.to_vec()));
        let dims = Dims { height: 1, columns: width, channels: 1 };
        let manifest = Manifest::of(dims, self.names(), self.shape().classes, &pieces(&splits));
        // Generated digits have no manifest, but their features do: those count as plain arrays.
        let kind = if self.is_drawn() { "npz" } else { kind_of(self.id()) };
        let remarks = self.remarks.iter().filter(|it| !it.starts_with(RESIZED_REMARK));
        Self {
            conventions: self.conventions.clone(),
            remarks: remarks.cloned().collect(),
            files: Arc::clone(&self.files),
            previews: Some(Arc::new(self.clone())),
            ..Self::of_manifest(kind, manifest.with_backbone(Some(backbone)), splits)
        }
    }
}
