//! The time of a recipe for photos, alone and with helpers.

use super::recipes::{Candidate, Tuning};
use crate::{
    backbone::{Backbone, FeaturesError, HelperSpeed, uncached_share},
    data::{BackboneId, Data, Frame},
    model::OodDetector,
    spec::{feature_count, pretrained_of},
    system::pool::Pool,
    train::{
        memory::least_for_tuning,
        pipeline::{
            fine_tuning::cost::{SCORING_PASSES, passes},
            forecast::{macs, sample_count},
            framing::PROBED_PHOTOS,
        },
    },
};

/// The share of a helper's speed that a job gains (docs/reference/PERFORMANCE.md).
const HELPER_EFFICIENCY: f64 = 0.6;
/// Helpers report their own speed. All of them together count for no more than this.
const MAX_SPEED_UP: f64 = 8.0;
/// The same for a tuning, which has been timed on four machines only.
const MAX_TUNING_SPEED_UP: f64 = 4.0;
/// The changes that a helper exchanges in a tuning, in bytes for each photo that is seen.
const CHANGE_BYTES: f64 = 1000.0;

/// What this machine has measured with one backbone, from which it estimates the others.
pub(super) struct Costs<'a> {
    pub(super) images: &'a Data,
    pub(super) reference: BackboneId,
    pub(super) seconds_per_photo: f64,
    /// The trials and the training on its features: with the typed settings, and as the quick model of a tuning.
    pub(super) fit_seconds: f64,
    pub(super) quick_fit_seconds: f64,
    /// The files may have to be decoded again, at another size.
    pub(super) reading_seconds: f64,
    pub(super) for_features: Pool,
    pub(super) for_tuning: Pool,
    pub(super) helpers: Vec<HelperSpeed>,
}

/// The parts of a job.
#[derive(Clone, Copy, Debug)]
struct Work {
    /// Seconds on this machine alone.
    serial: f64,
    shared: f64,
    /// Bytes for each helper: before it can begin, and while it works.
    weights: f64,
    traffic: f64,
    /// Bytes of which each machine needs only its share.
    divided: f64,
    max_speed_up: f64,
}

impl Work {
    /// `own` is this machine's time for the photo that the helpers have timed. Those that would only fill the link do not count.
    fn seconds(self, own: f64, mut helpers: Vec<HelperSpeed>) -> f64 {
        helpers.sort_by(|a, b| a.seconds_per_photo.total_cmp(&b.seconds_per_photo));
        let link = helpers.iter().map(|helper| helper.bytes_per_second).fold(0.0, f64::max);
        let teams =
            (1..=helpers.len()).map(|count| self.shared_seconds(own, &helpers[..count], link));
        self.serial + teams.fold(self.shared, f64::min)
    }

    fn shared_seconds(self, own: f64, helpers: &[HelperSpeed], link: f64) -> f64 {
        let sending = |bytes: f64| bytes * helpers.len() as f64 / link;
        let power: f64 = helpers.iter().map(|helper| own / helper.seconds_per_photo).sum();
        let speed_up = (1.0 + HELPER_EFFICIENCY * power).min(self.max_speed_up);
        let unaided = sending(self.weights);
        let traffic = self.traffic + self.divided / (helpers.len() + 1) as f64;
        let aided = ((self.shared - unaided) / speed_up).max(sending(traffic));
        unaided + aided
    }
}

