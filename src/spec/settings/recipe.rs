//! Recipes: presets of settings for images, their features, and tables.
//!
//! Rule: a recipe only fills in missing settings. The spec records the result, so peers need not know the recipe.

use super::{
    backbones::unusual_resolution,
    builder::SpecBuilder,
    defaults::LONG_RUN_EPOCHS,
    dense_recipes::{epochs, for_features, paper, regression_tables, tables, with_texts},
    fine_tuning::tuning,
};
use crate::{
    data::{
        BYTE_CLASSES, Background, Column, Cues, Data, Label, SampleKind, Shape, label::class_sizes,
    },
    ff::{Architecture, Head, LrSchedule, Map, Norm, Objective, Optimizer},
    spec::{Features, Preset, Task},
};

/// Larger sides are halved first, by a layer of few filters.
const LARGE_SIDE: usize = 48;

/// Smaller sides are not halved any more.
const SMALL_SIDE: usize = 6;

/// With more classes, the last two layers get more filters.
const MANY_CLASSES: usize = 50;

/// Batch size with one branch. Several branches each take fewer steps, and learn more from smaller batches
/// (docs/reference/SETTINGS.md, "Recipes"). The minimum limits the overhead of Muon's orthogonalisation.
const IMAGE_BATCH: usize = 64;
const LEAST_IMAGE_BATCH: usize = 16;

/// How large a network of convolutions is, and how long it is trained.
#[derive(Clone, Copy)]
struct Effort {
    /// Filters of the first two convolutions.
    filters: usize,
    /// Whether two convolutions share a head.
    pairs: bool,
    /// Target number of samples over all epochs.
    samples: u64,
}

/// The effort of federated runs; version 0.1.0 always used it.
const FULL: Effort = Effort { filters: 64, pairs: false, samples: 100_000 };

/// Fewer images are learnt as well with half the filters.
///
/// On 300 images of CIFAR-10, half the filters take a third of the time and cost half a point (`tests/lab/lengths.py`).
/// From this many images on, convolutions come in pairs. On 10,000 images, pairs reach 78.1 % against 77.4 with a head
/// for each (`--branches 1 --views 2 --epochs 5 --products f32`), which is within the standard error, and int8
/// quantization leaves that unchanged. Pairs halve the machines that a run can keep busy.
const MANY_IMAGES: u32 = 1000;

/// About 40 epochs, and more for a handful of images, whose epochs have hardly any steps.
fn effort(images: u32) -> Effort {
    let filters = if images < MANY_IMAGES { FULL.filters / 2 } else { FULL.filters };
    Effort {
        filters,
        pairs: images >= MANY_IMAGES,
        samples: (40 * u64::from(images)).clamp(4000, FULL.samples),
    }
}

/// Images with a shorter side are left to dense layers.
const LEAST_SIDE: usize = 8;

/// Dense layers also get large sets of small grey drawings, which they learn well and much faster.
const DRAWING_SIDE: usize = 32;
const MANY_DRAWINGS: u32 = 30_000;

/// Twice two convolutions, the first of which halves the map, as in airbench (docs/reference/SETTINGS.md, "Recipes").
fn convolutions(shape: &Shape, filters: usize, pairs: bool) -> Architecture {
    let mut map = Map { channels: shape.channels, height: shape.height, width: shape.columns() };
    let mut text = format!("{}x{}x{}", map.channels, map.height, map.width);
    let mut layer = |channels: usize, halves: bool| {
        let pools = halves && map.height.min(map.width) >= SMALL_SIDE;
        let separator = if pairs && !halves { '+' } else { ',' };
        text += &format!("{separator}{channels}c3{}", if pools { "p2" } else { "" });
        if pools {
            (map.height, map.width) = (map.height / 2, map.width / 2);
        }
        map.height.min(map.width)
    };

    let mut side = shape.height.min(shape.columns());
    while side > LARGE_SIDE {
        side = layer(filters / 2, true);
    }

    let last = filters * if shape.classes > MANY_CLASSES { 8 } else { 4 };
    for channels in [filters, last] {
        layer(channels, true);
        layer(channels, false);
    }
    text.parse().unwrap_or_else(|_| [shape.values()].into())
}

