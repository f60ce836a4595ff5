//! The one value that says which files are read, and how.

use crate::{
    backbone::causes_in_settings,
    data::{DataError, Hints, Reading, Rules, Source, SplitPlan, SplitRule},
    spec::{Preset, Spec},
    train::config::{RunConfig, SpecArgsError, with_target},
};

#[derive(Clone, Debug)]
pub(crate) struct DataRequest {
    pub(crate) source: Source,
    pub(crate) reading: Reading,
    pub(crate) hints: Hints,
}

/// Commands that leave nothing to the defaults keep their ids: that of the run, or only that of its data.
fn split_plan(RunConfig { settings, reading, .. }: &RunConfig) -> SplitPlan {
    let spells_out_data = reading.image_size.is_some()
        && reading.test_share.is_some()
        && settings.features.is_some()
        && settings.layers.is_some()
        && settings.recipe == Some(Preset::Digits);
    // Earlier versions refused this share, so there is no id to keep.
    if settings.split == Some(SplitRule::Stable) || reading.test_share == Some(0.0) {
        SplitPlan::default()
    } else if settings.split.is_some() || settings.are_all_given() {
        SplitPlan::LEGACY
    } else if spells_out_data {
        SplitPlan::new(SplitRule::Ranked, None)
    } else {
        SplitPlan::default()
    }
}

/// Typed settings keep their pixels. Federated machines have to agree without comparing their files.
fn decodes_fast(RunConfig { settings, reading, .. }: &RunConfig) -> bool {
    let has_network =
        settings.tune == Some(true) || causes_in_settings(settings, reading).is_empty();
    let is_default = settings.may_adapt()
        && settings.features.is_none()
        && settings.resolution.is_none()
        && reading.image_size.is_none()
        && settings.split != Some(SplitRule::Ranked);
    !settings.is_federated() && settings.fast_decode.unwrap_or(has_network && is_default)
}

impl DataRequest {
    /// As the flags say, and otherwise as the initial model's files were read.
    pub(crate) fn from_flags(
        config: &RunConfig,
        initial: Option<&Spec>,
    ) -> Result<Self, DataError> {
        let hints = config.settings.over_hints(initial.map(Spec::hints).unwrap_or_default());
        let hints = Hints { split: split_plan(config), fast_decode: decodes_fast(config), ..hints };
        Ok(Self { source: config.source()?, reading: config.reading.clone(), hints })
    }

    /// As the files of this run or model were read.
    pub(crate) fn from_spec(spec: &Spec, source: Source, reading: Reading) -> Self {
        let reading = Reading { test_share: reading.test_share.or(spec.test_share()), ..reading };
        Self { source, reading, hints: spec.hints() }
    }

    /// With another label column than a model has recorded.
    pub(crate) fn with_target(mut self, target: Option<&str>) -> Result<Self, SpecArgsError> {
        self.source = with_target(self.source, target)?;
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        data::Data,
        spec::{Features, SpecBuilder},
    };

    #[test]
    fn only_commands_that_spell_out_a_run_or_its_data_keep_the_ranked_split() {
        let plan = |settings: &SpecBuilder, test_share| {
            let reading = Reading { image_size: Some(8), test_share, ..Reading::default() };
            split_plan(&RunConfig { settings: settings.clone(), reading, ..RunConfig::default() })
        };
        let all =
            SpecBuilder::of(&Spec::builder().build(&Data::open("digits:200+20").unwrap()).unwrap());
        assert_eq!(plan(&all, None), SplitPlan::LEGACY);
        assert_eq!(plan(&all, Some(0.0)), SplitPlan::default());
        assert_eq!(plan(&all.split(SplitRule::Stable), None), SplitPlan::default());
        let plain = Spec::builder().preset(Preset::Digits).features(Features::None).layers([64, 4]);
        assert_eq!(plan(&plain, Some(0.25)), SplitPlan::new(SplitRule::Ranked, None));
        assert_eq!(plan(&plain, None), SplitPlan::default());
    }
}
