//! What a preparation is asked for, and what follows from that before any file is read.

use super::forecast::JobKind;
use crate::{
    backbone::{self, FeaturesError, causes_in_settings, pixel_causes, unpinned_names},
    data::{BackboneId, Data, DataError, Hints, Reading, Source, SplitPlan},
    env::Env,
    events::Stage,
    spec::{Features, Run, Spec, SpecBuilder, pretrained_of},
    train::config::{RunConfig, SpecArgsError, with_target},
};

/// The run that is asked for.
pub(crate) struct Request<'a> {
    pub(super) config: &'a RunConfig,
    pub(super) data: DataRequest,
}

impl<'a> Request<'a> {
    pub(crate) fn new(config: &'a RunConfig) -> Result<Self, DataError> {
        Ok(Self { config, data: DataRequest::from_flags(config, None)? })
    }

    pub(super) fn settings(&self) -> &'a SpecBuilder {
        &self.config.settings
    }

    pub(super) fn tunes(&self) -> bool {
        self.settings().tune == Some(true)
    }

    pub(super) fn is_table(&self) -> bool {
        matches!(self.data.source, Source::Csv { .. })
    }

    /// The network that `--features` names, unless that is `none`.
    pub(super) fn typed_network(&self) -> Option<&'a Features> {
        self.settings().features.as_ref().filter(|asked| **asked != Features::None)
    }

    /// The hints for a new model's files. A detailed reading makes several inputs of a number.
    pub(super) fn hints(&self, is_detailed: bool) -> Hints {
        let ignored = self.settings().ignore.clone().unwrap_or_default();
        Hints { ignored, is_detailed, ..self.data.hints.clone() }
    }

    pub(super) fn job_kind(&self) -> JobKind {
        let may_be_photos = matches!(self.data.source, Source::Folder { .. })
            && causes_in_settings(self.settings(), &self.config.reading).is_empty();
        JobKind {
            has_network: self.tunes() || may_be_photos,
            run: Some(if self.tunes() { Stage::FineTune } else { Stage::Train }),
        }
    }

    /// Whether these samples go through a pretrained network for photos.
    pub(super) fn needs_photo_network(&self, data: &Data) -> bool {
        if self.tunes() {
            return true;
        }
        if data.backbone().is_some() || self.is_table() {
            return false;
        }
        match &self.settings().features {
            Some(typed) => *typed != Features::None,
            None => pixel_causes(self.settings(), &self.config.reading, data).is_empty(),
        }
    }
}

/// Says which files are read, and how.
#[derive(Clone, Debug)]
pub(crate) struct DataRequest {
    pub(crate) source: Source,
    pub(crate) reading: Reading,
    pub(crate) hints: Hints,
}

impl DataRequest {
    /// Reads as the flags say, and otherwise as the initial model's files were read.
    pub(crate) fn from_flags(
        config: &RunConfig,
        initial: Option<&Spec>,
    ) -> Result<Self, DataError> {
        let RunConfig { settings, reading, .. } = config;
        let has_network =
            settings.tune == Some(true) || causes_in_settings(settings, reading).is_empty();
        let hints = Hints {
            split: SplitPlan::default(),
            // Federated machines have to agree without comparing their files.
            fast_decode: !settings.is_federated() && has_network && reading.image_size.is_none(),
            is_federated: settings.is_federated(),
            ..settings.over_hints(initial.map(Spec::hints).unwrap_or_default())
        };
        Ok(Self { source: config.source()?, reading: config.reading.clone(), hints })
    }

    /// Reads as this run or model did.
    pub(crate) fn from_spec(spec: &Spec, source: Source, reading: Reading) -> Self {
        let reading = Reading { test_share: reading.test_share.or(spec.test_share()), ..reading };
        Self { source, reading, hints: spec.hints() }
    }

