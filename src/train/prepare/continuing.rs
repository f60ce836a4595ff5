//! Prepares a run that starts from a model: `--init`.

use std::path::Path;

use super::preparation::Pipeline;
use crate::{
    backbone::{self, Fallback, FeaturesError},
    data::{BackboneId, Column, Data, Remark, SampleKind, listed_names, memory},
    events::Stage,
    ff::Target,
    model::{Model, ModelError, begin_with, renew_start},
    spec::{Features, Preset, Run, Spec, shape_of, siglip},
    text::NameIndex,
    train::config::SpecArgsError,
};

/// A model's tensors, and the network with its optimiser state.
const MODEL_COPIES: u64 = 4;

impl Pipeline<'_> {
    /// A run that starts from the model in a file.
    pub(super) fn continuing(&self, path: &Path) -> Result<Run, SpecArgsError> {
        let unreadable = |source| ModelError::Io { path: path.display().to_string(), source };
        let file = std::fs::read(path).map_err(unreadable)?;
        memory::require(MODEL_COPIES * file.len() as u64).map_err(unreadable)?;
        let model = Model::read(path, &file)?;
        let is_ensemble = model.is_ensemble();
        let model = model.into_start(self.config.settings.tune);
        if is_ensemble {
            let tunes = model.spec.form.is_fine_tuning();
            let member = if tunes { "tuned" } else { "quick" };
            self.tell(format!("--init continues only the {member} model of this ensemble; --tune {} takes the other, and --tune without --init trains both anew", !tunes));
        }
        self.warn_of_feature_only_photos(model.spec.form.backbone());
        self.check_inherited(&model.spec)?;
        self.reader.awaited.set(model.spec.pretrained_weights().cloned());
        self.reader.expect_frame_of(&model.spec);
        let data = with_lost_classes(self.read_to_continue(&model.spec)?, &model.spec);
        self.reader.show(&data, false);
        self.check_task(data.task())?;
        let mut inherited = shape_of(&model.spec);
        if data.task() != model.spec.task() {
            inherited.task = None;
            inherited.adjust_logits = None;
        }
        let layers = &model.spec.network.layers;
        if layers.is_convolutional()
            && data.sample_kind() != SampleKind::Photos
            && self.config.settings.wants_convolutions(&data)
        {
            inherited.recipe = Some(Preset::Images);
        }
        let settings = self.config.settings.clone().or(inherited.clone());
        let mut spec =
            self.config.settings.build_over(inherited, &data).map_err(SpecArgsError::Spec)?;
        let keeps_heads = spec.has_outputs_of(&model.spec);
        if keeps_heads {
            spec.set_target(model.spec.target().uncalibrated());
        }
        let run = Run { spec, data, start: None };
        // A calibration must be fitted to the continued network. Trials of classes start from scratch, which keeps their run ids.
        let run = if run.spec.target().needs_validation() {
            let mut run =
                self.select(begin_with(run, path, file.into())?, &settings, Stage::Train)?;
            if keeps_heads {
                run.spec.set_target(less_confident(run.spec.target(), model.spec.target()));
            }
            renew_start(run)?
        } else {
            begin_with(self.select(run, &settings, Stage::Train)?, path, file.into())?
        };
        match model.spec.frozen_weights() {
            Some(weights) => self.with_profile(run, weights),
            None => Ok(run),
        }
    }

    fn check_inherited(&self, spec @ Spec { form, .. }: &Spec) -> Result<(), FeaturesError> {
        if form.has_texts() && self.config.settings.tune == Some(true) {
            return Err(FeaturesError::TextNotTunable);
        }
        let own_texts = NameIndex::new(&Column::text_names(&form.table));
        if self.config.settings.text.iter().flatten().any(|name| own_texts.position(name).is_none())
        {
            return Err(FeaturesError::TextConflict("--init"));
        }
        if self.config.settings.tune.is_some_and(|tunes| tunes != form.is_fine_tuning()) {
            return Err(FeaturesError::TuningInherited);
        }
        if form
            .frame()
            .zip(self.config.settings.crop)
            .is_some_and(|(frame, crops)| frame.is_squeezed() == crops)
        {
            return Err(FeaturesError::CropInherited);
        }
        let own = spec.pretrained_weights().map(BackboneId::weights);
        let is_same = match &self.config.settings.features {
            None => true,
            Some(asked) if form.has_texts() => backbone::resolve_for_text(asked).ok() == own,
            // Scripts name it with any model that had the default features.
            Some(Features::Resnet18) => own.is_some_and(|weights| {
                [
                    BackboneId::resnet18(),
                    BackboneId::torchvision(),
                    backbone::default_weights(Fallback::Refused),
                    siglip(),
                ]
                .contains(&weights)
            }),
            Some(asked) if *asked == Features::for_photos() && own == Some(siglip()) => true,
            Some(asked) => {
                let named = backbone::resolve(asked, Fallback::Allowed)?;
                let tuned =
                    named.iter().flat_map(BackboneId::networks).last().map(|last| last.weights());
                named == own
                    || spec.frozen_weights().is_some() && tuned == own
                    || named.is_some() && named == spec.quick_backbone().map(BackboneId::weights)
            }
        };
        if is_same { Ok(()) } else { Err(FeaturesError::Inherited) }
    }
}

/// The initial model may know the samples that trials hold out, so they cannot sharpen its answers or narrow its interval.
fn less_confident(found: &Target, initial: &Target) -> Target {
    let width = |target: &Target| {
        let scale = target.as_number()?;
        let typical = (scale.mean() - scale.origin()) / scale.unit();
        let [low, high] = scale.estimate(typical as f32).interval?;
        Some(high - low)
    };
    let wider = if width(initial) > width(found) { initial } else { found };
    wider.clone().without_affine()
}

/// Says which classes of the initial model are lost.
fn with_lost_classes(data: Data, start: &Spec) -> Data {
    let mut lost = start.form.names(start.network.classes);
    let kept = NameIndex::new(data.names());
    lost.retain(|name| kept.position(name).is_none());
    let lost = (!lost.is_empty() && data.task() == start.task() && start.target().as_number().is_none()).then(|| {
        let names = listed_names(&lost);
        format!("the new model no longer knows {names} (to keep the classes of --init, give their samples too)")
    });
    data.with_remark(lost.map(Remark::Other))
}
