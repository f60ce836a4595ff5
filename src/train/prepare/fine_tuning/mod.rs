//! The stages of `--tune`: its network, its photos, and its quick model.

pub(crate) mod advice;
mod baseline;
pub(crate) mod cost;
pub(crate) mod late_fit;
mod profile;

use std::path::Path;

use super::{
    preparation::Pipeline, reader::Reader, request::DataRequest,
    run_files::without_recorded_choices,
};
use crate::{
    backbone::{self, Fallback, FeaturesError, PhotoStorage},
    data::{BackboneId, Data, Frame, Turn},
    events::{Stage, notes::note},
    ff::Pretrained,
    model::begin_with,
    spec::{
        Features, Problem, Run, Spec, SpecBuilder, SpecError, pretrained_of, resolution_of,
        tuning_side,
    },
    train::{
        config::{RunConfig, SpecArgsError},
        sim::QuickModel,
    },
};

/// The network that is tuned.
pub(super) struct Tuned {
    pretrained: Pretrained,
    pub(super) weights: BackboneId,
    /// Those of the quick model. It is the last of them, unless the quick model has the stronger default.
    pub(super) networks: BackboneId,
}

impl Tuned {
    pub(super) fn is_in_quick_model(&self) -> bool {
        self.networks.networks().any(|network| network == self.weights)
    }
}

impl RunConfig {
    /// The pretrained networks that the flags mean before any photo is seen.
    pub(super) fn networks(&self, fallback: Fallback) -> Result<Option<BackboneId>, FeaturesError> {
        match &self.settings.features {
            Some(asked) => backbone::resolve(asked, fallback),
            None if self.settings.tune == Some(true) && self.rules_out_lora().is_some() => {
                Ok(Some(backbone::resnet_weights(fallback)))
            }
            None => Ok(Some(backbone::default_weights(fallback))),
        }
    }

    fn may_compare(&self) -> bool {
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
    fn rules_out_lora(&self) -> Option<&'static str> {
        let default = backbone::default_weights(Fallback::Refused);
        let tuned = default.networks().last().map(|network| pretrained_of(&network));
        let cannot_read = tuned
            .zip(self.reading.image_size)
            .is_some_and(|(tuned, side)| !tuned.sides().contains(&side));
        self.settings.rules_out_adapters().or(cannot_read.then_some("--image-size"))
    }

    /// What the quick model shares with the tuning.
    pub(super) fn quick_settings(&self) -> SpecBuilder {
        let mut plain = Spec::builder();
        plain.defaults = self.settings.defaults;
        plain.balance = self.settings.balance;
        let defaults = self.settings.resolved_defaults().photos;
        plain.adjust_logits =
            self.settings.adjust_logits.or((!defaults.adjust_logits).then_some(false));
        plain.probe_fits = self.settings.probe_fits.or((!defaults.several_probe_fits).then_some(1));
        plain.crop = self.settings.crop;
        plain.probe_init = self.settings.probe_init;
        plain.classes = self.settings.classes;
        plain
    }
}

impl Reader<'_> {
    /// The features that a quick model gets of a tuned model's photos, with the same labels, split and crop.
    pub(crate) fn features_beside(
        &self,
        tuned: &Spec,
        request: &DataRequest,
        asked: Option<&Features>,
    ) -> Result<Data, FeaturesError> {
        let images = self.read_previews(request).or_else(|error| {
            without_recorded_choices(tuned, &request.hints)
                .map_or(Err(error), |hints| self.read_previews(&request.with_hints(hints)))
        })?;
        let mut settings = Spec::builder().crop(!tuned.form.is_squeezed());
        settings.features = asked.cloned();
        settings.jpeg_photos = Some(tuned.quick_backbone().is_some_and(BackboneId::is_jpeg));
        settings.resolution = tuned.quick_backbone().and_then(resolution_of);
        let weights = backbone::backbone_for(asked, &settings, &images, Fallback::Allowed)?
            .ok_or(FeaturesError::NothingToTune)?;
        let id = backbone::framed(
            &weights,
            &self.frame(&request.source, &images, &weights, &settings)?,
            &images,
        );
        self.features(&request.source, images, &id, Turn::First)
    }
}

