//! The time of a recipe for photos, alone and with helpers.

use ffp2p_proto::{AUDIT_ALL, RunPlan};

use super::recipes::{Candidate, DefaultNetwork, Recipe, Tuning};
use crate::{
    backbone::{Backbone, FeaturesError, HelperSpeed, uncached_share},
    data::{BackboneId, Data},
    env::Env,
    ff::Workers as _,
    model::OodDetector,
    spec::{
        checkpoint::{change_len, checkpoints_len},
        feature_count, pretrained_of,
    },
    system::pool::Pool,
    train::{
        config::RunConfig,
        memory::least_for_tuning,
        prepare::{
            fine_tuning::cost::{SCORING_PASSES, passes},
            forecast::{macs, sample_count},
            framing::PROBED_PHOTOS,
        },
        sim::{
            job_time::{Room, Start, Training, WholeJob, feature_traffic},
            likely_speed_up, seats,
        },
    },
};

/// The share of a helper's speed that a plan relies on.
const RELIABLE_SHARE: f64 = 0.8;
/// Helpers report their own speed. Each counts for no more than this many of this machine.
const MAX_RELATIVE_SPEED: f64 = 4.0;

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
    pub(super) audit_percent: u64,
    /// Recipes and previewed rooms share their networks.
    pub(super) timings: Vec<Timing>,
}

pub(super) struct Timing {
    network: BackboneId,
    threads: usize,
    seconds_per_photo: f64,
}

/// The parts of a job, in seconds on this machine alone.
#[derive(Debug)]
struct JobParts {
    start: Start,
    tuning: f64,
    /// The plan of the tuning, if helpers can share it.
    plan: Option<RunPlan>,
    /// The machines that the tuning takes, at most.
    seats: usize,
    /// The bytes of the changes of one branch.
    change: f64,
    audit_percent: u64,
}

impl JobParts {
    /// `own` is this machine's time for the photo that the helpers have timed. Helpers that would only fill the link do not count.
    fn forecast(&self, own: f64, helpers: &[HelperSpeed]) -> WholeJob {
        let mut helpers = helpers.to_vec();
        helpers.sort_by(|a, b| a.seconds_per_photo.total_cmp(&b.seconds_per_photo));
        let with = |team: &[HelperSpeed], link: f64| {
            let helpers = team.iter().map(|helper| {
                RELIABLE_SHARE * (own / helper.seconds_per_photo).min(MAX_RELATIVE_SPEED)
            });
            let speeds = [1.0].into_iter().chain(helpers).collect();
            let room = Room { speeds, link, audit_percent: self.audit_percent };
            self.start.whole_job(&room, self.training(&room))
        };

        let links = helpers.iter().map(|helper| helper.bytes_per_second);
        let best_link = links.clone().fold(1.0, f64::max);
        let mut together = with(&[], 1.0).together;
        for link in links {
            let able = Vec::from_iter(
                helpers.iter().copied().filter(|helper| helper.bytes_per_second >= link),
            );
            together = (1..=able.len())
                .map(|count| with(&able[..count], link).together)
                .fold(together, f64::min);
        }
        // All of them download, whether they are of use or not.
        WholeJob { together, ..with(&helpers, best_link) }
    }

    fn training(&self, room: &Room) -> Training {
        let speed_up = if let Some(plan) = &self.plan
            && self.audit_percent < AUDIT_ALL
        {
            // Each branch goes to the merge, and the mean to each machine.
            let copies = usize::from(plan.branches) + room.speeds.len();
            let sending = plan.chapters() as f64 * copies as f64 * self.change / room.link;
            likely_speed_up(plan, &room.speeds).min(self.tuning / sending).max(1.0)
        } else {
            1.0
        };
        // A plan does not rely on helpers that are still downloading.
        Training {
            alone_seconds: self.tuning,
            speed_up,
            link_share: 1.0,
            seats: self.seats,
            read_share: 1.0,
        }
    }
}

