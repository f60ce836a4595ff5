//! Describes a simulated run's whole job, in GFLOP. It leaves out the time to decode large files.

use std::num::NonZeroU16;

use ffp2p_proto::{WholeChapter, seats::SPARE_WORKERS, transfer::pixel_compression::compress};

use super::{
    Prediction, Simulation,
    job_time::{Room, Start, Training, WholeJob, feature_traffic},
};
use crate::{
    backbone::{blob_of, compact_blob},
    data::{BackboneId, Data, SampleKind},
    env::Env,
    model::{OodDetector, baseline_file},
    spec::{Run, Spec, checkpoint::checkpoints_len, feature_count, photo_macs, weights},
};

/// The trials and the fit of the quick model, in GFLOP for each feature of each training photo.
const FIT_GFLOP: f64 = 1.8e-4;
/// Loading a byte of the pretrained networks, and reading and resizing a small photo, in GFLOP.
const LOAD_GFLOP: f64 = 4e-6;
const READ_GFLOP: f64 = 0.2;
/// Pieces of a set that are compressed, to estimate the rest.
const SAMPLED_PIECES: usize = 4;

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

/// What a job computes from the features of its photos.
#[derive(Clone, Debug)]
pub(crate) struct QuickModel {
    backbone: BackboneId,
    is_late: bool,
    /// The size of the file that a tuning's helpers fetch.
    bytes: usize,
}

impl QuickModel {
    /// The quick model of a run which is prepared in full.
    pub(crate) fn of(env: &Env, spec: &Spec) -> Option<Self> {
        Some(Self {
            backbone: spec.quick_backbone()?.clone(),
            is_late: spec.late_fit_inputs().is_some(),
            bytes: baseline_file(env, spec).map_or(0, |file| file.len()),
        })
    }

    /// The quick model that a tuning would train with this spec.
    pub(crate) fn planned(quick: &Spec, is_late: bool) -> Option<Self> {
        let bytes = weights(&quick.network) * size_of::<f32>();
        Some(Self { backbone: quick.quick_backbone()?.clone(), is_late, bytes })
    }
}

/// The bytes in which a network is sent.
fn size(id: BackboneId) -> f64 {
    compact_blob(&id).unwrap_or(blob_of(&id)).size as f64
}

/// The work of a network for one photo.
fn gflop(id: &BackboneId) -> f64 {
    2e-9 * photo_macs(id) as f64
}

impl Start {
    pub(crate) fn new(run: &Run, quick: Option<&QuickModel>, simulation: &Simulation) -> Self {
        let spec = &run.spec;
        let initial = run.start.as_ref().map_or(0, |start| start.file.len()) as f64;
        let plain = Self {
            listening_seconds: simulation.config.listen_ms as f64 / 1e3,
            weights: spec.frozen_weights().cloned().map_or(initial, size),
            data: sent_bytes(&run.data),
            checkpoints: checkpoints_len(&spec.network) as f64,
            is_streamed: run.data.sample_kind() == SampleKind::Photos,
            ..Self::default()
        };
        let Some(QuickModel { backbone, is_late, bytes }) = quick else { return plain };
        let learnt = f64::from(simulation.train_samples);
        let photos = learnt + f64::from(simulation.test_samples);
        let width = feature_count(backbone) as f64;
        let profiled = learnt.min(OodDetector::MAX_COMPUTED_PHOTOS as f64);
        let weights = backbone.networks().map(size).sum();

        Self {
            features: photos * gflop(backbone),
            feature_bytes: photos * feature_traffic(backbone),
            fit: spec
                .frozen_weights()
                .map_or(0.0, |frozen| FIT_GFLOP * width * learnt + profiled * gflop(frozen)),
            is_fit_late: *is_late,
            weights,
            reading: LOAD_GFLOP * weights + READ_GFLOP * photos,
            quick_model: *bytes as f64,
            ..plain
        }
    }

    pub(crate) fn with_cached_weights(self) -> Self {
        Self { weights: 0.0, ..self }
    }

    pub(crate) fn before(self, run: &Prediction, simulation: &Simulation) -> WholeJob {
        let room = Room {
            speeds: simulation.gflops.iter().copied().cycle().take(run.nodes).collect(),
            link: 1e3 * simulation.link.bytes_per_ms(),
            audit_percent: simulation.config.audit_percent,
        };
        let epochs = simulation.spec.epochs as f64;
        let bytes = 1e6 * run.megabytes * epochs * run.busy as f64 / 2.0;

        // In each epoch it reads its share of the photos. A block may hold parts of two.
        let unread = (1.0 - 1.0 / run.busy.max(1) as f64).powf(2.0 * epochs);
        let training = Training {
            alone_seconds: run.alone_seconds,
            speed_up: speed_up(run, simulation),
            link_share: (bytes / room.link / run.together_seconds).min(1.0),
            seats: run.busy + usize::from(SPARE_WORKERS),
            read_share: 1.0 - unread,
        };
        self.whole_job(&room, training)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{data::Data, train::sim::CostModel};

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
        let tenths = |job: WholeJob| [job.alone, job.together].map(|time| (time * 10.0).round());
        let drawn = job(Start::new(&run, None, &simulation));
        assert_eq!(tenths(drawn), [1000.0, 516.0], "digits are not sent");
        let serial = job(Start { features: 1000.0, fit: 500.0, ..Start::default() });
        assert_eq!(tenths(serial), [2500.0, 1503.0]);
        let late =
            job(Start { features: 1000.0, fit: 500.0, is_fit_late: true, ..Start::default() });
        assert_eq!(tenths(late), [2500.0, 1253.0]);
        assert!(
            job(Start { features: 1000.0, feature_bytes: 1e12, ..Start::default() }).together
                > 149.0
        );
        assert_eq!(job(Start { data: 1e9, ..Start::default() }).speed_up(), 1.0);
    }
}
