//! Completes the spec of a run with LoRA: its frozen weights, and what its training photos are like.

use crate::{
    backbone::{self, Backbone, FeaturesError, PendingFeatures},
    data::{BackboneId, Images},
    events::Stage,
    model::OodDetector,
    spec::{Problem, Run, SpecError, feature_count, nearest_side, pretrained_of},
    train::{config::SpecArgsError, pipeline::preparation::Pipeline},
};

fn profiled_by(weights: &BackboneId) -> BackboneId {
    weights.weights().with_side(nearest_side(pretrained_of(weights), OodDetector::SIDE))
}

impl Pipeline<'_> {
    /// Hands the photos of the profile to helpers, which would otherwise wait for the quick model. `None` if there are none.
    pub(in crate::train::pipeline) fn share_profile(
        &self,
        run: &Run,
        weights: &BackboneId,
    ) -> Option<PendingFeatures<'_>> {
        let team = self.reader.help(&[]).map(|help| help.team).filter(|team| team.has_room())?;
        let id = profiled_by(weights);
        let network = Backbone::cached(&id).ok()?;
        let photos = OodDetector::sample_of(&id, &run.data);
        self.reader.progress.forecast(Stage::Profile, 0.0);
        Some(PendingFeatures::begin(team, id, network, photos))
    }

    /// `None` if the photos are too few, or private.
    fn profile(
        &self,
        run: &Run,
        id: &BackboneId,
        shared: Option<PendingFeatures<'_>>,
    ) -> Result<Option<OodDetector>, FeaturesError> {
        let progress = &self.reader.progress;
        progress.begin(Stage::Profile);
        // Machines with private photos have to agree on a spec without comparing them.
        if run.spec.run_plan().is_private() {
            return Ok(None);
        }
        let watch = |done, of| progress.report(Stage::Profile, done, of);
        Ok(match shared {
            Some(shared) => OodDetector::of(id, &Images::new(feature_count(id), shared.finish())),
            None => OodDetector::of_photos(id, &*Backbone::cached(id)?, &run.data, &watch),
        })
    }

    /// Names the weights beside a run's adapters, loads them, and records the profile.
    pub(in crate::train::pipeline) fn with_profile(
        &self,
        mut run: Run,
        weights: &BackboneId,
        shared: Option<PendingFeatures<'_>>,
    ) -> Result<Run, SpecArgsError> {
        let id = profiled_by(weights);
        let detector = self.profile(&run, &id, shared)?;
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
        backbone::attach_frozen(&run.spec)?;
        Ok(run)
    }
}
