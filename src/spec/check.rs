//! Checks that settings are in range, fit each other and fit the data.

use ffp2p_proto::MAX_SHARDS;

use super::{
    ActivationKind, Classifier, Features, Placement, Preset, Problem, SampleForm, Spec,
    SpecBuilder, SpecError,
    bounds::{MAX_EPOCH_STEPS, MAX_EPOCHS, MAX_EXTRA_LAG, MAX_WEIGHTS},
    canonical::weights,
    name_of, resolution_of,
};
use crate::{
    data::{Column, Data, MAX_CLASSES, Shape, Task},
    ff::{self, LabelSet, LinearProbe, Negatives, NumberScale, Objective, Target},
};

/// A target is fitted to at most this many values, from all over the training split.
const MAX_FITTED: usize = 1 << 21;

/// The target that suits the training samples, still without a calibration.
pub(crate) fn fit_target(data: &Data) -> Target {
    let train = data.train_split();
    let step = train.count().saturating_mul(data.shape().classes).div_ceil(MAX_FITTED).max(1);
    let values = || train.values((0..train.count()).step_by(step));
    match data.task() {
        Task::Multilabel => Target::Labels(LabelSet::fit(&values())),
        Task::Regression if train.count() > 0 => Target::Number(NumberScale::fit(&values())),
        Task::Classification | Task::Regression | _ => Target::Class,
    }
}

impl SpecBuilder {
    /// The task that `--task` names, or the one that several label columns imply.
    pub(crate) fn typed_task(&self) -> Option<Task> {
        self.task.or(self.label_columns.as_ref().map(|_| Task::Multilabel))
    }

    /// Refuses the settings that do not fit a task. It needs no data, so it comes before any work.
    pub(crate) fn check_for_task(&self, task: Task) -> Result<(), SpecError> {
        require(self.limit != Some(0), "limit", 0, Problem::Limit)?;
        let name = name_of(&task);
        require(
            self.task.is_none_or(|typed| typed == task),
            "task",
            self.task.map(|typed| name_of(&typed)).unwrap_or_default(),
            Problem::Task,
        )?;

        let has_one_target = self.target.is_none() && task == Task::Multilabel;
        require(
            self.label_columns.is_none() || has_one_target,
            "task",
            &name,
            Problem::SeveralTargets,
        )?;

        if task == Task::Classification {
            return self.check_typed_variant();
        }

        let for_classes = [
            ("objective", self.objective == Some(Objective::Goodness)),
            ("classifier", self.classifier == Some(Classifier::Goodness)),
            ("negatives", self.negatives.is_some_and(|negatives| negatives != Negatives::None)),
            ("recipe", self.recipe == Some(Preset::Paper)),
            ("placement", self.placement == Some(Placement::Federated)),
            ("balance", self.balance == Some(true)),
            ("adjust_logits", self.adjust_logits == Some(true)),
            ("label_smoothing", self.label_smoothing.is_some_and(|share| share != 0.0)),
            ("classes", self.classes.is_some()),
        ];

        for (setting, is_set) in self.variant_settings().into_iter().chain(for_classes) {
            let problem = Problem::ForClasses { task: name.clone() };
            require(!is_set, setting, self.typed_value(setting), problem)?;
        }
        Ok(())
    }

