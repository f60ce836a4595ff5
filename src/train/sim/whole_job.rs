//! Adds to the forecast of a run what comes before it: the quick model of a tuning, and the helpers' downloads.
//!
//! This part is arithmetic, not simulated. It leaves out the time to decode the files.

use super::{Prediction, Simulation};
use crate::{
    backbone::{blob_of, compact_blob},
    data::BackboneId,
    model::OodDetector,
    spec::Run,
};

/// The features of a photo, in forward passes of the tuned network: ResNet-18 sees it, too.
const FEATURE_PASSES: f64 = 1.2;
/// Loading the networks and fitting the quick model, which the first machine does alone, in forward passes.
const SERIAL_PASSES: f64 = 200.0;

/// The work before a run in GFLOP, and the bytes that each helper fetches.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Start {
    /// What helpers share once they have the weights.
    shared: f64,
    serial: f64,
    weights: f64,
    data: f64,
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

impl Start {
    pub(crate) fn new(run: &Run, simulation: &Simulation) -> Self {
        let spec = &run.spec;
        let size = |id: BackboneId| compact_blob(&id).unwrap_or(blob_of(&id)).size as f64;
        let data = run.data.manifest().map_or(0, |manifest| manifest.content_len()) as f64;
        let Some(baseline) = spec.baseline() else {
            let start = run.start.as_ref().map_or(0, |start| start.file.len()) as f64;
            let weights = spec.frozen_weights().cloned().map_or(start, size);
            return Self { weights, data, ..Self::default() };
        };
        let pass = simulation.costs.scoring(&spec.network, 1);
        let photos = f64::from(simulation.train_samples) + f64::from(simulation.test_samples);
        let profiled = OodDetector::MAX_COMPUTED_PHOTOS.min(simulation.train_samples as usize);
        let scale = OodDetector::SIDE.pow(2) as f64 / spec.form.height.pow(2) as f64;
        Self {
            shared: pass * (FEATURE_PASSES * photos + scale * profiled as f64),
            serial: pass * SERIAL_PASSES,
            weights: baseline.backbone.networks().map(size).sum(),
            data,
        }
    }

    pub(crate) fn before(self, run: &Prediction, simulation: &Simulation) -> WholeJob {
        let first = simulation.gflops[0];
        let all: f64 = simulation.gflops.iter().cycle().take(run.nodes).sum();
        // They all leave the first machine, or take turns on the medium.
        let sending =
            |bytes: f64| bytes * (run.nodes - 1) as f64 / simulation.link.bytes_per_ms() / 1e3;
        let unaided = sending(self.weights).min(self.shared / first);
        let begins = unaided + (self.shared - unaided * first) / all + self.serial / first;
        // Until the helpers have everything, the first machine trains alone.
        let late = (sending(self.weights + self.data) - begins).clamp(0.0, run.alone_seconds);
        let left = 1.0 - late / run.alone_seconds;
        WholeJob {
            alone: (self.shared + self.serial) / first + run.alone_seconds,
            together: begins + late + left * run.together_seconds,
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