impl Costs<'_> {
    /// The helpers that have room for a candidate's photos and its network.
    pub(super) fn helpers_for(&self, candidate: &Candidate) -> Vec<HelperSpeed> {
        let mut helpers = self.helpers.clone();
        if let Some(Tuning { network, storage, .. }) = &candidate.tuning {
            helpers.retain(|helper| {
                let photos = storage.reserved_bytes(self.images, network.frame().side());
                helper.disk_bytes.is_none_or(|room| photos < room)
                    && helper.memory_bytes.is_none_or(|room| least_for_tuning(network) < room)
            });
        }
        helpers
    }

    /// The recipe for these photos and these helpers; `None` if it does not suit them.
    pub(super) fn candidate(
        &self,
        env: &Env,
        recipe: Recipe,
        config: &RunConfig,
        default: DefaultNetwork,
    ) -> Option<Candidate> {
        let usual = recipe.candidate(env, config, self.images, default)?;
        if !recipe.is_wide() {
            return Some(usual);
        }
        let machines = self.helpers_for(&usual).len() + 1;
        usual.with_doubled_branches(machines, self.images)
    }

    /// The time of a candidate from the sizes of its networks, which need not be here.
    pub(super) fn estimate(&self, env: &Env, candidate: &Candidate) -> WholeJob {
        let scaled = |id| self.seconds_per_photo * macs(id) / macs(&self.reference);
        self.forecast(
            env,
            candidate,
            scaled(&candidate.backbone),
            candidate.tuned_network().map(scaled),
        )
    }

    /// The time of a candidate from timing its networks.
    pub(super) fn measure(
        &mut self,
        env: &Env,
        candidate: &Candidate,
    ) -> Result<WholeJob, FeaturesError> {
        let timings = &mut self.timings;
        let features = time(env, timings, &self.for_features, &candidate.backbone)?;
        let tuned = candidate.tuned_network().map(|id| time(env, timings, &self.for_tuning, id));
        Ok(self.forecast(env, candidate, features, tuned.transpose()?))
    }

    /// The time of a candidate, from the seconds for a photo's features and for a forward pass of the tuned network.
    fn forecast(
        &self,
        env: &Env,
        candidate @ Candidate { backbone, tuning, .. }: &Candidate,
        per_photo: f64,
        forward: Option<f64>,
    ) -> WholeJob {
        let shape = self.images.shape();
        let train = f64::from(shape.train);
        let photos = sample_count(self.images);
        let probed =
            if self.images.has_oblong_files() { train.min(PROBED_PHOTOS as f64) } else { 0.0 };
        let uncached = uncached_share(env, self.images, backbone);
        let fit = if tuning.is_some() { self.quick_fit_seconds } else { self.fit_seconds };
        let fit = fit * feature_count(backbone) as f64 / feature_count(&self.reference) as f64;
        let new_networks = backbone.networks().filter(|network| {
            self.reference.networks().all(|known| known.hash() != network.hash())
        });

        let start = Start {
            reading: self.reading_seconds,
            features: uncached * (photos + probed) * per_photo,
            feature_bytes: uncached * photos * feature_traffic(backbone),
            fit,
            weights: new_networks.map(|network| network.size() as f64).sum(),
            ..Start::default()
        };
        let mut parts = JobParts {
            start,
            tuning: 0.0,
            plan: None,
            seats: usize::MAX,
            change: 0.0,
            audit_percent: self.audit_percent,
        };

        if let Some(tuning @ Tuning { network, epochs, settings, storage }) = tuning
            && let Some(forward) = forward
            && let Some(tuned) = pretrained_of(network).for_tuning()
        {
            let side = network.frame().side();
            let seen = f64::from(settings.limited_shape(self.images).train) * *epochs as f64;
            let profiled = train.min(OodDetector::MAX_COMPUTED_PHOTOS as f64)
                * (OodDetector::SIDE as f64 / side as f64).powi(2);
            parts.tuning =
                forward * (passes(tuned) * seen + SCORING_PASSES * f64::from(shape.test));
            parts.start.reading += self.reading_seconds;
            // One more trial compares the two models.
            parts.start.fit += fit / 2.0 + profiled * forward;
            parts.start.data = storage.expected_bytes(self.images, side) as f64;
            if !self.helpers.is_empty()
                && let Some(spec) = tuning.spec(self.images)
            {
                parts.start.checkpoints = checkpoints_len(&spec.network) as f64;
                let shards = spec.network.shards().into_iter();
                parts.change = shards.map(|shard| change_len(&spec.network, shard) as f64).sum();
                parts.seats = seats(&spec.run_plan());
                parts.plan = Some(spec.run_plan());
            }
        }
        parts.forecast(self.seconds_per_photo, &self.helpers_for(candidate))
    }
}