    /// The settings that vary Forward-Forward, and whether each is given. [`Self::given_variant`] relies on their order.
    pub(super) fn variant_settings(&self) -> [(&'static str, bool); 6] {
        [
            ("goodness", self.goodness.is_some()),
            ("loss", self.loss.is_some()),
            ("threshold", self.threshold.is_some()),
            ("goodness_scale", self.goodness_scale.is_some()),
            ("negative_data", self.negative_data.is_some()),
            ("goodness_head", self.has_goodness_head()),
        ]
    }

    /// Refuses the variants that are wrong whatever the data and an initial model are.
    fn check_typed_variant(&self) -> Result<(), SpecError> {
        if self.tune == Some(true) {
            for (setting, is_set) in self.variant_settings() {
                require(!is_set, setting, self.typed_value(setting), Problem::TunedVariant)?;
            }
        }

        let contrast = self.contrast();
        contrast.check_ranges().map_err(|error| self.refusal(error))?;
        if self.loss.is_none() {
            return Ok(());
        }
        let usual = if self.has_goodness_head() { Objective::Softmax } else { Objective::Goodness };
        contrast
            .check_effect(self.objective.unwrap_or(usual), self.given_variant())
            .map_err(|error| self.refusal(error))
    }

    fn refusal(&self, error: ff::SpecError) -> SpecError {
        let setting = setting_of(&error);
        SpecError { setting, value: self.typed_value(setting), problem: error.into() }
    }

    /// The checked spec of these settings and the plain defaults.
    pub(super) fn build_without_recipe(&self, data: &Data) -> Result<Spec, SpecError> {
        let shape = self.limited_shape(data);
        let mut spec = self.with_defaults(shape.values(), shape.classes, shape.train);
        let mut contrast = spec.network.layers.contrast();
        if contrast.is_unsupervised() {
            contrast.image_size = [shape.height, shape.columns()];
            spec.network.layers = spec.network.layers.with_contrast(contrast);
        }
        spec.data = data.id().to_owned();
        spec.form = SampleForm::of(data);
        spec.set_target(fit_target(data));
        spec.network.standardized |= !data.table().is_empty();
        spec.rounding = spec.local_rounding();

        self.check_counts(&spec, &shape)?;
        self.check_features(&spec)?;
        self.check_reading(&spec)?;
        self.check_network(&spec)?;
        spec.check_branches()?;
        require(
            spec.has_trained_classifier(),
            "classifier",
            name_of(&spec.classifier),
            Problem::NoGoodness,
        )?;

        if self.is_federated() {
            spec.check_privacy()?;
            spec.data = data.form(spec.network.classes);
        }
        Ok(spec)
    }

    fn check_counts(&self, spec: &Spec, shape: &Shape) -> Result<(), SpecError> {
        let ff::NetworkSpec { classes, batch_size, steps_per_epoch, .. } = spec.network;
        let least = shape.classes;
        let samples = shape.train;
        let fits = (least..=MAX_CLASSES).contains(&classes);
        require(fits, "classes", classes, Problem::Classes { least })?;
        if let Some(limit) = self.limit {
            let has_all = spec.task() != Task::Classification || limit as usize >= least;
            require(has_all, "limit", limit, Problem::Limit)?;
        }
        up_to(MAX_EPOCHS, "epochs", spec.epochs, Problem::Epochs)?;
        up_to(samples.into(), "batch_size", batch_size as u64, Problem::BatchSize { samples })?;
        let is_allowed = self.is_federated() || self.epoch_steps.is_none();
        require(is_allowed, "epoch_steps", steps_per_epoch, Problem::EpochStepsUnused)?;
        up_to(MAX_EPOCH_STEPS, "epoch_steps", steps_per_epoch, Problem::EpochSteps)?;
        let problem = Problem::ChapterSteps { steps_per_epoch };
        up_to(steps_per_epoch, "chapter_steps", spec.chapter_steps, problem)
    }

    /// Checks that the data were read as the settings ask.
    fn check_reading(&self, Spec { form, .. }: &Spec) -> Result<(), SpecError> {
        let is_squeezed = form.frame().is_some_and(|frame| frame.is_squeezed());
        let fits = form.is_fine_tuning() || self.crop.is_none_or(|crops| crops != is_squeezed);
        require(fits, "crop", is_squeezed, Problem::Crop)?;
        if let Some(side) = self.resolution
            && !form.is_fine_tuning()
        {
            require(
                form.backbone().and_then(resolution_of) == Some(side),
                "resolution",
                side,
                Problem::Resolution,
            )?;
        }

        if let Some(names) = &self.text {
            require(form.has_texts(), "text", names.join(","), Problem::Ignore)?;
        }

        let ignored = self.ignore.as_deref().unwrap_or_default();
        let has_ignored_input = Column::by_source(&form.table)
            .any(|column| ignored.iter().any(|name| name == Column::source(column)));
        let fits = ignored.is_empty() || (!form.table.is_empty() && !has_ignored_input);
        require(fits, "ignore", ignored.join(","), Problem::Ignore)
    }

    fn check_features(&self, spec: &Spec) -> Result<(), SpecError> {
        let network = &spec.network;
        let has_features = spec.form.backbone().is_some() || spec.form.has_texts();
        let are_photos = spec.form.is_fine_tuning();
        require(self.tune.is_none_or(|tunes| tunes == are_photos), "tune", "", Problem::Tune)?;
        require(self.compare.is_none() || are_photos, "compare", "", Problem::NeedsTune)?;
        require(
            !network.layers.tuning().freezes_weights || are_photos,
            "layers",
            &network.layers,
            Problem::NeedsTune,
        )?;

        if are_photos {
            let layers = &network.layers;
            let side = spec.form.height;
            return require(
                layers.is_whole_pretrained(),
                "layers",
                layers,
                Problem::TunedLayers { side },
            );
        }

        if let Some(features) = &self.features {
            require(
                (*features != Features::None) == has_features,
                "features",
                features,
                Problem::Features,
            )?;
        }

        // Not even a stored spec has these.
        let for_pixels = [
            ("recipe", matches!(self.recipe, Some(Preset::Images | Preset::Paper))),
            ("layers", network.layers.is_convolutional()),
            ("flip", network.flip),
            ("shift", network.shift > 0),
            ("cutout", network.cutout > 0),
        ];
        for (setting, is_set) in for_pixels {
            require(!(has_features && is_set), setting, "", Problem::Pixels)?;
        }
        Ok(())
    }

    /// The value of a setting as it is typed; empty if it is not given.
    fn typed_value(&self, setting: &str) -> String {
        self.by_flag().remove(&setting.replace('_', "-")).unwrap_or_default()
    }

    fn check_network(&self, spec: &Spec) -> Result<(), SpecError> {
        let Spec { network, form, .. } = spec;
        let layers = &self.typed_value("layers");
        let fitting = network.layers.with_input(form.map());
        let input = fitting.to_string().split(',').next().unwrap_or_default().to_owned();
        require(network.layers == fitting, "layers", layers, Problem::Input { input })?;

        // A spec cannot tell a typed default from none.
        let variant =
            network.layers.contrast().check_effect(network.objective, self.given_variant());
        network.check().and(variant).map_err(|error| self.refusal(error))?;

        let conflicts = self.keep_brightness == Some(true) && network.contrast_normalization;
        require(!conflicts, "keep_brightness", true, Problem::Brightness)?;
        let side = form.height.min(form.width);
        require(network.shift < side, "shift", network.shift, Problem::Shift { side })?;
        require(network.cutout < side, "cutout", network.cutout, Problem::Cutout { side })?;

        let found = spec.shard_count();
        require(found <= MAX_SHARDS, "layers", layers, Problem::Shards { found })?;
        require(weights(network) <= MAX_WEIGHTS, "layers", layers, Problem::Weights)
    }
}

impl Spec {
    /// Checks the numbers of a spec that no builder has made against its data set.
    pub(super) fn check_against(&self, data: &Data) -> Result<(), SpecError> {
        let settings = SpecBuilder { limit: self.named_settings().limit, ..Self::builder() };
        settings.check_counts(self, &settings.limited_shape(data))?;
        settings.check_features(self)?;
        settings.check_network(self)
    }

