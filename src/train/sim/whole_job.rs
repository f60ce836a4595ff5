//! Adds to the forecast of a run what comes with it: the features of photos, the quick model of a tuning, and the helpers' downloads.
//!
//! This part is arithmetic, not simulated. It leaves out the time to decode large files.

use std::num::NonZeroU16;

use ffp2p_proto::{WholeChapter, transfer::pixel_compression::compress};

use super::{Prediction, Simulation};
use crate::{
    backbone::{blob_of, compact_blob},
    data::{BackboneId, Data, SampleKind},
    model::{OodDetector, baseline_file},
    spec::{Run, checkpoint::checkpoints_len, feature_count, photo_macs},
};

/// The trials and the fit of the quick model, in GFLOP for each feature of each training photo.
const FIT_GFLOP: f64 = 1.8e-4;
/// Loading a byte of the pretrained networks, and reading and resizing a small photo, in GFLOP.
const LOAD_GFLOP: f64 = 4e-6;
const READ_GFLOP: f64 = 0.2;
/// Until a helper has found the run, and has listened to its peers.
const JOIN_SECONDS: f64 = 3.0;
/// Pieces of a set that are compressed, to estimate the rest.
const SAMPLED_PIECES: usize = 4;

/// What is left of a photo after compression, if it cannot be sampled.
const USUAL_COMPRESSION: f64 = 0.5;
/// Heartbeats, polling and their packets, in bytes per second and helper. A full link slows them down too.
const CHATTER: f64 = 20e3;
const MAX_CHATTER_SHARE: f64 = 0.5;

/// The work besides a run in GFLOP, and the bytes that helpers fetch.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Start {
    /// Before anything can be shared.
    reading: f64,
    /// Helpers share them once they have the weights.
    features: f64,
    /// The traffic if helpers computed all of them.
    feature_bytes: f64,
    /// The quick model's fit and the profile, on the first machine.
    fit: f64,
    is_fit_late: bool,
    /// Each helper fetches these three.
    weights: f64,
    data: f64,
    quick_model: f64,
    /// Whether helpers train while the data arrive.
    is_streamed: bool,
}

/// Seconds from the command to the model.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WholeJob {
    pub(crate) alone: f64,
    pub(crate) together: f64,
}

impl WholeJob {
    pub(crate) fn speed_up(self) -> f64 {
        self.alone / self.together
    }
}

/// The bytes of a set as they are sent.
fn sent_bytes(data: &Data) -> f64 {
    let Some(manifest) = data.manifest() else { return 0.0 };
    let whole = manifest.content_len() as f64;
    let Some(width) =
        manifest.image_width().and_then(|width| NonZeroU16::new(width.try_into().ok()?))
    else {
        return whole;
    };
    let count = manifest.hashes().count();
    let numbers = (0..count).step_by(count.div_ceil(SAMPLED_PIECES).max(1));
    let pieces = Vec::from_iter(
        numbers.filter_map(|number| data.piece(number, 0, manifest.piece_len(number))),
    );
    let sent: usize =
        pieces.iter().map(|piece| compress(piece, width).len().min(piece.len())).sum();
    whole * sent as f64 / pieces.iter().map(Vec::len).sum::<usize>().max(1) as f64
}

/// Simulated nodes always train branch by branch. A real one trains very short chapters whole, as fast as `train`.
fn speed_up(run: &Prediction, simulation: &Simulation) -> f64 {
    let plan = simulation.spec.run_plan();
    let is_short = 1e3 * run.alone_seconds / run.chapters as f64 <= WholeChapter::MAX_MS as f64;
    let may_be_whole = plan.is_by_chapter() && !plan.is_private();
    if is_short && may_be_whole && run.crashes == 0 {
        run.speed_up().max(1.0)
    } else {
        run.speed_up()
    }
}