/// The seconds for a photo on this pool. Each network is timed once for a number of threads.
fn time(
    env: &Env,
    timings: &mut Vec<Timing>,
    pool: &Pool,
    id: &BackboneId,
) -> Result<f64, FeaturesError> {
    let threads = pool.count();
    if let Some(known) =
        timings.iter().find(|known| known.network == *id && known.threads == threads)
    {
        return Ok(known.seconds_per_photo);
    }
    let seconds_per_photo = Backbone::cached_in(env, id)?.steady_seconds_per_photo(pool, id);
    timings.push(Timing { network: id.clone(), threads, seconds_per_photo });
    Ok(seconds_per_photo)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        ff::{Key, Purpose},
        spec::{Spec, SpecBuilder},
    };

    /// The time of the strongest recipe in each room.
    fn forecasts(
        settings: SpecBuilder,
        rooms: impl IntoIterator<Item = Vec<HelperSpeed>>,
    ) -> Vec<WholeJob> {
        let images = Data::open("digits:2000+20").unwrap();
        let given = RunConfig { settings, ..RunConfig::default() };
        let recipe = Recipe::allowed(&given, true).next().unwrap();
        let candidate =
            recipe.candidate(Env::process(), &given, &images, DefaultNetwork::Pair).unwrap();
        let mut costs = Costs {
            images: &images,
            reference: candidate.backbone.clone(),
            seconds_per_photo: 1.0,
            fit_seconds: 10.0,
            quick_fit_seconds: 10.0,
            reading_seconds: 1.0,
            for_features: Pool::new(1),
            for_tuning: Pool::new(1),
            helpers: Vec::new(),
            timings: Vec::new(),
            audit_percent: 5,
        };
        let forecast = |helpers| {
            costs.helpers = helpers;
            costs.estimate(Env::process(), &candidate)
        };
        rooms.into_iter().map(forecast).collect()
    }

    fn helper(seconds_per_photo: f64, bytes_per_second: f64) -> HelperSpeed {
        HelperSpeed { seconds_per_photo, bytes_per_second, disk_bytes: None, memory_bytes: None }
    }

    #[test]
    fn a_further_helper_never_makes_a_recipe_slower() {
        let spec = Spec::builder().build(&Data::open("digits:2000+20").unwrap()).unwrap();
        let start = Start {
            features: 800.0,
            feature_bytes: 1e8,
            weights: 1e6,
            data: 1e7,
            ..Start::default()
        };
        let parts = JobParts {
            start,
            tuning: 8000.0,
            plan: Some(spec.run_plan()),
            seats: usize::MAX,
            change: 1e5,
            audit_percent: 5,
        };
        for seed in 0..20 {
            let mut stream = Key::new(seed, Purpose::Data).stream();
            let mut draw = || f64::from(1 + stream.below(100));
            let room = Vec::from_iter((0..40).map(|_| helper(draw() / 20.0, draw() * 1e4)));
            let times = (0..=room.len()).map(|count| parts.forecast(1.0, &room[..count]).together);
            assert!(times.rev().is_sorted(), "seed {seed}");
        }
    }

    #[test]
    fn helpers_count_as_far_as_their_link_allows_and_never_cost_time() {
        let rooms = [
            helper(1.0, 1e9),
            helper(1.0, 1e4),
            helper(1.0, 1.0),
            helper(1e-9, 1e9),
            helper(0.25, 1e9),
        ];
        let jobs = forecasts(Spec::builder(), rooms.map(|helper| vec![helper; 5]));
        let [wired, weak, cut, boasting, fast] = jobs[..] else { panic!("{jobs:?}") };
        assert!(
            (3.0..5.0).contains(&wired.speed_up()) && weak.together > wired.together,
            "{jobs:?}"
        );
        assert!((0.999..1.001).contains(&cut.speed_up()), "{cut:?}");
        assert_eq!(boasting.together, fast.together);
        assert!(wired.handover < wired.together / 4.0, "{wired:?}");
    }

    #[test]
    fn a_large_room_counts_as_far_as_the_branches_reach() {
        let rooms = || [4, 15, 39].map(|helpers| vec![helper(1.0, 1e8); helpers]);
        let usual = forecasts(Spec::builder(), rooms());
        let [five, sixteen, forty] = usual[..] else { panic!("{usual:?}") };
        assert!(
            sixteen.together < five.together / 2.0 && forty.together < sixteen.together,
            "{usual:?}"
        );
        // Each branch keeps 2.5 machines busy.
        assert!(forty.speed_up() < 8.0 * 2.5, "{forty:?}");
        let narrow = forecasts(Spec::builder().branches(1), rooms());
        assert!(narrow.iter().all(|job| job.speed_up() < 3.0), "{narrow:?}");
    }
}
