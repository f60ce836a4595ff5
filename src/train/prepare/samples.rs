//! The stages from files to the samples of a new run: pixels, rows or features.

use super::{forecast, preparation::Pipeline};
use crate::{
    backbone::{
        self, Fallback, FeaturesError, PixelCause, causes_in_settings, pixel_causes, pooled::Pooled,
    },
    data::{BackboneId, Data, Hints, Remark, Rules, Turn, counted},
    events::{Note, Stage, Topic, notes::note},
    spec::{
        Features, Problem, Run, SpecBuilder, SpecError, feature_count, nearest_side, pretrained_of,
        resolution_of, siglip,
    },
    text::duration,
    train::config::{RunConfig, SpecArgsError},
};

/// The features of more photos take so long that the rest hardly counts.
const MAX_FORECAST_PHOTOS: f64 = 20_000.0;

/// From here on, the user is told of a faster network.
const LONG_FEATURE_SECONDS: f64 = 300.0;

impl Pipeline<'_> {
    pub(super) fn check_resolution(&self) -> Result<(), SpecArgsError> {
        let Some(side) = self.config.settings.resolution else { return Ok(()) };
        if self.config.init.is_some() {
            return Ok(());
        }
        let asked = self.config.settings.features.clone().unwrap_or_else(Features::for_photos);
        let last =
            backbone::resolve(&asked, self.fallback)?.and_then(|weights| weights.networks().last());
        // A ResNet has no patches.
        if last.map(|network| pretrained_of(&network)).is_some_and(|pretrained| {
            match pretrained.encoder() {
                Some(_) => nearest_side(pretrained, side) == side,
                None => pretrained.sides().contains(&side),
            }
        }) {
            return Ok(());
        }
        Err(SpecArgsError::Spec(SpecError {
            setting: "resolution",
            value: side.to_string(),
            problem: Problem::Resolution,
        }))
    }

    /// Before the reading, the download and the features, which take long.
    pub(super) fn check_features(&self) -> Result<(), SpecArgsError> {
        let Some(asked) =
            self.config.settings.features.as_ref().filter(|asked| **asked != Features::None)
        else {
            return Ok(());
        };
        backbone::resolve(asked, self.fallback)?;
        if self.config.reading.image_size.is_some() {
            return Err(FeaturesError::ImageSize.into());
        }
        self.config.settings.check_for_features().map_err(SpecArgsError::Spec)
    }

    /// Before the photos are read, these are the networks that they will most likely get.
    pub(super) fn offer_default_weights(&self) {
        if self.config.settings.features.is_none() && self.reader.job.has_network {
            self.reader.offer_weights(&backbone::default_weights(Fallback::Refused));
        }
    }

    /// The files of a new model as they are before any network has seen them. The user is told what they hold.
    pub(crate) fn read_and_show(&self) -> Result<Data, SpecArgsError> {
        let data = if self.config.settings.tune == Some(true) {
            self.refuse_to_tune_a_table()?;
            self.reader.read_previews(&self.request)?
        } else if self.is_table() {
            self.read_rows()?
        } else {
            self.scan_decode_and_split()?
        };
        self.reader.show(&data, self.needs_photo_network(&data));
        self.check_task(data.task())?;
        Ok(data)
    }

    pub(super) fn needs_photo_network(&self, data: &Data) -> bool {
        let RunConfig { settings, reading, .. } = self.config;
        settings.tune == Some(true)
            || data.backbone().is_none()
                && !self.is_table()
                && match &settings.features {
                    Some(typed) => *typed != Features::None,
                    None => pixel_causes(settings, reading, data).is_empty(),
                }
    }

    fn scan_decode_and_split(&self) -> Result<Data, SpecArgsError> {
        match Pooled::find(&self.request.source) {
            Some(pooled) if self.can_train_on(pooled.backbone())? => {
                Ok(self.reader.read_pooled(&pooled, &self.request)?)
            }
            _ => {
                self.warn_of_feature_only_photos(None);
                self.read_files()
            }
        }
    }

    /// Whether the settings allow the features that a project's contributors have sent.
    fn can_train_on(&self, sent: &BackboneId) -> Result<bool, FeaturesError> {
        let settings = &self.config.settings;
        let Some(asked) = &settings.features else {
            return Ok(causes_in_settings(settings, &self.config.reading).is_empty());
        };
        let resolutions = settings.resolution.zip(resolution_of(sent));
        Ok(backbone::unpinned_names(asked).is_empty()
            && backbone::resolve(asked, self.fallback)? == Some(sent.weights())
            && !settings.is_federated()
            && resolutions.is_none_or(|(typed, own)| typed == own)
            && settings.crop.is_none_or(|crops| crops != sent.frame().is_squeezed())
            && settings
                .layers
                .as_ref()
                .is_none_or(|layers| layers.map(0).values() == feature_count(sent)))
    }

    /// Says so if a project has photos only as features, and these are not the ones that the run `uses`.
    pub(super) fn warn_of_feature_only_photos(&self, uses: Option<&BackboneId>) {
        let Some(pooled) = Pooled::find(&self.request.source) else { return };
        // In a federated run, the contributors train on their own photos.
        if uses == Some(pooled.backbone()) || self.config.settings.is_federated() {
            return;
        }
        let message = format!(
            "{} left out: their contributors sent only features ({}), which {} cannot use; to include them, train with --data alone",
            counted(pooled.feature_only_photos(), "photo"),
            Features::of(pooled.backbone()),
            self.flags_that_choose_inputs(),
        );
        self.reader.progress.with_sink(|sink| note(sink, message));
    }

    fn flags_that_choose_inputs(&self) -> String {
        let settings = &self.config.settings;
        let flags = [
            ("--init", self.config.init.is_some()),
            ("--tune", settings.tune == Some(true)),
            ("--recipe", settings.recipe.is_some()),
            ("--features", settings.features.is_some()),
            ("--layers", settings.layers.is_some()),
            ("--resolution", settings.resolution.is_some()),
            ("--crop", settings.crop.is_some()),
            ("--image-size", self.config.reading.image_size.is_some()),
        ];
        let typed: Vec<_> =
            flags.into_iter().filter_map(|(flag, is_typed)| is_typed.then_some(flag)).collect();
        if typed.is_empty() {
            "these settings".to_owned()
        } else {
            format!("this {}", typed.join(" with "))
        }
    }

    /// Reads a table in detail, unless the settings were written for one input a number.
    pub(super) fn read_files(&self) -> Result<Data, SpecArgsError> {
        let settings = &self.config.settings;
        let usual = self.request.hints.rules;
        let read_by = |rules, is_detailed| {
            let ignored = settings.ignore.clone().unwrap_or_default();
            let hints = Hints { ignored, is_detailed, rules, ..self.request.hints.clone() };
            let remark = (rules != usual)
                .then(|| Remark::Other("read as version 0.6.0 did, to fit --layers".to_owned()));
            self.reader.read(&self.request.with_hints(hints)).map(|data| data.with_remark(remark))
        };
        let read = |is_detailed| read_by(usual, is_detailed);
        // Federated machines publish the scales of their inputs, and quantiles are the cells of single rows.
        if !self.is_table() || settings.is_federated() {
            return Ok(read(false)?);
        }
        let Some(layers) = &settings.layers else {
            return Ok(read(!self.has_plain_recipe())?);
        };
        let fits = |data: &Data| data.shape().values() == layers.map(0).values();
        if let Some(plain) = read(false).ok().filter(fits) {
            return Ok(plain);
        }
        let detailed = read(true);
        if usual == Rules::V06 || detailed.as_ref().is_ok_and(fits) {
            return Ok(detailed?);
        }
        // The width may count columns that were inputs up to version 0.6.0.
        let mut earlier =
            [false, true].into_iter().flat_map(|is_detailed| read_by(Rules::V06, is_detailed));
        Ok(earlier.find(fits).map_or(detailed, Ok)?)
    }

    /// `None` if the run trains on the samples as they are.
    pub(super) fn choose_backbone(&self, data: &Data) -> Result<Option<BackboneId>, FeaturesError> {
        let asked = self.config.settings.features.as_ref();
        if !self.needs_photo_network(data) {
            return Ok(None);
        }
        let stronger = self
            .stronger_default(data)?
            .map(|weights| backbone::framed(&weights, &self.config.settings, data));
        match stronger.or(backbone::backbone_for(
            asked,
            &self.config.settings,
            data,
            self.fallback,
        )?) {
            Some(_) if !data.are_images() => Err(FeaturesError::NotImages),
            Some(id) if resolution_of(&id).is_some() => {
                let settings =
                    self.reader.frame(&self.request.source, data, &id, &self.config.settings)?;
                Ok(Some(backbone::framed(&id, &settings, data)))
            }
            found => Ok(found),
        }
    }

    /// `None` also if its weights cannot be had.
    pub(super) fn stronger_default(
        &self,
        images: &Data,
    ) -> Result<Option<BackboneId>, FeaturesError> {
        let weights =
            backbone::stronger_default(&self.config.settings, &self.request.source, images);
        weights.iter().try_for_each(|weights| self.reader.fetch_only(weights))?;
        Ok(weights.filter(|weights| self.reader.check_fetched(weights).is_ok()))
    }

    /// Also forecasts the features, and the stage `training` that learns from them.
    pub(super) fn load(
        &self,
        id: &BackboneId,
        images: &Data,
        settings: &SpecBuilder,
        training: Stage,
    ) -> Result<(), SpecArgsError> {
        self.reader.load(id)?;
        let photos = forecast::sample_count(images);
        let each = self.reader.seconds_per_photo(id)?;
        self.reader.progress.forecast(Stage::Features, photos * each);
        self.offer_faster_network(id, photos * each);
        self.reader.shared_stages.set_seconds_per_photo(id, each);
        if let Ok(blank) = settings.check(forecast::with_blank_features(images, id)) {
            self.check_memory(&blank)?;
            if photos <= MAX_FORECAST_PHOTOS || self.reader.is_dry() {
                self.forecast_trials(&blank, training);
            }
        }
        Ok(())
    }

    fn offer_faster_network(&self, id: &BackboneId, seconds: f64) {
        if self.config.settings.features.is_some()
            || id.weights() != siglip()
            || seconds < LONG_FEATURE_SECONDS
        {
            return;
        }
        let message = format!(
            "unless they are cached, the features take about {} on this machine; `--features {}` takes under half of that, and is less accurate",
            duration(seconds),
            Features::for_photos()
        );
        self.reader.progress.with_sink(|sink| note(sink, Note::about(Topic::Remark, message)));
    }

    pub(super) fn features(&self, images: &Data, id: &BackboneId) -> Result<Data, FeaturesError> {
        self.reader.features(&self.request.source, images.clone(), id, Turn::First)
    }
}

impl RunConfig {
    pub(in crate::train) fn build_run(&self, data: Data) -> Result<Run, SpecArgsError> {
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
}
