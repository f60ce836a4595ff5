//! The conventions of the training files, recorded so that later files are read the same way.
//!
//! Rule: a spec without such records keeps its bytes and its meaning.

use super::{canonical::Spec, choices::Placement, settings::builder::SpecBuilder};
use crate::data::{
    BackboneId, Background, Baseline, Conventions, Data, Hints, Source, SplitPlan, SplitRecord,
    kind_of,
};

/// Training images of MNIST and of its replacements, which are all on black.
const MNIST_IMAGES: u64 = 60_000;

/// Whether the set with this id is one of image files or table rows, which have fingerprints.
pub(crate) fn has_listed_samples(data_id: &str) -> bool {
    ["folder", "csv"].contains(&kind_of(data_id))
}

impl Spec {
    /// The same spec with the conventions of its data.
    pub(super) fn with_conventions(mut self, data: &Data) -> Self {
        // Machines with private images have to agree on a spec without comparing them.
        let measured = (self.placement != Placement::Federated).then(|| data.background());
        let background = measured.filter(|background| *background != self.implied_background());
        let backbone = data.backbone().cloned();
        self.form.conventions = Conventions { backbone, ..data.conventions().clone() };
        self.form.conventions.record_samples(data.sample_kind(), background);
        if self.placement == Placement::Federated {
            let is_split_here = has_listed_samples(data.id());
            self.form.conventions.edit(|details| {
                let record = details.split.take().filter(|_| is_split_here);
                details.split = record.map(|record| record.shared_part().into());
            });
        }
        self
    }

    pub(crate) fn split_record(&self) -> Option<&SplitRecord> {
        self.form.conventions.details().split.as_deref()
    }

    /// The plan that splits its files again.
    pub(crate) fn split_plan(&self) -> SplitPlan {
        self.split_record().map_or(SplitPlan::LEGACY, SplitRecord::plan)
    }

    /// Its `--test-share`, if that is recorded and not the default.
    pub(crate) fn test_share(&self) -> Option<f64> {
        match Source::of_id(&self.data) {
            Some(Source::Digits { test: 0, .. }) => Some(0.0),
            _ => self.split_record()?.share(),
        }
    }

    /// The weights beside its adapters, if it has any.
    pub(crate) fn frozen_weights(&self) -> Option<&BackboneId> {
        self.form.conventions.details().frozen.as_ref()
    }

    /// Those, or else its backbone: the files that its model needs.
    pub(crate) fn pretrained_weights(&self) -> Option<&BackboneId> {
        self.frozen_weights().or(self.form.backbone())
    }

    /// The pretrained networks that its result may need, which is its own model or its quick one. Some may come twice.
    pub(crate) fn networks_of_result(&self) -> impl Iterator<Item = BackboneId> {
        let of_quick = self.baseline().map(|baseline| &baseline.backbone);
        self.pretrained_weights().into_iter().chain(of_quick).flat_map(BackboneId::networks)
    }

    /// The quick model that it has to beat.
    pub(crate) fn baseline(&self) -> Option<&Baseline> {
        self.form.conventions.details().baseline.as_deref()
    }

    /// Its own backbone, or that of the quick model that it has to beat.
    pub(crate) fn quick_backbone(&self) -> Option<&BackboneId> {
        self.form.backbone().or(self.baseline().map(|baseline| &baseline.backbone))
    }

    /// Whether all classes count the same, however many samples they have.
    pub(crate) fn is_balanced(&self) -> bool {
        self.form.conventions.details().balanced || self.network.adjusts_logits()
    }

    /// The background of the training images.
    pub(crate) fn background(&self) -> Background {
        let recorded = self.form.conventions.recorded_background();
        recorded.unwrap_or_else(|| self.implied_background())
    }

    fn implied_background(&self) -> Background {
        let steps = MNIST_IMAGES.checked_div(self.network.batch_size as u64);
        match kind_of(&self.data) {
            "digits" => Background::Dark(0),
            "mnist" if steps == Some(self.network.steps_per_epoch) => Background::Dark(0),
            _ => Background::Varied,
        }
    }

    /// Hints for reading ambiguous files as the training did.
    pub(crate) fn hints(&self) -> Hints {
        let label = self.form.conventions.label.clone();
        let classes = self.form.names(self.network.classes);
        let tones = Some(self.form.conventions.tones());
        Hints { label, classes, tones, split: self.split_plan(), ..Hints::default() }
            .with_details(self.form.conventions.details())
    }
}

impl SpecBuilder {
    /// `hints`, with what these settings say about reading files.
    pub(crate) fn over_hints(&self, hints: Hints) -> Hints {
        Hints {
            are_classes: self.classes.is_some(),
            labels: self.labels.or(hints.labels),
            group_by: self.group_by.clone().or(hints.group_by),
            date_order: self.date_order,
            ..hints
        }
    }
}
