//! Estimates this machine's training speed, as a moving average over training steps.
//!
//! An idle machine runs short benchmarks instead, so that one slow measurement does not stick.

use std::time::{Duration, Instant};

use ndarray::Array2;

use crate::{
    data::Data,
    ff::{Activations, Batch, Buffers, LayerInput, NetworkSpec, Shard, ShardState, Workers},
    spec::Spec,
};

/// Steps between two reports.
const STEPS: u32 = 32;

/// Once the first few reports are in, each also covers this much training. Shorter ones vary by half, from shard to shard.
const MIN_SECONDS: f64 = 0.5;

/// Minimum weight of the newest measurement. The first few are averaged equally with the benchmark.
const SHARE: f64 = 0.2;

/// A speed below a third of the estimate replaces it after this long, because peers plan with it.
/// The longest step does not count: one stall would make them move all shards.
const DROP_SECONDS: f64 = 1.0;

/// Idle time before a benchmark. It doubles while there is nothing to train.
const IDLE: Duration = Duration::from_secs(10);
const MAX_IDLE: Duration = Duration::from_secs(80);

/// Idle time before a benchmark, until the first step. A starting node is busy, so its first benchmark may be too low to
/// get it any work.
const STARTUP_IDLE: Duration = Duration::from_secs(1);

/// Rounds of a benchmark, at most.
const ROUNDS: usize = 4;

/// A benchmark ends after two rounds if they differ by less than this share.
const STEADY: f64 = 0.05;

/// Minimum duration of a round. Shorter ones would measure the bursts of a throttled processor.
const ROUND: Duration = Duration::from_millis(40);

/// Caps the benchmark's step: a full one takes seconds on a slow machine, and would overlap startup work.
const MAX_STEP_MACS: u64 = 500_000_000;

/// No round of a benchmark begins after this long: other nodes may wait for the result.
const LONG_BENCHMARK: Duration = Duration::from_secs(1);

/// The estimate, and the work since its last report.
#[derive(Debug, Default)]
pub(super) struct Speed {
    steps: u32,
    /// Multiply-accumulates.
    work: u64,
    seconds: f64,
    longest_step: f64,
    /// Multiply-accumulates a second, smoothed; 0 before the first measurement.
    smoothed: f64,
    /// Measurements in the estimate, starting with the last benchmark.
    measured: u32,
    has_trained: bool,
    /// Benchmarks since it last trained.
    benchmarks: u32,
    next_benchmark: Option<Instant>,
}

impl Speed {
    /// Counts a step of `work` multiply-accumulates that began at `begin`.
    pub(super) fn trained(&mut self, work: u64, begin: Instant) {
        self.has_trained = true;
        self.benchmarks = 0;
        self.next_benchmark = None;
        self.steps += 1;
        self.work += work;
        let seconds = begin.elapsed().as_secs_f64();
        self.seconds += seconds;
        self.longest_step = self.longest_step.max(seconds);
    }

    /// The time until the next benchmark. Only training puts it off, because a machine without work still rebuilds replicas.
    pub(super) fn until_benchmark(&mut self, now: Instant) -> Duration {
        let due = self.next_benchmark.unwrap_or_else(|| now + self.idle_timeout());
        self.next_benchmark = (due > now).then_some(due);
        due.saturating_duration_since(now)
    }

    /// Idle time before the next [`Speed::benchmark`].
    fn idle_timeout(&self) -> Duration {
        let first = if self.has_trained { IDLE } else { STARTUP_IDLE };
        first.saturating_mul(2_u32.saturating_pow(self.benchmarks)).min(MAX_IDLE)
    }

    /// Millions of multiply-accumulates a second, every [`STEPS`] steps.
    pub(super) fn report(&mut self) -> Option<u64> {
        let measured = self.work as f64 / self.seconds;
        if self.seconds - self.longest_step >= DROP_SECONDS && 3.0 * measured < self.smoothed {
            return Some(self.renew(measured, 1));
        }
        if self.steps < STEPS || self.seconds <= 0.0 {
            return None;
        }

        let count = self.measured.saturating_add(1);
        let equal_share = 1.0 / f64::from(count);
        if equal_share < SHARE && self.seconds < MIN_SECONDS {
            return None;
        }
        let share = SHARE.max(equal_share);
        Some(self.renew(self.smoothed + share * (measured - self.smoothed), count))
    }

