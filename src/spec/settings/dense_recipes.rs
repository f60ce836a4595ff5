//! The recipes of dense layers: for tables, and for the features of photos.
//!
//! On six public tables, learning a number takes 0.6 to 1.35 times as long as learning classes, and 1.06 on average
//! (`tests/lab/targets.py --timing`, a debug build on one Skylake core).

use super::builder::{DEFAULT, SpecBuilder};
use crate::{
    data::{BackboneId, Column, Data, MAX_CLASSES, Shape, label::class_sizes},
    ff::{
        Head, LabelEmbedding, LinearProbe, LrSchedule, Negatives, Norm, Objective, Optimizer,
        Precision,
    },
    spec::{Classifier, Features, Task},
};

const ADAM_RATE: f32 = 0.002;

/// The layers of a table.
///
/// On scikit-learn's iris, wine, breast cancer and digits, they reach 99.1, 100.0, 96.0 and 97.2 %, where
/// `MLPClassifier` on standardised columns reaches 97.4, 98.5, 96.0 and 97.5 (means of three splits;
/// `tests/lab/tables.py`).
const TABLE_LAYERS: [usize; 2] = [128; 2];

/// Target number of steps for a table.
const TABLE_STEPS: u64 = 3000;

/// Tables with at least this many rows get larger batches.
const MANY_ROWS: u32 = 10_000;

/// The layer on features, its batch size, and the target number of steps (docs/reference/RESULTS.md, "Photos").
const FEATURE_UNITS: usize = 256;
const FEATURE_BATCH: usize = 32;
const FEATURE_STEPS: u64 = 500;

/// From this many photos on, the features of all stages are learnt better with larger batches and a smaller layer,
/// unless there are many classes.
const MANY_PHOTOS: u32 = 1000;
const MANY_CLASSES: usize = 32;

/// Adam moves every weight alike, so a layer with this many inputs needs a lower rate.
const MANY_FEATURES: usize = 3000;
const MANY_FEATURES_RATE: f32 = 0.0005;

/// The target number of steps, and the rates, after a start from a linear probe.
///
/// That start gains 3 points on average on nine sets of 60 to 324 photos. On 6,000 photos of CIFAR-10, the mean of two
/// fits is level with a random start.
const PROBE_STEPS: u64 = 200;
const PROBE_RATE: f32 = 0.00005;
const PROBE_HEAD_RATE: f32 = 0.0005;

/// For a number, the probe has minimised nearly the same loss, and longer runs only undo its penalty.
const REGRESSION_PROBE_EPOCHS: u64 = 2;

/// A fit that hardly sees a class would weaken it in the mean of several.
const MIN_CLASS_SAMPLES_PER_FIT: usize = 8;

/// A weaker label drowns among the normalised features.
const FEATURE_LABEL_STRENGTH: f32 = 5.0;

/// The number of epochs that gives about `steps` steps.
pub(super) fn epochs(steps: u64, given: &SpecBuilder, samples: u32, batch_size: usize) -> u64 {
    let steps_per_epoch = if given.is_federated() {
        given.epoch_steps.unwrap_or(DEFAULT.epoch_steps)
    } else {
        u64::from(samples).div_ceil(batch_size.max(1) as u64)
    };
    steps / steps_per_epoch.max(1)
}

/// A small network and many epochs, because tables have few rows.
pub(super) fn tables(given: &SpecBuilder, shape: &Shape) -> SpecBuilder {
    if given.objective == Some(Objective::Goodness) {
        // A label over the first columns would hide them.
        let label_embedding = Some(LabelEmbedding::Append);
        return SpecBuilder { label_embedding, ..SpecBuilder::default() };
    }

    let layers = [&[shape.values()][..], &TABLE_LAYERS].concat().into();
    let is_adam = given.optimizer.is_none_or(|optimizer| optimizer == Optimizer::Adam);
    let is_small = given.is_federated() || shape.train < MANY_ROWS;
    let usual = if is_small { 32 } else { 128 };
    let batch_size = given.batch_size_or(usual, shape.train);

    SpecBuilder {
        layers: Some(layers),
        objective: Some(Objective::Softmax),
        epochs: Some(epochs(TABLE_STEPS, given, shape.train, batch_size).clamp(10, 200)),
        batch_size: Some(batch_size),
        optimizer: Some(Optimizer::Adam),
        lr: is_adam.then_some(ADAM_RATE),
        head_lr: is_adam.then_some(ADAM_RATE),
        schedule: Some(LrSchedule::Linear),
        ..SpecBuilder::default()
    }
}

/// Strong enough to shrink the weights of columns that say nothing about a number.
const REGRESSION_DECAY: f32 = 3.0;

pub(super) fn regression_tables(given: &SpecBuilder, shape: &Shape) -> SpecBuilder {
    let usual = tables(given, shape);
    // The decay is multiplied by the rate, so it suits only the recipe's own.
    let has_usual_rate = usual.lr.is_some() && given.lr.is_none();
    SpecBuilder { weight_decay: has_usual_rate.then_some(REGRESSION_DECAY), ..usual }
}

