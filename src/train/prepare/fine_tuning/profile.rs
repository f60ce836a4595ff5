//! Completes the spec of a run with LoRA: its frozen weights, and what its training photos are like.

use crate::{
    backbone::{self, Backbone, FeaturesError},
    data::BackboneId,
    events::Stage,
    model::OodDetector,
    spec::{Problem, Run, SpecError, nearest_side, pretrained_of},
    train::{config::SpecArgsError, prepare::session::Session},
};

/// These weights, at the side at which they profile photos.
pub(in crate::train::prepare) fn profiled_by(weights: &BackboneId) -> BackboneId {
    weights.weights().with_side(nearest_side(pretrained_of(weights), OodDetector::SIDE))
}

/// Names the weights beside a run's adapters, loads them, and records the profile.
pub(in crate::train::prepare) fn freeze_weights(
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
            value: run.spec.data,
            problem: Problem::ClassNames,
        }));
    }

    backbone::attach_frozen(session.env, &run.spec)?;
    Ok(run)
}

/// `None` if the photos are too few or private, or if the profile comes with the quick model.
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

    let watch = |done, of| progress.report(Stage::Profile, done, of);
    let pool = env.pool();
    Ok(OodDetector::of_photos(id, &*Backbone::cached_in(env, id)?, &run.data, &pool, &watch)?)
}
