//! Reads files as an existing run or model did.

use super::{fallback::UnlessCancelled as _, request::DataRequest, work::Work};
use crate::{
    backbone::{FeaturesError, PhotoStorage, pooled::Pooled},
    cache::seen,
    data::{Data, Hints, PRIVATE, Remark, Source},
    spec::Spec,
};

/// The samples that the run `spec` makes of these files.
pub(crate) fn samples_of(
    work: &mut dyn Work<'_>,
    spec: &Spec,
    request: &DataRequest,
) -> Result<Data, FeaturesError> {
    let data = set_of(work, spec, request)?;
    as_samples(work, spec, data, &request.source)
}

/// As [`samples_of`], if the set is wanted before any network has seen it.
pub(super) fn samples_if(
    work: &mut dyn Work<'_>,
    spec: &Spec,
    request: &DataRequest,
    is_wanted: &dyn Fn(&Data) -> bool,
) -> Result<Option<Data>, FeaturesError> {
    let data = set_of(work, spec, request)?;
    is_wanted(&data).then(|| as_samples(work, spec, data, &request.source)).transpose()
}

/// A run's own test split needs no record to be trusted.
fn without_needless_doubt(spec: &Spec, data: Data) -> Data {
    let is_sound = spec.split_record().is_some_and(|record| !record.may_leak());
    if !is_sound || !data.has_id(&spec.data) || !data.remarks().contains(&Remark::PossiblySeen) {
        return data;
    }

    let mut remarks = data.remarks().to_vec();
    remarks.retain(|remark| *remark != Remark::PossiblySeen);
    let mut conventions = data.conventions().clone();
    conventions.edit(|details| {
        details.split = details.split.take().map(|record| record.with_leak(false).into());
    });
    data.with_remarks(remarks).with_conventions(conventions)
}

/// The run's split of these files. They are features only if the files hold those.
fn set_of(
    work: &mut dyn Work<'_>,
    spec: &Spec,
    request: &DataRequest,
) -> Result<Data, FeaturesError> {
    let mut request = request.clone();
    if request.hints.split == spec.split_plan() {
        // A continued run has kept the samples of its initial model out of its test split, and its spec does not list them.
        request.hints.split = seen::with_samples(work.env(), spec).split_plan();
    }
    if let Some(pooled) = Pooled::find(&request.source)
        && spec.form.backbone() == Some(pooled.backbone())
    {
        return work.read_pooled(&pooled, &request);
    }

    request.reading = request.reading.or(spec.form.reading(&request.source));
    with_or_without_recorded_choices(spec, &request, |request| read_set(work, spec, request))
}

/// The set before any network has seen it.
fn read_set(
    work: &mut dyn Work<'_>,
    spec: &Spec,
    request: &DataRequest,
) -> Result<Data, FeaturesError> {
    if spec.form.is_fine_tuning() {
        Ok(in_classes_of(spec, work.read_previews(request)?))
    } else {
        Ok(work.read(request)?)
    }
}

/// What the run takes as samples: the set as it was read, its features, or its photos.
fn as_samples(
    work: &mut dyn Work<'_>,
    spec: &Spec,
    data: Data,
    source: &Source,
) -> Result<Data, FeaturesError> {
    let samples = match (spec.form.backbone(), spec.form.frame()) {
        (Some(_), _) if data.backbone().is_some() => data,
        (Some(backbone), _) => work.features(source, data, backbone)?,
        (None, Some(frame)) => {
            let photos = work.resize(source, &data, frame, PhotoStorage::of_run(spec))?;
            photos.with_unresized(spec.is_averaged().then_some(data))
        }
        (None, None) => match data.texts().and(spec.form.text_encoder()) {
            Some(id) => work.text_features(data, id)?.with_inputs(spec.form.table.clone())?,
            None => data,
        },
    };
    Ok(without_needless_doubt(spec, samples))
}

/// Calls `read`. Other files than the training's may lack its list or its column of groups, so after an error it tries
/// again without those.
pub(super) fn with_or_without_recorded_choices(
    spec: &Spec,
    request: &DataRequest,
    mut read: impl FnMut(&DataRequest) -> Result<Data, FeaturesError>,
) -> Result<Data, FeaturesError> {
    let found = read(request).unless_cancelled()?;
    if found.is_err()
        && let Some(hints) = without_recorded_choices(spec, &request.hints)
    {
        return read(&request.with_hints(hints));
    }
    found
}

/// The hints without the labels and groups that the run has recorded; `None` if they have none of those.
fn without_recorded_choices(spec: &Spec, hints: &Hints) -> Option<Hints> {
    let recorded = spec.hints();
    let mut open = hints.clone();
    if hints.labels == recorded.labels {
        open.labels = None;
    }
    if hints.group_by == recorded.group_by {
        open.group_by = None;
    }
    if spec.form.table.is_empty() && hints.label == recorded.label {
        open.label = None;
    }
    let differs =
        open.label != hints.label || open.labels != hints.labels || open.group_by != hints.group_by;
    differs.then_some(open)
}

/// A machine of a federated run need not have samples of every class.
pub(super) fn in_classes_of(spec: &Spec, data: Data) -> Data {
    // `--classes` may add unnamed ones, which are no part of the run's form.
    let named = spec.form.classes.len();
    let names = spec.form.names(if named > 0 { named } else { spec.network.classes });
    let differs = spec.data.starts_with(PRIVATE)
        && data.shape().train > 0
        && !data.is_drawn()
        && data.names() != names;
    if differs { data.with_classes(&names).unwrap_or(data) } else { data }
}
