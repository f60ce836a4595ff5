//! The one value that says which files are read, and how.

use crate::{
    data::{DataError, Hints, Reading, Rules, Source},
    spec::Spec,
    train::config::RunConfig,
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
        let hints = config.settings.over_hints(initial.map(Spec::hints).unwrap_or_default());
        Ok(Self { source: config.source()?, reading: config.reading.clone(), hints })
    }

    /// As the files of this run or model were read.
    pub(crate) fn from_spec(spec: &Spec, source: Source, reading: Reading) -> Self {
        Self { source, reading, hints: spec.hints() }
    }

    pub(crate) fn with_reading(&self, reading: Reading) -> Self {
        Self { reading, ..self.clone() }
    }

    pub(super) fn with_hints(&self, hints: Hints) -> Self {
        Self { hints, ..self.clone() }
    }

    pub(super) fn with_rules(&self, rules: Rules) -> Self {
        self.with_hints(Hints { rules, ..self.hints.clone() })
    }
}
