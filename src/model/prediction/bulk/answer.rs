//! An answer as the journal keeps it and as helpers send it.
//!
//! A byte of flags comes first. Each of the likeliest classes follows with its label in two bytes, and its probability in four.

use ndarray::ArrayView1;

use crate::model::{prediction::Prediction, trained_network::Model};

/// The classes that an answer keeps, which are as many as `--top` can show. The others get a probability of 0.
const KEPT_CLASSES: usize = 256;
const CLASS_BYTES: usize = size_of::<u16>() + size_of::<f32>();

const UNFAMILIAR: u8 = 1;
const INVERTED: u8 = 2;

/// The number of outputs that an answer keeps. Any label may be part of an answer, so all labels are kept.
fn kept(model: &Model) -> usize {
    let outputs = model.spec.network.classes;
    if model.spec.target().is_class() { outputs.min(KEPT_CLASSES) } else { outputs }
}

/// The labels of the `top` likeliest classes, in that order.
pub(crate) fn likeliest(row: ArrayView1<'_, f32>, top: usize) -> Vec<usize> {
    let mut classes = Vec::from_iter(row.iter().copied().zip(0..));
    let by_rank = |one: &(f32, usize), other: &(f32, usize)| {
        other.0.total_cmp(&one.0).then_with(|| one.1.cmp(&other.1))
    };
    if top < classes.len() {
        classes.select_nth_unstable_by(top, by_rank);
        classes.truncate(top);
    }
    classes.sort_unstable_by(by_rank);
    classes.into_iter().map(|(_, label)| label).collect()
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Answer {
    pub(crate) prediction: Prediction,
    /// Whether the image was inverted to match the training images.
    pub(crate) is_inverted: bool,
}

impl Answer {
    pub(super) fn encoded_len(model: &Model) -> usize {
        1 + kept(model) * CLASS_BYTES
    }

    pub(super) fn is_possible(&self, model: &Model) -> bool {
        self.prediction
            .probabilities
            .iter()
            .all(|probability| model.spec.target().allows_output(*probability))
    }

    pub(super) fn to_bytes(&self, model: &Model) -> Vec<u8> {
        let Prediction { probabilities, is_out_of_distribution, .. } = &self.prediction;
        let flags =
            u8::from(*is_out_of_distribution) * UNFAMILIAR + u8::from(self.is_inverted) * INVERTED;
        let mut bytes = vec![flags];
        for label in likeliest(probabilities.into(), kept(model)) {
            bytes.extend((label as u16).to_le_bytes());
            bytes.extend(probabilities[label].to_le_bytes());
        }
        bytes
    }

    /// `None` if the bytes are no answer of this model.
    pub(super) fn from_bytes(model: &Model, bytes: &[u8]) -> Option<Self> {
        if bytes.len() != Self::encoded_len(model) {
            return None;
        }

        let (flags, classes) = bytes.split_first()?;
        let mut probabilities = vec![0.0; model.spec.network.classes];
        for [low, high, probability @ ..] in classes.as_chunks::<CLASS_BYTES>().0 {
            let label = usize::from(u16::from_le_bytes([*low, *high]));
            *probabilities.get_mut(label)? = f32::from_le_bytes(*probability);
        }
        let prediction = Prediction {
            is_out_of_distribution: flags & UNFAMILIAR != 0,
            ..model.prediction(probabilities)
        };
        Some(Self { prediction, is_inverted: flags & INVERTED != 0 })
    }
}