    /// Takes other columns of 0 and 1 than a model has recorded, if any are named.
    pub(crate) fn with_label_columns(mut self, columns: &[String]) -> Self {
        if !columns.is_empty() {
            self.hints.label = None;
            self.hints.label_columns = columns.to_vec();
        }
        self
    }

    /// Takes another label column than a model has recorded.
    pub(crate) fn with_target(mut self, target: Option<&str>) -> Result<Self, SpecArgsError> {
        self.source = with_target(self.source, target)?;
        if target.is_some() {
            self.hints.label_columns.clear();
        }
        if matches!(self.source, Source::Folder { .. }) {
            self.hints.label = target.map(str::to_owned).or(self.hints.label);
        }
        Ok(self)
    }

    pub(crate) fn with_reading(&self, reading: Reading) -> Self {
        Self { reading, ..self.clone() }
    }

    pub(super) fn with_hints(&self, hints: Hints) -> Self {
        Self { hints, ..self.clone() }
    }

    pub(super) fn with_split(&self, split: SplitPlan) -> Self {
        self.with_hints(Hints { split, ..self.hints.clone() })
    }
}

impl RunConfig {
    pub(crate) fn has_table(&self) -> bool {
        matches!(self.source(), Ok(Source::Csv { .. }))
    }

    /// Whether `--features` names a repository of which nothing is known before its download.
    pub(crate) fn names_new_network(&self, env: &Env) -> bool {
        self.settings.features.iter().any(|asked| !unpinned_names(env, asked).is_empty())
    }

    /// The pretrained networks that the flags mean before any photo is seen.
    pub(super) fn networks(&self, env: &Env) -> Result<Option<BackboneId>, FeaturesError> {
        match &self.settings.features {
            Some(asked) => backbone::resolve(env, asked),
            None if self.settings.tune == Some(true) && self.rules_out_lora().is_some() => {
                Ok(Some(BackboneId::torchvision()))
            }
            None => Ok(Some(backbone::default_weights())),
        }
    }

    /// Whether a tuning may have a quick model to be compared with.
    pub(super) fn may_compare(&self) -> bool {
        self.settings.compare != Some(false) && !self.settings.is_federated()
    }

    /// Whether a tuning with these flags is likely to need the features of its photos.
    pub(crate) fn makes_quick_model_first(&self) -> bool {
        self.init.is_none()
            && self.may_compare()
            && self.rules_out_lora().is_none()
            && self.settings.features != Some(Features::Resnet18)
    }

    /// The flag because of which the default network is not tuned.
    pub(super) fn rules_out_lora(&self) -> Option<&'static str> {
        let default = backbone::default_weights();
        let tuned = default.networks().last().map(|network| pretrained_of(&network));
        let cannot_read = tuned
            .zip(self.reading.image_size)
            .is_some_and(|(tuned, side)| !tuned.sides().contains(&side));
        self.settings.rules_out_adapters().or(cannot_read.then_some("--image-size"))
    }

    /// The settings that the quick model shares with the tuning.
    pub(super) fn quick_settings(&self) -> SpecBuilder {
        let mut plain = Spec::builder();
        plain.balance = self.settings.balance;
        plain.adjust_logits = self.settings.adjust_logits;
        plain.probe_fits = self.settings.probe_fits;
        plain.limit = self.settings.limit;
        plain.crop = self.settings.crop;
        plain.probe_init = self.settings.probe_init;
        plain.classes = self.settings.classes;
        plain
    }

    /// The run of these settings on `data`, before any trial.
    pub(in crate::train) fn build_run(&self, data: Data) -> Result<Run, SpecArgsError> {
        self.settings.check(data).map_err(SpecArgsError::Spec)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_tuned_network_has_to_read_the_image_size() {
        for (side, suits) in [(32, false), (224, true), (300, true), (449, false)] {
            let mut config = RunConfig::default();
            config.reading.image_size = Some(side);
            assert_eq!(config.rules_out_lora().is_none(), suits, "{side}");
        }
    }
}
