//! Reads files as an existing run or model did.
//!
//! Rule: the run's own files get their original split, also if an earlier version read them in another way.

use super::{forecast::JobKind, reader::Reader, request::DataRequest};
use crate::{
    backbone::{FeaturesError, PhotoStorage, pooled::Pooled},
    data::{BackboneId, Data, Hints, PRIVATE, Reading, Rules, Source, SplitRule, Turn, kind_of},
    events::EventSink,
    spec::Spec,
};

/// Reads files with the options of the run `spec`.
pub(crate) fn read_for(
    spec: &Spec,
    source: &Source,
    reading: Reading,
    sink: &mut dyn EventSink,
) -> Result<Data, FeaturesError> {
    Reader::for_spec(spec, sink).read_files_of(spec, source, reading)
}

impl<'a> Reader<'a> {
    pub(crate) fn for_spec(spec: &Spec, sink: &'a mut dyn EventSink) -> Self {
        let reader =
            Self::new(JobKind { has_network: spec.form.frame().is_some(), run: None }, sink);
        reader.expect_frame_of(spec);
        reader
    }

    pub(super) fn expect_frame_of(&self, spec: &Spec) {
        let frame = spec.form.frame();
        self.expect_frames(std::sync::Arc::new(move |_| frame.into_iter().collect()));
    }

    pub(crate) fn read_files_of(
        &self,
        spec: &Spec,
        source: &Source,
        reading: Reading,
    ) -> Result<Data, FeaturesError> {
        let mut request = DataRequest::from_spec(spec, source.clone(), reading);
        request.hints.is_federated = spec.data.starts_with(PRIVATE);
        let data = self.surviving_changes(source, || self.read_for(spec, &request))?;
        Ok(in_classes_of(spec, data))
    }

    /// The samples that the run `spec` makes of these files.
    pub(crate) fn read_for(
        &self,
        spec: &Spec,
        request: &DataRequest,
    ) -> Result<Data, FeaturesError> {
        let source = &request.source;
        let is_stable = request.hints.split.rule == SplitRule::Stable;
        if let Some(pooled) =
            Pooled::find(source).filter(|pooled| spec.form.backbone() == Some(pooled.backbone()))
        {
            let by = |rules| self.read_pooled(&pooled, &request.with_rules(rules));
            let found = by(Rules::Current);
            if is_stable || found.as_ref().is_ok_and(|data| data.has_id(&spec.data)) {
                return found;
            }
            return by(Rules::V03).ok().filter(|data| data.has_id(&spec.data)).map_or(found, Ok);
        }
        let request = request.with_reading(request.reading.clone().or(spec.form.reading(source)));
        let read = |request: &DataRequest| match spec.form.is_fine_tuning() {
            true => Ok(in_classes_of(spec, self.read_previews(request)?)),
            false => Ok(self.read(request)?),
        };
        let found = read(&request).or_else(|error| {
            without_recorded_choices(spec, &request.hints)
                .map_or(Err(error), |hints| read(&request.with_hints(hints)))
        });
        let mut earlier = earlier_rules(spec, source, found.as_ref().ok());
        earlier.retain(|rules| !is_stable || *rules == Rules::V06);
        // Features and photos take long, so they are first made only of sets that have the run's classes.
        let is_plain = !spec.form.is_fine_tuning() && spec.form.backbone().is_none();
        let may_be_own =
            |data: &Data| is_plain || data.names() == spec.form.names(spec.network.classes);
        let (found, waiting) = match found {
            Ok(data) if !may_be_own(&data) => (Ok(data), true),
            found => (found.and_then(|data| self.as_samples(spec, data, source)), false),
        };
        if !waiting
            && found.as_ref().is_ok_and(|data| earlier.is_empty() || data.has_id(&spec.data))
        {
            return found;
        }
        for rules in earlier {
            let data = read(&request.with_rules(rules)).ok().filter(may_be_own);
            let data = data.and_then(|data| self.as_samples(spec, data, source).ok());
            if let Some(own) = data.filter(|data| data.has_id(&spec.data)) {
                return Ok(own);
            }
        }
        if waiting { self.as_samples(spec, found?, source) } else { found }
    }

    /// What the run takes as samples: the set as it was read, its features, or its photos.
    fn as_samples(&self, spec: &Spec, data: Data, source: &Source) -> Result<Data, FeaturesError> {
        match (spec.form.backbone(), spec.form.frame()) {
            (Some(backbone), _) => self.features_for(spec, data, source, backbone),
            (None, Some(frame)) => {
                let photos = self.resize(source, &data, frame, PhotoStorage::of_run(spec))?;
                Ok(photos.with_unresized(spec.is_averaged().then_some(data)))
            }
            (None, None) => match data.texts().and(spec.form.text_encoder()) {
                Some(id) => self.text_features(data, id)?.with_inputs(spec.form.table.clone()),
                None => Ok(data),
            },
        }
    }

    /// The features of photos. A run of version 0.2.0 gets those that its data id names, so that it can go on.
    fn features_for(
        &self,
        spec: &Spec,
        photos: Data,
        source: &Source,
        backbone: &BackboneId,
    ) -> Result<Data, FeaturesError> {
        let data = self.features(source, photos.clone(), backbone, Turn::First)?;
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
        let earlier = self.features(source, photos, backbone, Turn::Last)?;
        Ok(if earlier.has_id(&spec.data) { earlier } else { data })
    }
}

/// Other files than the training's may lack its list or its column of groups. `None` if that changes nothing.
pub(super) fn without_recorded_choices(spec: &Spec, hints: &Hints) -> Option<Hints> {
    let recorded = spec.hints();
    let labels = hints.labels.filter(|_| hints.labels != recorded.labels);
    let group_by = hints.group_by.clone().filter(|_| hints.group_by != recorded.group_by);
    let label = hints
        .label
        .clone()
        .filter(|_| !spec.form.table.is_empty() || hints.label != recorded.label);
    (label != hints.label || labels != hints.labels || group_by != hints.group_by).then(|| Hints {
        label,
        labels,
        group_by,
        ..hints.clone()
    })
}

/// A machine of a federated run need not have samples of every class.
fn in_classes_of(spec: &Spec, data: Data) -> Data {
    // `--classes` may add unnamed ones, which are no part of the run's form.
    let named = spec.form.classes.len();
    let names = spec.form.names(if named > 0 { named } else { spec.network.classes });
    let differs = spec.data.starts_with(PRIVATE)
        && data.shape().train > 0
        && !data.is_drawn()
        && data.names() != names;
    differs.then(|| data.with_classes(&names)).flatten().unwrap_or(data)
}

/// The rules of earlier versions under which the files may be the run's set, and another than `found`.
fn earlier_rules(spec: &Spec, source: &Source, found: Option<&Data>) -> Vec<Rules> {
    let is_table = matches!(source, Source::Csv { .. });
    if !is_table && !matches!(source, Source::Folder { .. })
        || found.is_some_and(|data| data.kind() != kind_of(&spec.data))
    {
        return Vec::new();
    }
    // Only a second read can tell an earlier split from other files of the same kind.
    let may_be_split = found.is_none_or(|data| data.shape().train > 0);
    let has_changed =
        if is_table { may_be_split } else { found.is_none_or(Data::has_newer_layout) };
    let may_be_legacy = may_be_split && spec.form.may_be_legacy();
    let rules = [
        (Rules::V06, has_changed),
        (Rules::V03, has_changed),
        (Rules::V02, has_changed),
        (Rules::V01, may_be_legacy),
    ];
    rules.into_iter().filter_map(|(rules, may_differ)| may_differ.then_some(rules)).collect()
}
