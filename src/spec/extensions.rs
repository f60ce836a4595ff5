//! What a spec has gained since its fields were released: later settings, the findings of trials, and how its files were read.
//!
//! Rule: only this file knows where in a spec they are stored. A spec without them keeps its bytes and its meaning.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{
    canonical::Spec, choices::Placement, form::SampleForm, settings::builder::SpecBuilder,
};
use crate::data::{
    BackboneId, Background, Baseline, Conventions, Data, Details, Hints, Source, SplitPlan,
    SplitRecord, Task, Tones, kind_of,
};
use crate::{ff::Target, text::NameIndex};

/// Training images of MNIST and of its replacements, which are all on black.
const MNIST_IMAGES: u64 = 60_000;

/// Whether the set with this id is one of image files or table rows, which have fingerprints.
pub(crate) fn has_listed_samples(data_id: &str) -> bool {
    ["folder", "csv"].contains(&kind_of(data_id))
}

/// A new setting is a field here. It is stored under its name, unless it has its default.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct NamedSettings {
    /// Whether the layer starts from a linear probe.
    pub(crate) probe_init: bool,
    /// The fits of which that probe is the mean, if there are several.
    pub(crate) probe_fits: Option<usize>,
    /// The number of training samples that it learns from, if not all.
    pub(crate) limit: Option<u32>,
    /// Whether small photos are stored at their own size.
    pub(crate) compact_photos: bool,
    /// The bytes of all photos, if they are stored as JPEG. Helpers check their room by it.
    pub(crate) jpeg_bytes: Option<u64>,
    /// The calibration that the result may be no surer than, because the initial model may know the held-out samples.
    pub(crate) calibration_limit: Option<Target>,
}

impl NamedSettings {
    fn stored(&self) -> BTreeMap<String, Value> {
        let defaults = json!(Self::default());
        let mut all: BTreeMap<String, Value> =
            serde_json::from_value(json!(self)).unwrap_or_default();
        all.retain(|name, value| *value != defaults[name]);
        all
    }
}

impl SampleForm {
    /// The backbone whose outputs the samples are, if they are features of photos.
    #[must_use]
    pub fn backbone(&self) -> Option<&BackboneId> {
        self.conventions.backbone.as_ref()
    }

    /// The network that turns the free text of a table into features.
    pub(crate) fn text_encoder(&self) -> Option<&BackboneId> {
        self.conventions.text_encoder()
    }

    /// Whether the samples are photos, on which a pretrained network is trained further.
    pub(crate) fn is_fine_tuning(&self) -> bool {
        self.conventions.details().is_fine_tuning
    }

    /// Whether the photos of a tuning are squeezed into their square.
    pub(crate) fn is_squeezed(&self) -> bool {
        self.conventions.details().squeezed
    }

    pub(super) fn frozen_weights(&self) -> Option<&BackboneId> {
        self.conventions.details().frozen.as_ref()
    }

    pub(super) fn baseline(&self) -> Option<&Baseline> {
        self.conventions.details().baseline.as_deref()
    }

    /// The training samples that the last steps answer, in ascending order.
    pub(super) fn held_out(&self) -> &[u32] {
        self.baseline().map_or(&self.conventions.details().held_out, |baseline| &baseline.held_out)
    }

    pub(crate) fn label_column(&self) -> Option<&str> {
        self.conventions.label()
    }

    pub(crate) fn tones(&self) -> Tones {
        self.conventions.tones()
    }

    /// The divisor of the scores, if the model is calibrated.
    pub(crate) fn divisor(&self) -> Option<f32> {
        Some(f32::from(self.conventions.details().temperature?.max(1)) / 100.0)
    }

    /// Whether the names of the class folders were not recorded, as in format 2.
    pub(crate) fn is_nameless(&self) -> bool {
        self.conventions.nameless
    }

    pub(crate) fn has_conventions_of(&self, other: &Self) -> bool {
        self.conventions == other.conventions
    }

    /// Clears the settings that travel in the form although they say nothing about a sample.
    pub(crate) fn clear_training_settings(&mut self) {
        self.copy_training_settings(&Self::default());
    }

    fn copy_training_settings(&mut self, from: &Self) {
        let from = from.conventions.details();
        self.conventions.edit(|details| {
            details.balanced = from.balanced;
            details.first_chapter_steps = from.first_chapter_steps;
            details.extra_lag = from.extra_lag;
            details.settings.clone_from(&from.settings);
        });
    }
}

impl Spec {
    /// The settings and findings for which it has no field.
    pub(crate) fn extensions(&self) -> &Details {
        self.form.conventions.details()
    }

    pub(crate) fn edit(&mut self, change: impl FnOnce(&mut Details)) {
        self.form.conventions.edit(change);
    }

