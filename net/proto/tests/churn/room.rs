//! Rooms of unequal machines, and the runs that are forecast in them.

use std::rc::Rc;

use ffp2p_proto::sim::{Costs, Forecast, Rng, Scenario, Shapes, World};
use ffp2p_proto::{LayerPlan, Placement, RunPlan};

/// A run with the proportions of a recipe, in fewer steps.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Recipe {
    /// The milliseconds of each layer in a branch, at speed 10.
    layers: &'static [u64],
    shards: u16,
    branches: u16,
    chapters: u64,
    extra_lag: Option<u16>,
    /// The bytes of a shard's change.
    change: u64,
}

pub(crate) const TUNING: Recipe = Recipe {
    layers: &[400; 5],
    shards: 1,
    branches: 2,
    chapters: 30,
    extra_lag: None,
    change: 300_000,
};
/// DINOv2-base on 18,000 photos, where speed 10 is 3,200 GFLOP/s.
pub(crate) const LORA: Recipe =
    Recipe { layers: &[940, 1_790, 1_790], branches: 8, chapters: 24, change: 180_000, ..TUNING };
pub(crate) const PAPER: Recipe = Recipe {
    layers: &[240, 600, 600, 600],
    shards: 2,
    branches: 1,
    chapters: 100,
    extra_lag: Some(6),
    change: 130_000,
};
pub(crate) const SMALL: Recipe = Recipe {
    layers: &[120, 40],
    shards: 1,
    branches: 4,
    chapters: 100,
    extra_lag: None,
    change: 100_000,
};
/// On a weak link, dozens of its chapters pass while a checkpoint is sent.
pub(crate) const RAPID: Recipe =
    Recipe { layers: &[36, 12], chapters: 700, change: 400_000, ..SMALL };
pub(crate) const RAPID_PAPER: Recipe =
    Recipe { layers: &[36, 12], chapters: 1_500, change: 100_000, ..PAPER };

const BRANCH_STEPS: u64 = 4;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Seat {
    pub(crate) speed: f64,
    pub(crate) mbit: u64,
}

/// Speeds of 1 to 10, and links of 2 to 1,000 Mbit/s.
pub(crate) fn random_room(seed: u64) -> Vec<Seat> {
    const LINKS: [u64; 9] = [2, 5, 10, 20, 50, 100, 200, 500, 1000];
    let rng = &mut Rng::new(seed, "room");
    let count = rng.between(2, 16);
    (0..count)
        .map(|_| Seat { speed: rng.between(1, 10) as f64, mbit: LINKS[rng.below(9) as usize] })
        .collect()
}

pub(crate) fn wired(speeds: &[f64]) -> Vec<Seat> {
    speeds.iter().map(|&speed| Seat { speed, mbit: 1000 }).collect()
}

impl Recipe {
    fn plan(self) -> RunPlan {
        let layer = |ms: &u64| LayerPlan {
            shards: self.shards,
            step_cost: ms * 100_000 / BRANCH_STEPS / u64::from(self.shards),
        };
        let feedback = self.extra_lag.map(|_| LayerPlan { shards: 1, step_cost: 1 });
        let chapter_steps = BRANCH_STEPS * u64::from(self.branches);
        RunPlan {
            layers: self.layers.iter().map(layer).chain(feedback).collect(),
            steps: self.chapters * chapter_steps,
            epoch_steps: self.chapters * chapter_steps,
            chapter_steps,
            branches: self.branches,
            merged: true,
            placement: Placement::AllLayers,
            feedback: self.extra_lag.is_some(),
            extra_lag: self.extra_lag.unwrap_or(0),
            refreshed: false,
            most_bytes: 4 * self.change,
            ..Scenario::drawn(0, 1).plan
        }
    }

    pub(crate) fn world(self, seed: u64, room: &[Seat]) -> World {
        self.world_with(seed, room, |scenario| scenario)
    }

    pub(crate) fn world_with(
        self,
        seed: u64,
        room: &[Seat],
        change: impl Fn(Scenario) -> Scenario,
    ) -> World {
        let plan = self.plan();
        let changes = vec![self.change; self.layers.len()];
        let states: Vec<u64> = changes.iter().map(|bytes| 4 * bytes).chain([10_000]).collect();
        let mut scenario = Scenario::quiet(seed, plan.clone(), room.len());
        scenario.mathematics = Rc::new(Shapes::new(&plan, [&states; 2], &[], &changes));
        scenario.costs = Some(Costs {
            train: plan.layers.iter().map(|layer| layer.step_cost).collect(),
            refresh: Vec::new(),
            checkpoint: Vec::new(),
            change: Vec::new(),
            evaluate: 0,
            prepare: 0,
            message: 0,
            copy: 0,
            megabyte: 0,
            spread: 30,
            least_us: 1,
        });
        scenario.config.audit_percent = 1;
        scenario.weather.bytes_per_ms = 125_000;
        for (machine, seat) in scenario.machines.iter_mut().zip(room) {
            machine.speed = (10_000.0 * seat.speed) as u64;
        }
        let world = World::new(change(scenario), None);
        room.iter()
            .enumerate()
            .fold(world, |world, (machine, seat)| world.with_link(machine, 125 * seat.mbit))
    }

    /// Over one machine of speed 10.
    pub(crate) fn speed_up(self, forecast: &Forecast) -> f64 {
        let alone_ms = self.layers.iter().sum::<u64>() * self.chapters * u64::from(self.branches);
        1e3 * alone_ms as f64 / forecast.took_us as f64
    }
}

pub(crate) fn forecast(world: World) -> Forecast {
    world.forecast(10_000_000).unwrap_or_else(|failure| panic!("{failure}"))
}
