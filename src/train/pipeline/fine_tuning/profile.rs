//! Completes the spec of a run with LoRA: its frozen weights, and what its training photos are like.

use std::{panic::resume_unwind, thread};

use super::{Tuned, baseline::QuickModel};
use crate::{
    backbone::{self, Backbone, FeaturesError},
    data::{BackboneId, Data},
    events::Stage,
    model::OodDetector,
    spec::{MAX_SPEC_BYTES, Problem, Run, SpecError},
    train::{config::SpecArgsError, pipeline::preparation::Pipeline},
};

/// It has no detector if the photos are too few, or private.
pub(in crate::train::pipeline) struct Profile(Option<OodDetector>);

fn profiled_by(weights: &BackboneId) -> BackboneId {
    weights.weights().with_stages(OodDetector::SIDE)
}

impl Profile {
    fn new(
        run: &Run,
        weights: &BackboneId,
        watch: &(dyn Fn(usize, usize) + Sync),
    ) -> Result<Self, FeaturesError> {
        // Machines with private photos have to agree on a spec without comparing them.
        if run.spec.run_plan().is_private() {
            return Ok(Self(None));
        }
        let id = profiled_by(weights);
        Ok(Self(OodDetector::of_photos(&id, &*Backbone::cached(&id)?, &run.data, watch)))
    }
}

impl Pipeline<'_> {
    /// With helpers, this machine profiles the photos while the features are computed, and so takes fewer of those itself.
    /// Afterwards they would all wait for it.
    pub(in crate::train::pipeline) fn quick_model_and_profile(
        &self,
        images: &Data,
        backbone: &BackboneId,
        network: &Tuned,
        run: &Run,
    ) -> Result<(QuickModel, Option<Profile>), SpecArgsError> {
        let Some(team) = self.reader.team else {
            return Ok((self.quick_model(images, backbone, run)?, None));
        };
        team.offer_photos(&run.data);
        self.reader.progress.forecast(Stage::Profile, 0.0);
        thread::scope(|scope| {
            let profiling = scope.spawn(|| {
                backbone::frozen_network(&network.weights, network.pretrained)?;
                Profile::new(run, &network.weights, &|_, _| {})
            });
            let quick = self.quick_model(images, backbone, run)?;
            let profile = profiling.join().unwrap_or_else(|panic| resume_unwind(panic))?;
            Ok((quick, Some(profile)))
        })
    }

    /// Names the weights beside a run's adapters, loads them, and records the profile, which it makes if need be.
    pub(in crate::train::pipeline) fn with_profile(
        &self,
        mut run: Run,
        weights: &BackboneId,
        profile: Option<Profile>,
    ) -> Result<Run, SpecArgsError> {
        let progress = &self.reader.progress;
        let make = || {
            progress.begin(Stage::Profile);
            Profile::new(&run, weights, &|done, of| progress.report(Stage::Profile, done, of))
        };
        let Profile(detector) = profile.map_or_else(make, Ok)?;
        let id = profiled_by(weights);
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
}
