//! Reads files for a model that exists, so that it is scored only on samples that it has not seen.
//!
//! Rule: where neither its spec nor the cache can tell, the set has a remark that the accuracy may be too high.

mod continuing;
mod evaluating;

use std::{collections::BTreeSet, path::Path};

use crate::{
    backbone::initial_weights,
    cache::seen,
    data::{Data, Fingerprint, Remark, SeenSamples, Source, SplitRecord},
    model::Model,
    spec::{Run, Spec, has_listed_samples},
};

/// Whether it started from a model that may have seen its files, as pretrained weights have not.
fn is_continued(spec: &Spec) -> bool {
    match spec.split_record().filter(|_| has_listed_samples(&spec.data)) {
        Some(record) => record.plan().seen.is_some(),
        None => spec.start.is_some() && initial_weights(spec).is_none(),
    }
}

/// Whether its initial model may have seen its test samples.
fn may_leak(spec: &Spec) -> bool {
    spec.split_record().map_or_else(|| is_continued(spec), SplitRecord::may_leak)
}

fn has_seen_files(spec: &Spec) -> bool {
    Source::of_id(&spec.data).is_none() || is_continued(spec)
}

/// What its spec says about the samples that it has seen. `None` if `is_known_otherwise` tells all: that covers the
/// samples of its own run, but not those of earlier ones.
fn seen_by(spec: &Spec, is_known_otherwise: bool) -> Option<SeenSamples> {
    match spec.split_record().filter(|_| has_listed_samples(&spec.data)) {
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
pub(crate) fn record_seen(run: &Run) {
    let mut samples: BTreeSet<Fingerprint> = run.data.fingerprints().into_iter().collect();
    if samples.is_empty() {
        return;
    }
    let start = run.start.as_ref().and_then(|start| Model::read(Path::new(""), &start.file).ok());
    if let Some(Model { spec, .. }) = start {
        let earlier = seen::recorded(&spec.data);
        // The cache is trusted to have whatever a spec had no room for.
        if earlier.is_empty() && seen_by(&spec, false).is_some_and(|seen| seen.is_truncated()) {
            return seen::forget(&run.spec.data);
        }
        samples.extend(earlier);
    }
    samples.extend(seen::recorded(&run.spec.data));
    if let Err(error) = seen::write(&run.spec.data, &samples) {
        tracing::debug!(%error, "the training samples are not recorded");
    }
}
