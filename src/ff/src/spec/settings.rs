//! The settings of a network: their fields, defaults and checks.
//!
//! Rule: equal runs have equal specs, so an unused setting has only one valid value. A new setting
//! is not serialised at its default, so existing run ids stay the same.

use serde::{Deserialize, Serialize};

use super::architecture::{Architecture, SpecFields};
use super::choices::{
    Delta, Encoding, Head, LabelEmbedding, LrSchedule, Negatives, Norm, Objective,
};
use crate::limits::{
    BYTE_CLASSES, LABEL_CLASSES, MAX_BATCH, MAX_BRANCHES, MAX_CUTOUT, MAX_DROPOUT,
    MAX_LABEL_STRENGTH, MAX_SHIFT, MAX_VIEWS, MIN_TEMPERATURE, SpecError,
};
use crate::optimizer::Optimizer;

/// Everything that determines the mathematics of a run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct NetworkSpec {
    /// The shape of the input, and the layers.
    #[serde(flatten, with = "SpecFields")]
    pub layers: Architecture,
    /// Number of classes or of labels; 1 for a number.
    pub classes: usize,
    /// Equal groups of neurons a layer is split into, each a shard of its own.
    #[serde(rename = "shards")]
    pub shards_per_layer: usize,
    /// The objective of every layer.
    pub objective: Objective,
    /// The normalisation of each layer's outputs.
    #[serde(default, skip_serializing_if = "is_default")]
    pub norm: Norm,
    /// The type of each shard's classifier.
    #[serde(default, skip_serializing_if = "is_default")]
    pub head: Head,
    /// The source of wrong labels.
    pub negatives: Negatives,
    /// The softmax temperature for drawing adaptive negatives; 1 for other negatives.
    #[serde(default = "one", skip_serializing_if = "is_one")]
    pub negative_temperature: f32,
    /// How labels enter the input.
    pub label_embedding: LabelEmbedding,
    /// The value of a label slot, on the scale of the normalised pixels; 0 without slots.
    pub label_strength: f32,
    /// Each image is moved by -shift to shift pixels each way, drawn again every epoch.
    pub shift: usize,
    /// Whether half of the images are mirrored, drawn again every epoch.
    pub flip: bool,
    /// Whether each image is mirrored in every second epoch, instead of half of them at random.
    #[serde(default, skip_serializing_if = "is_default")]
    pub alternate_flip: bool,
    /// Whether shifted images are padded by reflection instead of with black.
    #[serde(default, skip_serializing_if = "is_default")]
    pub reflect: bool,
    /// Test-time views: 1, 2 (also mirrored) or 6 (both also shifted diagonally by a pixel).
    #[serde(default = "one", skip_serializing_if = "is_one")]
    pub views: u8,
    /// Whether each image is scaled to mean 0 and variance 1 (global contrast normalisation;
    /// Goodfellow et al. 2016, section 12.2.1.1).
    #[serde(default, skip_serializing_if = "is_default")]
    pub contrast_normalization: bool,
    /// Whether the first layer reads decorrelated 2 x 2 patches instead of pixels.
    #[serde(default, skip_serializing_if = "is_default")]
    pub whiten: bool,
    /// The side of a random square masked in each image, or 0 (DeVries and Taylor 2017).
    #[serde(default, skip_serializing_if = "is_default")]
    pub cutout: usize,
    /// Whether a pixel p becomes (255 p - 128) / 32, with no scaling per sample. Used for tables,
    /// and for images whose brightness matters.
    #[serde(default, skip_serializing_if = "is_default")]
    pub standardized: bool,
    /// The optimiser.
    pub optimizer: Optimizer,
    /// The share of the run's steps over which the learning rate rises from 0.
    #[serde(default, skip_serializing_if = "is_default")]
    pub warmup: f32,
    /// How the learning rate falls.
    #[serde(default, skip_serializing_if = "is_default")]
    pub schedule: LrSchedule,
    /// The share of the target that is spread over all classes (Szegedy et al. 2016, section 7).
    #[serde(default, skip_serializing_if = "is_default")]
    pub label_smoothing: f32,
    /// Learning rate of the layers.
    pub lr: f32,
    /// Learning rate of the heads.
    pub head_lr: f32,
    /// Weight decay of the layers' weights (biases have none), per unit of learning rate.
    pub weight_decay: f32,
    /// Weight decay of the heads, per unit of learning rate.
    pub head_weight_decay: f32,
    /// Strength of peer normalisation (`lambda` in ffnew.m); 0 with the softmax objective.
    pub peer_normalization: f32,
    /// The share of units dropped in each training pass.
    pub dropout: f32,
    /// The encoding of activations between layers.
    #[serde(rename = "wire")]
    pub encoding: Encoding,
    /// The encoding of a chapter's changes.
    #[serde(default, skip_serializing_if = "is_default")]
    pub delta: Delta,
    /// The number of parts of a chapter that train from the same state and are averaged.
    #[serde(default = "one", skip_serializing_if = "is_one")]
    pub branches: u16,
    /// Samples of a step.
    pub batch_size: usize,
    /// Steps of the whole run.
    pub steps: u64,
    /// Steps of an epoch.
    pub steps_per_epoch: u64,
    /// The seed of every random number.
    pub seed: u64,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

