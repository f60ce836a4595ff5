//! Reads the specs of format 2, which old models and stores have.
//!
//! Rule: only files are upgraded, never the specs of peers.

use serde::Deserialize;

use super::{
    ActivationKind, Classifier, ForeignSpecError, Placement, SampleForm, Spec, bounds::SPEC_FORMAT,
};
use crate::{
    data::{Conventions, kind_of},
    ff::{NetworkSpec, Rounding},
};

/// Format 2 did not record the form of a sample, and had neither branches nor rounded changes.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Format2 {
    format: u32,
    data: String,
    placement: Placement,
    activations: ActivationKind,
    classifier: Classifier,
    epochs: u64,
    chapter_steps: u64,
    network: NetworkSpec,
}

impl Spec {
    /// Reads a spec from a file, which may be in format 2.
    pub(crate) fn from_file(bytes: &[u8]) -> Result<Self, ForeignSpecError> {
        Self::from_canonical(upgraded(bytes).as_deref().unwrap_or(bytes))
    }
}

fn side_of_square(pixels: usize) -> Option<usize> {
    let side = pixels.isqrt();
    (side * side == pixels).then_some(side)
}

/// Guesses a sample's form from its length: a grey square, an RGB square, or else one row.
fn guess_form(width: usize, data: &str) -> SampleForm {
    let (channels, height, width) = match (side_of_square(width), side_of_square(width / 3)) {
        (Some(side), _) => (1, side, side),
        (None, Some(side)) if width.is_multiple_of(3) => (3, side, side),
        _ => (1, 1, width),
    };
    let nameless = ["folder", "private"].contains(&kind_of(data));
    let conventions = Conventions { nameless, ..Conventions::default() };
    SampleForm { channels, height, width, classes: Vec::new(), table: Vec::new(), conventions }
}

/// Converts format 2 to today's canonical bytes; `None` for any other input.
fn upgraded(bytes: &[u8]) -> Option<Vec<u8>> {
    let old: Format2 = serde_json::from_slice(bytes).ok()?;
    old.network.check().ok()?;
    let spec = Spec {
        format: SPEC_FORMAT,
        form: guess_form(old.network.layers.map(0).values(), &old.data),
        data: old.data,
        placement: old.placement,
        activations: old.activations,
        classifier: old.classifier,
        epochs: old.epochs,
        chapter_steps: old.chapter_steps,
        network: old.network,
        rounding: Rounding::USUAL,
        start: None,
    };
    (old.format == 2).then(|| spec.canonical())
}
