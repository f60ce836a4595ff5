//! Sets whose samples are the features of photos or of a table's texts, and the way from a sample back to its photo.
//!
//! Rule: only features enter the manifest and the pieces, so peers never receive a photo or a text.

use std::{collections::BTreeMap, io, sync::Arc};

use super::{Data, Split, manifest::Manifest, sample_groups};
use crate::{
    backbone_id::BackboneId,
    column::Column,
    conventions::{Background, Conventions},
    images::Images,
    label::Label,
    probes::background::{have_ink_on_paper, is_shaded},
    shape::Dims,
    source::{hints::Hints, reading::Reading, remark::Remark},
    split::{
        FileHash, Sample,
        division::Splitter,
        interleave,
        photos::{MAX_PAIRS, Photos},
        thumbnail::Thumbnail,
    },
    store::{rows::StoredRows, texts::Texts},
    text::NameIndex,
};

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

    /// The texts of the training rows, then of the test rows. `None` unless a table with free text was read here.
    #[doc(hidden)]
    pub fn texts(&self) -> Option<&Texts> {
        self.texts.as_deref()
    }

    /// The free texts of a test sample, by the names of their columns. Empty unless such a table was read here.
    pub fn test_texts(&self, sample: usize) -> BTreeMap<String, String> {
        let Some(texts) = self.texts() else { return BTreeMap::new() };
        let cells = texts
            .of_row(self.train_split().count() + sample)
            .map(|number| texts.read(number).unwrap_or_default());
        Column::text_names(self.table()).into_iter().zip(cells).collect()
    }

    pub(crate) fn with_texts(self, texts: Texts) -> Self {
        Self { texts: (texts.count() > 0).then(|| texts.into()), ..self }
    }

    /// Its inputs for these `features` of [`Data::texts`], scaled by the training rows.
    #[doc(hidden)]
    pub fn fit_text_inputs(&self, features: &StoredRows) -> Vec<Column> {
        let names = Column::text_names(self.table());
        let mut inputs = Column::before_texts(self.table()).to_vec();
        for (column, name) in names.iter().enumerate() {
            let numbers = (column..).step_by(names.len()).take(self.train_split().count());
            let texts = numbers.map(|number| features.read(number..number + 1).pixels);
            inputs.extend(Column::fit_to_features(
                name,
                features.width() / size_of::<i16>(),
                texts,
            ));
        }
        inputs
    }

    /// Replaces the placeholders in its rows by features. Fails if the disk is full.
    #[doc(hidden)]
    pub fn with_text_features(
        mut self,
        encoder: &BackboneId,
        features: &StoredRows,
        inputs: Vec<Column>,
    ) -> io::Result<Self> {
        let Some(texts) = &self.texts else { return Ok(self) };
        let mut rows = features.beside(self.sample_count(), inputs.len())?;
        let mut sample = Vec::new();
        for row in 0..self.sample_count() {
            sample.clear();
            let own = features.read(texts.of_row(row)).pixels;
            Column::push_with_features(&inputs, &self.sample(row), &own, &mut sample);
            rows.put(&[row], &sample)?;
        }
        features.check().and(self.check()).map_err(io::Error::other)?;
        let dims = Dims { height: 1, columns: inputs.len(), channels: 1 };
        let outline = Manifest::of(dims, self.names(), self.shape().classes).with_table(inputs);
        self.content = self.with_rows(outline, &rows).content;
        self.conventions.edit(|details| details.text_encoder = Some(encoder.clone()));
        Ok(self)
    }

    /// A set of features. Unless some rows are for testing, a share of each class is held out. The order of `rows` has
    /// no effect. `None` if they are too few.
    #[doc(hidden)]
    pub fn from_features(
        backbone: &BackboneId,
        names: &[String],
        rows: &[FeatureRow],
        reading: &Reading,
        hints: &Hints,
    ) -> Option<Self> {
        let width = rows.first()?.features.len();
        let samples = rows.iter().enumerate();
        let samples =
            samples.map(|(row, photo)| Sample { label: photo.label.into(), key: &photo.file, row });
        let samples: Vec<_> = samples.collect();
        let means: Vec<i64> = (0..width)
            .map(|at| {
                rows.iter().map(|row| i64::from(row.features[at])).sum::<i64>() / rows.len() as i64
            })
            .collect();
        let photos = Photos {
            strata: &[],
            samples: &samples,
            names: &rows.iter().map(|row| row.name.as_bytes()).collect::<Vec<_>>(),
            files: &rows.iter().map(|row| Some(row.file)).collect::<Vec<_>>(),
            columns: &[],
            thumbnail: &|row| Thumbnail::of_features(&rows[row].features, &means),
            classes: names,
            // Features are longer than thumbnails.
            max_pairs: MAX_PAIRS / 10,
        };

        let found = photos.groups(hints).ok()?;
        let has_test_split = rows.iter().any(|row| row.is_test);
        let is_test = |row: usize| rows[row].is_test;
        let splitter = Splitter {
            ranked_groups: Some(&found.for_split[..]),
            is_test: (has_test_split && reading.share() > 0.0).then_some(&is_test),
            ..found.splitter(reading, hints)
        };
        let division = splitter.divide(samples);
        if division.is_too_small || (division.splits[0].is_empty() && !reading.test_only) {
            return None;
        }

        let mut conventions = Conventions::default();
        conventions
            .edit(|details| details.split = division.record(&found.identities, found.capacity));
        let mut remarks = division.remarks;
        if !has_test_split && !division.splits[1].is_empty() {
            remarks = [found.remarks, remarks, vec![Remark::HeldOutImages]].concat();
        }

        let splits = division.splits.map(interleave);
        let groups = sample_groups(&splits, &found.for_folds);
        let files = splits.iter().flatten().map(|sample| rows[sample.row].file).collect();
        let splits = splits.map(|samples| {
            let pixels =
                samples.iter().flat_map(|sample| &rows[sample.row].features).copied().collect();
            Split::new(
                Images { width, pixels },
                samples.iter().map(|sample| sample.label).collect(),
            )
        });
        let dims = Dims { height: 1, columns: width, channels: 1 };
        let manifest = Manifest::of(dims, names, names.len());
        let manifest = manifest.with_backbone(Some(backbone.clone()));
        let data = Self::of_manifest("folder", manifest, splits).with_files(files, backbone.side());
        Some(data.with_groups(groups).with_remarks(remarks).with_conventions(conventions))
    }

    /// Renumbers the labels in the order of `names`, which may have further classes. `None` if one of
    /// the samples is in a class that `names` lacks, or the task is not classification.
    pub fn with_classes(&self, names: &[String]) -> Option<Self> {
        if !self.task().is_classification() {
            return None;
        }
        let index = NameIndex::new(names);
        let labels: Vec<_> = self.names().iter().map(|name| index.position(name)).collect();
        let relabelled = |split: &Split| {
            let own = split
                .labels()
                .iter()
                .map(|label| Label::try_from((*labels.get(usize::from(*label))?)?).ok());
            Some(split.with_labels(own.collect::<Option<_>>()?))
        };
        let splits = [relabelled(self.train_split())?, relabelled(self.test_split())?];
        let outline =
            self.outline().cloned().unwrap_or_else(|| Manifest::of(self.shape().dims(), &[], 0));
        let data = Self::of_manifest(self.kind(), outline.with_names(names), splits);
        Some(Self { content: data.content, ..self.clone() })
    }
}