impl Costs<'_> {
    /// Those that have room for its photos and its network.
    pub(super) fn helpers_for(&self, candidate: &Candidate) -> Vec<HelperSpeed> {
        let has_room = |helper: &HelperSpeed| {
            candidate.tuning.as_ref().is_none_or(|Tuning { network, .. }| {
                let photos = self.images.sample_count() as u64 * network.frame().values() as u64;
                helper.disk_bytes.is_none_or(|room| photos < room)
                    && helper.memory_bytes.is_none_or(|room| least_for_tuning(network) < room)
            })
        };
        self.helpers.iter().copied().filter(has_room).collect()
    }

    /// From the sizes of its networks, which need not be here.
    pub(super) fn estimate(&self, candidate: &Candidate) -> Result<f64, FeaturesError> {
        self.seconds(candidate, |_, id| {
            Ok(self.seconds_per_photo * macs(id) / macs(&self.reference))
        })
    }

    pub(super) fn measure(&self, candidate: &Candidate) -> Result<f64, FeaturesError> {
        self.seconds(candidate, |pool, id| {
            Ok(Backbone::cached(id)?.steady_seconds_per_photo(pool, id))
        })
    }

    fn seconds(
        &self,
        candidate @ Candidate { backbone, tuning, .. }: &Candidate,
        forward: impl Fn(&Pool, &BackboneId) -> Result<f64, FeaturesError>,
    ) -> Result<f64, FeaturesError> {
        let shape = self.images.shape();
        let train = f64::from(shape.train);
        let photos = sample_count(self.images);
        let probed =
            if self.images.has_oblong_files() { train.min(PROBED_PHOTOS as f64) } else { 0.0 };
        let uncached = uncached_share(self.images, backbone);
        let fit = if tuning.is_some() { self.quick_fit_seconds } else { self.fit_seconds };
        let fit = fit * feature_count(backbone) as f64 / feature_count(&self.reference) as f64;
        let is_new = |network: &BackboneId| {
            self.reference.networks().all(|known| known.hash() != network.hash())
        };
        let mut work = Work {
            max_speed_up: MAX_SPEED_UP,
            serial: self.reading_seconds + fit,
            shared: uncached * (photos + probed) * forward(&self.for_features, backbone)?,
            weights: backbone.networks().filter(is_new).map(|network| network.size() as f64).sum(),
            traffic: 0.0,
            divided: uncached * photos * backbone.frame().values() as f64,
        };
        if let Some(Tuning { network, epochs }) = tuning
            && let Some(tuned) = pretrained_of(network).for_tuning()
        {
            let side = network.frame().side();
            let seen = train * *epochs as f64;
            let profiled = train.min(OodDetector::MAX_COMPUTED_PHOTOS as f64)
                * (OodDetector::SIDE as f64 / side as f64).powi(2);
            let all = passes(tuned) * seen + SCORING_PASSES * f64::from(shape.test) + profiled;
            work.shared += all * forward(&self.for_tuning, network)?;
            work.max_speed_up = MAX_TUNING_SPEED_UP;
            // One more trial compares the two models.
            work.serial += self.reading_seconds + fit / 2.0;
            let sent = Frame::whole(side.min(self.images.usual_side()));
            work.traffic += photos * sent.values() as f64 + seen * CHANGE_BYTES;
        }
        Ok(work.seconds(self.seconds_per_photo, self.helpers_for(candidate)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ff::{Key, Purpose};

    const WORK: Work = Work {
        serial: 10.0,
        shared: 800.0,
        weights: 1e6,
        traffic: 1e7,
        divided: 0.0,
        max_speed_up: 8.0,
    };

    fn helper(seconds_per_photo: f64, bytes_per_second: f64) -> HelperSpeed {
        HelperSpeed { seconds_per_photo, bytes_per_second, disk_bytes: None, memory_bytes: None }
    }

    #[test]
    fn a_further_helper_never_makes_a_recipe_slower() {
        let work = Work { divided: 1e8, ..WORK };
        for seed in 0..20 {
            let mut stream = Key::new(seed, Purpose::Data).stream();
            let mut draw = || f64::from(1 + stream.below(100));
            let room = Vec::from_iter((0..40).map(|_| helper(draw() / 20.0, draw() * 1e4)));
            let times = (0..=room.len()).map(|count| work.seconds(1.0, room[..count].to_vec()));
            assert!(times.rev().is_sorted(), "seed {seed}");
        }
    }

    #[test]
    fn helpers_count_as_far_as_their_link_allows_and_never_cost_time() {
        let with = |seconds, link| WORK.seconds(1.0, vec![helper(seconds, link); 5]).round();
        assert_eq!(WORK.seconds(1.0, Vec::new()), 810.0);
        assert_eq!([1e9, 1e5, 1.0].map(|link| with(1.0, link)), [210.0, 340.0, 810.0]);
        assert_eq!(with(1e-9, 1e9), 110.0, "a boast is bounded");
    }
}
