//! From settings to a checked spec.
//!
//! Rule: behind this every number is in range and the data set fits the layers.

use super::{
    bounds::{MAX_SPEC_BYTES, SPEC_FORMAT},
    branches,
    builder::SpecBuilder,
    canonical::Spec,
    check,
    choices::{Placement, name},
    defaults,
    error::{Problem, SpecError},
    form::SampleForm,
    length::length,
    private, rounding,
    run::Checked,
};
use crate::{data::Data, ff::NetworkSpec};

impl SpecBuilder {
    /// Fills in the defaults, and checks everything against the data set.
    ///
    /// # Errors
    /// The first setting that is wrong, with what would be right.
    pub fn build(&self, data: &Data) -> Result<Spec, SpecError> {
        let spec = self.clone().or(self.chosen(data)).complete(data)?.with_conventions(data);
        if spec.canonical().len() > MAX_SPEC_BYTES {
            return Err(SpecError::new("data", data.id(), Problem::ClassNames));
        }
        Ok(spec)
    }

    /// The spec that version 0.1.0 built from these settings.
    pub(crate) fn build_legacy(&self, data: &Data) -> Result<Spec, SpecError> {
        self.clone().or(self.chosen_legacy(data)).complete(data)
    }

    /// The spec of these settings, whatever their recipe is.
    pub(super) fn complete(&self, data: &Data) -> Result<Spec, SpecError> {
        let shape = data.shape();
        let classes = check::classes(self, &shape)?;
        let mut network = check::with_defaults(self, shape.width, classes);
        if self.batch_size.is_none() {
            network.batch_size =
                defaults::batch_size(network.batch_size, self.placement, shape.train);
        }
        let rules @ (placement, activations) = check::rules(self, network.objective);
        let length = length(self, placement, shape.train, network.batch_size)?;
        let network = check::with_branches(self, network, rules, length.chapter_steps);
        let network = NetworkSpec {
            steps: length.epochs.saturating_mul(length.steps_per_epoch),
            steps_per_epoch: length.steps_per_epoch,
            standardized: !data.table().is_empty() || self.keep_brightness == Some(true),
            ..network
        };
        check::check(self, &network, data)?;
        branches::check(&network, rules, length.chapter_steps)?;
        let classifier = self.classifier.unwrap_or(defaults::CLASSIFIER);
        if !classifier.suits(network.objective) {
            return Err(SpecError::new("classifier", name(&classifier), Problem::NoGoodness));
        }
        let id = if placement == Placement::Federated {
            private::check(&network, activations)?;
            data.form(network.classes)
        } else {
            data.id().to_owned()
        };
        Ok(Spec {
            format: SPEC_FORMAT,
            data: id,
            form: SampleForm::of(data),
            placement,
            activations,
            classifier,
            epochs: length.epochs,
            chapter_steps: length.chapter_steps,
            network,
            rounding: rounding::of_new_run(placement),
            start: None,
        })
    }

    /// As [`SpecBuilder::build`], and keeps the data set with the spec.
    ///
    /// # Errors
    /// As [`SpecBuilder::build`].
    pub fn check(&self, data: Data) -> Result<Checked, SpecError> {
        Ok(Checked { spec: self.build(&data)?, data, start: None })
    }
}