    /// Measures millions of multiply-accumulates per second by training one shard on
    /// synthetic data. Matrix products alone would be up to twice as fast.
    pub(super) fn benchmark(
        &mut self,
        spec: &NetworkSpec,
        buffers: &mut Buffers,
        workers: &dyn Workers,
    ) -> u64 {
        // With a small batch, the last stage would spend its time on updating its many weights.
        let layer = if spec.layers.has_stages() { 0 } else { spec.depth() - 1 };
        let shard = Shard { layer, index: 0 };
        let spec = &shortened(spec, shard);
        let mut state = ShardState::init(spec, shard);
        let step = synthetic_step(spec, shard);

        // Warm up: the first use of memory is slow.
        step(&mut state, buffers, workers);

        let begin = Instant::now();
        let mut rounds = Vec::<f64>::new();
        while rounds.is_empty() || (rounds.len() < ROUNDS && begin.elapsed() <= LONG_BENCHMARK) {
            let round = Instant::now();
            let mut work = 0;
            while round.elapsed() < ROUND {
                step(&mut state, buffers, workers);
                work += spec.step_macs(shard);
            }
            rounds.push(work as f64 / round.elapsed().as_secs_f64());
            if matches!(rounds[..], [first, second] if (first - second).abs() < STEADY * first) {
                break;
            }
        }
        self.benchmarked(&rounds)
    }

    /// At first the best benchmark counts, because a starting node is busy with other things. Later that would flatter a
    /// machine that has proved too slow, and it would hold the run up again.
    fn benchmarked(&mut self, rounds: &[f64]) -> u64 {
        let mean = rounds.iter().sum::<f64>() / rounds.len() as f64;
        self.benchmarks = self.benchmarks.saturating_add(1);
        let estimate =
            if self.has_trained { mean.midpoint(self.smoothed) } else { mean.max(self.smoothed) };
        self.renew(estimate, 1)
    }

    fn renew(&mut self, smoothed: f64, measured: u32) -> u64 {
        *self = Self {
            smoothed,
            measured,
            has_trained: self.has_trained,
            benchmarks: self.benchmarks,
            ..Self::default()
        };
        (smoothed / 1e6) as u64
    }
}

/// Millions of multiply-accumulates a second on one fixed network, by which helpers compare their machines.
pub(crate) fn standard_speed(workers: &dyn Workers) -> Option<u64> {
    let data = Data::open("digits:256+1").ok()?;
    let spec = Spec::builder().layers([784, 768, 768]).batch_size(128).build(&data).ok()?;
    Some(Speed::default().benchmark(&spec.network, &mut Buffers::default(), workers))
}

/// Shrinks the batch until a step of `shard` fits [`MAX_STEP_MACS`].
fn shortened(spec: &NetworkSpec, shard: Shard) -> NetworkSpec {
    let sample = spec.step_macs(shard) / spec.batch_size.max(1) as u64;
    let most = (MAX_STEP_MACS / sample.max(1)).max(1);
    let batch_size = spec.batch_size.min(usize::try_from(most).unwrap_or(usize::MAX));
    NetworkSpec { batch_size, ..spec.clone() }
}

fn numbers(rows: usize, width: usize) -> Array2<f32> {
    Array2::from_shape_fn((rows, width), |(i, j)| ((i + 7 * j) % 3) as f32)
}

type Step = Box<dyn Fn(&mut ShardState, &mut Buffers, &dyn Workers)>;

