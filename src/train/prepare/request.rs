//! The one value that says which files are read, and how.

use crate::{
    backbone::causes_in_settings,
    data::{DataError, Hints, Reading, Rules, Source, SplitPlan},
    spec::Spec,
    train::config::{RunConfig, SpecArgsError, with_target},
};

#[derive(Clone, Debug)]
pub(crate) struct DataRequest {
    pub(crate) source: Source,
    pub(crate) reading: Reading,
    pub(crate) hints: Hints,
}

impl DataRequest {
    /// As the flags say, and otherwise as the initial model's files were read.
    pub(crate) fn from_flags(
        config: &RunConfig,
        initial: Option<&Spec>,
    ) -> Result<Self, DataError> {
        let RunConfig { settings, reading, .. } = config;
        let defaults = settings.resolved_defaults();
        let has_network =
            settings.tune == Some(true) || causes_in_settings(settings, reading).is_empty();
        let is_fast = defaults.photos.fast_decode && has_network && reading.image_size.is_none();
        let hints = Hints {
            rules: defaults.rules,
            split: settings.split_plan(reading),
            // Federated machines have to agree without comparing their files.
            fast_decode: !settings.is_federated() && settings.fast_decode.unwrap_or(is_fast),
            is_federated: settings.is_federated(),
            ..settings.over_hints(initial.map(Spec::hints).unwrap_or_default())
        };
        Ok(Self { source: config.source()?, reading: config.reading.clone(), hints })
    }

    /// As the files of this run or model were read.
    pub(crate) fn from_spec(spec: &Spec, source: Source, reading: Reading) -> Self {
        let reading = Reading { test_share: reading.test_share.or(spec.test_share()), ..reading };
        Self { source, reading, hints: spec.hints() }
    }

    /// With other columns of 0 and 1 than a model has recorded, if any are named.
    pub(crate) fn with_label_columns(mut self, columns: &[String]) -> Self {
        if !columns.is_empty() {
            self.hints.label = None;
            self.hints.label_columns = columns.to_vec();
        }
        self
    }

    /// With another label column than a model has recorded.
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

    pub(super) fn with_rules(&self, rules: Rules) -> Self {
        self.with_hints(Hints { rules, ..self.hints.clone() })
    }
}