impl Start {
    pub(crate) fn new(run: &Run, simulation: &Simulation) -> Self {
        let spec = &run.spec;
        let size = |id: BackboneId| compact_blob(&id).unwrap_or(blob_of(&id)).size as f64;
        let initial = run.start.as_ref().map_or(0, |start| start.file.len()) as f64;
        let plain = Self {
            weights: spec.frozen_weights().cloned().map_or(initial, size),
            data: sent_bytes(&run.data),
            is_streamed: run.data.sample_kind() == SampleKind::Photos,
            ..Self::default()
        };
        let Some(backbone) = spec.quick_backbone() else { return plain };
        let gflop = |id: &BackboneId| 2e-9 * photo_macs(id) as f64;
        let learnt = f64::from(simulation.train_samples);
        let photos = learnt + f64::from(simulation.test_samples);
        let width = feature_count(backbone) as f64;
        let profiled = learnt.min(OodDetector::MAX_COMPUTED_PHOTOS as f64);
        let weights = backbone.networks().map(size).sum();
        Self {
            features: photos * gflop(backbone),
            feature_bytes: photos * (USUAL_COMPRESSION * backbone.frame().values() as f64 + width),
            fit: spec
                .frozen_weights()
                .map_or(0.0, |frozen| FIT_GFLOP * width * learnt + profiled * gflop(frozen)),
            is_fit_late: spec.late_fit_inputs().is_some(),
            weights,
            reading: LOAD_GFLOP * weights + READ_GFLOP * photos,
            quick_model: baseline_file(spec).map_or(0, |file| file.len()) as f64,
            ..plain
        }
    }

    pub(crate) fn with_cached_weights(self) -> Self {
        Self { weights: 0.0, ..self }
    }

    pub(crate) fn before(self, run: &Prediction, simulation: &Simulation) -> WholeJob {
        let first = simulation.gflops[0];
        let all: f64 = simulation.gflops.iter().cycle().take(run.nodes).sum();
        let helpers = (run.nodes - 1) as f64;
        let link = 1e3 * simulation.link.bytes_per_ms();
        let free_link = link - (CHATTER * helpers).min(MAX_CHATTER_SHARE * link);
        // They all leave the first machine, or take turns on the medium.
        let sending = |bytes: f64| bytes * helpers / free_link;

        let unaided = sending(self.weights).min(self.features / first);
        // Computing and fetching overlap only in part.
        let help = 1.0
            / (1.0 / (all - first)).hypot(self.feature_bytes / free_link / self.features.max(1.0));
        let audited = simulation.config.audit_percent.min(100) as f64 / 100.0;
        let features =
            unaided + (self.features - unaided * first) / (first + help * (1.0 - audited));
        let late_fit = if self.is_fit_late { self.fit } else { 0.0 };
        let begins = features + (self.reading + self.fit - late_fit) / first;

        // Downloads hold the helpers up as far as training needs the same link. Meanwhile the first machine works alone.
        let run_bytes = 1e6 * run.megabytes * simulation.spec.epochs as f64 * run.busy as f64 / 2.0;
        let contended =
            if self.is_streamed { (run_bytes / link / run.together_seconds).min(1.0) } else { 1.0 };
        let downloads =
            sending(self.weights) - unaided + contended * sending(self.data + self.quick_model);
        let rest_alone = late_fit / first + run.alone_seconds;
        // A helper that starts late also needs the model as it is by then.
        let catching_up = JOIN_SECONDS + sending(checkpoints_len(&simulation.spec.network) as f64);
        let solo_seconds =
            if self.data > 0.0 { downloads + catching_up } else { downloads }.min(rest_alone);
        let rest = solo_seconds + (rest_alone - solo_seconds) / speed_up(run, simulation);
        WholeJob {
            alone: (self.reading + self.features + self.fit) / first + run.alone_seconds,
            together: begins + rest.max(sending(self.data).min(rest_alone)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{data::Data, spec::Spec, train::sim::CostModel};

    #[test]
    fn a_slow_link_and_serial_work_eat_into_the_speed_up() {
        let settings = Spec::builder().layers([784, 400, 400]).epochs(20);
        let run = settings.check(Data::open("digits:2000+100").unwrap()).unwrap();
        let costs = CostModel::default_for(&run.spec.network, true);
        let simulation = Simulation::new(&run, costs, vec![10.0], "8/1".parse().unwrap());
        let of_run = Prediction {
            alone_seconds: 100.0,
            together_seconds: 50.0,
            ..simulation.predict(2).unwrap()
        };
        let job = |start: Start| start.before(&of_run, &simulation);
        assert_eq!(job(Start::new(&run, &simulation)).speed_up(), 2.0, "digits are not sent");
        let serial = job(Start { features: 1000.0, fit: 500.0, ..Start::default() });
        assert_eq!((serial.alone, serial.together), (250.0, 150.0));
        let late =
            job(Start { features: 1000.0, fit: 500.0, is_fit_late: true, ..Start::default() });
        assert_eq!((late.alone, late.together), (250.0, 125.0));
        assert!(
            job(Start { features: 1000.0, feature_bytes: 1e12, ..Start::default() }).together
                > 149.0
        );
        assert_eq!(job(Start { data: 1e9, ..Start::default() }).speed_up(), 1.0);
    }
}
