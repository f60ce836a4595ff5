//! The samples of each step: the spec's order over the data set.
//!
//! Rule: a step's samples, images, labels and negatives follow from the spec, the data set and the
//! step number alone, so every peer that has the data set sees the same, wherever it starts.

use std::collections::BTreeMap;

use ffp2p_proto::RunPlan;
use ndarray::Array2;

use super::random_starts::RandomStarts;
use crate::{
    backbone::attach_frozen,
    data::{Batches, Data, label::narrowed},
    env::Env,
    ff::{
        Batch, Fault, FeedbackTable, Label, LinearProbe, Map, Network, NetworkSpec, Shard,
        ShardState, augment, epoch_order, negative_labels,
    },
    spec::{Run, Spec, Start, pretrained_of},
};

/// The order of an epoch's samples.
type Order = Box<dyn Fn(u64) -> Vec<u32> + Send>;

/// A spec with its data set, step by step.
pub struct Schedule {
    spec: Spec,
    data: Data,
    batches: Batches<Order>,
    threads: usize,
    start: Option<Start>,
    random_starts: RandomStarts,
}

impl std::fmt::Debug for Schedule {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Schedule").field("data", &self.data).finish_non_exhaustive()
    }
}

impl Schedule {
    /// The schedule of a checked spec; generated images are drawn on `threads` threads.
    ///
    /// # Errors
    /// If the data set is smaller than a batch. A checked spec rules this out.
    pub fn new(run: &Run, threads: usize) -> Result<Self, crate::data::BatchSizeError> {
        Self::new_in(Env::process(), run, threads)
    }

    pub(crate) fn new_in(
        env: &Env,
        run: &Run,
        threads: usize,
    ) -> Result<Self, crate::data::BatchSizeError> {
        let seed = run.spec.network.seed;
        let n = run.data.shape().train;
        let balanced_set = run.spec.extensions().balanced.then(|| run.data.clone());
        let unused = unused_samples(&run.spec, &run.data);
        let learnt = n - unused.iter().filter(|sample| **sample < n).count() as u32;
        let order: Order = Box::new(move |epoch| {
            let mut order = epoch_order(seed, epoch, n);
            order.retain(|sample| unused.binary_search(sample).is_err());
            match &balanced_set {
                Some(data) => balanced(&order, data.train_split().labels()),
                None => order,
            }
        });

        // Without the frozen weights, the first step reports a fault.
        drop(attach_frozen(env, &run.spec));
        let batch_size = run.spec.network.batch_size as u32;
        let batches = Batches::new(learnt, batch_size, order)?;
        let spec = run.spec.clone();
        let data = run.data.clone();
        let start = run.start.clone();
        Ok(Self { spec, data, batches, threads, start, random_starts: RandomStarts::default() })
    }

    #[cfg(feature = "net")]
    pub(crate) fn run(&self) -> Run {
        Run { spec: self.spec.clone(), data: self.data.clone(), start: self.start.clone() }
    }

    /// Takes random first states from `random_starts`, which must be of this run.
    #[cfg(feature = "net")]
    pub(crate) fn with_random_starts(self, random_starts: RandomStarts) -> Self {
        Self { random_starts, ..self }
    }

    #[cfg(feature = "net")]
    pub(crate) fn random_starts(&self) -> &RandomStarts {
        &self.random_starts
    }

    /// A shard before the first step.
    pub fn first_state(&self, shard: Shard) -> ShardState {
        if let Some(start) = &self.start
            && let Some(state) = start.state(shard)
        {
            return state;
        }
        self.random_starts.state(shard, || {
            self.probe_state().unwrap_or_else(|| ShardState::init(self.network(), shard))
        })
    }

    /// The only shard of a run with `--probe-init`.
    fn probe_state(&self) -> Option<ShardState> {
        let backbone = self.spec.form.backbone()?;
        let network = self.network();
        if !self.spec.named_settings().probe_init || !network.can_hold_probe() {
            return None;
        }

        let blocks =
            Vec::from_iter(backbone.networks().flat_map(|id| pretrained_of(&id).feature_blocks()));
        let mut samples = epoch_order(network.seed, 0, self.data.shape().train);
        if self.spec.named_settings().limit.is_some() {
            let unused = unused_samples(&self.spec, &self.data);
            samples.retain(|sample| unused.binary_search(sample).is_err());
        }
        let fits =
            self.spec.named_settings().probe_fits.unwrap_or(1).clamp(1, LinearProbe::MAX_FITS);
        samples.truncate(fits * LinearProbe::MAX_SAMPLES);
        let probes = samples.chunks(samples.len().div_ceil(fits).max(1)).map(|part| {
            let labels = self.data.train_split().labels();
            let labels = part.iter().map(|sample| labels[*sample as usize]).collect();
            let features = self.data.train_batch(part, 1, Array2::default((0, 0)));
            let input = Batch::new(network, features, labels, Vec::new())
                .with_outputs(self.outputs_of(part));
            LinearProbe::fit(input, network, &blocks, self.spec.is_balanced())
        });
        Some(LinearProbe::mean(probes)?.first_state(network))
    }

