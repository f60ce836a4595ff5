//! The file of a tuning's quick model: an ordinary model, whose metadata have what the comparison needs.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use ffp2p_proto::Hash;
use ndarray::{Array2, ArrayView1};
use safetensors::SafeTensors;
use serde::{Deserialize, Serialize};

use crate::{
    backbone::blob_of,
    cache::models::{self, keep_in_memory, kept_model},
    data::{Label, label},
    env::Env,
    ff::{Network, NetworkSpec, Target, floats_from_bytes, model_hash},
    model::formats::from_safetensors,
    spec::Spec,
};

/// The entry with its answer for each test photo, in Base64.
pub(in crate::model) const TEST_ANSWERS: &str = "ffp2p.test_answers";
/// The entries with its [`RecordedProbabilities`], if the run's result is a mean of both models.
pub(in crate::model) const TEST_PROBABILITIES: &str = "ffp2p.test_probabilities";
pub(in crate::model) const VALIDATION_PROBABILITIES: &str = "ffp2p.validation_probabilities";
/// The tensor with all its outputs for the first test photos, if [`TEST_PROBABILITIES`] has only the largest.
pub(in crate::model) const TEST_OUTPUTS: &str = "recorded.test_outputs";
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
    let text = entry(file, TEST_PROBABILITIES)?;
    let recorded = RecordedProbabilities::from_text(&text, photos, &spec.network)?;
    if !spec.baseline()?.records_all {
        return Some(recorded);
    }
    let tensor = SafeTensors::deserialize(file).ok()?.tensor(TEST_OUTPUTS).ok()?;
    recorded.with_whole_rows(floats_from_bytes(tensor.data()), &spec.network)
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

/// Beyond this many probabilities, only the likeliest classes of each photo are kept.
const MAX_ENTRIES: usize = 1 << 20;
const MIN_KEPT: usize = 5;

/// The quick model's probabilities for a run's photos, so that peers can score the result without its backbone.
///
/// They are stored as pairs of a u16 class and an f32 for each photo, in Base64.
#[derive(Debug)]
pub(crate) struct RecordedProbabilities {
    classes: usize,
    /// The entries of each photo.
    kept: usize,
    entries: Vec<(Label, f32)>,
    /// All probabilities of the first photos, row by row. They are no part of the text.
    whole_rows: Vec<f32>,
}

impl RecordedProbabilities {
    /// An empty record for so many photos.
    pub(crate) fn new(photos: usize, classes: usize) -> Self {
        let kept = (MAX_ENTRIES / photos.max(1)).max(MIN_KEPT).min(classes);
        Self { classes, kept, entries: Vec::new(), whole_rows: Vec::new() }
    }

    /// Whether a record for so many photos leaves out their smaller probabilities.
    pub(crate) fn is_partial(photos: usize, classes: usize) -> bool {
        Self::new(photos, classes).kept < classes
    }

    /// `None` unless these untrusted outputs are whole rows of this network.
    fn with_whole_rows(self, whole_rows: Vec<f32>, network: &NetworkSpec) -> Option<Self> {
        let is_sound = whole_rows.len().is_multiple_of(self.classes)
            && whole_rows.iter().all(|output| network.target().allows_output(*output));
        is_sound.then_some(Self { whole_rows, ..self })
    }

    /// Records probabilities, which have a row for each photo.
    pub(crate) fn of(probabilities: &Array2<f32>) -> Self {
        let mut recorded = Self::new(probabilities.nrows(), probabilities.ncols());
        recorded.extend(probabilities);
        recorded
    }

    /// Adds a row for each photo.
    pub(crate) fn extend(&mut self, probabilities: &Array2<f32>) {
        for row in probabilities.rows() {
            let mut ranked: Vec<(Label, f32)> = (0..).zip(row.iter().copied()).collect();
            ranked.sort_by(|(_, one), (_, other)| other.total_cmp(one));
            self.entries.extend(ranked.into_iter().take(self.kept));
        }
    }

