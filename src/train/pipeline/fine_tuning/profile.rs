//! Completes the spec of a run with LoRA: its frozen weights, and what its training photos are like.

use crate::{
    backbone::{self, Backbone, FeaturesError},
    data::BackboneId,
    events::Stage,
    model::OodDetector,
    spec::{Problem, Run, SpecError, nearest_side, pretrained_of},
    system::pool::Pool,
    train::{config::SpecArgsError, pipeline::preparation::Pipeline},
};

fn profiled_by(weights: &BackboneId) -> BackboneId {
    weights.weights().with_side(nearest_side(pretrained_of(weights), OodDetector::SIDE))
}

impl Pipeline<'_> {
    /// `None` if the photos are too few or private, or if the profile comes with the quick model.
    fn profile(&self, run: &Run, id: &BackboneId) -> Result<Option<OodDetector>, FeaturesError> {
        let progress = &self.reader.progress;
        if run.spec.late_fit_inputs().is_some() {
            return Ok(None);
        }
        progress.begin(Stage::Profile);
        // Machines with private photos have to agree on a spec without comparing them.
        if run.spec.run_plan().is_private() {
            return Ok(None);
        }
        let watch = |done, of| progress.report(Stage::Profile, done, of);
        let pool = self.reader.env.pool();
        Ok(OodDetector::of_photos(
            id,
            &*Backbone::cached_in(&self.reader.env, id)?,
            &run.data,
            &pool,
            &watch,
        )?)
    }

    /// Names the weights beside a run's adapters, loads them, and records the profile.
    pub(in crate::train::pipeline) fn with_profile(
        &self,
        mut run: Run,
        weights: &BackboneId,
    ) -> Result<Run, SpecArgsError> {
        if self.reader.is_dry() {
            self.reader.load(weights)?;
            self.reader.record(|dry| dry.frozen = Some(profiled_by(weights)));
            super::cost::forecast(&self.reader, &run, weights);
            return Ok(run);
        }
        let id = profiled_by(weights);
        let detector = self.profile(&run, &id)?;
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
        backbone::attach_frozen(&self.reader.env, &run.spec)?;
        Ok(run)
    }
}
