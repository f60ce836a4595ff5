//! The samples that a model was trained on, in a form of bounded size.
//!
//! A small set is listed in full. Of a large one, only the training samples at the positions of test samples are.
//!
//! The record shows whether a given sample was trained on, so it stays on the machine that read the files.
//! Specs of versions 0.6 to 0.8 contain it, and its bound is the room that they had.
//!
//! Rule: a training sample is never reported as unseen, unless the record says that it has gaps.

use std::collections::BTreeSet;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde::{Deserialize, Serialize};

use crate::{
    label::BYTE_CLASSES,
    split::{Fingerprint, fingerprint},
};

/// The start of a fingerprint. A full list mistakes one new sample in a million for a seen one.
type Entry = [u8; 4];

fn entry(identity: &Identity) -> Entry {
    identity.fingerprint.first_chunk().copied().unwrap_or_default()
}

/// JSON numbers are exact only up to 53 bits.
fn upper_half(position: Position) -> u32 {
    (position >> u32::BITS) as u32
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Status {
    Unseen,
    Unknown,
    Seen,
}

/// What is known of the samples that a model was trained on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct SeenSamples {
    scheme: Scheme,
    listed: Entries,
    /// If set, the list covers only the positions whose upper half is less.
    #[serde(skip_serializing_if = "Option::is_none")]
    below: Option<u32>,
    /// Whether it was also trained on samples of which nothing is known.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    has_gaps: bool,
    /// A digest of a test split that it has not seen.
    #[serde(skip_serializing_if = "Option::is_none")]
    test: Option<u32>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
struct Entries(BTreeSet<Entry>);

impl TryFrom<String> for Entries {
    type Error = base64::DecodeError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let bytes = STANDARD.decode(text)?;
        let (entries, _) = bytes.as_chunks();
        Ok(Self(entries.iter().copied().collect()))
    }
}

impl From<Entries> for String {
    fn from(Entries(entries): Entries) -> Self {
        STANDARD.encode(Vec::from_iter(entries).as_flattened())
    }
}

fn digest(samples: impl Iterator<Item = Identity>) -> u32 {
    samples.fold(0, |sum, sample| sum.wrapping_add(u32::from_be_bytes(entry(&sample))))
}

/// The number of samples that a record may list.
#[derive(Clone, Copy)]
pub(crate) struct Capacity(usize);

impl Capacity {
    const MAX: usize = 4500;

    /// What a record may take of a spec, together with the names.
    const SPEC_BYTES: usize = 60 << 10;

    /// What the out-of-distribution detector and the validation set of photos take, at most.
    pub(crate) const PHOTO_BYTES: usize = 28 << 10;

    /// In a spec with these class names, and this many bytes of other content.
    pub(crate) fn beside(classes: &[String], bytes: usize) -> Self {
        let names = serde_json::to_vec(classes).map_or(0, |json| json.len());
        // With more classes, the names have room of their own.
        let names = if classes.len() <= BYTE_CLASSES { names } else { 0 };
        let free = Self::SPEC_BYTES.saturating_sub(names + bytes);
        Self((free * 3 / 4 / size_of::<Entry>()).min(Self::MAX))
    }

    /// A full list leaves room for those of the models that continue from it.
    fn for_full_list(self) -> usize {
        self.0 * 8 / 9
    }
}

impl SeenSamples {
    /// For a model without a record.
    pub fn unknown() -> Self {
        Self { has_gaps: true, ..Self::default() }
    }

    /// The samples that `earlier` does not list. If they are too many, only those below `threshold`.
    pub(super) fn of(
        mut samples: Vec<Identity>,
        scheme: Scheme,
        earlier: &Self,
        threshold: Position,
        capacity: Capacity,
    ) -> Self {
        if earlier.scheme.fingerprints == scheme.fingerprints {
            samples.retain(|sample| !earlier.listed.0.contains(&entry(sample)));
        }
        let used = earlier.listed.0.len();
        let mut below = None;
        if samples.len() > capacity.for_full_list().saturating_sub(used) {
            samples.retain(|sample| sample.position < threshold);
            samples.sort_unstable_by_key(|sample| sample.position);
            let first_left_out = samples.get(capacity.0.saturating_sub(used));
            let end = upper_half(first_left_out.map_or(threshold, |sample| sample.position));
            samples.retain(|sample| upper_half(sample.position) < end);
            below = Some(end);
        }
        let listed = Entries(samples.iter().map(entry).collect());
        Self { scheme, listed, below, has_gaps: false, test: None }
    }

