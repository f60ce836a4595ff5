//! From flags and a TOML file to a checked run.

mod args;
#[cfg(test)]
mod page_tests;
#[cfg(test)]
mod photo_tests;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};

use crate::{
    data::{BackboneId, Data, DataError, Hints, Reading, Source, Watch},
    features::{self, FeaturesError, PixelCause, pixel_causes},
    model::{Model, ModelError, begin_with},
    sharing,
    spec::{Problem, Recipe, Run, SpecBuilder, SpecError, shape_of},
    text::shown_path,
};
pub use args::SpecArgs;

const DEFAULT_DATA: &str = "digits";

/// Why the flags and the spec file give no spec.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SpecArgsError {
    /// The data set cannot be opened.
    #[error(transparent)]
    Data(#[from] DataError),
    /// The features of the photos cannot be computed.
    #[error(transparent)]
    Features(FeaturesError),
    /// The initial model cannot be used.
    #[error("--init {0}")]
    Model(#[from] ModelError),
    /// A setting is wrong.
    #[error("--{}{}{}: {}", .0.setting.replace('_', "-"), if .0.value.is_empty() { "" } else { " " }, .0.value, .0.problem)]
    Spec(SpecError),
    /// The spec file cannot be used.
    #[error("{}: {reason}", shown_path(path))]
    File {
        /// The file.
        path: PathBuf,
        /// The problem.
        reason: String,
    },
}

impl From<FeaturesError> for SpecArgsError {
    fn from(error: FeaturesError) -> Self {
        if let FeaturesError::Data(error) = error {
            Self::Data(error)
        } else {
            Self::Features(error)
        }
    }
}

/// The settings from flags and spec file combined, with the name of the data set.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Given {
    /// The data set as typed; `None` for the default.
    pub data: Option<String>,
    /// The initial model.
    pub init: Option<PathBuf>,
    /// How the data set's files are read.
    pub reading: Reading,
    /// Everything else.
    pub settings: SpecBuilder,
}

impl SpecArgs {
    /// Reads the spec file, if any, and overrides it with the flags.
    ///
    /// # Errors
    /// If the file cannot be read or contains an unknown key or value.
    pub fn read(mut self) -> Result<Given, SpecArgsError> {
        let file = match self.spec.take() {
            Some(path) => read_toml(&path)?.given(),
            None => Given::default(),
        };
        let own = self.given();
        Ok(Given {
            data: own.data.or(file.data),
            init: own.init.or(file.init),
            reading: own.reading.or(file.reading),
            settings: own.settings.or(file.settings),
        })
    }

    /// Opens the data set and builds the spec.
    ///
    /// # Errors
    /// The first invalid file or setting.
    pub fn check(self) -> Result<Run, SpecArgsError> {
        self.read()?.check()
    }

    /// These arguments as flags, without the spec file.
    #[must_use]
    pub fn to_flags(&self) -> Vec<String> {
        self.clone().given().to_flags()
    }

    /// These arguments, without the spec file.
    fn given(self) -> Given {
        let settings = self.settings();
        let Self { init, image_size, test_share, .. } = self;
        let reading = Reading { image_size, test_share, ..Reading::default() };
        Given { data: self.data, init, reading, settings }
    }
}

impl Given {
    /// Opens the data set and builds the spec.
    ///
    /// # Errors
    /// The first invalid file or setting.
    pub fn check(&self) -> Result<Run, SpecArgsError> {
        self.check_watched(&mut |_, _| {})
    }

    /// Like [`Given::check`], and reports the progress of reading to `watch`.
    ///
    /// # Errors
    /// See [`Given::check`].
    pub fn check_watched(&self, watch: &mut Watch<'_>) -> Result<Run, SpecArgsError> {
        let source: Source = self.data.as_deref().unwrap_or(DEFAULT_DATA).parse()?;
        let Some(path) = &self.init else {
            return self.check_samples(self.read_samples(&source, watch)?);
        };
        let unreadable = |source| ModelError::Io { path: path.display().to_string(), source };
        let file = std::fs::read(path).map_err(unreadable)?;
        let model = Model::read(path, &file)?;
        let asked = self.settings.features.as_ref().map(features::resolve).transpose()?;
        if asked.is_some_and(|asked| asked.as_ref() != model.spec.form.backbone()) {
            return Err(FeaturesError::Inherited.into());
        }
        let data = sharing::read_for(&model.spec, &source, self.reading.clone(), watch)?;
        let mut inherited = shape_of(&model.spec);
        if model.spec.network.layers.is_convolutional() && self.settings.wants_convolutions(&data) {
            inherited.recipe = Some(Recipe::Images);
        }
        let spec = self.settings.build_over(inherited, &data).map_err(SpecArgsError::Spec)?;
        Ok(begin_with(Run { spec, data, start: None }, path, file.into())?)
    }

    /// The run on these samples. Where only `--layers` led to pixels, an error names both possible inputs.
    fn check_samples(&self, data: Data) -> Result<Run, SpecArgsError> {
        self.settings.check(data.clone()).map_err(|mut error| {
            if matches!(error.problem, Problem::Input { .. })
                && pixel_causes(&self.settings, &self.reading, &data) == [PixelCause::DenseLayers]
                && data.are_images()
            {
                error.problem = Problem::PhotoInput { pixels: data.shape().width };
            }
            SpecArgsError::Spec(error)
        })
    }

    /// The data set of a run without an initial model: as it is read, or its features.
    fn read_samples(&self, source: &Source, watch: &mut Watch<'_>) -> Result<Data, SpecArgsError> {
        let asked = self.settings.features.as_ref().map(features::resolve).transpose()?;
        if matches!(asked, Some(Some(_))) {
            if self.reading.image_size.is_some() {
                return Err(FeaturesError::ImageSize.into());
            }
            // Before the download and the features, which take long.
            self.settings.check_for_features().map_err(SpecArgsError::Spec)?;
        }
        let data = sharing::read(source, &self.reading, &Hints::default(), watch)?;
        let by_default = || {
            let causes = pixel_causes(&self.settings, &self.reading, &data);
            causes.is_empty().then(BackboneId::resnet18)
        };
        match asked.unwrap_or_else(by_default) {
            Some(backbone) => Ok(features::extract(data, Some(source), &backbone, watch)?),
            None => Ok(data),
        }
    }

    /// These values as flags for another process.
    #[must_use]
    pub fn to_flags(&self) -> Vec<String> {
        let data = self.data.iter().flat_map(|data| ["--data".to_owned(), data.clone()]);
        let init =
            self.init.iter().flat_map(|path| ["--init".to_owned(), path.display().to_string()]);
        data.chain(init).chain(self.reading.to_flags()).chain(self.settings.to_flags()).collect()
    }
}

fn read_toml(path: &Path) -> Result<SpecArgs, SpecArgsError> {
    let error = |reason: String| SpecArgsError::File { path: path.to_owned(), reason };
    let text = std::fs::read_to_string(path).map_err(|e| error(e.to_string()))?;
    toml::from_str(&text).map_err(|e| error(e.to_string().trim().replace('\n', " ")))
}
