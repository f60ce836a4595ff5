//! Specs of format 2, which did not record the form of a sample.
//!
//! Rule: only files are upgraded, never the specs of peers. Format 2 had no rounded changes and no branches.

use serde::Deserialize;

use super::{
    bounds::SPEC_FORMAT,
    canonical::Spec,
    choices::{ActivationKind, Classifier, Placement},
    error::ForeignSpecError,
    form::SampleForm,
};
use crate::{
    data::{Conventions, Data, kind_of},
    ff::{NetworkSpec, Rounding},
};

/// The format that is read.
const EARLIER: u32 = 2;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Earlier {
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
    /// The same spec with id and form as `original` has them, if that is a run of format 2 on these data.
    pub(crate) fn named_as(self, original: &Self, data: &Data) -> Self {
        if self.data == original.data || !data.has_id(&original.data) {
            return self;
        }
        Self { data: original.data.clone(), form: original.form.clone(), ..self }
    }

    /// Reads a spec from a file, which may be of the format before.
    ///
    /// # Errors
    /// As [`Spec::from_canonical`].
    pub(crate) fn from_file(bytes: &[u8]) -> Result<Self, ForeignSpecError> {
        Self::from_canonical(upgraded(bytes).as_deref().unwrap_or(bytes))
    }
}

/// The form of a sample of so many pixels: a square, of three planes if that is what fits.
fn form(width: usize, data: &str) -> SampleForm {
    let side = |pixels: usize| Some(pixels.isqrt()).filter(|side| side * side == pixels);
    let (channels, height, width) = match (side(width), side(width / 3)) {
        (Some(side), _) => (1, side, side),
        (None, Some(side)) if width.is_multiple_of(3) => (3, side, side),
        _ => (1, 1, width),
    };
    let nameless = ["folder", "private"].contains(&kind_of(data));
    let conventions = Conventions { nameless, ..Conventions::default() };
    SampleForm { channels, height, width, classes: Vec::new(), table: Vec::new(), conventions }
}

/// The canonical bytes that the same spec has today; `None` if the bytes are not of the earlier format.
fn upgraded(bytes: &[u8]) -> Option<Vec<u8>> {
    let earlier: Earlier = serde_json::from_slice(bytes).ok()?;
    let Earlier {
        format,
        data,
        placement,
        activations,
        classifier,
        epochs,
        chapter_steps,
        network,
    } = earlier;
    network.check().ok()?;
    let spec = Spec {
        format: SPEC_FORMAT,
        form: form(network.layers.map(0).values(), &data),
        data,
        placement,
        activations,
        classifier,
        epochs,
        chapter_steps,
        network,
        rounding: Rounding::USUAL,
        start: None,
    };
    (format == EARLIER).then(|| spec.canonical())
}