    pub(super) fn with_gaps(self, has_gaps: bool) -> Self {
        Self { has_gaps, ..self }
    }

    pub(super) fn with_unseen_test(self, test: impl Iterator<Item = Identity>) -> Self {
        Self { test: Some(digest(test)), ..self }
    }

    pub(super) fn is_unseen_test(&self, test: impl Iterator<Item = Identity>) -> bool {
        self.test.is_some_and(|known| known == digest(test))
    }

    pub(super) fn has_gaps(&self) -> bool {
        self.has_gaps
    }

    /// Whether there were too many training samples to list.
    pub fn is_truncated(&self) -> bool {
        self.below.is_some()
    }

    /// Whether it lists every training sample.
    pub fn is_complete(&self) -> bool {
        !self.has_gaps && self.below.is_none()
    }

    pub(crate) fn scheme(&self) -> Scheme {
        self.scheme
    }

    /// What it says about identities of this scheme.
    pub(super) fn in_scheme(&self, scheme: Scheme) -> Self {
        if self.scheme.fingerprints != scheme.fingerprints {
            return Self { scheme, ..Self::unknown() };
        }
        let below = self.below.map(|end| if self.scheme == scheme { end } else { 0 });
        Self { scheme, below, ..self.clone() }
    }

    /// With the samples of the model that this one started from.
    pub(super) fn after(mut self, earlier: &Self) -> Self {
        let earlier = earlier.in_scheme(self.scheme);
        self.listed.0.extend(earlier.listed.0);
        self.below = self.below.into_iter().chain(earlier.below).min();
        self.has_gaps |= earlier.has_gaps;
        self
    }

    /// Whether it lists the sample with this fingerprint.
    pub(super) fn lists(&self, fingerprint: Fingerprint) -> bool {
        self.listed.0.contains(&entry(&Identity { fingerprint, ..Identity::default() }))
    }

    pub(super) fn status(&self, sample: &Identity) -> Status {
        if self.listed.0.contains(&entry(sample)) {
            Status::Seen
        } else if self.below.is_some_and(|end| upper_half(sample.position) >= end) {
            Status::Unknown
        } else {
            Status::Unseen
        }
    }
}

/// A pseudo-random place between 0 and `u64::MAX`. The lowest share of that range is held out.
pub(crate) type Position = u64;

pub(crate) fn position_of(bytes: &[u8]) -> Position {
    u64::from_be_bytes(fingerprint(blake3::hash(bytes).as_bytes()))
}

/// The position below which this share of all lies.
pub(crate) fn threshold(share: f64) -> Position {
    (share * u64::MAX as f64) as u64
}

/// What a sample is known by, whatever its label is, and whichever other samples there are.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Identity {
    pub(crate) fingerprint: Fingerprint,
    /// The position of its subject, or else of its content.
    pub(crate) position: Position,
    /// The position of its group: its own, unless it is a near copy of another sample.
    pub(crate) group: Position,
}

impl Identity {
    pub(crate) fn new(fingerprint: Fingerprint, subject: Option<&str>) -> Self {
        let position = position_of(subject.map_or(&fingerprint, str::as_bytes));
        Self { fingerprint, position, group: position }
    }
}

/// Digests of what went into the identities of a set. Those of two sets compare only where these are equal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Scheme {
    pub(crate) fingerprints: u32,
    pub(crate) positions: u32,
}

impl Scheme {
    /// Fingerprints of whole files.
    pub(crate) const FILES: u32 = 0;

    pub(crate) fn digest<'a>(names: impl IntoIterator<Item = &'a str>) -> u32 {
        position_of(Vec::from_iter(names).join("\n").as_bytes()) as u32
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Identities {
    pub(crate) by_row: Vec<Identity>,
    pub(crate) scheme: Scheme,
}