fn one<T: From<u8>>() -> T {
    T::from(1)
}

fn is_one<T: From<u8> + PartialEq>(value: &T) -> bool {
    *value == one()
}

impl NetworkSpec {
    /// Hinton's recipe (ffnew.m): random negatives, smoothed gradient, peer normalisation, batches
    /// of 100; one epoch of one step, to be replaced by the caller.
    #[must_use]
    pub fn hinton(layers: impl Into<Architecture>, classes: usize) -> Self {
        Self::default_for(Objective::Goodness, Optimizer::Sgd, layers, classes)
    }

    /// The defaults of an objective and an optimiser; otherwise as [`NetworkSpec::hinton`].
    #[must_use]
    pub fn default_for(
        objective: Objective,
        optimizer: Optimizer,
        layers: impl Into<Architecture>,
        classes: usize,
    ) -> Self {
        let layers = layers.into();
        let is_goodness = objective == Objective::Goodness;
        let has_labels = is_goodness && !layers.contrast().is_unsupervised();
        let label_embedding =
            if has_labels { LabelEmbedding::Overlay } else { LabelEmbedding::None };
        let (goodness, softmax) = optimizer.default_rates();
        let [lr, head_lr, weight_decay, head_weight_decay] =
            if is_goodness { goodness } else { softmax };
        Self {
            norm: if layers.is_convolutional() { Norm::Batch } else { Norm::Rms },
            layers,
            head: Head::Linear,
            classes,
            shards_per_layer: 1,
            objective,
            negatives: if has_labels { Negatives::Random } else { Negatives::None },
            negative_temperature: 1.0,
            label_embedding,
            label_strength: if has_labels { 1.0 } else { 0.0 },
            shift: 0,
            flip: false,
            alternate_flip: false,
            reflect: false,
            views: 1,
            contrast_normalization: false,
            whiten: false,
            cutout: 0,
            standardized: false,
            optimizer,
            warmup: 0.0,
            schedule: LrSchedule::Half,
            label_smoothing: 0.0,
            lr,
            head_lr,
            weight_decay,
            head_weight_decay,
            peer_normalization: if is_goodness { 0.03 } else { 0.0 },
            dropout: 0.0,
            encoding: Encoding::U8,
            delta: Delta::F32,
            branches: 1,
            batch_size: 100,
            steps: 1,
            steps_per_epoch: 1,
            seed: 1,
        }
    }

    /// Whether the spec can be trained, and if not, why.
    ///
    /// ```
    /// use ffp2p_ff::{NetworkSpec, SpecError};
    ///
    /// let spec = NetworkSpec::hinton(vec![784, 500, 500], 10);
    /// assert_eq!(spec.check(), Ok(()));
    /// let spec = NetworkSpec { shards_per_layer: 3, ..spec };
    /// assert_eq!(spec.check(), Err(SpecError::Shards { width: 500, shards: 3 }));
    /// ```
    ///
    /// # Errors
    /// The first invalid setting.
    pub fn check(&self) -> Result<(), SpecError> {
        self.check_layers()?;
        let most = if self.objective == Objective::Goodness { BYTE_CLASSES } else { LABEL_CLASSES };
        if !(self.target().min_outputs()..=most).contains(&self.classes) {
            return Err(SpecError::Classes(self.classes));
        }

        let input = self.layers.map(0).values();
        if self.label_embedding == LabelEmbedding::Overlay && input < self.classes {
            return Err(SpecError::LabelSlots { input, classes: self.classes });
        }
        if let Some(width) = self.channels().find(|width| {
            self.shards_per_layer == 0 || !width.is_multiple_of(self.shards_per_layer)
        }) {
            return Err(SpecError::Shards { width, shards: self.shards_per_layer });
        }

        if !(1..=MAX_BATCH).contains(&self.batch_size) {
            return Err(SpecError::BatchSize(self.batch_size));
        }
        if self.steps == 0 || self.steps_per_epoch == 0 {
            return Err(SpecError::Steps);
        }
        if !(1..=MAX_BRANCHES).contains(&self.branches) {
            return Err(SpecError::Branches(self.branches));
        }
        if self.branches > 1 && self.feedback_shard().is_some() {
            return Err(SpecError::BranchesOfLabels);
        }

        if self.shift > MAX_SHIFT {
            return Err(SpecError::Shift(self.shift));
        }
        if self.cutout > MAX_CUTOUT {
            return Err(SpecError::Cutout(self.cutout));
        }

        self.check_norm()?;
        self.check_conditions()?;
        self.check_variant()?;
        self.check_objective()?;
        self.check_numbers()
    }

