//! The stages of images: their reading, and the choice of the network for their features.

use super::{
    checks::check_memory,
    forecast,
    framing::{self, Framing},
    request::Request,
    work::Work,
};
use crate::{
    backbone::{self, FeaturesError, causes_in_settings, pooled::Pooled},
    data::{BackboneId, Data, Source, counted},
    env::Env,
    events::{Note, Stage, Topic},
    spec::{Features, SpecBuilder, feature_count, resolution_of, siglip},
    text::duration,
    train::config::{RunConfig, SpecArgsError},
};

/// From here on, the user is told of a faster network.
const LONG_FEATURE_SECONDS: f64 = 300.0;

/// Tells helpers which networks the photos will most likely get, before those are read.
pub(super) fn offer_default_weights(request: &Request<'_>, work: &dyn Work<'_>) {
    if request.settings().features.is_none() && request.job_kind().has_network {
        work.offer_weights(&backbone::default_weights());
    }
}

/// Reads images or arrays. A project's set includes the features of its contributors, if the settings allow those.
pub(super) fn read(request: &Request<'_>, work: &mut dyn Work<'_>) -> Result<Data, SpecArgsError> {
    if let Some(pooled) = Pooled::find(&request.data.source)
        && can_train_on(work.env(), request, pooled.backbone())?
    {
        return Ok(work.read_pooled(&pooled, &request.data)?);
    }
    warn_of_feature_only_photos(request, work, None);
    Ok(work.read(&request.data.with_hints(request.hints(false)))?)
}

/// Whether the settings allow the features that a project's contributors have sent.
fn can_train_on(
    env: &Env,
    request: &Request<'_>,
    sent: &BackboneId,
) -> Result<bool, FeaturesError> {
    let settings = request.settings();
    let Some(asked) = &settings.features else {
        return Ok(causes_in_settings(settings, &request.config.reading).is_empty());
    };
    let resolutions = settings.resolution.zip(resolution_of(sent));
    Ok(backbone::unpinned_names(env, asked).is_empty()
        && backbone::resolve(env, asked)? == Some(sent.weights())
        && !settings.is_federated()
        && resolutions.is_none_or(|(typed, own)| typed == own)
        && settings.crop.is_none_or(|crops| crops != sent.frame().is_squeezed())
        && settings.typed_input().is_none_or(|input| input.values() == feature_count(sent)))
}

/// Says so if a project has photos only as features, and these are not the ones that the run `uses`.
pub(super) fn warn_of_feature_only_photos(
    request: &Request<'_>,
    work: &dyn Work<'_>,
    uses: Option<&BackboneId>,
) {
    let Some(pooled) = Pooled::find(&request.data.source) else { return };
    // In a federated run, the contributors train on their own photos.
    if uses == Some(pooled.backbone()) || request.settings().is_federated() {
        return;
    }
    work.note(format!(
        "{} left out: their contributors sent only features ({}), which {} cannot use; to include them, train with --data alone",
        counted(pooled.feature_only_photos(), "photo"),
        Features::of(pooled.backbone()),
        flags_that_choose_inputs(request.config),
    ));
}

fn flags_that_choose_inputs(RunConfig { settings, init, reading, .. }: &RunConfig) -> String {
    let flags = [
        ("--init", init.is_some()),
        ("--tune", settings.tune == Some(true)),
        ("--recipe", settings.recipe.is_some()),
        ("--features", settings.features.is_some()),
        ("--layers", settings.layers.is_some()),
        ("--resolution", settings.resolution.is_some()),
        ("--crop", settings.crop.is_some()),
        ("--image-size", reading.image_size.is_some()),
    ];
    let typed: Vec<_> =
        flags.into_iter().filter_map(|(flag, is_typed)| is_typed.then_some(flag)).collect();
    if typed.is_empty() {
        "these settings".to_owned()
    } else {
        format!("this {}", typed.join(" with "))
    }
}

/// The network for the features of these samples; `None` if the run trains on the samples as they are.
pub(super) fn choose_backbone(
    request: &Request<'_>,
    work: &mut dyn Work<'_>,
    data: &Data,
) -> Result<Option<BackboneId>, FeaturesError> {
    if !request.needs_photo_network(data) {
        return Ok(None);
    }

    let settings = request.settings();
    let stronger = stronger_default(request, work, data)?;
    let stronger = stronger.map(|weights| backbone::framed(&weights, settings, data));
    let usual = backbone::backbone_for(work.env(), settings.features.as_ref(), settings, data)?;
    let Some(id) = stronger.or(usual) else { return Ok(None) };
    if !data.are_images() {
        return Err(FeaturesError::NotImages);
    }
    if resolution_of(&id).is_none() {
        return Ok(Some(id));
    }

    let settings = choose_framing(work, &request.data.source, data, &id, settings)?;
    Ok(Some(backbone::framed(&id, &settings, data)))
}

/// Fetches the network that these photos get instead of the usual pair; `None` if there is none, or it cannot be had.
pub(super) fn stronger_default(
    request: &Request<'_>,
    work: &mut dyn Work<'_>,
    images: &Data,
) -> Result<Option<BackboneId>, FeaturesError> {
    let Some(weights) =
        backbone::stronger_default(request.settings(), &request.data.source, images)
    else {
        return Ok(None);
    };
    work.fetch_for_self(&weights)?;
    match work.check_fetched(&weights) {
        Ok(()) => Ok(Some(weights)),
        Err(FeaturesError::Missing { .. }) => Ok(None),
        Err(error) => Err(error),
    }
}

/// The `typed` settings, with a resolution and a crop for these weights where they leave those open.
pub(super) fn choose_framing(
    work: &mut dyn Work<'_>,
    source: &Source,
    images: &Data,
    weights: &BackboneId,
    typed: &SpecBuilder,
) -> Result<SpecBuilder, FeaturesError> {
    match framing::plan(source, images, weights, typed) {
        Framing::Settled(settings) => Ok(settings),
        Framing::Open(probe) => {
            work.load(&probe.first_backbone())?;
            work.probe(probe)
        }
    }
}

/// Loads the network `id`. Forecasts its features, and the stage `training` that learns from them with `settings`.
pub(super) fn load(
    request: &Request<'_>,
    work: &mut dyn Work<'_>,
    id: &BackboneId,
    images: &Data,
    settings: &SpecBuilder,
    training: Stage,
) -> Result<(), SpecArgsError> {
    work.load(id)?;

    let photos = forecast::sample_count(images);
    let each = work.seconds_per_photo(id)?;
    let seconds = photos * each;
    let session = work.session_mut();
    session.progress.forecast(Stage::Features, seconds);
    if request.settings().features.is_none()
        && id.weights() == siglip()
        && seconds >= LONG_FEATURE_SECONDS
    {
        session.note(faster_network_note(seconds));
    }
    session.shared_stages.set_seconds_per_photo(id, each);

    // Wrong settings are refused later, with the real features.
    if let Ok(blank) = settings.check(forecast::with_blank_features(images, id)) {
        check_memory(work.env(), &blank)?;
        work.forecast_training(&blank, photos, training);
    }
    Ok(())
}

fn faster_network_note(seconds: f64) -> Note {
    let message = format!(
        "unless they are cached, the features take about {} on this machine; `--features {}` takes under half of that, and is less accurate",
        duration(seconds),
        Features::for_photos()
    );
    Note::about(Topic::Remark, message)
}