    /// The checkpoint of a shard before the first step.
    #[cfg(feature = "net")]
    pub(crate) fn first_checkpoint(&self, shard: Shard) -> bytes::Bytes {
        crate::spec::checkpoint::encode(&self.first_state(shard), &self.spec.network, shard).into()
    }

    /// The network before the first step.
    pub fn first_network(&self) -> Network {
        if let Some(start) = &self.start {
            return Network::clone(&start.network);
        }
        if let Some(state) = self.probe_state()
            && let Ok(network) = Network::from_shards(self.network().clone(), vec![state])
        {
            return network;
        }
        Network::init(self.spec.network.clone())
    }

    /// The network's settings.
    pub fn network(&self) -> &NetworkSpec {
        &self.spec.network
    }

    /// The run's plan, as the protocol uses it.
    pub fn run_plan(&self) -> RunPlan {
        self.spec.run_plan()
    }

    /// Renders the training images of a generated data set, which takes seconds.
    pub fn draw(&self, threads: usize) {
        if self.data.is_drawn() {
            self.data.train(threads);
        }
    }

    /// If the photos are still being downloaded, those of these steps come first.
    #[cfg(feature = "net")]
    pub(crate) fn prioritize(&mut self, steps: std::ops::Range<u64>) {
        if !self.spec.form.is_fine_tuning() {
            return;
        }
        for step in steps.start..steps.end.min(self.spec.network.steps) {
            let samples =
                Vec::from_iter(self.samples_of(step).into_iter().map(|sample| sample as usize));
            self.data.train_split().prioritize(&samples);
        }
    }

    /// A sample that could not be read spoils the first layer. [`Data::check`] then gives the cause.
    pub(crate) fn fault(&self) -> Option<Fault> {
        self.data.check().err().map(|_| Fault::Weights)
    }

    fn samples_of(&mut self, step: u64) -> Vec<u32> {
        self.held_out(step).unwrap_or_else(|| self.batches.samples(step))
    }

    /// The samples of a step of the validation. The last one is filled up from the beginning.
    fn held_out(&self, step: u64) -> Option<Vec<u32>> {
        let batch_size = self.spec.network.batch_size;
        let done = step.checked_sub(self.spec.network.learning_steps())? as usize;
        let held_out = self.spec.held_out();
        if held_out.is_empty() {
            return None;
        }
        Some(held_out.iter().copied().cycle().skip(done * batch_size).take(batch_size).collect())
    }

    /// The right labels of a step.
    pub fn classes(&mut self, step: u64) -> Vec<Label> {
        let samples = self.samples_of(step);
        labels_of(&self.data, &samples)
    }

    /// The right outputs of a step, if the run predicts labels or a number. See [`Batch::outputs`].
    pub fn outputs(&mut self, step: u64) -> Array2<f32> {
        let samples = self.samples_of(step);
        self.outputs_of(&samples)
    }

    fn outputs_of(&self, samples: &[u32]) -> Array2<f32> {
        right_outputs(&self.spec, &self.data, samples)
    }

    /// One step of the feedback shard, from the logits of the last layer.
    ///
    /// # Errors
    /// As [`FeedbackTable::learn`].
    pub fn draw_wrong_labels(
        &mut self,
        table: &mut FeedbackTable,
        logits: &Array2<f32>,
    ) -> Result<(), Fault> {
        let samples = self.batches.samples(table.step());
        let labels = labels_of(&self.data, &samples);
        table.learn(
            &self.spec.network,
            &samples,
            &narrowed(&labels, self.spec.network.classes),
            logits,
        )
    }

    /// The feedback shard's table before its first step.
    pub fn first_table(&self) -> FeedbackTable {
        FeedbackTable::init(self.samples())
    }

    /// Number of training samples.
    pub fn samples(&self) -> usize {
        self.data.shape().train as usize
    }