    pub(super) fn has_trained_classifier(&self) -> bool {
        self.classifier == Classifier::Softmax || self.network.embeds_labels()
    }

    pub(super) fn shard_count(&self) -> usize {
        self.network.shards().len() + usize::from(self.network.feedback_shard().is_some())
    }

    /// Checks that the placement supports the branches and the encoding of their changes.
    pub(super) fn check_branches(&self) -> Result<(), SpecError> {
        let ff::NetworkSpec { delta, branches, .. } = self.network;
        // A shard's owner would refresh from the rounded state, but a chapter's owner from the exact one.
        let by_shard = matches!(self.placement, Placement::SingleLayer | Placement::Sequential);
        if by_shard && self.activations == ActivationKind::Refreshed {
            require(delta.is_exact(), "delta", name_of(&delta), Problem::RefreshedDelta)?;
        }
        require(self.placement.cuts(branches), "branches", branches, Problem::BranchPlacement)?;
        let steps = self.chapter_steps;
        require(u64::from(branches) <= steps, "branches", branches, Problem::BranchSteps { steps })
    }

    /// Checks that a short first chapter is short, and has a step for each branch.
    pub(super) fn check_first_chapter(&self) -> Result<(), SpecError> {
        let Some(steps) = self.extensions().first_chapter_steps else {
            return Ok(());
        };
        let least = u64::from(self.network.branches);
        let most = self.chapter_steps / 2;
        let problem = if least <= most {
            Problem::FirstChapterSteps { least, most }
        } else {
            Problem::ChaptersTooShort
        };
        require((least..=most).contains(&steps), "first_chapter_steps", steps, problem)
    }

