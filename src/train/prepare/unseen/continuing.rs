//! The samples of a run that starts from a model.

use super::{has_seen_files, may_leak, seen_by, with_warning};
use crate::{
    backbone::FeaturesError,
    cache::seen,
    data::{Data, Source, SplitPlan, SplitRule},
    spec::{Spec, has_listed_samples},
    train::prepare::{DataRequest, Pipeline},
};

impl Pipeline<'_> {
    /// Reads the files as the model of `initial` did, and keeps what it has seen out of the test split.
    pub(in crate::train::pipeline) fn read_to_continue(
        &self,
        initial: &Spec,
    ) -> Result<Data, FeaturesError> {
        let settings = &self.config.settings;
        let is_lossless = settings.is_federated() || settings.jpeg_photos == Some(false);
        let lossless = is_lossless.then(|| initial.without_jpeg_photos());
        let initial = lossless.as_ref().unwrap_or(initial);
        let mut request = DataRequest::from_flags(self.config, Some(initial))?;
        request.hints.has_inherited_inputs = true;
        request.hints.ignored = settings.ignore.clone().unwrap_or_default();
        let has_record = initial.split_record().is_some();
        // No run of an earlier version starts from a model with a record.
        let keeps_id =
            request.hints.split.is_unrecorded && (!has_record || settings.split.is_some());
        if keeps_id || !matches!(request.source, Source::Folder { .. } | Source::Csv { .. }) {
            let data = self.reader.read_for(initial, &request)?;
            return Ok(compared_by_id(data, initial, keeps_id));
        }
        // Federated machines have to agree on a spec, whatever their files and caches are.
        let may_compare = has_listed_samples(&initial.data) && !settings.is_federated();
        if may_compare && initial.split_plan().rule == SplitRule::Ranked && settings.split.is_none()
        {
            // On its own files, it keeps its whole test split.
            let plan = SplitPlan::new(SplitRule::Ranked, seen_by(initial, true));
            let data = self.reader.read_for(initial, &request.with_split(plan));
            if let Some(own) = data.ok().filter(|data| data.has_id(&initial.data)) {
                return Ok(own);
            }
        }
        if may_compare && !has_record {
            request.hints.seen = seen::recorded(&initial.data).into();
        }
        let seen = seen_by(initial, !request.hints.seen.is_empty());
        self.reader.read_for(initial, &request.with_split(SplitPlan::new(SplitRule::Stable, seen)))
    }
}

/// For a set whose split is fixed. Only the model's own set is known to have unseen test samples.
fn compared_by_id(data: Data, initial: &Spec, keeps_id: bool) -> Data {
    let may_leak = has_seen_files(initial) && (!data.has_id(&initial.data) || may_leak(initial));
    let mut conventions = data.conventions().clone();
    if !keeps_id && !data.is_drawn() {
        conventions.edit(|details| {
            details.split =
                Some(details.split.take().unwrap_or_default().with_leak(may_leak).into());
        });
    }
    with_warning(data.with_conventions(conventions), may_leak)
}
