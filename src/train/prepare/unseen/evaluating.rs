//! The samples that a model is evaluated on.

use super::{is_continued, may_leak, seen_by, with_warning};
use crate::{
    backbone::FeaturesError,
    cache::seen,
    data::{Data, Hints, Overlap, PRIVATE, Reading, Remark, SeenSamples, Source, SplitPlan},
    spec::{Spec, has_listed_samples},
    train::prepare::{DataRequest, Reader},
};

const ALL_SEEN: &str =
    "the model has seen all of them or related ones, so the accuracy is too high";

impl Reader<'_> {
    /// Reads files to test a model on: their own test split, or else all samples that the model has not seen, or
    /// the `share` that the user has named. `None` if there is nothing to test on.
    pub(crate) fn read_unseen(
        &self,
        spec: &Spec,
        request: &DataRequest,
        share: Option<f64>,
    ) -> Result<Option<Data>, FeaturesError> {
        if matches!(request.source, Source::Digits { .. }) {
            // No run trains on generated test samples.
            return self.read_for(spec, &request.with_reading(Reading::TO_TEST)).map(Some);
        }
        let if_tested = |data: Data| Some(data).filter(|data| data.shape().test > 0);
        let recorded = spec.split_record().and(seen_by(spec, false));
        let is_listed = recorded.as_ref().is_some_and(SeenSamples::is_complete);
        let cached = if is_listed { Default::default() } else { seen::recorded(&spec.data) };
        // The usual split of changed files is no test for these.
        let is_strict = is_continued(spec) || spec.test_share() == Some(0.0);
        let mut plan = request.hints.split.clone();
        if !is_strict && (share.is_some() || is_listed) && has_listed_samples(&spec.data) {
            plan = SplitPlan { seen: recorded, overlap: Overlap::Report, ..plan };
        }
        // Without a record, the files of a federated run look like any others.
        let may_be_own = |data: &Data| {
            data.has_id(&spec.data) || cached.is_empty() && spec.data.starts_with(PRIVATE)
        };
        // The cache knows which test samples a continued model of an earlier version has seen.
        let needs_cache = is_strict && spec.split_record().is_none() && !cached.is_empty();
        let held_out = match self.read_for(spec, &request.with_split(plan.clone())) {
            Ok(data) if may_be_own(&data) && !needs_cache => {
                let is_unchecked = data.is_held_out() && !data.has_id(&spec.data);
                return Ok(if_tested(with_warning(data, is_unchecked || may_leak(spec))));
            }
            Ok(data) if !is_strict && !data.is_held_out() => return Ok(if_tested(data)),
            read if !is_strict && share.is_some() => return read.map(if_tested),
            read => read,
        };
        let is_own = held_out.as_ref().is_ok_and(may_be_own);
        let test_share = share.filter(|_| !is_own).or(Some(1.0));
        let overlap = if is_strict { Overlap::LeaveOutDoubtful } else { Overlap::LeaveOut };
        let split = SplitPlan { seen: seen_by(spec, !cached.is_empty()), overlap, ..plan };
        let hints = Hints { seen: cached.into(), split, ..request.hints.clone() };
        let unseen =
            request.with_reading(Reading { test_share, ..Reading::TO_TEST }).with_hints(hints);
        match (self.read_for(spec, &unseen), held_out) {
            (Ok(data), _) => {
                let is_unchecked = !has_listed_samples(data.id());
                Ok(if_tested(with_warning(data, is_unchecked)))
            }
            (Err(_), Ok(_)) if is_strict && share.is_none_or(|share| share >= 1.0) => Ok(None),
            (Err(_), Ok(data)) if !is_strict => {
                Ok(Some(data.with_remark(Some(Remark::Other(ALL_SEEN.to_owned())))))
            }
            (Err(error), Ok(_)) | (Err(_), Err(error)) => Err(error),
        }
    }
}
