//! What a sample is known by, whatever its label is, and whichever other samples there are.

use crate::split::order::{Fingerprint, fingerprint};

/// A pseudo-random place between 0 and `u64::MAX`. The lowest share of that range is held out.
pub(crate) type Position = u64;

pub(crate) fn position_of(bytes: &[u8]) -> Position {
    u64::from_be_bytes(fingerprint(blake3::hash(bytes).as_bytes()))
}

/// The position below which this share of all lies.
pub(crate) fn threshold(share: f64) -> Position {
    (share * u64::MAX as f64) as u64
}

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