/// Whether a quarter of the classes have at most a third of the largest one's samples.
fn has_rare_classes(labels: &[Label]) -> bool {
    let mut sizes = class_sizes(labels.iter().copied());
    sizes.retain(|size| *size > 0);
    let largest = sizes.iter().copied().max().unwrap_or(0);
    4 * sizes.iter().filter(|size| 3 * **size <= largest).count() >= sizes.len()
}

impl Preset {
    /// The recipe's settings, adapted to the given ones.
    fn settings(self, given: &SpecBuilder, data: &Data) -> SpecBuilder {
        let shape = &given.limited_shape(data);
        match self {
            // Machines with private images have to agree on a spec without comparing them.
            Self::Images if given.is_federated() => images(given, shape, Cues::default(), FULL),
            Self::Images => {
                // A short run will get one branch, so choose the batch size for that.
                let is_short = given.epochs.is_some_and(|epochs| epochs < LONG_RUN_EPOCHS);
                let short = SpecBuilder { branches: is_short.then_some(1), ..Default::default() };
                images(&given.clone().or(short), shape, data.target_cues(), effort(shape.train))
            }
            Self::Digits => SpecBuilder::default(),
            Self::Tables if Column::texts(data.table()).next().is_some() => with_texts(given, data),
            Self::Tables if data.task() == Task::Regression => regression_tables(given, shape),
            Self::Tables => tables(given, shape),
            Self::Paper => paper(given, shape),
        }
    }
}

/// Convolutions, with all augmentation and normalisation that preserves the `cues` which separate the classes.
fn images(given: &SpecBuilder, shape: &Shape, cues: Cues, effort: Effort) -> SpecBuilder {
    // Pairs have been measured only in colour, and cannot be split.
    let pairs =
        effort.pairs && shape.channels == 3 && given.shards.is_none_or(|shards| shards == 1);
    let layers = given.layers.clone().unwrap_or_else(|| convolutions(shape, effort.filters, pairs));
    let is_convolutional = layers.is_convolutional();
    let usual = if is_convolutional { Optimizer::Muon } else { Optimizer::Adam };
    let optimizer = given.optimizer.unwrap_or(usual);
    let is_adaptive = optimizer != Optimizer::Sgd;
    let flips = given.flip.unwrap_or(!cues.handedness || given.alternate_flip == Some(true));
    let shift =
        given.shift.unwrap_or(if cues.position && given.reflect != Some(true) { 0 } else { 2 });
    let keeps_brightness = given
        .keep_brightness
        .unwrap_or(cues.brightness && given.contrast_normalization != Some(true));
    let branches =
        if is_convolutional { given.branches_for(Objective::Softmax, u64::MAX) } else { 1 };
    let usual = (IMAGE_BATCH / usize::from(branches.max(1))).max(LEAST_IMAGE_BATCH);
    let batch_size = given.batch_size_or(usual, shape.train);
    let steps = effort.samples / batch_size.max(1) as u64;

    SpecBuilder {
        // Mirrored and shifted views help only a network that was trained on such images.
        views: (flips && is_convolutional).then_some(if shift == 0 { 2 } else { 6 }),
        whiten: (is_convolutional && matches!(shape.channels, 1 | 3)).then_some(true),
        layers: Some(layers),
        objective: Some(Objective::Softmax),
        epochs: Some(epochs(steps, given, shape.train, batch_size).clamp(LONG_RUN_EPOCHS, 200)),
        batch_size: Some(batch_size),
        optimizer: Some(optimizer),
        lr: is_adaptive.then_some(if optimizer == Optimizer::Muon { 0.03 } else { 0.003 }),
        head_lr: is_adaptive.then_some(0.003),
        weight_decay: is_adaptive.then_some(0.02),
        head_weight_decay: is_adaptive.then_some(0.02),
        warmup: Some(0.2),
        schedule: Some(LrSchedule::Linear),
        label_smoothing: Some(0.1),
        norm: Some(Norm::Batch),
        head: (given.norm != Some(Norm::Rms) && !given.has_goodness_head()).then_some(Head::Mlp),
        flip: Some(flips),
        alternate_flip: flips.then_some(true),
        shift: Some(shift),
        reflect: (shift > 0).then_some(true),
        contrast_normalization: Some(!keeps_brightness),
        keep_brightness: keeps_brightness.then_some(true),
        ..SpecBuilder::default()
    }
}

