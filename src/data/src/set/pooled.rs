//! Sets that are put together from several sources: features of photos that were computed elsewhere, and a machine's
//! own samples under the classes of a federated run.

use super::{Data, Split, features::FileHash, groups, manifest::Manifest};
use crate::{
    backbone_id::BackboneId,
    conventions::Conventions,
    images::Images,
    label::Label,
    shape::Dims,
    source::{hints::Hints, reading::Reading, remark::Remark},
    split::{
        division::Splitter,
        order::{Sample, interleave},
        photos::{MAX_PAIRS, Photos},
        thumbnail::Thumbnail,
    },
    text::NameIndex,
};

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

impl Data {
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
            ranked_groups: hints.behaviour().groups_features.then_some(&found.for_split[..]),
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
        let groups = groups::sample_groups(&splits, &found.for_folds);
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
        assert_eq!((wider.train_labels(), wider.test_labels()), (&[2, 0][..], &[0][..]));
        assert_eq!((wider.shape().classes, wider.train(1).row(1)), (3, &[8][..]));
        assert!(data.with_classes(&names(&["1", "x"])).is_none());
    }
}
