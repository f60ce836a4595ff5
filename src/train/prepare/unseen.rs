//! Reads files for a model that exists, so that it is scored only on samples that it has not seen.
//!
//! Rule: where this machine has no record that can tell, the set has a remark that the accuracy may be too high.

use std::{collections::BTreeSet, path::Path};

use super::{
    fallback::UnlessCancelled as _, request::DataRequest, run_files::samples_of, work::Work,
};
use crate::{
    backbone::{FeaturesError, initial_weights},
    cache::seen,
    data::{
        Data, Fingerprint, Hints, Overlap, PRIVATE, Reading, Remark, SeenSamples, Source,
        SplitPlan, SplitRecord, SplitRule,
    },
    env::Env,
    model::Model,
    spec::{Run, Spec, has_listed_samples},
    train::config::RunConfig,
};

const ALL_SEEN: &str =
    "the model has seen all of them or related ones, so the accuracy is too high";

/// Reads files to test a model on: their own test split, or else all samples that the model has not seen, or
/// the `share` that the user has named. `None` if there is nothing to test on.
pub(crate) fn read_unseen(
    work: &mut dyn Work<'_>,
    spec: &Spec,
    request: &DataRequest,
    share: Option<f64>,
) -> Result<Option<Data>, FeaturesError> {
    if matches!(request.source, Source::Digits { .. }) {
        // No run trains on generated test samples.
        return samples_of(work, spec, &request.with_reading(Reading::TO_TEST)).map(Some);
    }

    let spec = &seen::with_samples(work.env(), spec);
    let recorded = spec.split_record().and(seen_by(spec, false));
    let is_listed = recorded.as_ref().is_some_and(SeenSamples::is_complete);
    let cached =
        if is_listed { Default::default() } else { seen::recorded(work.env(), &spec.data) };
    // The usual split of changed files is no test for these.
    let is_strict = is_continued(spec) || spec.test_share() == Some(0.0);
    let mut plan = SplitPlan { seen: spec.split_plan().seen, ..request.hints.split.clone() };
    let is_compared = share.is_some() || is_listed || lacks_samples(spec);
    if !is_strict && is_compared && has_listed_samples(&spec.data) {
        plan = SplitPlan { seen: recorded, overlap: Overlap::Report, ..plan };
    }

    // Without a record, the files of a federated run look like any others.
    let may_be_own = |data: &Data| {
        data.has_id(&spec.data) || (cached.is_empty() && spec.data.starts_with(PRIVATE))
    };
    // The cache knows which test samples a continued model of an earlier version has seen.
    let needs_cache = is_strict && spec.split_record().is_none() && !cached.is_empty();
    let mut first = samples_of(work, spec, &request.with_split(plan.clone())).unless_cancelled()?;
    // Of a set with its own split, only the test samples were read. A pretrained network might take hours for the others.
    if lacks_samples(spec)
        && spec.pretrained_weights().is_none()
        && first.as_ref().is_ok_and(|data| !data.is_held_out() && !data.has_id(&spec.data))
        && let Some(own) = own_set(work, spec, request)?
    {
        first = Ok(own);
    }
    let held_out = match first {
        Ok(data) if may_be_own(&data) && !needs_cache => {
            let is_unchecked = data.is_held_out() && !data.has_id(&spec.data);
            return Ok(if_tested(with_warning(data, is_unchecked || may_leak(spec))));
        }
        Ok(data) if !is_strict && !data.is_held_out() => return Ok(if_tested(data)),
        read if !is_strict && share.is_some() => return read.map(if_tested),
        read => read,
    };

    let is_own = held_out.as_ref().is_ok_and(may_be_own);
    let test_share = if is_own { Some(1.0) } else { share.or(Some(1.0)) };
    let overlap = if is_strict { Overlap::LeaveOutDoubtful } else { Overlap::LeaveOut };
    let split = SplitPlan { seen: seen_by(spec, !cached.is_empty()), overlap, ..plan };
    let hints = Hints { seen: cached.into(), split, ..request.hints.clone() };
    let unseen = request.with_reading(Reading { test_share, ..Reading::TO_TEST }).with_hints(hints);
    match (samples_of(work, spec, &unseen).unless_cancelled()?, held_out) {
        (Ok(data), _) => {
            let is_unchecked = !has_listed_samples(data.id());
            Ok(if_tested(with_warning(data, is_unchecked)))
        }
        // The files can be read, so the error is that no unseen sample is left.
        (Err(_), Ok(_)) if is_strict && share.is_none_or(|share| share >= 1.0) => Ok(None),
        (Err(_), Ok(data)) if !is_strict => {
            Ok(Some(data.with_remark(Some(Remark::Other(ALL_SEEN.to_owned())))))
        }
        (Err(error), Ok(_)) | (Err(_), Err(error)) => Err(error),
    }
}

fn if_tested(data: Data) -> Option<Data> {
    (data.shape().test > 0).then_some(data)
}