    /// The first layer's input at a step. `table` supplies adaptive negatives. The memory of `old`
    /// is reused if its shape matches. Afterwards, [`Data::check`] tells whether all samples could be read.
    pub fn batch(&mut self, step: u64, table: Option<&FeedbackTable>, old: Array2<f32>) -> Batch {
        let samples = self.samples_of(step);
        let network = &self.spec.network;
        let labels = labels_of(&self.data, &samples);
        let epoch = self.batches.epoch(step);
        let negatives =
            negative_labels(network, epoch, &samples, &narrowed(&labels, network.classes), table);
        let mut pixels = self.data.train_batch(&samples, self.threads, old);
        let shape = self.data.shape();
        let image = Map { channels: shape.channels, height: shape.height, width: shape.columns() };
        if !(network.last_fit().start..network.steps).contains(&step) {
            augment(network, epoch, &samples, image, &mut pixels);
        }
        Batch::new(network, pixels, labels, negatives).with_outputs(self.outputs_of(&samples))
    }
}

/// The training samples that no step learns from, in ascending order: those that are held out, and those beyond `--limit`.
fn unused_samples(spec: &Spec, data: &Data) -> Vec<u32> {
    let mut unused = spec.held_out().to_vec();
    if let Some(limit) = spec.named_settings().limit {
        // The seed has no part in it, so that runs of several seeds learn the same samples.
        let mut samples = epoch_order(0, 0, data.shape().train);
        samples.retain(|sample| unused.binary_search(sample).is_err());
        unused.extend(interleaved(&samples, data.train_split().labels()).skip(limit as usize));
        unused.sort_unstable();
    }
    unused
}

/// The samples in an order whose every beginning has the classes in proportion. One sample of each class comes first.
fn interleaved(samples: &[u32], labels: &[Label]) -> impl Iterator<Item = u32> {
    let mut places = Vec::new();
    for class in by_class(samples, labels).into_values() {
        for (at, sample) in class.iter().enumerate() {
            places.push((at as f64 / class.len() as f64, *sample));
        }
    }
    places.sort_by(|one, other| one.0.total_cmp(&other.0));
    places.into_iter().map(|(_, sample)| sample)
}

fn by_class(samples: &[u32], labels: &[Label]) -> BTreeMap<Label, Vec<u32>> {
    let mut classes = BTreeMap::<Label, Vec<u32>>::new();
    for &sample in samples {
        classes.entry(labels[sample as usize]).or_default().push(sample);
    }
    classes
}

/// Returns as many samples as `order` has, with the classes in turn. A small class starts again when its samples run out.
fn balanced(order: &[u32], labels: &[Label]) -> Vec<u32> {
    let classes = by_class(order, labels);
    let rounds = (0..order.len())
        .flat_map(|round| classes.values().map(move |class| class[round % class.len()]));
    rounds.take(order.len()).collect()
}

/// The right outputs of some training samples. They have no columns for classes.
pub(super) fn right_outputs(spec: &Spec, data: &Data, samples: &[u32]) -> Array2<f32> {
    spec.target().encode(&data.train_split().values(samples.iter().map(|sample| *sample as usize)))
}

fn labels_of(data: &Data, samples: &[u32]) -> Vec<Label> {
    let labels = data.train_split().labels();
    samples.iter().map(|&sample| labels[sample as usize]).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::data::label::class_sizes;

    #[test]
    fn a_limit_keeps_the_same_samples_in_all_epochs_and_for_all_seeds() {
        let data = Data::open("digits:1000+10").unwrap();
        let learnt = |limit, seed| {
            let settings = Spec::builder().limit(limit).seed(seed).batch_size(50).epochs(3);
            let run = settings.check(data.clone()).unwrap();
            assert_eq!(run.spec.network.steps_per_epoch, u64::from(limit / 50));
            let mut schedule = Schedule::new(&run, 1).unwrap();
            BTreeSet::from_iter(
                (0..run.spec.network.steps).flat_map(|step| schedule.samples_of(step)),
            )
        };
        let few = learnt(200, 1);
        assert!(few.len() == 200 && few == learnt(200, 2) && few.is_subset(&learnt(400, 1)));

        let labels = data.train_split().labels();
        let kept = class_sizes(few.iter().map(|sample| labels[*sample as usize]));
        for (kept, all) in kept.into_iter().zip(class_sizes(labels.iter().copied())) {
            assert!((5 * kept).abs_diff(all) <= 5, "{kept} of {all}");
        }
    }
}
