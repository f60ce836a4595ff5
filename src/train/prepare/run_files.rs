//! Reads files as an existing run or model did.
//!
//! Rule: the run's own files get their original split, also if an earlier version read them in another way.

use super::{fallback::UnlessCancelled as _, request::DataRequest, work::Work};
use crate::{
    backbone::{FeaturesError, PhotoStorage, pooled::Pooled},
    cache::seen,
    data::{BackboneId, Data, Hints, PRIVATE, Remark, Rules, Source, SplitRule, Turn, kind_of},
    spec::Spec,
};

/// The samples that the run `spec` makes of these files.
pub(crate) fn samples_of(
    work: &mut dyn Work<'_>,
    spec: &Spec,
    request: &DataRequest,
) -> Result<Data, FeaturesError> {
    // A continued run has kept the samples of its initial model out of its test split, and its spec does not list them.
    let data = if request.hints.split == spec.split_plan() {
        let plan = seen::with_samples(work.env(), spec).split_plan();
        read_samples(work, spec, &request.with_split(plan))?
    } else {
        read_samples(work, spec, request)?
    };
    Ok(without_needless_doubt(spec, data))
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

fn read_samples(
    work: &mut dyn Work<'_>,
    spec: &Spec,
    request: &DataRequest,
) -> Result<Data, FeaturesError> {
    let source = &request.source;
    if let Some(pooled) = Pooled::find(source)
        && spec.form.backbone() == Some(pooled.backbone())
    {
        return pooled_samples_of(work, spec, &pooled, request);
    }

    let request = request.with_reading(request.reading.clone().or(spec.form.reading(source)));
    let mut found =
        with_or_without_recorded_choices(spec, &request, |request| read_set(work, spec, request))
            .unless_cancelled()?;
    let mut earlier = earlier_rules(spec, source, found.as_ref().ok());
    if request.hints.split.rule == SplitRule::Stable {
        earlier.retain(|rules| rules.has_stable_split());
    }

    // Features and photos take long, so they are first made only of sets that have the run's classes.
    let is_put_off = found.as_ref().is_ok_and(|data| !may_be_own(spec, data));
    if !is_put_off {
        found = found.and_then(|data| as_samples(work, spec, data, source)).unless_cancelled()?;
        if found.as_ref().is_ok_and(|data| earlier.is_empty() || data.has_id(&spec.data)) {
            return found;
        }
    }

    // Rules under which the files give no samples are not the run's.
    for rules in earlier {
        if let Ok(data) = read_set(work, spec, &request.with_rules(rules)).unless_cancelled()?
            && may_be_own(spec, &data)
            && let Ok(data) = as_samples(work, spec, data, source).unless_cancelled()?
            && data.has_id(&spec.data)
        {
            return Ok(data);
        }
    }
    if is_put_off { as_samples(work, spec, found?, source) } else { found }
}

fn pooled_samples_of(
    work: &mut dyn Work<'_>,
    spec: &Spec,
    pooled: &Pooled,
    request: &DataRequest,
) -> Result<Data, FeaturesError> {
    let found =
        work.read_pooled(pooled, &request.with_rules(Rules::default())).unless_cancelled()?;
    if request.hints.split.rule == SplitRule::Stable
        || found.as_ref().is_ok_and(|data| data.has_id(&spec.data))
    {
        return found;
    }
    match work
        .read_pooled(pooled, &request.with_rules(Rules::WITH_UNGROUPED_FEATURES))
        .unless_cancelled()?
    {
        Ok(earlier) if earlier.has_id(&spec.data) => Ok(earlier),
        _ => found,
    }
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

/// Whether it is worth making the run's samples of this set.
fn may_be_own(spec: &Spec, data: &Data) -> bool {
    let is_plain = !spec.form.is_fine_tuning() && spec.form.backbone().is_none();
    is_plain || data.names() == spec.form.names(spec.network.classes)
}

/// What the run takes as samples: the set as it was read, its features, or its photos.
fn as_samples(
    work: &mut dyn Work<'_>,
    spec: &Spec,
    data: Data,
    source: &Source,
) -> Result<Data, FeaturesError> {
    match (spec.form.backbone(), spec.form.frame()) {
        (Some(backbone), _) => features_for(work, spec, data, source, backbone),
        (None, Some(frame)) => {
            let photos = work.resize(source, &data, frame, PhotoStorage::of_run(spec))?;
            Ok(photos.with_unresized(spec.is_averaged().then_some(data)))
        }
        (None, None) => match data.texts().and(spec.form.text_encoder()) {
            Some(id) => work.text_features(data, id)?.with_inputs(spec.form.table.clone()),
            None => Ok(data),
        },
    }
}

/// The features of photos. A run of version 0.2.0 gets those that its data id names, so that it can go on.
fn features_for(
    work: &mut dyn Work<'_>,
    spec: &Spec,
    photos: Data,
    source: &Source,
    backbone: &BackboneId,
) -> Result<Data, FeaturesError> {
    let data = work.features(source, photos.clone(), backbone, Turn::First)?;
    let steps = u64::from(data.shape().train).checked_div(spec.network.batch_size as u64);
    let may_be_own = data.kind() == kind_of(&spec.data)
        && steps == Some(spec.network.steps_per_epoch)
        && data.names() == spec.form.names(spec.network.classes);
    if data.has_id(&spec.data)
        || !may_be_own
        || backbone.side().is_some()
        || !photos.has_turned_files()
    {
        return Ok(data);
    }

    let earlier = work.features(source, photos, backbone, Turn::Last)?;
    Ok(if earlier.has_id(&spec.data) { earlier } else { data })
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

/// The rules of earlier versions under which the files may be the run's set, and another than `found`.
fn earlier_rules(spec: &Spec, source: &Source, found: Option<&Data>) -> Vec<Rules> {
    let is_table = matches!(source, Source::Csv { .. });
    if !matches!(source, Source::Csv { .. } | Source::Folder { .. })
        || found.is_some_and(|data| data.kind() != kind_of(&spec.data))
    {
        return Vec::new();
    }

    // Only a second read can tell an earlier split from other files of the same kind.
    let may_be_split = found.is_none_or(|data| data.shape().train > 0);
    let has_changed =
        if is_table { may_be_split } else { found.is_none_or(Data::has_newer_layout) };
    let may_be_legacy = may_be_split && spec.form.may_be_legacy();
    Rules::EARLIER
        .into_iter()
        .filter(|rules| if rules.is_legacy() { may_be_legacy } else { has_changed })
        .collect()
}