impl SpecBuilder {
    /// The settings that the recipe chooses for this data set. By default tables get [`Preset::Tables`], and photos
    /// get [`Preset::Images`] unless the given settings describe another kind of network.
    #[must_use]
    pub fn chosen(&self, data: &Data) -> Self {
        let chosen = self.with_input_of(data).by_samples(data);
        if data.task() == Task::Classification {
            return chosen;
        }
        let for_task = Self {
            objective: Some(Objective::Softmax),
            task: Some(data.task()),
            ..Self::default()
        };
        Self { label_smoothing: None, adjust_logits: None, ..for_task.except(self).or(chosen) }
    }

    fn by_samples(&self, data: &Data) -> Self {
        if data.sample_kind() == SampleKind::Photos {
            return tuning(self, data).except(self);
        }
        if let Some(recipe) = self.recipe.or((!data.table().is_empty()).then_some(Preset::Tables)) {
            return recipe.settings(self, data).except(self);
        }

        if let Some(backbone) = data.backbone() {
            let chosen = for_features(self, data, backbone);
            let is_default =
                self.features.is_none() && chosen.objective == Some(Objective::Softmax);
            return Self {
                features: Some(Features::of(backbone)),
                resolution: unusual_resolution(backbone),
                crop: backbone.frame().is_squeezed().then_some(false),
                adjust_logits: (is_default && self.suits_adjustment(data)).then_some(true),
                ..chosen
            }
            .except(self);
        }

        let allows_recipe = self
            .layers
            .as_ref()
            .is_none_or(|layers| layers.is_convolutional() && self.objective.is_none());
        if !allows_recipe
            || self.objective == Some(Objective::Goodness)
            || self.contrast().is_unsupervised()
            || !self.wants_convolutions(data)
        {
            return Self::default();
        }

        let chosen = Preset::Images.settings(self, data).except(self);
        if data.task() != Task::Classification {
            return chosen;
        }

        let conflicts = self.clone().or(chosen.clone()).build_without_recipe(data).is_err()
            && self.build_without_recipe(data).is_ok();
        if conflicts { Self::default() } else { chosen }
    }

    /// Whether these photos get logit adjustment by default.
    pub(super) fn suits_adjustment(&self, data: &Data) -> bool {
        !self.has_fixed_recipe()
            && self.balance.is_none()
            && has_rare_classes(data.train_split().labels())
    }