fn synthetic_step(spec: &NetworkSpec, shard: Shard) -> Step {
    let spec = spec.clone();
    let batch = spec.batch_size;
    let labels = vec![0; batch];
    let outputs = Array2::zeros((batch, spec.classes));
    if shard.layer == 0 {
        let images = numbers(batch, spec.layers.map(0).values());
        let input = Batch::new(&spec, images, labels, vec![1; batch]).with_outputs(outputs);
        return Box::new(move |state, buffers, workers| {
            let (made, _) =
                state.learn(&spec, shard, &LayerInput::from_batch(&input), buffers, workers);
            buffers.give(made.states);
        });
    }

    let states = numbers(spec.passes() * batch, spec.input_width(shard));
    let logits = Array2::zeros((batch, spec.output_logits()));
    let input = Activations { states, logits };
    Box::new(move |state, buffers, workers| {
        let input = LayerInput::from_outputs(&input, &labels).with_outputs(&outputs);
        let (made, _) = state.learn(&spec, shard, &input, buffers, workers);
        buffers.give(made.states);
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ff::{Inline, Objective, Optimizer};

    #[test]
    fn speed_is_measured_when_busy_and_when_idle() {
        let spec =
            NetworkSpec::default_for(Objective::Goodness, Optimizer::Sgd, vec![20, 30, 30], 4);
        let mut speed = Speed::default();
        assert_eq!(speed.report(), None);
        assert!(speed.benchmark(&spec, &mut Buffers::default(), &Inline) > 0);
        let begin = Instant::now();
        (1..STEPS).for_each(|_| speed.trained(1_000_000_000_000, begin));
        assert_eq!(speed.report(), None);
        speed.trained(1_000_000_000_000, begin);
        assert!(speed.report().is_some_and(|found| found > 0));
        assert_eq!(speed.report(), None);
    }

    #[test]
    fn measurements_are_averaged_unless_the_speed_collapses() {
        let mut speed = Speed::default();
        speed.renew(4e9, 1);
        let mut report = |thousands: u64| {
            let work = thousands * 1_000_000_000;
            speed = Speed { steps: STEPS, work, seconds: 1.0, ..std::mem::take(&mut speed) };
            speed.report()
        };
        assert_eq!(
            [8, 9, 7, 7, 12, 2].map(&mut report),
            [6, 7, 7, 7, 8, 2].map(|billions| Some(1000 * billions))
        );
    }

    #[test]
    fn one_stalled_step_is_no_collapse() {
        let mut speed = Speed::default();
        speed.renew(4e9, 9);
        let begin = Instant::now() - Duration::from_secs(2);
        speed.trained(1_000_000_000, begin);
        assert_eq!(speed.report(), None);
        speed.trained(1_000_000_000, begin);
        assert!(speed.report().is_some_and(|millions| millions <= 500));
    }

    #[test]
    fn a_burst_does_not_outweigh_what_training_has_shown() {
        let rounds = [4e9, 12e9, 4e9, 4e9];
        let mut speed = Speed::default();
        assert_eq!(speed.benchmarked(&rounds), 6_000);
        assert_eq!(speed.benchmarked(&[4e9]), 6_000);
        speed.has_trained = true;
        speed.renew(4e9, 9);
        speed = Speed { steps: STEPS, work: 1_000_000_000, seconds: 0.1, ..speed };
        assert_eq!(speed.report(), None);
        assert_eq!(speed.benchmarked(&rounds), 5_000);
    }

    #[test]
    fn a_benchmark_of_large_shards_is_short() {
        let wide = |batch_size, width| {
            let layers = vec![784, width, width];
            let default = NetworkSpec::default_for(Objective::Goodness, Optimizer::Sgd, layers, 10);
            NetworkSpec { batch_size, ..default }
        };
        let shard = Shard { layer: 1, index: 0 };
        for (batch, width, seen) in [(500, 2000, 24), (64, 200, 64), (2, 60_000, 1)] {
            assert_eq!(shortened(&wide(batch, width), shard).batch_size, seen);
        }
    }

    #[test]
    fn a_network_of_one_layer_can_be_benchmarked() {
        for objective in [Objective::Goodness, Objective::Softmax] {
            let spec = NetworkSpec::default_for(objective, Optimizer::Sgd, vec![20, 30], 4);
            assert!(Speed::default().benchmark(&spec, &mut Buffers::default(), &Inline) > 0);
        }
    }

    #[test]
    fn a_machine_without_work_is_soon_measured_again_and_then_ever_less_often() {
        let mut speed = Speed::default();
        for seconds in [2, 4, 8, 16, 32, 64, 80, 80] {
            speed.benchmarked(&[1e9]);
            assert_eq!(speed.idle_timeout().as_secs(), seconds);
        }
        speed.trained(1, Instant::now());
        assert_eq!(speed.idle_timeout(), IDLE);
    }

    #[test]
    fn other_work_does_not_put_a_benchmark_off() {
        let mut speed = Speed { has_trained: true, ..Speed::default() };
        let now = Instant::now();
        assert_eq!(
            [0, 4, 10, 10]
                .map(|seconds| speed.until_benchmark(now + Duration::from_secs(seconds)).as_secs()),
            [10, 6, 0, 10]
        );
    }
}
