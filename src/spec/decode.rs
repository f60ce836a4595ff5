//! Decodes and checks a spec from a peer or a file.
//!
//! Rule: only files are upgraded from format 2, never the specs of peers.

use ffp2p_proto::MAX_SHARDS;
use serde::Deserialize;

use super::{
    ActivationKind, Classifier, ForeignSpecError, Placement, SampleForm, Spec,
    canonical::{MAX_EPOCHS, MAX_SPEC_BYTES, MAX_WEIGHTS, SPEC_FORMAT, weights},
};
use crate::{
    data::{Conventions, Data, MAX_CLASSES, PRIVATE, kind_of},
    ff::{NetworkSpec, Rounding},
    text::shown,
};

/// Characters shown of a syntax error, which may quote untrusted bytes.
const MAX_SHOWN: usize = 200;

/// The field that all formats share.
#[derive(Deserialize)]
struct Format {
    format: u32,
}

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
    /// Reads a spec from untrusted canonical bytes.
    ///
    /// # Errors
    /// If the bytes are not a spec, or its numbers are out of range.
    pub fn from_canonical(bytes: &[u8]) -> Result<Self, ForeignSpecError> {
        if bytes.len() > MAX_SPEC_BYTES {
            return Err(ForeignSpecError::Range);
        }
        let syntax = |error: serde_json::Error| {
            ForeignSpecError::Syntax(shown(&error.to_string()).chars().take(MAX_SHOWN).collect())
        };
        let Format { format } = serde_json::from_slice(bytes).map_err(syntax)?;
        if format != SPEC_FORMAT {
            return Err(ForeignSpecError::Format(format));
        }
        let spec: Self = serde_json::from_slice(bytes).map_err(syntax)?;
        spec.network.check()?;
        if !spec.classifier.suits(spec.network.objective) {
            return Err(ForeignSpecError::Classifier);
        }
        let network = &spec.network;
        spec.check_branches().map_err(|_| ForeignSpecError::Branches)?;
        let is_private = spec.data.starts_with(PRIVATE);
        let can_federate = spec.check_privacy().is_ok() && spec.rounding.is_usual();
        if is_private != (spec.placement == Placement::Federated) || (is_private && !can_federate) {
            return Err(ForeignSpecError::Private);
        }
        let in_range = (1..=MAX_EPOCHS).contains(&spec.epochs)
            && (1..=network.steps_per_epoch).contains(&spec.chapter_steps)
            && spec.check_first_chapter().is_ok()
            && spec.check_lag().is_ok()
            && spec.check_probe().is_ok()
            && network.steps == spec.epochs.saturating_mul(network.steps_per_epoch)
            && network.classes <= MAX_CLASSES
            && spec.shard_count() <= MAX_SHARDS
            && weights(network) <= MAX_WEIGHTS
            && spec.start.as_ref().is_none_or(|start| start.blob().is_some())
            && (spec.target().is_class() || !is_private)
            && spec.form.fits(network);
        if !in_range {
            return Err(ForeignSpecError::Range);
        }
        // Ignoring an unknown setting would train the wrong network.
        if spec.canonical() == bytes && spec.knows_all_settings() {
            Ok(spec)
        } else {
            Err(ForeignSpecError::Unknown)
        }
    }

    /// Takes the data id and form of `original`, if that is a format 2 run on the same data.
    pub(crate) fn named_as(self, original: &Self, data: &Data) -> Self {
        if self.data == original.data || !data.has_id(&original.data) {
            return self;
        }
        Self { data: original.data.clone(), form: original.form.clone(), ..self }
    }

    /// Reads a spec from a file, which may be in format 2.
    pub(crate) fn from_file(bytes: &[u8]) -> Result<Self, ForeignSpecError> {
        Self::from_canonical(upgraded(bytes).as_deref().unwrap_or(bytes))
    }
}

/// Guesses a sample's form from its length: a grey square, an RGB square, or else one row.
fn guess_form(width: usize, data: &str) -> SampleForm {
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
