//! The time of a training step, as a whole, by phase and on more threads.
//!
//! A step and its matrix products are timed alternately and the median counts, so a busy machine slows both alike.

use std::{
    collections::{BTreeMap, HashMap},
    thread::ThreadId,
    time::{Duration, Instant},
};

use ndarray::Array2;
use parking_lot::Mutex;

use super::schedule::Schedule;
use crate::{
    data::BatchSizeError,
    env::Env,
    ff::{
        Activations, Batch, Inline, LayerInput, Mark, Network, NetworkSpec, Phase, Precision,
        ProductBaseline, Shard, Task, Workers, decode, encode,
    },
    model::scored_samples,
    spec::Run,
};

/// The minimum duration of one measurement.
const TURN: Duration = Duration::from_millis(250);

/// Steps timed to estimate the duration of a run.
const TIMED_STEPS: usize = 5;

/// Slow steps are timed only this long.
const LONG_TIMING: Duration = Duration::from_secs(2);

/// The cost of scoring a sample, in units of training on one.
const SCORING: f64 = 0.3;

/// The share of a step that resting adapters save.
const FROZEN_SAVING: f64 = 0.5;

/// The cost of encoding and merging a branch, in steps.
const MERGING: f64 = 0.4;

/// How many times as fast a step of convolutions is with integer products, on a processor with VNNI.
const INTEGER_GAIN: f64 = 2.8;

/// How many times as fast a step of wide dense layers is with integer products, with AVX2.
const DENSE_INTEGER_GAIN: f64 = 2.0;

/// How many times as fast a step of this network is as one with floats. All other work takes equally long.
pub(crate) fn gain(network: &NetworkSpec) -> f64 {
    match (network.layers.products() == Precision::I8, network.layers.is_convolutional()) {
        (true, true) => INTEGER_GAIN,
        (true, false) => DENSE_INTEGER_GAIN,
        (false, _) => 1.0,
    }
}

/// The cost of a step.
#[derive(Debug, Clone, PartialEq)]
pub struct StepCost {
    /// Steps per measurement.
    pub steps: u32,
    /// Seconds of a whole step, images, labels and rounding included.
    pub step: f64,
    /// Seconds of its matrix products alone.
    pub products: f64,
    /// Floating point operations of the products, two for each multiply-accumulate.
    pub operations: u64,
    /// Seconds to prepare a step's images and labels.
    pub input: f64,
    /// Time of a step by layer and phase.
    pub phases: Vec<PhaseCost>,
    /// The cost of activation batches, by layer.
    pub activation_batches: Vec<BatchCost>,
}

/// The time of a phase of a layer in a step.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct PhaseCost {
    /// The layer.
    pub layer: usize,
    /// The phase.
    pub phase: Phase,
    /// Thread-seconds.
    pub seconds: f64,
}

/// The cost of an activation batch of a shard of a layer.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct BatchCost {
    /// The bytes of the batch.
    pub bytes: usize,
    /// Seconds to encode them.
    pub encode: f64,
    /// Seconds to decode them.
    pub decode: f64,
}

impl StepCost {
    /// The time of the products as a share of the whole step.
    #[must_use]
    pub fn ratio(&self) -> f64 {
        self.products / self.step
    }
}

/// Times steps of a spec on its own data, in `rounds` rounds.
///
/// # Errors
/// If the data set is smaller than a mini-batch.
pub fn step(
    run: &Run,
    threads: usize,
    rounds: usize,
    workers: &dyn Workers,
) -> Result<StepCost, BatchSizeError> {
    let mut bench = Bench::new(Env::process(), run, threads)?;
    let spec = run.spec.network.clone();
    let mut baseline = ProductBaseline::new(&spec);
    baseline.run(workers);
    let began = Instant::now();
    bench.steps(2, workers);
    let steps = (2.0 * TURN.as_secs_f64() / began.elapsed().as_secs_f64()).ceil() as u32;
    let mut whole = Vec::new();
    let mut products = Vec::new();
    let mut input = Vec::new();
    for _ in 0..rounds {
        whole.push(timed(steps, || bench.steps(1, workers)));
        products.push(timed(steps, || baseline.run(workers)));
        input.push(timed(steps, || bench.pixels = bench.input().pixels));
    }

    let clock = Clocked::new(workers);
    bench.steps(steps, &clock);
    let phases = clock.spent().into_iter().map(|((layer, phase), spent)| PhaseCost {
        layer,
        phase,
        seconds: spent.as_secs_f64() / f64::from(steps),
    });

    Ok(StepCost {
        steps,
        step: median(whole),
        products: median(products),
        operations: 2 * baseline.macs(),
        input: median(input),
        phases: phases.collect(),
        activation_batches: activation_batches(&spec),
    })
}

