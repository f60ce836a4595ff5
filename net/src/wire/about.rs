//! A peer's unverifiable description of itself and its run.
//!
//! Rule: the text is untrusted. It must be short and free of control characters.

use std::time::Duration;

use bytes::Bytes;
use ffp2p_proto::NodeId;
use serde::{Deserialize, Serialize};

use crate::wire::greeting::is_node_name;

/// Maximum length of a text field.
const MAX_TEXT: usize = 64;

/// A run's spec, with the description by the peer that gave it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Described {
    /// The canonical spec; not verified.
    pub spec: Bytes,
    /// The description; `None` when it could not be read.
    pub about: Option<About>,
}

/// A peer's description of its run and of itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct About {
    /// The name of the node.
    pub node: String,
    /// The run's display name, if any.
    pub run: Option<String>,
    /// Time since it joined the run, seconds.
    pub age_seconds: u64,
    /// The run's progress.
    pub progress: Progress,
    /// The peer's data set, if it has one.
    pub data: Option<AboutData>,
}

/// A run's progress, as a peer sees it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// Steps done, in thousandths of all.
    pub permille: u16,
    /// Live workers, including the peer itself.
    pub workers: u16,
    /// Steps of the slowest shard in a thousand seconds.
    pub millisteps: u64,
}

/// What a machine has to offer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Resources {
    /// The cores that its program may use.
    pub cores: Option<u32>,
    /// The free bytes on the disk that holds its runs.
    pub free_disk: Option<u64>,
    /// Whether its user has paused it.
    pub is_paused: bool,
}

/// What a node spends its time on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Activity {
    /// The steps of the run.
    Training,
    /// Encoding, hashing and decoding activations.
    Encoding,
    /// Reading, merging, writing and hashing changes and checkpoints.
    Merging,
    /// Answering test samples.
    Scoring,
    /// Audits.
    Checking,
    /// Nothing.
    Waiting,
}

impl Activity {
    /// All activities.
    pub const ALL: &[Self] = &[
        Self::Training,
        Self::Encoding,
        Self::Merging,
        Self::Scoring,
        Self::Checking,
        Self::Waiting,
    ];

    /// Its name in events.
    pub fn name(self) -> &'static str {
        ["training", "encoding", "merging", "scoring", "checking", "waiting"][self as usize]
    }
}

/// The numbers of an encoded [`Contribution`]. A key follows them.
const NUMBERS: usize = 2 + Activity::ALL.len();

/// A peer's own account of what it has done for its run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Contribution {
    permille: u16,
    /// The speed-up in hundredths; 0 if unknown.
    speedup: u16,
    /// Each activity's share of the peer's time, in thousandths.
    time: [u16; Activity::ALL.len()],
    awaited: Option<NodeId>,
}

impl Contribution {
    /// Rounds both figures. See [`Contribution::share`] and [`Contribution::speedup`].
    pub fn new(share: f64, speedup: Option<f64>) -> Self {
        let speedup = speedup.map_or(0, |factor| (100.0 * factor).round() as u16);
        Self { permille: (1000.0 * share).round() as u16, speedup, ..Self::default() }
    }

    /// Adds the time of each of [`Activity::ALL`], and the peer that it waited for longest.
    #[must_use]
    pub fn with_time(mut self, spent: &[Duration], awaited: Option<NodeId>) -> Self {
        let all = spent.iter().sum::<Duration>().as_secs_f64();
        for (to, time) in self.time.iter_mut().zip(spent) {
            *to = (1000.0 * time.as_secs_f64() / all).round() as u16;
        }
        Self { awaited, ..self }
    }

    /// The part of the peer's time since its first step that went to an activity, from 0 to 1.
    pub fn time(self, activity: Activity) -> f64 {
        f64::from(self.time[activity as usize].min(1000)) / 1000.0
    }

    /// The peer that it waited for longest.
    pub fn awaited(self) -> Option<NodeId> {
        self.awaited
    }

    /// The part of the whole run's work that the peer has done, from 0 to 1.
    pub fn share(self) -> f64 {
        f64::from(self.permille.min(1000)) / 1000.0
    }

    /// How many times as fast as the peer alone the run has advanced.
    pub fn speedup(self) -> Option<f64> {
        (self.speedup > 0).then(|| f64::from(self.speedup) / 100.0)
    }

    pub(crate) fn to_bytes(self) -> Vec<u8> {
        let numbers = [self.permille, self.speedup].into_iter().chain(self.time);
        numbers
            .flat_map(u16::to_be_bytes)
            .chain(self.awaited.map_or([0; 32], |hash| hash.0))
            .collect()
    }

    pub(crate) fn from_bytes(bytes: [u8; 2 * NUMBERS + 32]) -> Self {
        let [permille, speedup, time @ ..]: [u16; NUMBERS] =
            std::array::from_fn(|at| u16::from_be_bytes([bytes[2 * at], bytes[2 * at + 1]]));
        let awaited = bytes.last_chunk().filter(|hash| **hash != [0; 32]).copied().map(NodeId);
        Self { permille, speedup, time, awaited }
    }
}

/// A summary of a data set.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AboutData {
    /// Its kind, as the user types it: `mnist`, `folder`.
    pub kind: String,
    /// The form of a sample, in words.
    pub form: String,
    /// Number of classes.
    pub classes: u32,
    /// Numbers of training and test samples; `None` where each peer has data of its own.
    pub samples: Option<(u32, u32)>,
    /// Size of the manifest in bytes; 0 if the peer does not serve the set.
    pub manifest: u32,
}

impl About {
    /// Whether every text field is safe to print.
    pub(crate) fn is_printable(&self) -> bool {
        let texts = self.data.iter().flat_map(|data| [&data.kind, &data.form]);
        let names = [Some(&self.node), self.run.as_ref()];
        names.into_iter().flatten().all(|name| is_node_name(name))
            && texts.into_iter().all(|text| is_plain(text))
    }
}

/// Whether a text is short and made of visible ASCII characters and spaces.
fn is_plain(text: &str) -> bool {
    (1..=MAX_TEXT).contains(&text.len()) && text.bytes().all(|byte| matches!(byte, b' '..=b'~'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_short_plain_text_is_printable() {
        let about = |node: &str, kind: &str, form: &str| About {
            node: node.to_owned(),
            run: None,
            age_seconds: u64::MAX,
            progress: Progress::default(),
            data: Some(AboutData {
                kind: kind.to_owned(),
                form: form.to_owned(),
                classes: 10,
                samples: None,
                manifest: 0,
            }),
        };
        assert!(about("attic", "mnist", "28 x 28 grey").is_printable());
        assert!(About { data: None, ..about("attic", "", "") }.is_printable());
        let named = |run: &str| About { run: Some(run.to_owned()), ..about("attic", "a", "b") };
        assert!(named("cats").is_printable() && !named("my cats").is_printable());
        for (node, kind, form) in [
            ("", "mnist", "28 x 28 grey"),
            ("an attic", "mnist", "28 x 28 grey"),
            ("attic", "", "28 x 28 grey"),
            ("attic", "mn\u{1b}[2Jist", "28 x 28 grey"),
            ("attic", "mnist", "28 x 28\ngrey"),
            ("attic", "mnist", &"x".repeat(MAX_TEXT + 1)),
        ] {
            assert!(!about(node, kind, form).is_printable(), "{node} {kind} {form}");
        }
    }
}
