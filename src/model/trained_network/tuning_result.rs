//! The result of a tuning, from its own network and the file of its quick model.

use std::path::Path;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::json;

use super::Model;
use crate::{
    data::{Data, label},
    env::Env,
    ff::{Answers, Inline, Tensor, model_hash},
    model::{
        error::ModelError,
        formats::write_safetensors,
        measured::{MAX_OUTPUTS, scored_count},
        scoring::blocks,
        tuning::{
            comparison::{Comparison, Which, result_target, tuned_trial},
            quick_file::{
                FINDINGS, LateFindings, RecordedProbabilities, TEST_ANSWERS, TEST_OUTPUTS,
                TEST_PROBABILITIES, VALIDATION_PROBABILITIES, baseline_file, late_findings,
            },
        },
    },
    spec::Spec,
};

impl Model {
    /// The run's result. Only a tuning with a baseline has more than this model.
    pub(crate) fn into_result(mut self, env: &Env, which: Which) -> Result<Self, ModelError> {
        let quick_percent = match which {
            _ if self.spec.baseline().is_none() => 0,
            Which::Best => self.comparison(env).map_or(100, Comparison::quick_percent),
            Which::Quick => 100,
            Which::Tuned => 0,
        };
        if quick_percent == 100 {
            return Self::baseline_of(env, &self.spec);
        }
        // The spec was fixed before the temperature was known, so that goes into the weights.
        if let Some((_, fit)) =
            self.network.shards().last().and_then(|top| tuned_trial(&self.spec, top))
        {
            self.network.calibrate(f32::from(fit.hundredths) / 100.0);
        }
        let mut tuned_target = self.spec.target().clone();
        if let Some(top) = self.network.shards().last()
            && !self.spec.held_out().is_empty()
        {
            tuned_target = result_target(env, &self.spec, top, 0);
            self.spec.set_target(result_target(env, &self.spec, top, quick_percent));
        }
        if let Some(findings) = late_findings(env, &self.spec) {
            self.spec.edit(|extensions| extensions.ood_detector = findings.ood_detector);
            if self.spec.is_too_long() {
                self.spec.edit(|extensions| extensions.ood_detector = None);
            }
        }
        if quick_percent == 0 {
            return Ok(self);
        }
        let quick = Self::baseline_of(env, &self.spec)?;
        let is_kept = self.spec.baseline().is_some_and(|baseline| baseline.keeps_calibrations);
        self.with_quick_member(quick, quick_percent, is_kept.then_some(tuned_target))
            .ok_or(ModelError::NoQuickModel)
    }

    pub(crate) fn comparison(&self, env: &Env) -> Option<Comparison> {
        Comparison::of(env, &self.spec, self.network.shards().last()?)
    }

    /// The quick model of a tuning, from the cache.
    pub(crate) fn baseline_of(env: &Env, spec: &Spec) -> Result<Self, ModelError> {
        Self::read(
            Path::new("the run's quick model"),
            &baseline_file(env, spec).ok_or(ModelError::NoQuickModel)?,
        )
    }

    /// A quick model's file, with its answers for the test samples of its data. The member of an ensemble has a `validation` too.
    /// `records_all` is that of the tuning's [`Baseline`](crate::data::Baseline).
    pub(crate) fn to_baseline_file(
        &self,
        env: &Env,
        data: &Data,
        findings: Option<&LateFindings>,
        validation: Option<&RecordedProbabilities>,
        records_all: bool,
    ) -> std::io::Result<Vec<u8>> {
        let test = data.test_split();
        let mut answers = Vec::new();
        let mut recorded = RecordedProbabilities::new(test.count(), self.spec.network.classes);
        let mut outputs = Vec::new();
        for block in blocks(&self.spec.network, test.count()) {
            let found = self.probabilities_in(
                env,
                &test.read(block.iter().map(|at| *at as usize)),
                &Inline,
            );
            answers.extend(Answers::classes(&found));
            recorded.extend(&found);
            if records_all && outputs.len() < MAX_OUTPUTS {
                outputs.extend(&found);
            }
        }

        let mut tensors = self.network.tensors();
        if records_all {
            let shape = vec![scored_count(&self.spec, data), self.spec.network.classes];
            outputs.truncate(shape.iter().product());
            tensors.push(Tensor { name: TEST_OUTPUTS.to_owned(), shape, data: outputs });
        }

        let answers = label::to_bytes(&answers, self.spec.network.classes);
        let mut metadata = self.metadata(&model_hash(&tensors).to_string());
        metadata.insert(TEST_ANSWERS.to_owned(), STANDARD.encode(answers));
        if let Some(validation) = validation {
            metadata.insert(TEST_PROBABILITIES.to_owned(), recorded.to_text());
            metadata.insert(VALIDATION_PROBABILITIES.to_owned(), validation.to_text());
        }
        metadata
            .extend(findings.map(|findings| (FINDINGS.to_owned(), json!(findings).to_string())));
        let mut file = Vec::new();
        write_safetensors(&mut file, tensors.iter().map(Tensor::view).collect(), &metadata)?;
        Ok(file)
    }
}