impl Pipeline<'_> {
    pub(super) fn network_to_tune(&self) -> Result<Tuned, FeaturesError> {
        let networks = self.config.networks(self.fallback)?.ok_or(FeaturesError::NothingToTune)?;
        let tunable = networks
            .networks()
            .filter_map(|weights| Some((pretrained_of(&weights).for_tuning()?, weights)));
        let (pretrained, weights) = tunable.last().ok_or(FeaturesError::NotTunable)?;
        if let Some(side) =
            self.config.reading.image_size.filter(|side| !pretrained.sides().contains(side))
        {
            return Err(FeaturesError::TuningSide { side });
        }
        Ok(Tuned { pretrained, weights, networks })
    }

    /// The small network is still the one that is tuned: the stronger one would take five times as long.
    pub(super) fn with_stronger_quick_model(
        &self,
        network: Tuned,
        images: &Data,
    ) -> Result<Tuned, FeaturesError> {
        let has_quick_model = network.pretrained.uses_lora() && self.config.may_compare();
        let Some(networks) =
            has_quick_model.then(|| self.stronger_default(images)).transpose()?.flatten()
        else {
            return Ok(network);
        };
        self.reader.fetch_only(&network.weights)?;
        self.reader.require(&network.weights)?;
        Ok(Tuned { networks, ..network })
    }

    /// The settings with the resolution and the crop of the quick model, which the tuning shares.
    pub(super) fn frame_for_tuning(
        &self,
        network: &Tuned,
        images: &Data,
    ) -> Result<SpecBuilder, FeaturesError> {
        self.reader.fetch(&network.networks)?;
        self.reader.require(&network.networks)?;
        self.reader.frame(&self.request.source, images, &network.networks, &self.config.settings)
    }

    /// Returns the backbone of the quick model, if that is made first.
    pub(super) fn load_for_tuning(
        &self,
        network: &Tuned,
        images: &Data,
        settings: &SpecBuilder,
    ) -> Result<Option<BackboneId>, SpecArgsError> {
        if !network.pretrained.uses_lora() || !self.config.may_compare() {
            self.reader.progress.forecast(Stage::Features, 0.0);
            self.reader.load(&network.weights)?;
            return Ok(None);
        }
        let id = backbone::framed(&network.networks, settings, images);
        self.load(&id, images, &self.config.quick_settings(), Stage::QuickModel)?;
        Ok(Some(id))
    }

    /// The run on the resized photos, still without weights.
    pub(super) fn resize(
        &self,
        network: &Tuned,
        images: &Data,
        settings: &SpecBuilder,
    ) -> Result<Run, SpecArgsError> {
        let mut settings = settings.for_network(network.pretrained);
        if !network.is_in_quick_model() {
            settings.resolution = backbone::least_resolution(images.shape().train);
        }
        let side =
            self.config.reading.image_size.unwrap_or_else(|| {
                tuning_side(&settings, images.usual_side(), images.shape().train)
            });
        let is_squeezed = backbone::squeezes(&settings, images);
        let data = self.reader.resize(
            &self.request.source,
            images,
            Frame::whole(side).squeezed(is_squeezed),
            PhotoStorage::choose(&settings, images, side),
        )?;
        let spec = settings.crop(!is_squeezed).build(&data).map_err(SpecArgsError::Spec)?;
        if spec.network.layers.pretrained() != Some(network.pretrained) {
            let value = spec.network.layers.to_string();
            return Err(SpecArgsError::Spec(SpecError {
                setting: "layers",
                value,
                problem: Problem::TunedLayers { side },
            }));
        }
        let run = Run { spec, data, start: None };
        self.check_memory(&run)?;
        cost::forecast(&self.reader, &run, &network.weights);
        Ok(run)
    }

    /// The tuning, whose result may include the quick model of these features.
    pub(super) fn with_quick_model(
        &self,
        tuning: Run,
        features: Data,
        weights: &BackboneId,
    ) -> Result<Run, SpecArgsError> {
        match baseline::validation_fold(&tuning.spec, &features, self.averages(&tuning.spec)) {
            None => self.with_profile(tuning, weights),
            Some(fold) if self.reader.is_dry() => {
                let quick = self.config.quick_settings().build(&features).ok();
                let is_late = self.fits_late(&features, fold.held_out.len());
                let planned = quick.and_then(|quick| QuickModel::planned(&quick, is_late));
                self.reader.record(|dry| dry.quick_model = planned);
                self.with_profile(tuning, weights)
            }
            Some(fold) if self.fits_late(&features, fold.held_out.len()) => {
                self.with_late_fit(tuning, features, fold, weights)
            }
            Some(fold) => self.with_early_fit(tuning, features, fold, weights),
        }
    }

    fn quick_run(&self, features: Data) -> Result<Run, SpecArgsError> {
        let settings = self.config.quick_settings();
        self.select(
            settings.check(features).map_err(SpecArgsError::Spec)?,
            &settings,
            Stage::QuickModel,
        )
    }

    /// The run that a tuned model's photos give without `--tune`.
    fn quick_twin(&self, tuned: &Spec) -> Result<Run, SpecArgsError> {
        // The same hints as before find the same entry in the cache.
        let request =
            DataRequest::from_flags(self.config, self.config.init.as_ref().map(|_| tuned))?;
        let request = request.with_split(tuned.split_plan());
        self.quick_run(self.reader.features_beside(
            tuned,
            &request,
            self.config.settings.features.as_ref(),
        )?)
    }

    pub(super) fn start_from(
        &self,
        Tuned { pretrained, weights, .. }: Tuned,
        run: Run,
    ) -> Result<Run, SpecArgsError> {
        if pretrained.uses_lora() {
            return self.with_profile(run, &weights);
        }
        if let (None, Some(flag)) = (&self.config.settings.features, self.config.rules_out_lora()) {
            let message = format!(
                "with this {flag} and no --features, {} is tuned instead of DINOv2 with LoRA, and is the result even if the quick model is better",
                pretrained.title
            );
            self.reader.progress.with_sink(|sink| note(sink, message));
        }
        if self.reader.is_dry() {
            return Ok(run);
        }
        Ok(begin_with(run, Path::new(weights.hash()), backbone::weights_file(&weights)?)?)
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