    /// Photos x classes. What was not recorded is 0.
    pub(crate) fn rows(&self, photos: &[u32]) -> Array2<f32> {
        let mut all = Array2::zeros((photos.len(), self.classes));
        for (mut row, photo) in all.rows_mut().into_iter().zip(photos) {
            if let Some(whole) = self.whole_rows.chunks(self.classes).nth(*photo as usize) {
                row.assign(&ArrayView1::from(whole));
                continue;
            }
            let entries = self.entries.chunks(self.kept).nth(*photo as usize).unwrap_or_default();
            for (class, probability) in entries {
                row[usize::from(*class)] = *probability;
            }
        }
        all
    }

    pub(in crate::model) fn to_text(&self) -> String {
        let mut bytes = Vec::new();
        for (class, probability) in &self.entries {
            bytes.extend(class.to_le_bytes());
            bytes.extend(probability.to_le_bytes());
        }
        STANDARD.encode(bytes)
    }

    /// Reads and checks an untrusted text.
    pub(super) fn from_text(text: &str, photos: usize, network: &NetworkSpec) -> Option<Self> {
        let classes = network.classes;
        let bytes = STANDARD.decode(text).ok()?;
        let mut found = Self::new(photos, classes);
        for &[low, high, ref probability @ ..] in bytes.as_chunks::<6>().0 {
            let class = Label::from_le_bytes([low, high]);
            let probability = f32::from_le_bytes(*probability);
            let is_possible = match network.target().as_number() {
                Some(_) => probability.is_finite(),
                None => (0.0..=1.0).contains(&probability),
            };
            if usize::from(class) >= classes || !is_possible {
                return None;
            }
            found.entries.push((class, probability));
        }
        (found.entries.len() == photos * found.kept).then_some(found)
    }
}

#[cfg(test)]
mod tests {
    use ndarray::array;

    use super::*;
    use crate::data::Data;

    #[test]
    fn only_sound_probabilities_read_back() {
        let usual = Spec::builder().build(&Data::open("digits:100+10").unwrap()).unwrap().network;
        let read = |rows: Array2<f32>, photos, classes| {
            let network = NetworkSpec { classes, ..usual.clone() };
            let mut recorded = RecordedProbabilities::new(rows.nrows(), rows.ncols());
            recorded.extend(&rows);
            RecordedProbabilities::from_text(&recorded.to_text(), photos, &network)
        };
        let sound = array![[0.1, 0.7, 0.2], [0.5, 0.2, 0.3]];
        assert_eq!(read(sound.clone(), 2, 3).unwrap().rows(&[0, 1]), sound);
        assert!(read(sound.clone(), 3, 2).is_none() && read(sound, 3, 3).is_none());
        assert!(read(array![[f32::NAN, 0.0]], 1, 2).is_none());
    }

    #[test]
    fn whole_rows_restore_what_a_large_set_leaves_out() {
        let usual = Spec::builder().build(&Data::open("digits:100+10").unwrap()).unwrap().network;
        let network = NetworkSpec { classes: 6, ..usual };
        let rows = array![[0.1, 0.01, 0.2, 0.3, 0.09, 0.3], [0.3, 0.3, 0.2, 0.1, 0.09, 0.01]];
        let with = |whole_rows| {
            let mut recorded = RecordedProbabilities::new(MAX_ENTRIES, 6);
            recorded.extend(&rows);
            recorded.with_whole_rows(whole_rows, &network)
        };
        let found = with(rows.row(0).to_vec()).unwrap().rows(&[0, 1]);
        assert_eq!((found.row(0), found[[1, 4]], found[[1, 5]]), (rows.row(0), 0.09, 0.0));
        assert!(with(vec![0.5; 5]).is_none() && with(vec![f32::NAN; 6]).is_none());
        let partial = [1048, 1049].map(|photos| RecordedProbabilities::is_partial(photos, 1000));
        assert_eq!(partial, [false, true]);
    }

    #[test]
    fn a_large_set_keeps_the_likeliest_classes() {
        let mut recorded = RecordedProbabilities::new(MAX_ENTRIES, 6);
        recorded.extend(&array![[0.1, 0.01, 0.2, 0.3, 0.09, 0.3]]);
        assert_eq!(recorded.rows(&[0]), array![[0.1, 0.0, 0.2, 0.3, 0.09, 0.3]]);
    }
}