    /// What its model predicts.
    #[must_use]
    pub fn task(&self) -> Task {
        match self.target() {
            Target::Labels(_) => Task::Multilabel,
            Target::Number(_) => Task::Regression,
            Target::Class | _ => Task::Classification,
        }
    }

    pub(crate) fn target(&self) -> &Target {
        self.network.target()
    }

    pub(crate) fn set_target(&mut self, target: Target) {
        self.network.layers.set_target(target);
    }

    /// Whether the heads of the `initial` model fit this run.
    pub(crate) fn has_outputs_of(&self, initial: &Self) -> bool {
        self.form.names(self.network.classes) == initial.form.names(initial.network.classes)
            && initial.target().can_continue_with(self.target())
    }

    /// The classes among `names` that this spec does not have.
    pub(crate) fn lacking_classes(&self, names: &[String]) -> Vec<String> {
        let own = NameIndex::new(&self.form.names(self.network.classes));
        names.iter().filter(|name| own.position(name).is_none()).cloned().collect()
    }

    /// Whether it has all classes of `other`.
    pub(crate) fn has_classes_of(&self, other: &Self) -> bool {
        self.lacking_classes(&other.form.names(other.network.classes)).is_empty()
    }

    /// Makes the last `steps` answer the samples that it [holds out](Self::held_out).
    pub(crate) fn end_with_validation(&mut self, steps: u16) {
        self.network.layers.set_validation_steps(steps);
    }

    /// The training samples that it does not learn from, in ascending order.
    pub(crate) fn held_out(&self) -> &[u32] {
        self.form.held_out()
    }

    pub(crate) fn named_settings(&self) -> NamedSettings {
        serde_json::from_value(json!(self.extensions().settings)).unwrap_or_default()
    }

    pub(super) fn set_named_settings(&mut self, settings: &NamedSettings) {
        self.edit(|extensions| extensions.settings = settings.stored());
    }

    /// Makes the calibration of its last steps no surer than that of `initial`.
    pub(crate) fn limit_calibration(&mut self, initial: &Target) {
        let calibration_limit = Some(self.target().uncalibrated().no_surer_than(initial));
        self.set_named_settings(&NamedSettings { calibration_limit, ..self.named_settings() });
    }

    /// A spec that reads the same files, and keeps their photos lossless.
    pub(crate) fn without_jpeg_photos(&self) -> Self {
        let mut spec = self.clone();
        spec.set_named_settings(&NamedSettings { jpeg_bytes: None, ..self.named_settings() });
        spec
    }

    /// False if a later version, or a forger, has stored a setting that this one cannot read.
    pub(super) fn knows_all_settings(&self) -> bool {
        self.named_settings().stored() == self.extensions().settings
    }

    /// Takes from `original` all that follows neither from settings nor from samples.
    pub(crate) fn copy_findings(&mut self, original: &Self) {
        let chosen = self.form.clone();
        self.form.conventions = original.form.conventions.clone();
        self.form.copy_training_settings(&chosen);
        self.edit(|extensions| extensions.squeezed = chosen.is_squeezed());
        self.end_with_validation(original.network.layers.validation_steps());
        self.set_target(original.target().clone());
        if let calibration_limit @ Some(_) = original.named_settings().calibration_limit {
            self.set_named_settings(&NamedSettings { calibration_limit, ..self.named_settings() });
        }
    }

    /// This spec with the conventions of its data.
    pub(super) fn with_conventions(mut self, data: &Data) -> Self {
        // Machines with private images have to agree on a spec without comparing them.
        let measured = (self.placement != Placement::Federated).then(|| data.background());
        let background = measured.filter(|background| *background != self.implied_background());
        let backbone = data.backbone().cloned();
        self.form.conventions = Conventions { backbone, ..data.conventions().clone() };
        self.form.conventions.record_samples(data.sample_kind(), background);
        self = self.without_samples();
        if self.placement == Placement::Federated {
            let is_split_here = has_listed_samples(data.id());
            self.form.conventions.edit(|details| {
                let record = if is_split_here { details.split.take() } else { None };
                details.split = record.map(|record| record.shared_part().into());
            });
        }
        self
    }

    /// This spec without the record of training samples that versions 0.6 to 0.8 stored in it.
    pub(crate) fn without_samples(mut self) -> Self {
        self.edit(|details| {
            details.split = details.split.take().map(|record| record.without_samples().into());
        });
        self
    }

    pub(crate) fn split_record(&self) -> Option<&SplitRecord> {
        self.extensions().split.as_deref()
    }

    /// The plan that splits its files again.
    pub(crate) fn split_plan(&self) -> SplitPlan {
        self.split_record().map_or(SplitPlan::UNRECORDED, SplitRecord::plan)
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
        self.form.frozen_weights()
    }

