//! Reads the samples and the initial weights that the settings name, and builds the run.

use std::path::Path;

use super::{RunConfig, SpecArgsError, tuning::with_frozen_weights};
use crate::{
    backbone::{
        self, Fallback, FeaturesError, PixelCause, Team, causes_in_settings, pixel_causes,
        pooled::Pooled,
    },
    cache::seen,
    data::{BackboneId, Data, Hints, Remark, SampleKind, Source, Turn, Watch, listed_names},
    ff::Objective,
    model::{Model, ModelError, begin_with},
    spec::{Features, Preset, Problem, Run, Spec, shape_of},
    text::position,
    train::{reading, selection},
};

const DEFAULT_DATA: &str = "digits";

impl RunConfig {
    pub(crate) fn source(&self) -> Result<Source, SpecArgsError> {
        Ok(self.data.as_deref().unwrap_or(DEFAULT_DATA).parse()?)
    }

    /// The hints of a run without an initial model.
    pub(super) fn hints(&self) -> Hints {
        self.settings.over_hints(Hints::default())
    }

    pub(crate) fn check_with(
        &self,
        fallback: Fallback,
        team: Option<&Team>,
        watch: &mut Watch<'_>,
    ) -> Result<Run, SpecArgsError> {
        let source = self.source()?;
        match &self.init {
            Some(path) => self.continuing(path, &source, watch),
            None if self.settings.tune == Some(true) => self.tuning(&source, fallback, team, watch),
            None => {
                let run = self.check_samples(self.read_samples(&source, fallback, team, watch)?)?;
                Ok(selection::refined(run, &self.settings))
            }
        }
    }

    /// A run that starts from the model in a file.
    fn continuing(
        &self,
        path: &Path,
        source: &Source,
        watch: &mut Watch<'_>,
    ) -> Result<Run, SpecArgsError> {
        let unreadable = |source| ModelError::Io { path: path.display().to_string(), source };
        let file = std::fs::read(path).map_err(unreadable)?;
        let model = Model::read(path, &file)?;
        self.check_inherited(&model.spec)?;
        let hints = self.settings.over_hints(model.spec.hints());
        let data =
            reading::read_with_hints(&model.spec, source, self.reading.clone(), &hints, watch)?;
        let data = with_remarks_on_start(data, &model.spec);
        let mut inherited = shape_of(&model.spec);
        let layers = &model.spec.network.layers;
        if layers.is_convolutional()
            && data.sample_kind() != SampleKind::Photos
            && self.settings.wants_convolutions(&data)
        {
            inherited.recipe = Some(Preset::Images);
        }
        let settings = self.settings.clone().or(inherited.clone());
        let spec = self.settings.build_over(inherited, &data).map_err(SpecArgsError::Spec)?;
        let run = selection::refined(Run { spec, data, start: None }, &settings);
        let run = begin_with(run, path, file.into())?;
        match model.spec.frozen_weights() {
            Some(weights) => with_frozen_weights(run, weights),
            None => Ok(run),
        }
    }

    fn check_inherited(&self, spec @ Spec { form, .. }: &Spec) -> Result<(), FeaturesError> {
        if self.settings.tune.is_some_and(|tunes| tunes != form.conventions.is_fine_tuning()) {
            return Err(FeaturesError::TuningInherited);
        }
        if form
            .frame()
            .zip(self.settings.crop)
            .is_some_and(|(frame, crops)| frame.is_squeezed() == crops)
        {
            return Err(FeaturesError::CropInherited);
        }
        let own = spec.pretrained_weights().map(BackboneId::weights);
        let is_same = match &self.settings.features {
            None => true,
            // Scripts name it with any model that had the default features.
            Some(Features::Resnet18) => own.is_some_and(|weights| {
                [
                    BackboneId::resnet18(),
                    BackboneId::torchvision(),
                    backbone::default_weights(Fallback::Refused),
                ]
                .contains(&weights)
            }),
            Some(asked) => backbone::resolve(asked, Fallback::Allowed)? == own,
        };
        if is_same { Ok(()) } else { Err(FeaturesError::Inherited) }
    }

    pub(super) fn check_samples(&self, data: Data) -> Result<Run, SpecArgsError> {
        self.settings.check(data.clone()).map_err(|mut error| {
            if matches!(error.problem, Problem::Input { .. })
                && pixel_causes(&self.settings, &self.reading, &data) == [PixelCause::DenseLayers]
                && data.are_images()
            {
                error.problem = Problem::PhotoInput { pixels: data.shape().values() };
            }
            SpecArgsError::Spec(error)
        })
    }

    /// Reads a table in detail, unless the settings were written for one input a number.
    fn read_files(&self, source: &Source, watch: &mut Watch<'_>) -> Result<Data, SpecArgsError> {
        let settings = &self.settings;
        let mut read = |is_detailed| {
            let ignored = settings.ignore.clone().unwrap_or_default();
            let hints = Hints { ignored, is_detailed, ..self.hints() };
            reading::read(source, &self.reading, &hints, watch)
        };
        // Federated machines publish the scales of their inputs, and quantiles are the cells of single rows.
        if !matches!(source, Source::Csv { .. }) || settings.is_federated() {
            return Ok(read(false)?);
        }
        let Some(layers) = &settings.layers else {
            let is_plain = settings.recipe == Some(Preset::Digits)
                || settings.objective == Some(Objective::Goodness);
            return Ok(read(!is_plain)?);
        };
        let plain = read(false).ok().filter(|data| data.shape().values() == layers.map(0).values());
        Ok(plain.map_or_else(|| read(true), Ok)?)
    }

    /// The data set of a run without an initial model: as it is read, or its features.
    fn read_samples(
        &self,
        source: &Source,
        fallback: Fallback,
        team: Option<&Team>,
        watch: &mut Watch<'_>,
    ) -> Result<Data, SpecArgsError> {
        let asked = self.settings.features.as_ref();
        let is_plain =
            asked.is_none() && causes_in_settings(&self.settings, &self.reading).is_empty();
        if let Some(pooled) = Pooled::find(source).filter(|_| is_plain) {
            return Ok(pooled.read(&self.reading, &self.hints(), watch)?);
        }
        if let Some(asked) = asked.filter(|asked| **asked != Features::None) {
            // Before the reading, the download and the features, which take long.
            backbone::resolve(asked, fallback)?;
            if self.reading.image_size.is_some() {
                return Err(FeaturesError::ImageSize.into());
            }
            self.settings.check_for_features().map_err(SpecArgsError::Spec)?;
        }
        let data = self.read_files(source, watch)?;
        if asked.is_none() && !pixel_causes(&self.settings, &self.reading, &data).is_empty() {
            return Ok(data);
        }
        match backbone::backbone_for(asked, &self.settings, &data, fallback)? {
            Some(backbone) => {
                Ok(backbone::extract_with(data, Some(source), &backbone, Turn::First, team, watch)?)
            }
            None => Ok(data),
        }
    }
}

/// Says which classes of the initial model are lost, and how many test photos it has seen.
fn with_remarks_on_start(data: Data, start: &Spec) -> Data {
    let mut lost = start.form.names(start.network.classes);
    lost.retain(|name| position(data.names(), name).is_none());
    let lost = (!lost.is_empty()).then(|| {
        let names = listed_names(&lost);
        format!("the new model no longer knows {names} (to keep the classes of --init, give their samples too)")
    });
    let seen = data.test_photos_among(&seen::recorded(&start.data));
    let seen = (seen > 0).then_some(Remark::SeenByInitialModel(seen));
    data.with_remark(lost.map(Remark::Other)).with_remark(seen)
}