    /// A table of setting, advice and violation. The check of a new setting is one more row.
    fn check_conditions(&self) -> Result<(), SpecError> {
        let shares = "choose a share of 0 to 0.9";
        let is_share = |share: f32| (0.0..=0.9).contains(&share);
        let is_goodness = self.objective == Objective::Goodness;
        let views = "choose 1, or with convolutions 2 (the mirror image, too) or 6 (both moved by a pixel, too)";
        let is_class = self.target().is_class();
        let wrong = [
            ("task", "its scale does not fit the network", !self.target().is_sound(self.classes)),
            ("objective", "goodness is for classes; choose softmax", is_goodness && !is_class),
            (
                "label_smoothing",
                "it is for classes; leave it out",
                self.label_smoothing != 0.0 && !is_class,
            ),
            (
                "adjust_logits",
                "it is for classes; leave it out",
                self.adjusts_logits() && !is_class,
            ),
            ("warmup", shares, !is_share(self.warmup)),
            ("label_smoothing", shares, !is_share(self.label_smoothing)),
            (
                "label_smoothing",
                "it is for the objective softmax",
                is_goodness && self.label_smoothing != 0.0,
            ),
            ("alternate_flip", "it needs --flip", self.alternate_flip && !self.flip),
            ("reflect", "it needs --shift", self.reflect && self.shift == 0),
            (
                "optimizer",
                "muon is for convolutions; choose adam",
                self.optimizer == Optimizer::Muon && !self.layers.is_convolutional(),
            ),
            ("whiten", "it needs convolutions, and grey or coloured images", !self.can_whiten()),
            (
                "views",
                views,
                self.views != 1
                    && !([2, MAX_VIEWS].contains(&self.views) && self.layers.is_convolutional()),
            ),
        ];
        SpecError::check_all(&wrong)
    }

    fn check_objective(&self) -> Result<(), SpecError> {
        let unused = match self.objective {
            Objective::Goodness if !self.embeds_labels() => [("", false); 4],
            Objective::Goodness if self.negatives == Negatives::None => {
                return Err(SpecError::NoNegatives);
            }
            Objective::Goodness if self.label_embedding == LabelEmbedding::None => {
                return Err(SpecError::NoLabels);
            }
            Objective::Goodness => [("", false); 4],
            Objective::Softmax => [
                ("negatives", self.negatives != Negatives::None),
                ("label_embedding", self.label_embedding != LabelEmbedding::None),
                ("label_strength", self.label_strength != 0.0),
                ("peer_normalization", self.peer_normalization != 0.0),
            ],
        };

        let adaptive = self.feedback_shard().is_some();
        let temperature = self.negative_temperature;
        let is_valid = temperature.is_finite() && temperature >= MIN_TEMPERATURE;
        if !is_valid || !(adaptive || temperature == 1.0) {
            return Err(SpecError::Temperature);
        }
        match unused.iter().find(|(_, is_set)| *is_set) {
            Some((name, _)) => Err(SpecError::Unused(name)),
            None => Ok(()),
        }
    }

    fn check_numbers(&self) -> Result<(), SpecError> {
        let numbers = [
            ("label_strength", self.label_strength),
            ("lr", self.lr),
            ("head_lr", self.head_lr),
            ("weight_decay", self.weight_decay),
            ("head_weight_decay", self.head_weight_decay),
            ("peer_normalization", self.peer_normalization),
            ("dropout", self.dropout),
        ];
        match numbers.iter().find(|(_, value)| !(value.is_finite() && *value >= 0.0)) {
            Some((name, _)) => Err(SpecError::Number(name)),
            None if self.dropout > MAX_DROPOUT => Err(SpecError::Dropout),
            None if self.label_strength > MAX_LABEL_STRENGTH => Err(SpecError::LabelStrength),
            None => Ok(()),
        }
    }
}
