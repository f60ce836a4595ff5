//! The file of a tuning's quick model: an ordinary model, whose metadata have what the comparison needs.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use ffp2p_proto::Hash;
use safetensors::SafeTensors;
use serde::{Deserialize, Serialize};

use super::recorded::RecordedProbabilities;
use crate::{
    backbone::blob_of,
    cache::models::{self, keep_in_memory, kept_model},
    data::{Label, label},
    env::Env,
    ff::{Network, Target, model_hash},
    model::formats::from_safetensors,
    spec::Spec,
};

/// The entry with its answer for each test photo, in Base64.
pub(in crate::model) const TEST_ANSWERS: &str = "ffp2p.test_answers";
/// The entries with its [`RecordedProbabilities`], if the run's result is a mean of both models.
pub(in crate::model) const TEST_PROBABILITIES: &str = "ffp2p.test_probabilities";
pub(in crate::model) const VALIDATION_PROBABILITIES: &str = "ffp2p.validation_probabilities";
/// The entry with its [`LateFindings`].
pub(in crate::model) const FINDINGS: &str = "ffp2p.findings";

/// How the quick model did on the held-out photos. See [`Baseline`](crate::data::Baseline).
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct QuickTrial {
    pub(crate) errors: Vec<u8>,
    pub(crate) correct: usize,
    pub(crate) margin: Option<usize>,
}

/// What the tuning's spec would have recorded, had it waited for the fit.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct LateFindings {
    pub(crate) run: Hash,
    pub(crate) trial: QuickTrial,
    /// The tuned model's detector of unfamiliar photos.
    pub(crate) ood_detector: Option<String>,
}

fn entry(file: &[u8], key: &str) -> Option<String> {
    let (_, header) = SafeTensors::read_metadata(file).ok()?;
    header.metadata().as_ref()?.get(key).cloned()
}

fn spec_in(file: &[u8]) -> Option<Spec> {
    Spec::from_canonical(entry(file, "ffp2p.spec")?.as_bytes()).ok()
}

fn findings_in(file: &[u8]) -> Option<LateFindings> {
    serde_json::from_str(&entry(file, FINDINGS)?).ok()
}

/// Whether an untrusted file can be the late quick model of this run. Only fitting it again shows whether it is.
fn is_well_formed(spec: &Spec, file: &[u8]) -> bool {
    let (Some(baseline), Some(findings)) = (spec.baseline(), findings_in(file)) else {
        return false;
    };
    let Some(own) = spec_in(file) else { return false };
    let Ok(parsed) = SafeTensors::deserialize(file) else { return false };
    let Ok(tensors) = from_safetensors(&parsed) else { return false };

    findings.run == spec.run_id()
        && findings.trial.errors.len() == baseline.held_out.len()
        && (!baseline.is_averaged || validation_in(spec, file).and(test_in(spec, file)).is_some())
        && own.form.backbone() == Some(&baseline.backbone)
        && own.form.names(own.network.classes) == spec.form.names(spec.network.classes)
        && own.target().uncalibrated() == spec.target().uncalibrated()
        && entry(file, "ffp2p.model") == Some(model_hash(&tensors).to_string())
        && Network::from_tensors(own.network, &tensors).is_ok()
}

/// Makes a file from a peer or a store the run's quick model, for this process. Returns false if it cannot be that.
pub(crate) fn adopt_baseline(env: &Env, spec: &Spec, file: Bytes) -> bool {
    let Some(baseline) = spec.baseline() else { return false };
    let named = blob_of(&baseline.file).hash;
    if baseline.is_late && is_well_formed(spec, &file) {
        models::keep_for_process(env, spec.run_id(), file);
    } else if !baseline.is_late && Hash::of(&file) == named {
        keep_in_memory(env, named, file);
    } else {
        return false;
    }
    true
}

/// The late quick model of a run, if this machine has fitted it. It replaces any other.
pub(crate) fn computed_baseline(env: &Env, spec: &Spec) -> Option<Bytes> {
    models::computed(env, spec.run_id()).filter(|file| adopt_baseline(env, spec, file.clone()))
}

/// The file of a run's quick model, if the cache has it.
pub(crate) fn baseline_file(env: &Env, spec: &Spec) -> Option<Bytes> {
    let baseline = spec.baseline()?;
    if baseline.is_late {
        models::of_process(env, spec.run_id()).or_else(|| computed_baseline(env, spec))
    } else {
        kept_model(env, blob_of(&baseline.file))
    }
}

/// The names of the cached files that belong to a run's quick model.
pub(crate) fn baseline_names(spec: &Spec) -> impl Iterator<Item = Hash> + use<> {
    let named = spec.baseline().map(|baseline| blob_of(&baseline.file).hash);
    named.into_iter().chain(spec.late_fit_inputs().map(|_| models::name(spec.run_id())))
}

/// The quick model's answers for the run's test photos.
pub(crate) fn baseline_answers(env: &Env, spec: &Spec) -> Option<Vec<Label>> {
    answers_in(spec, &baseline_file(env, spec)?)
}

fn answers_in(spec: &Spec, file: &[u8]) -> Option<Vec<Label>> {
    let bytes = STANDARD.decode(entry(file, TEST_ANSWERS)?).ok()?;
    Some(label::from_bytes(&bytes, spec.network.classes))
}

pub(in crate::model) fn recorded_for_test(env: &Env, spec: &Spec) -> Option<RecordedProbabilities> {
    test_in(spec, &baseline_file(env, spec)?)
}

fn test_in(spec: &Spec, file: &[u8]) -> Option<RecordedProbabilities> {
    let photos = answers_in(spec, file)?.len();
    RecordedProbabilities::from_text(&entry(file, TEST_PROBABILITIES)?, photos, &spec.network)
}

/// The quick model's target, with its calibration.
pub(in crate::model) fn quick_target(env: &Env, spec: &Spec) -> Option<Target> {
    let target = spec_in(&baseline_file(env, spec)?)?.target().clone();
    (target.uncalibrated() == spec.target().uncalibrated()).then_some(target)
}

/// The probabilities for the held-out photos, by a quick model that was trained without them.
pub(super) fn recorded_for_validation(env: &Env, spec: &Spec) -> Option<RecordedProbabilities> {
    validation_in(spec, &baseline_file(env, spec)?)
}

fn validation_in(spec: &Spec, file: &[u8]) -> Option<RecordedProbabilities> {
    let photos = spec.baseline()?.held_out.len();
    RecordedProbabilities::from_text(&entry(file, VALIDATION_PROBABILITIES)?, photos, &spec.network)
}

pub(in crate::model) fn late_findings(env: &Env, spec: &Spec) -> Option<LateFindings> {
    spec.late_fit_inputs()?;
    findings_in(&baseline_file(env, spec)?)
}

pub(super) fn quick_trial(env: &Env, spec: &Spec) -> Option<QuickTrial> {
    let baseline = spec.baseline()?;
    Some(if baseline.is_late {
        late_findings(env, spec)?.trial
    } else {
        QuickTrial {
            errors: baseline.errors.clone(),
            correct: baseline.correct,
            margin: baseline.margin,
        }
    })
}