/// Reads the files as the model of `initial` did, and keeps what it has seen out of the test split.
pub(super) fn read_to_continue(
    work: &mut dyn Work<'_>,
    config: &RunConfig,
    initial: &Spec,
) -> Result<Data, FeaturesError> {
    let settings = &config.settings;
    let initial = &seen::with_samples(work.env(), initial);
    let is_lossless = settings.is_federated() || settings.jpeg_photos == Some(false);
    let lossless = is_lossless.then(|| initial.without_jpeg_photos());
    let initial = lossless.as_ref().unwrap_or(initial);
    let mut request = DataRequest::from_flags(config, Some(initial))?;
    request.hints.has_inherited_inputs = true;
    request.hints.ignored = settings.ignore.clone().unwrap_or_default();

    let has_record = initial.split_record().is_some();
    if !matches!(request.source, Source::Folder { .. } | Source::Csv { .. }) {
        let data = samples_of(work, initial, &request)?;
        return Ok(compared_by_id(data, initial));
    }

    // Federated machines have to agree on a spec, whatever their files and caches are.
    let may_compare = has_listed_samples(&initial.data) && !settings.is_federated();
    if may_compare && initial.split_plan().rule == SplitRule::Ranked {
        // On its own files, it keeps its whole test split.
        let plan = SplitPlan::new(SplitRule::Ranked, seen_by(initial, true));
        if let Ok(own) = samples_of(work, initial, &request.with_split(plan)).unless_cancelled()?
            && own.has_id(&initial.data)
        {
            return Ok(own);
        }
    }

    if may_compare && !has_record {
        request.hints.seen = seen::recorded(work.env(), &initial.data).into();
    }
    let mut seen = seen_by(initial, !request.hints.seen.is_empty());
    if lacks_samples(initial)
        && !is_continued(initial)
        && let Some(own) = own_set(work, initial, &request)?
    {
        seen = record_of(&own).map(SplitRecord::seen).or(seen);
    }
    samples_of(work, initial, &request.with_split(SplitPlan::new(SplitRule::Stable, seen)))
}

/// A model's whole data set, if these are the very files that it was trained on. They tell as much as its record.
fn own_set(
    work: &mut dyn Work<'_>,
    spec: &Spec,
    request: &DataRequest,
) -> Result<Option<Data>, FeaturesError> {
    let reading =
        Reading { test_share: spec.test_share(), test_only: false, ..request.reading.clone() };
    let request = request.with_reading(reading).with_split(spec.split_plan());
    let data = samples_of(work, spec, &request).unless_cancelled()?;
    Ok(data.ok().filter(|data| data.has_id(&spec.data)))
}

/// Marks a set whose split is fixed if its test may be too easy. Only the model's own set is known to have unseen test samples.
fn compared_by_id(data: Data, initial: &Spec) -> Data {
    let may_leak = has_seen_files(initial) && (!data.has_id(&initial.data) || may_leak(initial));
    let mut conventions = data.conventions().clone();
    if !data.is_drawn() {
        conventions.edit(|details| {
            details.split =
                Some(details.split.take().unwrap_or_default().with_leak(may_leak).into());
        });
    }
    with_warning(data.with_conventions(conventions), may_leak)
}

/// The record of a model's split, if its samples can be told apart.
fn usable_record(spec: &Spec) -> Option<&SplitRecord> {
    if has_listed_samples(&spec.data) { spec.split_record() } else { None }
}

/// Whether a model's training samples were recorded, but not on this machine.
fn lacks_samples(spec: &Spec) -> bool {
    usable_record(spec).is_some_and(|record| !record.has_samples())
}

/// The record of the split of files that were read here.
fn record_of(data: &Data) -> Option<&SplitRecord> {
    data.conventions().details().split.as_deref()
}

/// Whether a run started from a model that may have seen its files, as pretrained weights have not.
fn is_continued(spec: &Spec) -> bool {
    match usable_record(spec) {
        Some(record) => record.plan().seen.is_some(),
        None => spec.start.is_some() && initial_weights(spec).is_none(),
    }
}

/// Whether a run's initial model may have seen its test samples.
fn may_leak(spec: &Spec) -> bool {
    spec.split_record().map_or_else(|| is_continued(spec), SplitRecord::may_leak)
}

fn has_seen_files(spec: &Spec) -> bool {
    Source::of_id(&spec.data).is_none() || is_continued(spec)
}

/// What a model's spec says about the samples that it has seen. `None` if `is_known_otherwise` tells all: that covers the
/// samples of its own run, but not those of earlier ones.
fn seen_by(spec: &Spec, is_known_otherwise: bool) -> Option<SeenSamples> {
    match usable_record(spec) {
        Some(record) => Some(record.seen()),
        None if is_known_otherwise && !is_continued(spec) => None,
        None => has_seen_files(spec).then(SeenSamples::unknown),
    }
}

/// Adds the warning that the accuracy may be too high, unless the set has it or cannot need it.
fn with_warning(data: Data, may_leak: bool) -> Data {
    let is_warning = |remark: &Remark| matches!(remark, Remark::Seen(_) | Remark::PossiblySeen);
    let is_needed = may_leak
        && !data.is_drawn()
        && data.shape().test > 0
        && !data.remarks().iter().any(is_warning);
    data.with_remark(is_needed.then_some(Remark::PossiblySeen))
}

/// Caches the training samples of a run, and those of the model that it starts from.
pub(crate) fn record_seen(env: &Env, run: &Run) {
    seen::keep_split(env, &run.spec, record_of(&run.data));

    let mut samples: BTreeSet<Fingerprint> = run.data.fingerprints().into_iter().collect();
    if samples.is_empty() {
        return;
    }

    let start = run.start.as_ref().and_then(|start| Model::read(Path::new(""), &start.file).ok());
    if let Some(Model { spec, .. }) = start {
        let spec = seen::with_samples(env, &spec);
        let earlier = seen::recorded(env, &spec.data);
        // A set's record is trusted to have whatever that of a split had no room for.
        if earlier.is_empty() && seen_by(&spec, false).is_some_and(|seen| seen.is_truncated()) {
            return seen::forget(env, &run.spec.data);
        }
        samples.extend(earlier);
    }

    samples.extend(seen::recorded(env, &run.spec.data));
    if let Err(error) = seen::write(env, &run.spec.data, &samples) {
        tracing::debug!(%error, "the training samples are not recorded");
    }
}
