//! A quick model that is not part of the run id, so that the tuning need not wait for it.
//!
//! The file of inputs is a line of JSON with the quick run's spec and the photos' groups, followed by all features. The
//! run id does not cover the result's findings. Sets with more than 224 MiB of features are fitted before the run.
//!
//! Rule: the id names a file with all inputs of the fit. Every machine fits from that file, and so gets the same bytes.

use bytes::Bytes;
use ffp2p_proto::MAX_FIT_BYTES;
use serde::{Deserialize, Serialize};

use super::{
    baseline::{do_without, held_out_fold, not_kept, record, train, validate},
    freeze_weights,
};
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
        config::{RunConfig, SpecArgsError},
        memory::needed_alone,
        prepare::{
            checks::check_memory,
            fallback::UnlessCancelled as _,
            selection::{calibrate, check_trials, forecast_trials},
            session::Session,
            trial::{StageWatch, TrialError},
        },
    },
};

/// The first line of the inputs, as JSON. The features of the training photos follow, and then those of the test photos.
#[derive(Serialize, Deserialize)]
struct Header {
    /// The spec of the quick run, before its trials.
    spec: String,
    groups: Vec<u32>,
    /// Only in the stored runs of version 0.6.
    epochs_for_margin: Option<u64>,
}

/// Whether the quick model is fitted late. With few validation photos, it decides whether there is a tuning at all.
pub(in crate::train::prepare) fn applies(features: &Data, fold: &Fold) -> bool {
    let bytes = features.sample_count() as u64 * features.shape().values() as u64;
    // The rest is left for the header.
    bytes <= MAX_FIT_BYTES / 8 * 7 && !leaves_choice_open(fold.held_out.len())
}

/// The tuning with the inputs of its quick model, and its frozen weights.
///
/// Without helpers nothing could overlap, so the fit comes first. Otherwise it is left to the node.
pub(in crate::train::prepare) fn add_to(
    session: &Session<'_>,
    config: &RunConfig,
    tuning: Run,
    features: Data,
    fold: Fold,
    weights: &BackboneId,
) -> Result<Run, SpecArgsError> {
    let quick = config.quick_settings().check(features).map_err(SpecArgsError::Spec)?;
    check_memory(session.env, &quick)?;
    check_trials(session, &quick)?;

    let inputs = encode(&quick).map_err(not_kept)?;
    let run = record(session, tuning.clone(), &quick, fold, &inputs, None)?;
    let run = freeze_weights(session, run, weights)?;
    if session.trusted_team().is_some_and(Team::has_room)
        || computed_baseline(session.env, &run.spec).is_some()
    {
        for stage in [Stage::Select, Stage::QuickModel, Stage::Profile] {
            session.progress.forecast(stage, 0.0);
        }
        return Ok(run);
    }

    forecast_trials(session, &quick, Stage::QuickModel);
    match fit(session.env, &run, &inputs, &session.env.pool(), &session.stage_watch()) {
        Ok(_) => Ok(run),
        Err(error) => do_without(session, error, tuning, weights),
    }
}

fn encode(Run { spec, data, .. }: &Run) -> serde_json::Result<Vec<u8>> {
    let spec = serde_json::to_string(spec)?;
    let mut file = serde_json::to_vec(&Header {
        spec,
        groups: data.groups().to_vec(),
        epochs_for_margin: None,
    })?;
    file.push(b'\n');
    for split in [data.train_split(), data.test_split()] {
        for row in split.read(0..split.count()).rows() {
            file.extend(row);
        }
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

/// Makes the file of a tuning's quick model, and caches it. Invalid inputs and a lack of memory count as a failure.
pub(crate) fn fit(
    env: &Env,
    tuning: &Run,
    inputs: &[u8],
    pool: &Pool,
    watch: &StageWatch<'_>,
) -> Result<Bytes, TrialError> {
    let (mut quick, epochs_for_margin) = decode(tuning, inputs).ok_or(TrialError::Failed)?;
    memory::require(needed_alone(&quick, 1, 1)).map_err(|_| TrialError::Failed)?;

    calibrate(env, &mut quick, pool, watch)?;
    let file = quick_file(env, tuning, &quick, epochs_for_margin, pool, watch)?;
    models::keep_computed(env, tuning.spec.run_id(), file.clone());
    Ok(file)
}

/// Trains the quick member of an ensemble again, for this process. Returns false if the tuning names another one.
pub(crate) fn refit_quick_model(env: &Env, tuning: &Run, quick: &Run) -> bool {
    quick_file(env, tuning, quick, None, &env.pool(), &|_, _, _| Ok(()))
        .is_ok_and(|file| adopt_baseline(env, &tuning.spec, file))
}

fn quick_file(
    env: &Env,
    tuning: &Run,
    quick: &Run,
    epochs_for_margin: Option<u64>,
    pool: &Pool,
    watch: &StageWatch<'_>,
) -> Result<Bytes, TrialError> {
    let baseline = tuning.spec.baseline().ok_or(TrialError::Failed)?;
    let fold = held_out_fold(&tuning.spec, &quick.data, baseline.is_averaged)
        .filter(|fold| fold.held_out == baseline.held_out)
        .ok_or(TrialError::Failed)?;

    let (trial, validation) = validate(env, quick, &fold, epochs_for_margin, pool, watch)?;
    let model = train(env, quick, pool, watch)?;
    let findings =
        if baseline.is_late { Some(findings(env, tuning, trial, pool, watch)?) } else { None };

    let validation = baseline.is_averaged.then_some(&validation);
    let file = model.to_baseline_file(
        env,
        &quick.data,
        findings.as_ref(),
        validation,
        baseline.records_all,
    );
    file.map(Bytes::from).map_err(|_| TrialError::Failed)
}

fn findings(
    env: &Env,
    tuning: &Run,
    trial: QuickTrial,
    pool: &Pool,
    watch: &StageWatch<'_>,
) -> Result<LateFindings, TrialError> {
    let frozen = tuning.spec.frozen_weights().ok_or(TrialError::Failed)?;
    let network =
        Backbone::cached_in(env, frozen).unless_cancelled()?.map_err(|_| TrialError::Failed)?;
    let detector = OodDetector::of_photos(frozen, &network, &tuning.data, pool, &|done, of| {
        watch(Stage::Profile, done, of)
    })?;
    tuning.data.check().map_err(|_| TrialError::Failed)?;

    let run = tuning.spec.run_id();
    Ok(LateFindings { run, trial, ood_detector: detector.map(|detector| detector.to_text()) })
}
