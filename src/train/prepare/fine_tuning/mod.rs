//! The stages of `--tune`: its network and frozen weights, its photos, and its quick model.

pub(crate) mod advice;
pub(super) mod baseline;
pub(crate) mod cost;
pub(crate) mod late_fit;

use super::{
    checks::check_memory,
    photos,
    request::{DataRequest, Request},
    run_files::with_or_without_recorded_choices,
    session::Session,
    work::Work,
};
use crate::{
    backbone::{self, Backbone, FeaturesError, PhotoStorage},
    data::{BackboneId, Data, Frame},
    env::Env,
    events::Stage,
    ff::Pretrained,
    model::OodDetector,
    spec::{
        Features, Problem, Run, Spec, SpecBuilder, SpecError, nearest_side, pretrained_of,
        resolution_of, tuning_side,
    },
    train::config::SpecArgsError,
};

/// The network that is tuned.
pub(super) struct Tuned {
    pretrained: Pretrained,
    weights: BackboneId,
    /// The networks of the quick model. The tuned one is the last of them, unless they are the stronger default.
    pub(super) quick_networks: BackboneId,
}

impl Tuned {
    fn has_quick_model(&self, request: &Request<'_>) -> bool {
        self.pretrained.uses_lora() && request.config.may_compare()
    }
}

/// The last network of those that the flags mean which can be tuned.
pub(super) fn choose_network(env: &Env, request: &Request<'_>) -> Result<Tuned, FeaturesError> {
    let networks = request.config.networks(env)?.ok_or(FeaturesError::NothingToTune)?;
    let tunable = networks
        .networks()
        .filter_map(|weights| Some((pretrained_of(&weights).for_tuning()?, weights)));
    let (pretrained, weights) = tunable.last().ok_or(FeaturesError::NotTunable)?;
    if let Some(side) = request.config.reading.image_size
        && !pretrained.sides().contains(&side)
    {
        return Err(FeaturesError::TuningSide { side });
    }
    Ok(Tuned { pretrained, weights, quick_networks: networks })
}

/// Gives the quick model the stronger default if these photos get it. Tuning that would take five times as long.
pub(super) fn with_stronger_quick_model(
    request: &Request<'_>,
    work: &mut dyn Work<'_>,
    network: Tuned,
    images: &Data,
) -> Result<Tuned, FeaturesError> {
    if network.has_quick_model(request)
        && let Some(quick_networks) = photos::stronger_default(request, work, images)?
    {
        work.fetch_for_self(&network.weights)?;
        work.require(&network.weights)?;
        return Ok(Tuned { quick_networks, ..network });
    }
    Ok(network)
}

/// The settings with the resolution and the crop of the quick model, which the tuning shares.
pub(super) fn choose_framing(
    request: &Request<'_>,
    work: &mut dyn Work<'_>,
    network: &Tuned,
    images: &Data,
) -> Result<SpecBuilder, FeaturesError> {
    let networks = &network.quick_networks;
    work.fetch(networks)?;
    work.require(networks)?;
    photos::choose_framing(work, &request.data.source, images, networks, request.settings())
}

/// Loads the first network that is needed. Returns the backbone of the quick model, if that is made first.
pub(super) fn load(
    request: &Request<'_>,
    work: &mut dyn Work<'_>,
    network: &Tuned,
    images: &Data,
    settings: &SpecBuilder,
) -> Result<Option<BackboneId>, SpecArgsError> {
    if !network.has_quick_model(request) {
        work.session().progress.forecast(Stage::Features, 0.0);
        work.load(&network.weights)?;
        return Ok(None);
    }
    let id = backbone::framed(&network.quick_networks, settings, images);
    photos::load(request, work, &id, images, &request.config.quick_settings(), Stage::QuickModel)?;
    Ok(Some(id))
}

/// The run on the resized photos, still without weights.
pub(super) fn resize(
    request: &Request<'_>,
    work: &mut dyn Work<'_>,
    network: &Tuned,
    images: &Data,
    settings: &SpecBuilder,
) -> Result<Run, SpecArgsError> {
    let photos = images.shape().train;
    let mut settings = settings.for_network(network.pretrained);
    if network.quick_networks.networks().all(|quick| quick != network.weights) {
        settings.resolution = backbone::least_resolution(photos);
    }
    let typed_side = request.config.reading.image_size;
    let side = typed_side.unwrap_or_else(|| tuning_side(&settings, images.usual_side(), photos));
    let is_squeezed = backbone::squeezes(&settings, images);
    let storage = PhotoStorage::choose(&settings, images, side);

    let frame = Frame::whole(side).squeezed(is_squeezed);
    let data = work.resize(&request.data.source, images, frame, storage)?;
    let spec = settings.crop(!is_squeezed).build(&data).map_err(SpecArgsError::Spec)?;
    if spec.network.layers.pretrained() != Some(network.pretrained) {
        return Err(SpecArgsError::Spec(SpecError {
            setting: "layers",
            value: spec.network.layers.to_string(),
            problem: Problem::TunedLayers { side },
        }));
    }

    let run = Run { spec, data, start: None };
    check_memory(work.env(), &run)?;
    cost::forecast(work, &run, &network.weights)?;
    Ok(run)
}

