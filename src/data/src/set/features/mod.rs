//! Sets whose samples are the features of photos, and the way from a sample back to its photo.
//!
//! Rule: only features enter the manifest and the pieces, so peers never receive a photo.

mod texts;

use std::sync::Arc;

use super::{Data, manifest::Manifest};
use crate::{
    backbone_id::BackboneId,
    conventions::Background,
    probes::{background::have_ink_on_paper, shading::is_shaded},
    shape::Dims,
    source::remark::Remark,
    store::rows::StoredRows,
};

/// BLAKE3 of an image file.
pub type FileHash = [u8; 32];

impl Data {
    /// The backbone that computed the samples, if they are features of photos.
    pub fn backbone(&self) -> Option<&BackboneId> {
        self.outline()?.backbone()
    }

    /// The file of each training sample, then of each test sample. Empty unless image files were read here.
    #[doc(hidden)]
    pub fn files(&self) -> &[FileHash] {
        &self.files
    }

    /// The median of the shorter sides of its image files, or else the shorter side of its images.
    pub fn usual_side(&self) -> usize {
        self.file_side.unwrap_or_else(|| self.shape().height.min(self.shape().columns()))
    }

    pub(crate) fn with_files(self, files: Vec<FileHash>, usual_side: Option<usize>) -> Self {
        Self { files: files.into(), file_side: usual_side, ..self }
    }

    /// Whether any of its files asks to be rotated or mirrored.
    #[doc(hidden)]
    pub fn has_turned_files(&self) -> bool {
        self.remarks.iter().any(|remark| matches!(remark, Remark::Turned(_)))
    }

    /// Whether the central square loses more than a quarter of most of its files, or half of many.
    #[doc(hidden)]
    pub fn has_oblong_files(&self) -> bool {
        self.remarks
            .iter()
            .any(|remark| matches!(remark, Remark::Oblong | Remark::Narrow | Remark::SomeNarrow))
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
            && self.examine(|dims, classes| {
                have_ink_on_paper(dims, classes) && !is_shaded(dims, classes)
            })
    }

    /// Replaces the samples by features: those of each training image, then of each test image.
    #[doc(hidden)]
    pub fn with_features(self, backbone: BackboneId, features: &StoredRows) -> Self {
        let dims = Dims { height: 1, columns: features.width(), channels: 1 };
        let outline =
            Manifest::of(dims, self.names(), self.shape().classes).with_backbone(Some(backbone));
        let features = self.with_rows(outline, features);
        Self { previews: Some(Arc::new(self.without_originals())), ..features }
    }

    /// Takes over what is known about the files of `images`, from which this set was made.
    #[doc(hidden)]
    pub fn with_origin(self, images: &Self) -> Self {
        let remarks = images.remarks.iter().filter(|remark| **remark != Remark::Resized);
        Self {
            conventions: images.conventions.clone(),
            remarks: remarks.cloned().collect(),
            files: Arc::clone(&images.files),
            groups: Arc::clone(&images.groups),
            file_side: Some(images.usual_side()),
            ..self
        }
    }
}