/// The features of one photo.
#[derive(Clone, Debug)]
pub struct FeatureRow {
    /// The hash of the file that they come from. It decides their place in the set.
    pub file: FileHash,
    /// The name of that file.
    pub name: String,
    /// The index of its class.
    pub label: u8,
    /// Whether it lay in a test split.
    pub is_test: bool,
    /// Equally many in all rows.
    pub features: Vec<u8>,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(all: &[&str]) -> Vec<String> {
        all.iter().map(|name| (*name).to_owned()).collect()
    }

    #[test]
    fn the_order_of_arrival_has_no_effect() {
        let row = |at: u8| FeatureRow {
            file: [at; 32],
            name: format!("{at}.features"),
            label: at % 2,
            is_test: false,
            features: vec![at; 3],
        };
        let backbone = BackboneId::torchvision().with_stages(96);
        let set = |rows: Vec<FeatureRow>| {
            Data::from_features(
                &backbone,
                &names(&["a", "b"]),
                &rows,
                &Reading::default(),
                &Hints::default(),
            )
        };
        let data = set((0..40).map(row).collect()).unwrap();
        assert_eq!(data.id(), set((0..40).rev().map(row).collect()).unwrap().id());
        assert_eq!((data.shape().train, data.shape().test), (34, 6));
        assert_eq!(data.train(1).row(5), [data.files()[5][0]; 3]);
        assert!(set((0..4).map(row).collect()).is_none());
    }

    #[test]
    fn labels_follow_the_names_of_the_run() {
        let data = Data::from_images([1, 1, 1], (&[7, 8], &[0, 1]), (&[9], &[1])).unwrap();
        let wider = data.with_classes(&names(&["1", "x", "0"])).unwrap();
        assert_eq!(
            (wider.train_split().labels(), wider.test_split().labels()),
            (&[2, 0][..], &[0][..])
        );
        assert_eq!((wider.shape().classes, wider.train(1).row(1)), (3, &[8][..]));
        assert!(data.with_classes(&names(&["1", "x"])).is_none());
    }
}