/// Gives the tuning its weights, and the quick model of these features unless it is too small to compare the two.
pub(super) fn begin_with_quick_model(
    request: &Request<'_>,
    work: &mut dyn Work<'_>,
    network: &Tuned,
    tuning: Run,
    features: Data,
) -> Result<Run, SpecArgsError> {
    let config = request.config;
    match baseline::validation_fold(&tuning.spec, &features) {
        Some(fold) => work.add_quick_model(config, tuning, features, fold, &network.weights),
        None => work.freeze_weights(tuning, &network.weights),
    }
}

/// Gives the tuning its weights, and tells the user if a flag has ruled the default network out.
pub(super) fn begin_without_quick_model(
    request: &Request<'_>,
    work: &mut dyn Work<'_>,
    Tuned { pretrained, weights, .. }: &Tuned,
    tuning: Run,
) -> Result<Run, SpecArgsError> {
    if pretrained.uses_lora() {
        return work.freeze_weights(tuning, weights);
    }
    if request.settings().features.is_none()
        && let Some(flag) = request.config.rules_out_lora()
    {
        work.note(format!(
            "with this {flag} and no --features, {} is tuned instead of DINOv2 with LoRA, and is the result even if the quick model is better",
            pretrained.title
        ));
    }
    work.start_from_weights(tuning, weights)
}

/// The features that a quick model gets of a tuned model's photos, with the same labels, split and crop.
pub(crate) fn features_beside(
    work: &mut dyn Work<'_>,
    tuned: &Spec,
    request: &DataRequest,
    asked: Option<&Features>,
) -> Result<Data, FeaturesError> {
    let images =
        with_or_without_recorded_choices(tuned, request, |request| work.read_previews(request))?;

    let mut settings = Spec::builder().crop(!tuned.form.is_squeezed());
    settings.features = asked.cloned();
    settings.jpeg_photos = Some(tuned.quick_backbone().is_some_and(BackboneId::is_jpeg));
    settings.resolution = tuned.quick_backbone().and_then(resolution_of);
    let weights = backbone::backbone_for(work.env(), asked, &settings, &images)?
        .ok_or(FeaturesError::NothingToTune)?;
    let settings = photos::choose_framing(work, &request.source, &images, &weights, &settings)?;

    let id = backbone::framed(&weights, &settings, &images);
    work.features(&request.source, images, &id)
}

/// `weights`, at the side at which they profile photos.
pub(super) fn profiled_by(weights: &BackboneId) -> BackboneId {
    weights.weights().with_side(nearest_side(pretrained_of(weights), OodDetector::SIDE))
}

/// Completes the spec of a run with LoRA: names the frozen weights, loads them, and records what its photos are like.
pub(super) fn freeze_weights(
    session: &Session<'_>,
    mut run: Run,
    weights: &BackboneId,
) -> Result<Run, SpecArgsError> {
    let id = profiled_by(weights);
    let detector = profile(session, &run, &id)?;
    run.spec.edit(|extensions| {
        extensions.frozen = Some(id);
        extensions.ood_detector = detector.map(|detector| detector.to_text());
    });

    // The names of the classes may have taken the room.
    if run.spec.is_too_long() {
        run.spec.edit(|extensions| extensions.ood_detector = None);
    }
    if run.spec.is_too_long() {
        return Err(SpecArgsError::Spec(SpecError {
            setting: "data",
            value: String::new(),
            problem: Problem::ClassNames,
        }));
    }

    backbone::attach_frozen(session.env, &run.spec)?;
    Ok(run)
}

/// What the training photos are like; `None` if they are too few or private, or if the profile comes with the quick model.
fn profile(
    Session { env, progress, .. }: &Session<'_>,
    run: &Run,
    id: &BackboneId,
) -> Result<Option<OodDetector>, FeaturesError> {
    if run.spec.late_fit_inputs().is_some() {
        return Ok(None);
    }
    progress.begin(Stage::Profile)?;
    // Machines with private photos have to agree on a spec without comparing them.
    if run.spec.run_plan().is_private() {
        return Ok(None);
    }

    let pool = env.pool();
    let network = Backbone::cached_in(env, id)?;
    Ok(OodDetector::of_photos(id, &network, &run.data, &pool, &|done, of| {
        progress.report(Stage::Profile, done, of)
    })?)
}
