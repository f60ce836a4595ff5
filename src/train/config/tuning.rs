//! Builds the run of `--tune`: its network, its photos, and the quick model that it has to beat.

use std::path::Path;

use super::{RunConfig, SpecArgsError};
use crate::{
    backbone::{self, Backbone, Fallback, FeaturesError, Team},
    data::{BackboneId, Data, Frame, Reading, Source, Turn, Watch},
    model::{OodDetector, begin_with},
    spec::{MAX_SPEC_BYTES, Problem, Run, Spec, SpecError, pretrained_of, tuning_side},
    train::{baseline::with_baseline, reading, selection},
};

impl RunConfig {
    /// A run that starts from a pretrained network.
    pub(super) fn tuning(
        &self,
        source: &Source,
        fallback: Fallback,
        team: Option<&Team>,
        watch: &mut Watch<'_>,
    ) -> Result<Run, SpecArgsError> {
        let networks = self.networks_for_tuning(fallback)?;
        let tunable = networks
            .networks()
            .filter_map(|weights| Some((pretrained_of(&weights).for_tuning()?, weights)));
        let (pretrained, weights) = tunable.last().ok_or(FeaturesError::NotTunable)?;
        if let Some(side) = self.reading.image_size.filter(|side| !pretrained.sides.contains(side))
        {
            return Err(FeaturesError::TuningSide { side }.into());
        }
        let settings = self.settings.for_network(pretrained);
        let images = reading::read_previews(source, &self.reading, &self.hints(), watch)?;
        backbone::require_files(&networks)?;
        let side = self.reading.image_size.unwrap_or_else(|| tuning_side(&settings, &images));
        let is_squeezed = backbone::squeezes(&settings, &images);
        let data =
            reading::read_photos(source, &images, Frame::whole(side).squeezed(is_squeezed), watch)?;
        let spec = settings.crop(!is_squeezed).build(&data).map_err(SpecArgsError::Spec)?;
        if spec.network.layers.pretrained() != Some(pretrained) {
            let value = spec.network.layers.to_string();
            return Err(SpecArgsError::Spec(SpecError {
                setting: "layers",
                value,
                problem: Problem::TunedLayers { side },
            }));
        }
        let mut run = Run { spec, data, start: None };
        if !pretrained.has_adapters {
            return Ok(begin_with(
                run,
                Path::new(weights.hash()),
                backbone::weights_file(&weights)?,
            )?);
        }
        if self.settings.compare != Some(false) && !self.settings.is_federated() {
            run = with_baseline(run, &self.quick_run(source, images, team, watch)?)?;
        }
        with_frozen_weights(run, &weights)
    }

    /// Whether a tuning with these flags is likely to need the features of its photos.
    pub(crate) fn makes_quick_model_first(&self) -> bool {
        let settings = &self.settings;
        self.init.is_none()
            && settings.compare != Some(false)
            && !settings.is_federated()
            && settings.suit_adapters()
            && settings.features != Some(crate::spec::Features::Resnet18)
    }

    /// The networks of the quick model. The last of them is tuned.
    fn networks_for_tuning(&self, fallback: Fallback) -> Result<BackboneId, FeaturesError> {
        if let Some(asked) = &self.settings.features {
            return backbone::resolve(asked, fallback)?.ok_or(FeaturesError::NothingToTune);
        }
        let default = backbone::default_weights(fallback);
        let can_read =
            |side| default.networks().all(|network| pretrained_of(&network).sides.contains(&side));
        let suits = self.settings.suit_adapters() && self.reading.image_size.is_none_or(can_read);
        Ok(if suits { default } else { backbone::resnet_weights(fallback) })
    }

    /// The run that these photos give without `--tune`, with the same split.
    pub(crate) fn quick_twin(
        &self,
        tuned: &Spec,
        watch: &mut Watch<'_>,
    ) -> Result<Run, SpecArgsError> {
        let source = self.source()?;
        let reading = Reading { test_share: self.reading.test_share, ..Reading::default() };
        // The same hints as before find the same entry in the cache.
        let hints = if self.init.is_some() {
            self.settings.over_hints(tuned.hints())
        } else {
            self.hints()
        };
        let images = reading::read_previews(&source, &reading, &hints, watch)?;
        self.quick_run(&source, images, None, watch)
    }

    fn quick_run(
        &self,
        source: &Source,
        images: Data,
        team: Option<&Team>,
        watch: &mut Watch<'_>,
    ) -> Result<Run, SpecArgsError> {
        let mut plain = Spec::builder();
        plain.balance = self.settings.balance;
        plain.crop = self.settings.crop;
        plain.classes = self.settings.classes;
        let asked = self.settings.features.as_ref();
        let backbone = backbone::backbone_for(asked, &plain, &images, Fallback::Allowed)?;
        let backbone = backbone.ok_or(FeaturesError::NothingToTune)?;
        let data =
            backbone::extract_with(images, Some(source), &backbone, Turn::First, team, watch)?;
        Ok(selection::refined(plain.check(data).map_err(SpecArgsError::Spec)?, &plain))
    }
}

/// Names the weights beside a run's adapters, loads them, and records what its photos are like.
pub(super) fn with_frozen_weights(
    mut run: Run,
    weights: &BackboneId,
) -> Result<Run, SpecArgsError> {
    let id = weights.weights().with_stages(OodDetector::SIDE);
    // Machines with private photos have to agree on a spec without comparing them.
    let detector = match run.spec.run_plan().is_private() {
        true => None,
        false => OodDetector::of_photos(&id, &*Backbone::cached(&id)?, &run.data),
    };
    run.spec.form.conventions.edit(|details| {
        details.frozen = Some(id);
        details.ood_detector = detector.map(|detector| detector.to_text());
    });
    // The names of the classes may have taken the room.
    if run.spec.canonical().len() > MAX_SPEC_BYTES {
        run.spec.form.conventions.edit(|details| details.ood_detector = None);
    }
    if run.spec.canonical().len() > MAX_SPEC_BYTES {
        return Err(SpecArgsError::Spec(SpecError {
            setting: "data",
            value: run.spec.data,
            problem: Problem::ClassNames,
        }));
    }
    backbone::attach_frozen(&run.spec)?;
    Ok(run)
}