    /// The file that its model needs: the frozen weights, or else the backbone or the text encoder.
    pub(crate) fn pretrained_weights(&self) -> Option<&BackboneId> {
        self.frozen_weights().or(self.form.backbone()).or(self.form.text_encoder())
    }

    /// The pretrained networks that its result may need, which is its own model, its quick one or both. Some may come twice.
    pub(crate) fn networks_of_result(&self) -> impl Iterator<Item = BackboneId> {
        let of_quick = self.baseline().map(|baseline| &baseline.backbone);
        self.pretrained_weights().into_iter().chain(of_quick).flat_map(BackboneId::networks)
    }

    /// The quick model that it is weighed against.
    pub(crate) fn baseline(&self) -> Option<&Baseline> {
        self.form.baseline()
    }

    /// Whether its result may be a mean of its own model and the quick one.
    pub(crate) fn is_averaged(&self) -> bool {
        self.baseline().is_some_and(|baseline| baseline.is_averaged)
    }

    /// The file from which the quick model is fitted, if the run need not wait for it.
    pub(crate) fn late_fit_inputs(&self) -> Option<&BackboneId> {
        self.baseline().filter(|baseline| baseline.is_late).map(|baseline| &baseline.file)
    }

    /// The spec as its run began, if its model has since got the profile of a late fit, or a calibration.
    pub(super) fn without_late_findings(&self) -> Option<Self> {
        let has_profile =
            self.late_fit_inputs().is_some() && self.extensions().ood_detector.is_some();
        let is_validated = !self.held_out().is_empty() && self.target().needs_validation();
        if !has_profile && !is_validated {
            return None;
        }

        let mut spec = self.clone();
        if has_profile {
            spec.edit(|extensions| extensions.ood_detector = None);
        }
        spec.set_target(self.target().uncalibrated());
        Some(spec)
    }

    /// Whether helpers train before they have all photos.
    #[cfg(feature = "net")]
    pub(crate) fn streams_photos(&self) -> bool {
        self.form.is_fine_tuning() && self.placement.is_by_chapter()
    }

    /// Its own backbone, or that of its quick model.
    pub(crate) fn quick_backbone(&self) -> Option<&BackboneId> {
        self.form.backbone().or(self.baseline().map(|baseline| &baseline.backbone))
    }

    /// Whether all classes count the same, however many samples they have.
    pub(crate) fn is_balanced(&self) -> bool {
        self.extensions().balanced || self.network.adjusts_logits()
    }

    /// The background of the training images.
    pub(crate) fn background(&self) -> Background {
        self.extensions().background.unwrap_or_else(|| self.implied_background())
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
        let task = (self.task() != Task::Classification).then(|| self.task());
        let number_size =
            self.target().as_number().map(|scale| scale.mean().abs().max(scale.unit()));
        Hints {
            label,
            classes,
            tones,
            task,
            number_size,
            is_untyped: !self.extensions().is_typed,
            split: self.split_plan(),
            ..Hints::default()
        }
        .with_details(self.extensions())
    }
}

impl SpecBuilder {
    /// `hints`, with what these settings say about reading files.
    pub(crate) fn over_hints(&self, hints: Hints) -> Hints {
        let task = self.typed_task().or(hints.task);
        // The classes and columns of a model say nothing about those of another task.
        let is_same_task = task.unwrap_or_default() == hints.task.unwrap_or_default();
        let label = if self.label_columns.is_none() { hints.label } else { None };
        let label_columns =
            if is_same_task && self.target.is_none() { hints.label_columns } else { Vec::new() };

        // What an initial model has recorded still holds, so lists are added to.
        let mut declared = hints.declared;
        let lists = [
            (&mut declared.categorical, &self.categorical),
            (&mut declared.numeric, &self.numeric),
        ];
        for (known, named) in lists {
            known.extend(named.iter().flatten().cloned());
            known.sort();
            known.dedup();
        }
        for list in self.missing.iter().flatten() {
            declared.add_missing(list);
        }
        declared.label_separator = self.label_separator.clone().or(declared.label_separator);
        declared.time_column = self.time_column.clone().or(declared.time_column);
        declared.decimal = self.decimal.or(declared.decimal);

        Hints {
            declared,
            task,
            classes: if is_same_task { hints.classes } else { Vec::new() },
            label_columns: self.label_columns.clone().unwrap_or(label_columns),
            label: self.target.clone().or(label),
            are_classes: self.classes.is_some(),
            labels: self.labels.or(hints.labels),
            group_by: self.group_by.clone().or(hints.group_by),
            date_order: self.date_order,
            ..hints
        }
    }
}
