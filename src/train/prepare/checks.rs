//! What a preparation refuses, each as early as it can be known.

use super::{fallback::UnlessCancelled as _, request::Request};
use crate::{
    backbone::{self, FeaturesError},
    data::{BackboneId, Column, memory::room},
    env::Env,
    spec::{Features, Problem, Run, Spec, SpecError, Task, nearest_side, pretrained_of, siglip},
    text::NameIndex,
    train::{config::SpecArgsError, memory::needed_alone},
};

/// Refuses settings that do not suit the task.
pub(super) fn check_task(request: &Request<'_>, task: Task) -> Result<(), SpecArgsError> {
    request.settings().check_for_task(task).map_err(SpecArgsError::Spec)
}

/// Refuses a `--resolution` that the network cannot read.
pub(super) fn check_resolution(env: &Env, request: &Request<'_>) -> Result<(), SpecArgsError> {
    let Some(side) = request.settings().resolution else { return Ok(()) };
    if request.config.init.is_some() {
        return Ok(());
    }

    let asked = request.settings().features.clone().unwrap_or_else(Features::for_photos);
    let last = backbone::resolve(env, &asked)?.and_then(|weights| weights.networks().last());
    let can_read = last.is_some_and(|network| {
        let pretrained = pretrained_of(&network);
        match pretrained.encoder() {
            Some(_) => nearest_side(pretrained, side) == side,
            // A ResNet has no patches.
            None => pretrained.sides().contains(&side),
        }
    });
    if can_read { Ok(()) } else { Err(wrong_resolution(side)) }
}

/// Refuses a `--resolution` for the features of a lone ResNet, whose side follows from the photos.
pub(super) fn check_takes_resolution(
    request: &Request<'_>,
    weights: &BackboneId,
) -> Result<(), SpecArgsError> {
    let Some(side) = request.settings().resolution else { return Ok(()) };
    let takes_it = weights.networks().count() > 1 || pretrained_of(weights).encoder().is_some();
    if takes_it { Ok(()) } else { Err(wrong_resolution(side)) }
}

fn wrong_resolution(side: usize) -> SpecArgsError {
    SpecArgsError::Spec(SpecError {
        setting: "resolution",
        value: side.to_string(),
        problem: Problem::Resolution,
    })
}

/// Refuses a `--features` for photos that is unknown or contradicts other settings, before the long stages.
pub(super) fn check_features(env: &Env, request: &Request<'_>) -> Result<(), SpecArgsError> {
    let Some(asked) = request.typed_network() else { return Ok(()) };
    if let Some(weights) = backbone::resolve(env, asked)? {
        check_takes_resolution(request, &weights)?;
    }
    if request.config.reading.image_size.is_some() {
        return Err(FeaturesError::ImageSize.into());
    }
    request.settings().check_for_features().map_err(SpecArgsError::Spec)
}

/// Refuses settings that contradict the model of `--init`.
pub(super) fn check_inherited(
    env: &Env,
    request: &Request<'_>,
    initial: &Spec,
) -> Result<(), FeaturesError> {
    let settings = request.settings();
    let form = &initial.form;
    if form.has_texts() && request.tunes() {
        return Err(FeaturesError::TextNotTunable);
    }
    let own_texts = NameIndex::new(&Column::text_names(&form.table));
    if settings.text.iter().flatten().any(|name| own_texts.position(name).is_none()) {
        return Err(FeaturesError::TextConflict("--init"));
    }
    if settings.tune.is_some_and(|tunes| tunes != form.is_fine_tuning()) {
        return Err(FeaturesError::TuningInherited);
    }
    if form.frame().is_some_and(|frame| settings.crop == Some(frame.is_squeezed())) {
        return Err(FeaturesError::CropInherited);
    }
    if let Some(asked) = &settings.features
        && !names_network_of(env, asked, initial)?
    {
        return Err(FeaturesError::Inherited);
    }
    Ok(())
}

fn names_network_of(env: &Env, asked: &Features, spec: &Spec) -> Result<bool, FeaturesError> {
    let own = spec.pretrained_weights().map(BackboneId::weights);
    if spec.form.has_texts() {
        // A name that gives no encoder is not the model's.
        return Ok(backbone::resolve_for_text(env, asked).unless_cancelled()?.ok() == own);
    }
    if *asked == Features::Resnet18 {
        // Scripts name it with any model that had the default features.
        let defaults = [
            BackboneId::resnet18(),
            BackboneId::torchvision(),
            backbone::default_weights(),
            siglip(),
        ];
        return Ok(own.is_some_and(|weights| defaults.contains(&weights)));
    }
    if *asked == Features::for_photos() && own == Some(siglip()) {
        return Ok(true);
    }

    let named = backbone::resolve(env, asked)?;
    let tuned = named.iter().flat_map(BackboneId::networks).last().map(|last| last.weights());
    Ok(named == own
        || (spec.frozen_weights().is_some() && tuned == own)
        || (named.is_some() && named == spec.quick_backbone().map(BackboneId::weights)))
}

/// Comes before anything trains or times the run, because a failed allocation would abort the process.
pub(super) fn check_memory(env: &Env, run: &Run) -> Result<(), SpecArgsError> {
    check_memory_for(env, run, 1, 0)
}

/// [`check_memory`] for several trainings at a time, and for `more` bytes.
pub(super) fn check_memory_for(
    env: &Env,
    run: &Run,
    trainings: usize,
    more: u64,
) -> Result<(), SpecArgsError> {
    let needed = needed_alone(run, env.threads(), trainings as u64).saturating_add(more);
    match room() {
        Some(room) if room < needed => Err(SpecArgsError::NoMemory { needed, room }),
        _ => Ok(()),
    }
}
