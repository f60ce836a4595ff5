//! A quick model that is not part of the run id, so that the tuning need not wait for it.
//!
//! Rule: the id names a file with all inputs of the fit. Every machine fits from that file, and so gets the same bytes.

use bytes::Bytes;
use ffp2p_proto::MAX_FIT_BYTES;
use serde::{Deserialize, Serialize};

use super::baseline::{held_out_fold, not_kept, train, validate};
use crate::{
    backbone::{Backbone, Team},
    cache::models,
    data::{BackboneId, Data, Fold, StoredRows, memory},
    env::Env,
    events::Stage,
    model::{
        LateFindings, OodDetector, QuickTrial, adopt_baseline, computed_baseline,
        leaves_choice_open,
    },
    spec::{Run, Spec, feature_count},
    system::pool::Pool,
    train::{
        config::SpecArgsError,
        memory::needed_alone,
        pipeline::{preparation::Pipeline, selection::calibrate, trial::StageWatch},
    },
};

/// The first line of the inputs, as JSON. The features of the training photos follow, and then those of the test photos.
#[derive(Serialize, Deserialize)]
struct Header {
    /// That of the quick run, before its trials.
    spec: String,
    groups: Vec<u32>,
    epochs_for_margin: Option<u64>,
}

impl Pipeline<'_> {
    /// With few validation photos, the quick model decides whether there is a tuning at all.
    pub(super) fn fits_late(&self, features: &Data, held_out: usize) -> bool {
        let settings = &self.config.settings;
        let bytes = features.sample_count() as u64 * features.shape().values() as u64;
        // The rest is left for the header.
        bytes <= MAX_FIT_BYTES / 8 * 7
            && settings.late_fit.unwrap_or(
                settings.resolved_defaults().photos.late_fit && !leaves_choice_open(held_out),
            )
    }

    /// Without helpers nothing could overlap, so the fit comes first. Otherwise it is left to the node.
    pub(super) fn with_late_fit(
        &self,
        tuning: Run,
        features: Data,
        fold: Fold,
        weights: &BackboneId,
    ) -> Result<Run, SpecArgsError> {
        let quick = self.config.quick_settings().check(features).map_err(SpecArgsError::Spec)?;
        self.check_memory(&quick)?;
        self.check_trials(&quick)?;
        let inputs = encode(&quick, self.epochs_for_margin(&tuning, &quick)).map_err(not_kept)?;
        let run = self.with_profile(
            self.with_baseline(tuning.clone(), &quick, fold, &inputs, None)?,
            weights,
        )?;
        if self.reader.help().is_some_and(Team::has_room)
            || computed_baseline(&self.reader.env, &run.spec).is_some()
        {
            for stage in [Stage::Select, Stage::QuickModel, Stage::Profile] {
                self.reader.progress.forecast(stage, 0.0);
            }
            return Ok(run);
        }
        self.forecast_trials(&quick, Stage::QuickModel);
        match fit(&self.reader.env, &run, &inputs, &self.reader.env.pool(), &self.stage_watch()) {
            Some(_) => Ok(run),
            None => self.without_quick_model(tuning, weights),
        }
    }
}

fn encode(
    Run { spec, data, .. }: &Run,
    epochs_for_margin: Option<u64>,
) -> serde_json::Result<Vec<u8>> {
    let spec = serde_json::to_string(spec)?;
    let mut file =
        serde_json::to_vec(&Header { spec, groups: data.groups().to_vec(), epochs_for_margin })?;
    file.push(b'\n');
    for split in [data.train_split(), data.test_split()] {
        split.read(0..split.count()).rows().for_each(|row| file.extend(row));
    }
    Ok(file)
}

/// The quick run of untrusted inputs. Its labels are those of the tuning.
fn decode(tuning: &Run, inputs: &[u8]) -> Option<(Run, Option<u64>)> {
    let backbone = &tuning.spec.baseline()?.backbone;
    let mut parts = inputs.splitn(2, |byte| *byte == b'\n');
    let Header { spec, groups, epochs_for_margin } = serde_json::from_slice(parts.next()?).ok()?;
    let width = feature_count(backbone);
    let features =
        parts.next().filter(|features| features.len() == width * tuning.data.sample_count())?;
    let rows = StoredRows::from_bytes(features.to_vec(), width);
    let data = tuning.data.clone().with_features(backbone.clone(), &rows).with_groups(groups);
    let spec = Spec::from_canonical(spec.as_bytes()).ok()?;
    Some((Run::of(spec, data).ok()?, epochs_for_margin))
}

/// Makes the file of a tuning's quick model, and caches it. `None` if the inputs are invalid, memory is lacking, the training
/// diverges, or `watch` stops it.
pub(crate) fn fit(
    env: &Env,
    tuning: &Run,
    inputs: &[u8],
    pool: &Pool,
    watch: &StageWatch<'_>,
) -> Option<Bytes> {
    let (mut quick, epochs_for_margin) = decode(tuning, inputs)?;
    memory::require(needed_alone(&quick, 1, 1)).ok()?;
    calibrate(env, &mut quick, pool, watch);
    let file = quick_file(env, tuning, &quick, epochs_for_margin, pool, watch)?;
    models::keep_computed(env, tuning.spec.run_id(), file.clone());
    Some(file)
}

/// Trains the quick member of an ensemble again, for this process. Returns false if the tuning names another one.
pub(crate) fn refit_quick_model(env: &Env, tuning: &Run, quick: &Run) -> bool {
    let pool = env.pool();
    quick_file(env, tuning, quick, None, &pool, &|_, _, _| true)
        .is_some_and(|file| adopt_baseline(env, &tuning.spec, file))
}

fn quick_file(
    env: &Env,
    tuning: &Run,
    quick: &Run,
    epochs_for_margin: Option<u64>,
    pool: &Pool,
    watch: &StageWatch<'_>,
) -> Option<Bytes> {
    let baseline = tuning.spec.baseline()?;
    let fold = held_out_fold(&quick.data, baseline.is_averaged)
        .filter(|fold| fold.held_out == baseline.held_out)?;
    let (trial, validation) = validate(env, quick, &fold, epochs_for_margin, pool, watch)?;
    let model = train(env, quick, pool, watch)?;
    let findings =
        if baseline.is_late { Some(findings(env, tuning, trial, pool, watch)?) } else { None };
    let validation = baseline.is_averaged.then_some(&validation);
    model.to_baseline_file(env, &quick.data, findings.as_ref(), validation).ok().map(Bytes::from)
}

fn findings(
    env: &Env,
    tuning: &Run,
    trial: QuickTrial,
    pool: &Pool,
    watch: &StageWatch<'_>,
) -> Option<LateFindings> {
    let frozen = tuning.spec.frozen_weights()?;
    let report = |done, of| {
        watch(Stage::Profile, done, of);
        env.check()
    };
    let detector = OodDetector::of_photos(
        frozen,
        &*Backbone::cached_in(env, frozen).ok()?,
        &tuning.data,
        pool,
        &report,
    )
    .ok()?;
    tuning.data.check().ok()?;
    let run = tuning.spec.run_id();
    Some(LateFindings { run, trial, ood_detector: detector.map(|detector| detector.to_text()) })
}
