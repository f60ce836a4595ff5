//! What a layer reads in one step.

use std::borrow::Cow;

use ndarray::{Array2, aview2};

use super::Label;
use crate::shard::Activations;
use crate::spec::NetworkSpec;
use crate::target::Truth;

/// B samples of D values for the first layer.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Batch {
    /// B x D preprocessed values, row-major.
    pub pixels: Array2<f32>,
    /// B right labels.
    pub labels: Vec<Label>,
    /// B wrong labels; empty without a negative pass. Only goodness has one, and its labels fit a byte.
    pub negatives: Vec<u8>,
    /// The right outputs of labels or a number, from [`Target::encode`](crate::Target::encode); empty for classes.
    pub outputs: Array2<f32>,
}

impl Batch {
    /// These samples with these right outputs.
    #[must_use]
    pub fn with_outputs(self, outputs: Array2<f32>) -> Self {
        Self { outputs, ..self }
    }
}

/// The input of any layer in one step.
#[derive(Debug)]
pub struct LayerInput<'a> {
    pub(crate) values: &'a Array2<f32>,
    /// The logits of the lower layers; `None` for the first.
    pub(crate) logits: Option<&'a Array2<f32>>,
    pub(crate) labels: &'a [Label],
    pub(crate) negatives: &'a [u8],
    pub(crate) outputs: Option<&'a Array2<f32>>,
}

impl<'a> LayerInput<'a> {
    /// The input of the first layer.
    #[must_use]
    pub fn from_batch(Batch { pixels, labels, negatives, outputs }: &'a Batch) -> Self {
        Self { values: pixels, logits: None, labels, negatives, outputs: Some(outputs) }
    }

    /// The input of an upper layer: the outputs of the one below, and the right labels.
    #[must_use]
    pub fn from_outputs(below: &'a Activations, labels: &'a [Label]) -> Self {
        Self {
            values: &below.states,
            logits: Some(&below.logits),
            labels,
            negatives: &[],
            outputs: None,
        }
    }

    /// This input with the right outputs of labels or a number, as in [`Batch::outputs`].
    #[must_use]
    pub fn with_outputs(self, outputs: &'a Array2<f32>) -> Self {
        Self { outputs: Some(outputs), ..self }
    }

    pub(crate) fn truth(&self) -> Truth<'_> {
        Truth {
            labels: self.labels,
            outputs: self.outputs.map_or(aview2::<f32, 0>(&[]), |outputs| outputs.view()),
        }
    }

    pub(crate) fn lower_logits(&self, spec: &NetworkSpec) -> Cow<'a, Array2<f32>> {
        match self.logits {
            Some(logits) => Cow::Borrowed(logits),
            None => Cow::Owned(Array2::zeros((self.labels.len(), spec.output_logits()))),
        }
    }
}