/// The speed-up of a step over one thread that its critical path allows on so many.
///
/// On 16 threads that is 11.9 for a step of LoRA, and 6.5 for the paper's network (`ffp2p bench step --critical-path
/// 16`). The parts are timed on one thread, so memory bandwidth is ignored.
pub(crate) fn critical_path(
    env: &Env,
    run: &Run,
    threads: usize,
    rounds: usize,
) -> Result<f64, BatchSizeError> {
    const STEPS: u32 = 3;
    let mut bench = Bench::new(env, run, 1)?;
    bench.steps(1, &CriticalPath::new(threads));
    let speed_ups = (0..rounds).map(|_| {
        let alone = timed(1, || bench.steps(STEPS, &Inline));
        let path = CriticalPath::new(threads);
        bench.steps(STEPS, &path);
        alone / path.elapsed().as_secs_f64()
    });
    Ok(median(speed_ups.collect()))
}

/// Seconds that a run takes here, scoring included, by the median of a few of its steps.
///
/// # Errors
/// If the data set is smaller than a mini-batch.
pub(crate) fn whole_run(
    env: &Env,
    run: &Run,
    threads: usize,
    workers: &dyn Workers,
) -> Result<f64, BatchSizeError> {
    let mut bench = Bench::new(env, run, threads)?;
    let began = Instant::now();
    let mut steps = Vec::new();
    // The first step is slow, because it is the first to use its memory.
    while steps.len() < TIMED_STEPS && (steps.len() < 2 || began.elapsed() < LONG_TIMING) {
        steps.push(timed(1, || bench.steps(1, workers)));
    }

    let step = median(steps.split_off(1));
    let spec = &run.spec;
    let test = run.data.shape().test as usize;
    let between = (spec.epochs - 1) as f64 * scored_samples(spec, 0).min(test) as f64;
    // The last score uses floats, whatever the steps do.
    let scored = between + gain(&spec.network) * (test * usize::from(spec.network.views)) as f64;
    let frozen_steps = spec.network.steps - spec.network.last_fit().start;
    let branches = spec.run_plan().chapters() as f64 * f64::from(spec.network.branches);
    Ok(step
        * (spec.network.steps as f64 - FROZEN_SAVING * frozen_steps as f64
            + MERGING * branches
            + SCORING * scored / spec.network.batch_size as f64))
}

/// A run that repeats its steps.
struct Bench {
    network: Network,
    schedule: Schedule,
    at: u64,
    /// Memory for the next step's images.
    pixels: Array2<f32>,
}

impl Bench {
    fn new(env: &Env, run: &Run, threads: usize) -> Result<Self, BatchSizeError> {
        let schedule = Schedule::new_in(env, run, threads)?;
        schedule.draw(threads);
        // Adapters rest at the start and the end of a run, which would make a step look fast.
        let network =
            Network::init(NetworkSpec { warmup: 0.0, steps: u64::MAX, ..run.spec.network.clone() });
        Ok(Self { network, schedule, at: 0, pixels: Array2::default((0, 0)) })
    }

    fn input(&mut self) -> Batch {
        let step = self.at % self.schedule.network().steps;
        self.at += 1;
        self.schedule.batch(step, None, std::mem::take(&mut self.pixels))
    }

    fn steps(&mut self, count: u32, workers: &dyn Workers) {
        for _ in 0..count {
            let input = self.input();
            self.network.learn(&LayerInput::from_batch(&input), workers);
            self.pixels = input.pixels;
        }
    }
}

/// ThreadTimes the activation batches, layer by layer; the time does not depend on the values.
fn activation_batches(spec: &NetworkSpec) -> Vec<BatchCost> {
    let shards = (0..spec.depth()).map(|layer| Shard { layer, index: 0 });
    let costs = shards.map(|shard| {
        let shape = (spec.passes() * spec.batch_size, spec.width(shard));
        let states = Array2::from_shape_fn(shape, |(i, j)| ((i + 7 * j) % 256) as f32);
        let logits = Array2::zeros((spec.batch_size, spec.output_logits()));
        let activations = Activations { states, logits };
        let bytes = encode(&activations, spec, shard);
        BatchCost {
            bytes: bytes.len(),
            encode: timed(ENCODINGS, || drop(encode(&activations, spec, shard))),
            decode: timed(ENCODINGS, || drop(decode(&bytes, spec, shard))),
        }
    });
    costs.collect()
}

/// Encodings and decodings that are timed.
const ENCODINGS: u32 = 20;

/// The mean duration of `count` calls, in seconds.
fn timed(count: u32, mut work: impl FnMut()) -> f64 {
    let began = Instant::now();
    for _ in 0..count {
        work();
    }
    began.elapsed().as_secs_f64() / f64::from(count)
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied().unwrap_or_default()
}

/// The peak memory of this process in bytes, if the system reports it.
#[must_use]
pub fn peak_memory() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?;
    let kibibytes: u64 = line.trim().trim_end_matches(" kB").parse().ok()?;
    Some(kibibytes * 1024)
}

/// The work of a thread: a layer's phase, once it is marked.
type ThreadWork = (usize, Option<Phase>);

/// Thread time by layer and phase.
type Spent = BTreeMap<(usize, Phase), Duration>;