/// The layer on the features of texts (docs/reference/RESULTS.md, "Text").
const TEXT_BATCH: usize = 64;
const TEXT_RATE: f32 = 0.001;

/// A table with free text has far more inputs than others, and needs dropout.
pub(super) fn with_texts(given: &SpecBuilder, data: &Data) -> SpecBuilder {
    let shape = &given.limited_shape(data);
    let usual = SpecBuilder {
        text: Some(Column::text_names(data.table())),
        features: data.conventions().text_encoder().map(Features::of),
        ..tables(given, shape)
    };
    if given.objective == Some(Objective::Goodness) {
        return usual;
    }

    let batch_size = given.batch_size_or(TEXT_BATCH, shape.train);
    let units = given.shards.and_then(|shards| FEATURE_UNITS.checked_next_multiple_of(shards));
    SpecBuilder {
        layers: Some([shape.values(), units.unwrap_or(FEATURE_UNITS)].into()),
        epochs: Some(epochs(FEATURE_STEPS, given, shape.train, batch_size).clamp(10, 100)),
        batch_size: Some(batch_size),
        branches: Some(1),
        lr: usual.lr.and(Some(TEXT_RATE)),
        norm: (batch_size > 1).then_some(Norm::Batch),
        dropout: Some(0.5),
        label_smoothing: Some(0.1),
        ..usual
    }
}

/// The network, epochs and chapters of Aktemur et al. 2024.
const PAPER_LAYERS: [usize; 4] = [2000; 4];
const PAPER_EPOCHS: u64 = 100;
const PAPER_CHAPTERS: u64 = 100;
/// A short run has fewer chapters, of this many steps: the end of each costs every machine as much as several steps.
const PAPER_CHAPTER_STEPS: u64 = 120;
const PAPER_MIN_CHAPTERS: u64 = 40;
/// The extra lag grows with the shards: when each can be in another chapter, fast machines can work ahead of slow ones.
///
/// An extra lag of up to 12 changes the accuracy on MNIST by at most 0.2 points, less than another seed does (`--layers
/// 784,128,128,128,128 --epochs 8 --chapter-steps 48`).
const PAPER_LAG_PER_SHARD: u16 = 3;

/// The paper's experiment. A shard's chapters follow each other, so whole layers would limit four machines to 3.1 times.
///
/// With shards the limit is 3.9. A node does about 5 % more work for a chapter than `train`: messages and decisions
/// take 3 %, and each shard of a layer decodes the same inputs. Filling and draining the pipeline takes 1.4 % or more.
pub(super) fn paper(given: &SpecBuilder, shape: &Shape) -> SpecBuilder {
    let layers = given
        .layers
        .clone()
        .unwrap_or_else(|| [&[shape.values()][..], &PAPER_LAYERS].concat().into());
    // Each shard decodes and quantizes the whole input, which narrower layers would feel.
    let is_default = given.layers.is_none()
        && given.shards.is_none()
        && given.chapter_steps.is_none()
        && given.extra_lag.is_none();
    let shards: u16 = if is_default { 4 } else { 2 };
    let halves = layers.channels().iter().all(|width| width.is_multiple_of(2));
    let batch_size = given.batch_size_or(DEFAULT.batch_size, shape.train).max(1);
    let epoch = u64::from(shape.train) / batch_size as u64;
    let steps = epoch.saturating_mul(given.epochs.unwrap_or(PAPER_EPOCHS));
    let shortest = PAPER_CHAPTER_STEPS.min(steps / PAPER_MIN_CHAPTERS);
    let is_adaptive = given.objective != Some(Objective::Softmax)
        && !given.contrast().is_unsupervised()
        && given.branches.is_none_or(|branches| branches == 1)
        && !given.is_federated();
    let lags =
        is_adaptive && given.negatives.is_none_or(|negatives| negatives == Negatives::Adaptive);

    SpecBuilder {
        layers: Some(layers),
        shards: halves.then_some(shards.into()),
        negatives: is_adaptive.then_some(Negatives::Adaptive),
        extra_lag: (lags && given.chapter_steps.is_none()).then_some(PAPER_LAG_PER_SHARD * shards),
        epochs: Some(PAPER_EPOCHS),
        chapter_steps: (!given.is_federated())
            .then(|| steps.div_ceil(PAPER_CHAPTERS).max(shortest).min(epoch).max(1)),
        products: Some(Precision::I8),
        dropout: Some(0.05),
        weight_decay: Some(0.002),
        ..SpecBuilder::default()
    }
}