    /// Whether a setting needs convolutions, or the data are images that dense layers learn badly.
    pub(crate) fn wants_convolutions(&self, data: &Data) -> bool {
        if self.has_goodness_head() {
            return true;
        }
        let shape = data.shape();
        let height = shape.height;
        let columns = shape.columns();
        if ["digits", "mnist"].contains(&data.kind()) || height.min(columns) < LEAST_SIDE {
            return false;
        }
        let are_drawings = shape.channels == 1
            && shape.classes <= BYTE_CLASSES
            && height.max(columns) <= DRAWING_SIDE
            && (self.is_federated()
                || (shape.train >= MANY_DRAWINGS && data.background() != Background::Varied));
        !are_drawings
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::Placement;
    use crate::spec::Spec;

    fn layers(channels: usize, side: usize, classes: usize) -> String {
        let shape = Shape::new([channels, side, side], classes, 100, 10);
        convolutions(&shape, FULL.filters, false).to_string()
    }

    #[test]
    fn layers_follow_from_the_images() {
        assert_eq!(layers(3, 32, 10), "3x32x32,64c3p2,64c3,256c3p2,256c3");
        assert_eq!(layers(3, 128, 99), "3x128x128,32c3p2,32c3p2,64c3p2,64c3,512c3p2,512c3");
        assert_eq!(layers(1, 8, 2), "1x8x8,64c3p2,64c3,256c3,256c3");
    }

    #[test]
    fn many_colour_images_get_pairs_unless_layers_are_split() {
        let has_pairs = |channels, train, shards| {
            let shape = Shape::new([channels, 32, 32], 10, train, 10);
            let chosen =
                images(&Spec::builder().shards(shards), &shape, Cues::default(), effort(train));
            chosen.layers.unwrap().to_string()
                == format!("{channels}x32x32,64c3p2+64c3,256c3p2+256c3")
        };
        assert!(has_pairs(3, 1000, 1));
        assert!(!has_pairs(3, 1000, 2) && !has_pairs(3, 999, 1) && !has_pairs(1, 1000, 1));
    }

    #[test]
    fn a_recipe_only_fills_in_missing_settings() {
        let data = Data::open("digits:400+50").unwrap();
        let images = || Spec::builder().preset(Preset::Images);
        let spec = images().build(&data).unwrap();
        assert_eq!((spec.network.views, spec.network.reflect), (6, true));
        assert_eq!(Spec::from_canonical(&spec.canonical()).unwrap(), spec);
        assert_eq!(images().chosen(&data).build(&data).unwrap(), spec);
        let unmirrored = images().flip(false).build(&data).unwrap();
        assert_eq!((unmirrored.network.views, unmirrored.network.shift), (1, 2));
        let own = images().shift(0).flip(false).layers([784, 30]).optimizer(Optimizer::Sgd);
        assert_eq!(own.chosen(&data).shift, None);
        let spec = own.build(&data).unwrap();
        assert_eq!((spec.network.shift, spec.network.views, spec.network.lr), (0, 1, 1.0));
        let digits = Spec::builder().preset(Preset::Digits).build(&data).unwrap();
        assert_eq!(digits, Spec::builder().build(&data).unwrap());
    }

    #[test]
    fn small_sets_get_more_epochs_unless_federated() {
        let chosen = |samples: &str, placement| {
            let data = Data::open(&format!("digits:{samples}+10")).unwrap();
            let [images, tables] = [Preset::Images, Preset::Tables].map(|recipe| {
                let settings = Spec::builder().preset(recipe).placement(placement).chosen(&data);
                (settings.epochs.unwrap(), settings.batch_size.unwrap())
            });
            [images, tables]
        };
        assert_eq!(chosen("50", Placement::AllLayers), [(62, 16), (200, 32)]);
        assert_eq!(chosen("1920", Placement::AllLayers), [(40, 16), (50, 32)]);
        assert_eq!(chosen("20000", Placement::AllLayers), [(14, 16), (19, 128)]);
        for samples in ["50", "20000"] {
            assert_eq!(chosen(samples, Placement::Federated), [(14, 16), (10, 32)]);
        }
    }

    #[test]
    fn branches_of_convolutions_have_smaller_batches() {
        let data = Data::open("digits:400+50").unwrap();
        let batch = |branches| {
            let settings = Spec::builder().preset(Preset::Images).branches(branches);
            settings.build(&data).unwrap().network.batch_size
        };
        assert_eq!([1, 2, 4, 8].map(batch), [64, 32, 16, 16]);
        let short = Spec::builder().preset(Preset::Images).epochs(5);
        let sharing = |spec: Spec| (spec.network.branches, spec.network.batch_size);
        assert_eq!(sharing(short.build(&data).unwrap()), (1, 64));
    }

    #[test]
    fn a_handful_of_samples_is_a_batch() {
        let data = Data::open("digits:30+10").unwrap();
        for recipe in [None, Some(Preset::Images), Some(Preset::Tables)] {
            let settings =
                recipe.map_or_else(Spec::builder, |preset| Spec::builder().preset(preset));
            assert_eq!(
                settings.branches(1).build(&data).unwrap().network.batch_size,
                30,
                "{recipe:?}"
            );
        }
    }
}
