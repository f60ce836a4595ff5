//! The time of a whole job: the features of photos, the quick model of a tuning, the helpers' downloads, and the run.
//!
//! The estimate counts images at their compressed size, and omits the decoding of large files.
//!
//! Rule: `sim` and `--time` both use this arithmetic. They differ only in where its inputs come from.

use ffp2p_proto::transfer::keepers::COPIES;

use crate::{data::BackboneId, spec::feature_count};

/// The time until a helper has found the run, and has listened to its peers.
const JOIN_SECONDS: f64 = 3.0;
/// The delay of a helper that generates its data, and so listens at about the same time as the first machine. Fitted to
/// 32 real nodes.
const LAG_SECONDS: f64 = 0.6;
/// What is left of a photo after lossless compression and as JPEG, if it cannot be sampled.
const USUAL_COMPRESSION: f64 = 0.5;
const JPEG_COMPRESSION: f64 = 0.2;
/// The share of its time that the first machine spends on auditing features, unless half of them or more are audited.
const MAX_AUDIT_SHARE: f64 = 0.5;
/// Heartbeats, polling and their packets, in bytes per second and helper. A full link slows them down too.
const CHATTER: f64 = 20e3;
const MAX_CHATTER_SHARE: f64 = 0.5;

/// The work besides a run in the unit of a [`Room`]'s speeds, and the bytes that helpers fetch.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Start {
    /// The seconds for which a new node only listens.
    pub(in crate::train) listening_seconds: f64,
    /// The work of reading, before anything can be shared.
    pub(in crate::train) reading: f64,
    /// The work for the features, which helpers share once they have the weights.
    pub(in crate::train) features: f64,
    /// The traffic if helpers computed all features.
    pub(in crate::train) feature_bytes: f64,
    /// The quick model's fit and the profile, on the first machine.
    pub(in crate::train) fit: f64,
    pub(in crate::train) is_fit_late: bool,
    /// Each helper fetches the weights, the data and the quick model.
    pub(in crate::train) weights: f64,
    pub(in crate::train) data: f64,
    pub(in crate::train) quick_model: f64,
    /// A helper that starts late also needs the model as it is by then.
    pub(in crate::train) checkpoints: f64,
    /// Whether helpers train while the data arrive.
    pub(in crate::train) is_streamed: bool,
}

/// Seconds from the command to the model.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WholeJob {
    pub(crate) alone: f64,
    pub(crate) together: f64,
    /// The time until the helpers have all that they need from the first machine.
    pub(in crate::train) handover: f64,
}

impl WholeJob {
    pub(crate) fn speed_up(self) -> f64 {
        self.alone / self.together
    }
}

#[derive(Clone, Debug)]
pub(in crate::train) struct Room {
    /// Work per second. The first machine has the data.
    pub(in crate::train) speeds: Vec<f64>,
    /// Bytes per second.
    pub(in crate::train) link: f64,
    pub(in crate::train) audit_percent: u64,
}

/// The run, once all machines have what it needs.
#[derive(Clone, Copy, Debug)]
pub(in crate::train) struct Training {
    pub(in crate::train) alone_seconds: f64,
    pub(in crate::train) speed_up: f64,
    /// How much of the link it takes, from 0 to 1.
    pub(in crate::train) link_share: f64,
    /// The machines that it takes, at most. The others wait outside.
    pub(in crate::train) seats: usize,
    /// The share of a tuning's photos that a helper fetches, unless it keeps them all.
    pub(in crate::train) read_share: f64,
}

/// The bytes for one photo whose features a helper computes.
pub(in crate::train) fn feature_traffic(backbone: &BackboneId) -> f64 {
    let compression = if backbone.is_jpeg() { JPEG_COMPRESSION } else { USUAL_COMPRESSION };
    compression * backbone.frame().values() as f64 + feature_count(backbone) as f64
}

impl Start {
    pub(in crate::train) fn whole_job(self, room: &Room, training: Training) -> WholeJob {
        let first = room.speeds[0];
        let others: f64 = room.speeds[1..].iter().sum();
        let helpers = (room.speeds.len() - 1) as f64;
        let free_link = room.link - (CHATTER * helpers).min(MAX_CHATTER_SHARE * room.link);
        // They all leave the first machine, or take turns on the medium.
        let sending = |bytes: f64| bytes * helpers / free_link;

        let unaided = sending(self.weights).min(self.features / first);
        // Computing and fetching overlap only in part.
        let help =
            1.0 / (1.0 / others).hypot(self.feature_bytes / free_link / self.features.max(1.0));
        let audited = room.audit_percent.min(100) as f64 / 100.0;
        let feature_speed = first + help * (1.0 - audited);
        let feature_speed = if audited < MAX_AUDIT_SHARE {
            // Helpers check two photos for each audit that the first machine has no time for.
            feature_speed - (help * audited - first * MAX_AUDIT_SHARE).max(0.0)
        } else {
            feature_speed.min(first / audited)
        };
        let features = unaided + (self.features - unaided * first) / feature_speed;
        let late_fit = if self.is_fit_late { self.fit } else { 0.0 };
        let begins =
            features + (self.reading + self.fit - late_fit) / first + self.listening_seconds;

        let seated = helpers.min(training.seats.saturating_sub(1) as f64);
        let keepers = if self.is_streamed { seated.min((COPIES - 1) as f64) } else { seated };
        let kept = self.data * keepers / free_link;
        let read = self.data * (seated - keepers) * training.read_share / free_link;
        let to_seated = |bytes: f64| bytes * seated / free_link;

        // Downloads hold the helpers up as far as training needs the same link. Meanwhile the first machine works alone.
        let contended = if self.is_streamed { training.link_share } else { 1.0 };
        // All helpers compute features, but only those with a seat need weights otherwise.
        let weights =
            if self.features > 0.0 { sending(self.weights) } else { to_seated(self.weights) };
        let downloads = weights - unaided + contended * (kept + read + to_seated(self.quick_model));
        let rest_alone = late_fit / first + training.alone_seconds;
        let catching_up =
            if self.data > 0.0 { JOIN_SECONDS + to_seated(self.checkpoints) } else { LAG_SECONDS };
        let solo_seconds = (downloads + catching_up).min(rest_alone);
        let rest = solo_seconds + (rest_alone - solo_seconds) / training.speed_up;
        let delivery = kept.min(rest_alone);
        WholeJob {
            alone: (self.reading + self.features + self.fit) / first + training.alone_seconds,
            together: begins + rest.max(delivery),
            handover: begins + solo_seconds.max(delivery),
        }
    }
}