    pub(super) fn check_lag(&self) -> Result<(), SpecError> {
        let Some(lag) = self.extensions().extra_lag else { return Ok(()) };
        require(
            self.network.negatives == Negatives::Adaptive,
            "extra_lag",
            lag,
            Problem::LagUnused,
        )?;
        require((1..=MAX_EXTRA_LAG).contains(&lag), "extra_lag", lag, Problem::ExtraLag)
    }

    pub(super) fn check_probe(&self) -> Result<(), SpecError> {
        let count = self.named_settings().probe_fits.unwrap_or(1);
        require(
            (1..=LinearProbe::MAX_FITS).contains(&count),
            "probe_fits",
            count,
            Problem::ProbeFits,
        )?;
        let fits =
            self.form.backbone().is_some_and(|backbone| {
                backbone.networks().all(|network| network.side().is_some())
            }) && self.placement != Placement::Federated
                && self.network.can_hold_probe();
        require(fits || !self.named_settings().probe_init, "probe_init", "", Problem::ProbeInit)
    }

    /// Checks that a federated run sends nothing about single samples (the paper, 4.3).
    pub(super) fn check_privacy(&self) -> Result<(), SpecError> {
        let sends_labels = self.network.negatives == Negatives::Adaptive;
        require(!sends_labels, "negatives", "adaptive", Problem::PrivateNegatives)?;
        // A lost branch is trained again from its start, so it needs no other peer's activations.
        let is_local = self.activations == ActivationKind::Refreshed || self.network.is_merged();
        require(is_local, "activations", "online", Problem::PrivateActivations)
    }
}

/// Blames `setting` unless the condition holds.
pub(super) fn require(
    holds: bool,
    setting: &'static str,
    value: impl ToString,
    problem: Problem,
) -> Result<(), SpecError> {
    if holds { Ok(()) } else { Err(SpecError { setting, value: value.to_string(), problem }) }
}

/// Blames `setting` unless its value is from 1 to `most`.
fn up_to(most: u64, setting: &'static str, value: u64, problem: Problem) -> Result<(), SpecError> {
    require((1..=most).contains(&value), setting, value, problem)
}

/// The setting to blame for an invalid network.
fn setting_of(error: &ff::SpecError) -> &'static str {
    use ff::SpecError as Wrong;
    match error {
        Wrong::Classes(_) => "classes",
        Wrong::Shards { .. } => "shards",
        Wrong::BatchSize(_) => "batch_size",
        Wrong::Steps => "epochs",
        Wrong::Branches(_) | Wrong::BranchesOfLabels => "branches",
        Wrong::Shift(_) => "shift",
        Wrong::Cutout(_) => "cutout",
        Wrong::Dropout => "dropout",
        Wrong::LabelStrength => "label_strength",
        Wrong::Temperature => "negative_temperature",
        Wrong::NoNegatives => "negatives",
        Wrong::Norm(_) => "norm",
        Wrong::MapOfGoodness => "objective",
        Wrong::NoLabels => "label_embedding",
        Wrong::Number(name) | Wrong::Unused(name) | Wrong::Alone(name, _) => name,
        Wrong::Layers(_) | Wrong::Width(_) | Wrong::LabelSlots { .. } | _ => "layers",
    }
}