/// One small layer and one branch: the features need little, and the run takes seconds.
pub(super) fn for_features(given: &SpecBuilder, data: &Data, backbone: &BackboneId) -> SpecBuilder {
    let shape = &given.limited_shape(data);
    let batch_size = given.batch_size_or(FEATURE_BATCH, shape.train);
    let units = given.shards.and_then(|shards| FEATURE_UNITS.checked_next_multiple_of(shards));
    let common = SpecBuilder {
        layers: Some([shape.values(), units.unwrap_or(FEATURE_UNITS)].into()),
        epochs: Some(epochs(FEATURE_STEPS, given, shape.train, batch_size).clamp(10, 100)),
        batch_size: Some(batch_size),
        branches: (!given.is_federated()).then_some(1),
        contrast_normalization: Some(true),
        ..SpecBuilder::default()
    };

    if wants_goodness(given) {
        let adam_rate = (given.optimizer == Some(Optimizer::Adam)).then_some(ADAM_RATE);
        return SpecBuilder {
            objective: Some(Objective::Goodness),
            label_embedding: Some(LabelEmbedding::Append),
            label_strength: Some(FEATURE_LABEL_STRENGTH),
            lr: adam_rate,
            head_lr: adam_rate,
            ..common
        };
    }

    // The features of the lower stages vary little around their means, which batch normalisation removes.
    let has_stages = backbone.side().is_some() && batch_size > 1;
    let norm =
        (has_stages || given.head.is_some_and(|head| head != Head::Linear)).then_some(Norm::Batch);
    let is_adam = given.optimizer.is_none_or(|optimizer| optimizer == Optimizer::Adam);
    let lr = (is_adam && shape.values() >= MANY_FEATURES).then_some(MANY_FEATURES_RATE);
    let usual = SpecBuilder { lr, dropout: Some(0.5), label_smoothing: Some(0.1), norm, ..common };
    let are_many = has_stages && shape.train >= MANY_PHOTOS && !given.is_federated();
    let own = if are_many { for_many_photos(given, shape) } else { SpecBuilder::default() };
    let from_random = own.or(usual).or(tables(given, shape));
    let has_usual_layer = has_stages
        && is_adam
        && given.layers.is_none()
        && !given.has_fixed_recipe()
        && given.classes.unwrap_or(shape.classes) <= LinearProbe::MAX_CLASSES
        && given.shards.is_none_or(|shards| shards == 1)
        && given.norm != Some(Norm::Rms)
        && given.head.is_none_or(|head| head == Head::Linear);

    let needed = (shape.train as usize).div_ceil(LinearProbe::MAX_SAMPLES);
    let may_have_several =
        !given.has_fixed_recipe() && rarest_class_size(data) >= needed * MIN_CLASS_SAMPLES_PER_FIT;
    let fits = given.probe_fits.unwrap_or(if may_have_several {
        needed.min(LinearProbe::MAX_FITS)
    } else {
        1
    });

    // A probe that misses samples is a worse start than none.
    if !given.probe_init.unwrap_or(has_usual_layer && fits >= needed) {
        return from_random;
    }

    let of_probe = SpecBuilder {
        probe_fits: (fits > 1).then_some(fits),
        epochs: (data.task() == Task::Regression).then_some(REGRESSION_PROBE_EPOCHS),
        ..SpecBuilder::default()
    };
    of_probe.or(from_probe(given, shape, from_random))
}

fn rarest_class_size(data: &Data) -> usize {
    let sizes = class_sizes(data.train_split().labels().iter().copied());
    sizes.into_iter().filter(|size| *size > 0).min().unwrap_or(0)
}

/// A layer that starts near its goal needs few and small steps.
fn from_probe(given: &SpecBuilder, shape: &Shape, usual: SpecBuilder) -> SpecBuilder {
    let classes = given.classes.unwrap_or(shape.classes).min(MAX_CLASSES);
    let usual_units = usual.layers.as_ref().map_or(FEATURE_UNITS, |layers| layers.map(1).channels);
    let units =
        LinearProbe::min_units(classes).next_multiple_of(FEATURE_UNITS / 2).max(usual_units);
    let batch_size = usual.batch_size.unwrap_or(FEATURE_BATCH);
    SpecBuilder {
        probe_init: Some(true),
        layers: Some([shape.values(), units].into()),
        epochs: Some(epochs(PROBE_STEPS, given, shape.train, batch_size).clamp(20, 40)),
        lr: Some(PROBE_RATE),
        head_lr: Some(PROBE_HEAD_RATE),
        ..usual
    }
}

fn for_many_photos(given: &SpecBuilder, shape: &Shape) -> SpecBuilder {
    let batch_size = given.batch_size_or(128, shape.train);
    let is_smaller = shape.classes <= MANY_CLASSES && given.shards.is_none();
    SpecBuilder {
        layers: is_smaller.then(|| [shape.values(), FEATURE_UNITS / 2].into()),
        epochs: Some(epochs(TABLE_STEPS, given, shape.train, batch_size).clamp(10, 30)),
        batch_size: Some(batch_size),
        dropout: Some(0.3),
        ..SpecBuilder::default()
    }
}

/// Whether the objective is goodness, or a setting is given that only goodness has.
fn wants_goodness(given: &SpecBuilder) -> bool {
    let is_implied = given.classifier == Some(Classifier::Goodness)
        || given.given_variant().contains(&true)
        || given.negatives.is_some_and(|negatives| negatives != Negatives::None)
        || given.label_embedding.is_some_and(|embedding| embedding != LabelEmbedding::None)
        || [given.label_strength, given.peer_normalization]
            .iter()
            .flatten()
            .any(|strength| *strength != 0.0);
    given.objective.map_or(is_implied, |objective| objective == Objective::Goodness)
}