/// Workers that time each thread separately between [`Mark`]s, so their times are thread-seconds.
struct Clocked<'a> {
    inner: &'a dyn Workers,
    times: Mutex<ThreadTimes>,
}

#[derive(Default)]
struct ThreadTimes {
    now: HashMap<ThreadId, (ThreadWork, Instant)>,
    spent: Spent,
}

impl ThreadTimes {
    /// Ends the work of this thread, and returns it.
    fn end(&mut self) -> ThreadWork {
        let Some((work, since)) = self.now.remove(&std::thread::current().id()) else {
            return (0, None);
        };
        if let (layer, Some(phase)) = work {
            *self.spent.entry((layer, phase)).or_default() += since.elapsed();
        }
        work
    }

    fn begin(&mut self, work: ThreadWork) {
        self.now.insert(std::thread::current().id(), (work, Instant::now()));
    }
}

impl<'a> Clocked<'a> {
    fn new(inner: &'a dyn Workers) -> Self {
        Self { inner, times: Mutex::default() }
    }

    /// The times up to now.
    fn spent(&self) -> Spent {
        let mut times = self.times.lock();
        times.end();
        times.spent.clone()
    }
}

impl Workers for Clocked<'_> {
    fn mark(&self, mark: Mark) {
        let mut times = self.times.lock();
        let (layer, _) = times.end();
        times.begin(match mark {
            Mark::Layer(layer) => (layer, None),
            Mark::Phase(phase) => (layer, Some(phase)),
        });
    }

    fn count(&self) -> usize {
        self.inner.count()
    }

    fn run<'a>(&self, tasks: Vec<Task<'a>>) {
        let work = self.times.lock().end();
        let tasks = tasks.into_iter().map(|task| {
            Box::new(move || {
                self.times.lock().begin(work);
                task();
                self.times.lock().end();
            }) as Task<'_>
        });
        self.inner.run(tasks.collect());
        self.times.lock().begin(work);
    }
}

/// What waking threads and waiting for them is taken to cost.
const FORK_COST: Duration = Duration::from_micros(5);

/// Workers that predict the time of a step on more threads than this machine has.
///
/// The step is split for that many, and its parts are timed one after another. Memory bandwidth and shared caches are
/// ignored, so the result is an upper bound on the speed.
struct CriticalPath {
    threads: usize,
    state: Mutex<PathState>,
}

#[derive(Clone, Copy)]
struct PathState {
    /// The threads of the part that is running.
    free: usize,
    /// The predicted time at `since`.
    time: Duration,
    since: Instant,
}

impl CriticalPath {
    fn new(threads: usize) -> Self {
        Self {
            threads,
            state: Mutex::new(PathState {
                free: threads,
                time: Duration::ZERO,
                since: Instant::now(),
            }),
        }
    }

    /// The predicted time since it was made.
    fn elapsed(&self) -> Duration {
        let state = self.state.lock();
        state.time + state.since.elapsed()
    }

    fn resume(&self, free: usize, time: Duration) {
        *self.state.lock() = PathState { free, time, since: Instant::now() };
    }
}

impl Workers for CriticalPath {
    fn count(&self) -> usize {
        self.threads
    }

    fn run<'a>(&self, tasks: Vec<Task<'a>>) {
        let free = self.state.lock().free;
        let lanes = free.min(tasks.len()).max(1);
        let mut ends =
            vec![self.elapsed() + if lanes > 1 { FORK_COST } else { Duration::ZERO }; lanes];
        for task in tasks {
            self.resume(free / lanes, ends[0]);
            task();
            ends[0] = self.elapsed();
            ends.sort_unstable();
        }
        self.resume(free, ends[lanes - 1]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::system::pool::Pool;

    #[test]
    fn time_is_attributed_to_each_threads_mark() {
        for threads in [1, 3] {
            let pool = Pool::new(threads);
            let clock = Clocked::new(&pool);
            clock.mark(Mark::Layer(2));
            clock.mark(Mark::Phase(Phase::Forward));
            let gradient = || clock.mark(Mark::Phase(Phase::Gradient));
            clock.run((0..4).map(|_| Box::new(gradient) as Task<'_>).collect());
            clock.mark(Mark::Phase(Phase::Head));
            let spent: Vec<_> = clock.spent().into_keys().collect();
            assert_eq!(spent, [(2, Phase::Forward), (2, Phase::Head), (2, Phase::Gradient)]);
        }
    }

    const HOUR: u64 = 3600;

    #[test]
    fn parts_overlap_as_far_as_there_are_threads() {
        for (threads, hours) in [(1, 12), (2, 6), (4, 4), (16, 3)] {
            let path = &CriticalPath::new(threads);
            let part = |hours: u64| {
                Box::new(move || path.state.lock().time += Duration::from_secs(hours * HOUR))
                    as Task<'_>
            };
            let nested = || Box::new(|| path.run([1, 2, 3].map(part).into())) as Task<'_>;
            path.run(vec![nested(), nested()]);
            assert_eq!(path.elapsed().as_secs() / HOUR, hours);
        }
    }
}
