//! Adds to the forecast of a run what comes before it: the quick model of a tuning, and the helpers' downloads.
//!
//! This part is arithmetic, not simulated. It leaves out the time to decode the files.

use std::num::NonZeroU16;

use ffp2p_proto::transfer::pixel_compression::compress;

use super::{Prediction, Simulation};
use crate::{
    backbone::{blob_of, compact_blob},
    data::{BackboneId, Data, SampleKind},
    model::OodDetector,
    spec::{Run, feature_count, pretrained_of},
};

/// The trials and the fit of the quick model, in GFLOP for each feature of each training photo.
const FIT_GFLOP: f64 = 1.8e-4;
/// Pieces of a set that are compressed, to estimate the rest.
const SAMPLED_PIECES: usize = 4;

/// The work before a run in GFLOP, and the bytes that each helper fetches.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Start {
    /// What helpers share once they have the weights.
    shared: f64,
    serial: f64,
    weights: f64,
    data: f64,
    /// Whether helpers train while the data arrive.
    is_streamed: bool,
    /// It exists only when the run begins.
    quick_model: f64,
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

impl Start {
    pub(crate) fn new(run: &Run, simulation: &Simulation) -> Self {
        let spec = &run.spec;
        let size = |id: BackboneId| compact_blob(&id).unwrap_or(blob_of(&id)).size as f64;
        let data = sent_bytes(&run.data);
        let is_streamed = run.data.sample_kind() == SampleKind::Photos;
        let Some(baseline) = spec.baseline() else {
            let start = run.start.as_ref().map_or(0, |start| start.file.len()) as f64;
            let weights = spec.frozen_weights().cloned().map_or(start, size);
            return Self { weights, data, is_streamed, ..Self::default() };
        };
        let pass = simulation.costs.scoring(&spec.network, 1);
        let photos = f64::from(simulation.train_samples) + f64::from(simulation.test_samples);
        let profiled = OodDetector::MAX_COMPUTED_PHOTOS.min(simulation.train_samples as usize);
        let scale = OodDetector::SIDE.pow(2) as f64 / spec.form.height.pow(2) as f64;
        let macs: u64 =
            baseline.backbone.networks().map(|id| pretrained_of(&id).macs(id.frame().side())).sum();
        let tuned_macs =
            spec.network.layers.pretrained().map_or(macs, |tuned| tuned.macs(spec.form.height));
        Self {
            is_streamed,
            quick_model: baseline.file.size() as f64,
            shared: pass * (macs as f64 / tuned_macs as f64 * photos + scale * profiled as f64),
            serial: FIT_GFLOP
                * feature_count(&baseline.backbone) as f64
                * f64::from(simulation.train_samples),
            weights: baseline.backbone.networks().map(size).sum(),
            data,
        }
    }

    pub(crate) fn with_cached_weights(self) -> Self {
        Self { weights: 0.0, ..self }
    }

    pub(crate) fn before(self, run: &Prediction, simulation: &Simulation) -> WholeJob {
        let first = simulation.gflops[0];
        let all: f64 = simulation.gflops.iter().cycle().take(run.nodes).sum();
        // They all leave the first machine, or take turns on the medium.
        let sending =
            |bytes: f64| bytes * (run.nodes - 1) as f64 / simulation.link.bytes_per_ms() / 1e3;
        let unaided = sending(self.weights).min(self.shared / first);
        let begins = unaided + (self.shared - unaided * first) / all + self.serial / first;
        // Until the helpers can begin, the first machine trains alone.
        let awaited = self.weights + if self.is_streamed { 0.0 } else { self.data };
        let late = ((sending(awaited) - begins).max(0.0) + sending(self.quick_model))
            .min(run.alone_seconds);
        let arrived =
            sending(self.weights + self.data + self.quick_model).min(begins + run.alone_seconds);
        let left = 1.0 - late / run.alone_seconds;
        WholeJob {
            alone: (self.shared + self.serial) / first + run.alone_seconds,
            together: arrived.max(begins + late + left * run.together_seconds),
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
        let serial = job(Start { shared: 1000.0, serial: 500.0, ..Start::default() });
        assert_eq!((serial.alone, serial.together), (250.0, 150.0));
        assert_eq!(job(Start { data: 1e9, ..Start::default() }).speed_up(), 1.0);
    }
}
