//! Resumes runs from earlier versions, whose flags produce a different spec under today's defaults.
//!
//! Rule: the same command continues its run across an upgrade. Within one version, other flags mean another run.

use std::{cmp::Reverse, fs, path::Path};

use super::{RunConfig, run_inputs::with_local_start_model};
use crate::{
    backbone::{causes_in_settings, initial_weights},
    data::{PRIVATE, Source, kind_of},
    events::{EventSink, notes::note},
    ff::Delta,
    model::baseline_file,
    spec::{DefaultsVersion, Placement, Run, Spec, shape_of},
    store::{Disk, Origin, StateDir, is_earlier_format, kept::opening::NONE, quick_model},
    train::{
        prepare,
        prepare::{DataRequest, Reader},
    },
};

/// The run in `store` that these flags have begun, or else the one that `prepare` makes of them today.
///
/// `chosen` is the run of `up`, for one of its nodes. `refuses_files` tells which errors an earlier version may not have had.
pub(crate) fn resume_or_prepare<E>(
    config: &RunConfig,
    store: Option<&Path>,
    chosen: Option<&str>,
    sink: &mut dyn EventSink,
    prepare: impl Fn(&RunConfig, &mut dyn EventSink) -> Result<Run, E>,
    refuses_files: fn(&E) -> bool,
) -> Result<Run, E> {
    // A node of `up` may have a new store beside those that hold the run.
    let store = if chosen.is_some() { store.and_then(Path::parent) } else { store };
    let unfinished = unfinished_with_flags(config, store);
    let begun = begun_under_other_rules(config, &unfinished, sink)
        .or_else(|| begun_with_earlier_defaults(config, &unfinished, store, sink, &prepare));
    // Runs on pixels are also found in this way within one version.
    if let Some(run) = begun.as_ref().filter(|run| run.spec.quick_backbone().is_some()) {
        note_continuing(run, store, sink);
    }
    let run = match begun.map_or_else(|| prepare(config, sink), Ok) {
        Err(error) if refuses_files(&error) => {
            begun_on_refused_files(config, &unfinished, sink).ok_or(error)?
        }
        prepared => prepared?,
    };
    Ok(match chosen {
        Some(id) => resume_chosen_run(run, config, store, id, sink),
        None => resume_across_upgrade(run, config, store, sink),
    })
}

/// The kept run that these flags started under other defaults, or else `fresh`.
fn resume_across_upgrade(
    fresh: Run,
    config: &RunConfig,
    store: Option<&Path>,
    sink: &mut dyn EventSink,
) -> Run {
    let kept = origins(store);
    let earlier = by_known_defaults(&kept, &fresh, config, sink)
        .or_else(|| by_typed_settings(&kept, &fresh, config, sink));
    let Some(earlier) = earlier.filter(|earlier| earlier.spec != fresh.spec) else { return fresh };
    note_continuing(&earlier, store, sink);
    earlier
}

fn way_to_drop(spec: &Spec, store: Option<&Path>) -> String {
    store.map_or(format!("`ffp2p runs rm {}`", spec.run_id().short()), |_| {
        "another --store".to_owned()
    })
}

fn note_continuing(earlier: &Run, store: Option<&Path>, sink: &mut dyn EventSink) {
    let id = earlier.spec.run_id().short();
    let way = way_to_drop(&earlier.spec, store);
    let why = match earlier.spec.data.starts_with(PRIVATE) {
        true => "which this command left unfinished",
        false => "which an earlier version began with every setting that was typed",
    };
    let message =
        format!("continuing run {id}, {why}; to start again with today's defaults, use {way}");
    note(sink, message);
}

/// The unfinished run on photos that these very flags began with the defaults of an earlier version.
///
/// Today's would first compute other features, maybe for hours, and would not make a missing quick model again.
fn begun_with_earlier_defaults<E>(
    config: &RunConfig,
    unfinished: &[Origin],
    store: Option<&Path>,
    sink: &mut dyn EventSink,
    prepare: impl Fn(&RunConfig, &mut dyn EventSink) -> Result<Run, E>,
) -> Option<Run> {
    let mut on_photos = unfinished.iter().filter(|run| run.spec.quick_backbone().is_some());
    let (begun, settings) = on_photos.find_map(|run| {
        let version = DefaultsVersion::of_program(run.version.as_deref()?)?;
        let then = config.settings.clone().or(Spec::builder().defaults(version));
        let differs = then.resolved_defaults().photos != config.settings.resolved_defaults().photos;
        differs.then_some((&run.spec, then))
    })?;
    let run = prepare(&RunConfig { settings, ..config.clone() }, sink).ok()?;
    if unfinished.iter().any(|kept| kept.spec == run.spec) {
        return Some(run);
    }
    let id = begun.run_id().short();
    let way = way_to_drop(begun, store);
    note(
        sink,
        format!(
            "run {id} of an earlier version has other inputs, so today's defaults apply; to skip this check next time, use {way}"
        ),
    );
    None
}

/// The unfinished run that these very flags began, where they would lead to other features today, or be refused.
///
/// It is looked for first, because it needs neither the backbone nor a valid fresh run.
fn begun_under_other_rules(
    config: &RunConfig,
    unfinished: &[Origin],
    sink: &mut dyn EventSink,
) -> Option<Run> {
    let may_get_features = config.init.is_none()
        && config.settings.features.is_none()
        && causes_in_settings(&config.settings, &config.reading).is_empty();
    let has_pixels =
        |spec: &Spec| kind_of(&spec.data) == "folder" && spec.form.backbone().is_none();
    let is_refused = |spec: &Spec| {
        spec.check_learns().is_err()
            || spec.form.backbone().is_some() && config.settings.check_for_features().is_err()
    };
    // A fresh run makes a lost quick model again.
    let has_files = |spec: &Spec| spec.baseline().is_none() || baseline_file(spec).is_some();
    // Another version may have chosen another encoder.
    let has_old_texts = |run: &Origin| run.spec.form.has_texts() && is_of_other_version(run);
    // No row of defaults leads to its features, and today's may take hours.
    let has_old_photos = |run: &Origin| {
        let defaults = run.version.as_deref().and_then(DefaultsVersion::of_program);
        let is_from_scratch = run.spec.start.is_none() && config.init.is_none();
        run.spec.quick_backbone().is_some() && defaults.is_none() && is_from_scratch
    };
    let mut runs = unfinished.iter().filter(|run| has_files(&run.spec));
    let spec = &runs
        .find(|run| {
            may_get_features && has_pixels(&run.spec)
                || is_refused(&run.spec)
                || has_old_texts(run)
                || has_old_photos(run)
        })?
        .spec;
    let request = DataRequest::from_flags(config, None).ok()?;
    let reader = Reader::for_spec(spec, sink);
    // Small pictures take this path at every resume, so they are first read as a fresh run reads them, from the same cache.
    let as_fresh = (!is_refused(spec) && has_pixels(spec)).then(|| reader.read(&request));
    let data = match as_fresh {
        Some(Ok(data)) if data.has_id(&spec.data) => data,
        _ => reader.read_for(spec, &DataRequest { hints: spec.hints(), ..request }).ok()?,
    };
    with_local_start_model(Run::of(spec.clone(), data).ok()?, config.init.as_deref()).ok()
}

/// The unfinished run that these very flags began, on files that are refused today.
fn begun_on_refused_files(
    config: &RunConfig,
    unfinished: &[Origin],
    sink: &mut dyn EventSink,
) -> Option<Run> {
    let source = config.source().ok()?;
    let spec = unfinished.first()?.spec.clone();
    let data = prepare::read_for(&spec, &source, config.reading.clone(), sink);
    with_local_start_model(Run::of(spec, data.ok()?).ok()?, config.init.as_deref()).ok()
}

/// The unfinished runs that these very flags began, the latest first.
fn unfinished_with_flags(config: &RunConfig, store: Option<&Path>) -> Vec<Origin> {
    let typed = flags(config);
    let mut kept = origins(store);
    kept.sort_by_key(|run| Reverse(run.opened));
    let own = Vec::from_iter(
        kept.iter().filter(|run| run.flags.as_ref() == Some(&typed)).map(|run| &run.spec),
    );
    let complete = Vec::from_iter(
        kept.iter()
            .filter(|run| own.contains(&&run.spec) && run.is_complete())
            .map(|run| run.spec.clone()),
    );
    kept.retain(|run| run.flags.as_ref() == Some(&typed) && !complete.contains(&run.spec));
    kept.iter().for_each(|run| quick_model::restore(&run.store, &run.spec));
    kept
}

fn is_of_other_version(run: &Origin) -> bool {
    run.version.as_deref() != Some(env!("CARGO_PKG_VERSION"))
}

/// For a node of `up`: the run that `up` chose.
fn resume_chosen_run(
    fresh: Run,
    config: &RunConfig,
    store: Option<&Path>,
    id: &str,
    sink: &mut dyn EventSink,
) -> Run {
    if fresh.spec.run_id().to_string() == id {
        return fresh;
    }
    let mut kept = origins(store).into_iter();
    let chosen = kept.find(|run| run.spec.run_id().to_string() == id);
    chosen.and_then(|run| on_given_data(&run.spec, &fresh, config, sink)).unwrap_or(fresh)
}

/// Records the flags with the run, so that they find it again under other defaults, and its training samples.
pub(crate) fn record_start(disk: Option<&Disk>, config: &RunConfig, run: &Run) {
    prepare::record_seen(run);
    if let Some(Err(error)) = disk.map(|disk| Origin::record(disk, &flags(config))) {
        tracing::debug!(%error, "the flags of the run are not recorded");
    }
}

/// The flags in a form that does not depend on the current folder.
pub(in crate::train) fn flags(config: &RunConfig) -> Vec<String> {
    let files = config.data.as_ref().and_then(|data| data.parse::<Source>().ok()?.anywhere());
    let data = files.map(|files| files.to_string()).or_else(|| config.data.clone());
    RunConfig { data, init: None, ..config.clone() }.to_flags()
}

fn origins(store: Option<&Path>) -> Vec<Origin> {
    let folders = match store {
        Some(none) if none == Path::new(NONE) => Vec::new(),
        Some(folder) => vec![folder.to_owned()],
        None => {
            // `StateDir::runs` would open every database, and skip stores in other formats.
            let runs = StateDir::of_user().ok().and_then(|state| fs::read_dir(state.path()).ok());
            runs.into_iter().flatten().flatten().map(|entry| entry.path()).collect()
        }
    };
    let stores = folders.iter().flat_map(|folder| Disk::stores(folder));
    stores.flat_map(|store| Origin::all(&store)).collect()
}

/// The run, complete or not, that these flags gave before version 0.2.0.
fn by_known_defaults(
    kept: &[Origin],
    fresh: &Run,
    config: &RunConfig,
    sink: &mut dyn EventSink,
) -> Option<Run> {
    let mut legacy: Vec<_> = kept.iter().filter(|run| run.version.is_none()).collect();
    legacy.dedup_by_key(|run| run.spec.run_id());
    if legacy.iter().any(|run| run.spec == fresh.spec) {
        return None;
    }
    let defaults = Spec::builder().placement(Placement::SingleLayer).delta(Delta::F32).branches(1);
    let in_format_2 =
        RunConfig { settings: config.settings.clone().or(defaults), ..config.clone() };
    legacy.into_iter().find_map(|run| {
        let config = if is_earlier_format(&run.store) { &in_format_2 } else { config };
        legacy_run(config, run.spec.clone(), fresh, sink)
    })
}

/// The latest unfinished run that has every typed setting, and was begun with these flags or by another version.
fn by_typed_settings(
    kept: &[Origin],
    fresh: &Run,
    config: &RunConfig,
    sink: &mut dyn EventSink,
) -> Option<Run> {
    if kept.iter().any(|run| run.spec == fresh.spec) {
        return None;
    }
    let typed = flags(config);
    let is_same = |run: &Origin| run.flags.as_ref() == Some(&typed);
    // A spec records neither its recipe nor its private files.
    let kind = |spec: &Spec| (spec.network.layers.is_convolutional(), spec.network.objective);
    let is_candidate = |run: &Origin| {
        is_of_other_version(run)
            && !typed.is_empty()
            && (run.spec.form.may_be_legacy() || run.spec.hints().label == fresh.spec.hints().label)
            && config.settings.split.is_none_or(|rule| rule == run.spec.split_plan().rule)
            && run.spec.test_share().is_none_or(|share| Some(share) == config.reading.test_share)
            && (config.settings.recipe.is_none() || kind(&run.spec) == kind(&fresh.spec))
            && (!run.spec.data.starts_with(PRIVATE) || run.spec.form.table == fresh.spec.form.table)
    };
    let mut runs: Vec<_> = kept.iter().filter(|run| is_same(run) || is_candidate(run)).collect();
    runs.sort_by_key(|run| Reverse((is_same(run), run.opened)));
    runs.dedup_by_key(|run| run.spec.run_id());
    let is_complete = |spec: &Spec| kept.iter().any(|run| run.spec == *spec && run.is_complete());
    let specs = runs.into_iter().map(|run| &run.spec);
    specs.filter(|spec| is_related(spec, &fresh.spec) && !is_complete(spec)).find_map(|spec| {
        let run = on_given_data(spec, fresh, config, sink)?;
        run.with(config.settings.clone()).filter(|run| run.spec == *spec)
    })
}

/// Whether two runs may use the same files and starting model.
fn is_related(old: &Spec, new: &Spec) -> bool {
    kind_of(&old.data) == kind_of(&new.data)
        // The default network of a tuning has changed.
        && (old.start == new.start || initial_weights(old).is_some() && new.start.is_none() && new.frozen_weights().is_some())
        && old.hints().group_by == new.hints().group_by
        && old.hints().labels == new.hints().labels
        // An earlier version may have found other classes in the same table.
        && (old.form.classes.is_empty() || kind_of(&old.data) == "csv" || old.form.classes == new.form.classes)
}

/// The run of `spec`, if `--data` names its data set.
pub(crate) fn on_given_data(
    spec: &Spec,
    fresh: &Run,
    config: &RunConfig,
    sink: &mut dyn EventSink,
) -> Option<Run> {
    // Any split of private files fits their run, but only one has test samples that it was not trained on.
    let may_fit = !spec.data.starts_with(PRIVATE) || spec.split_plan() == fresh.spec.split_plan();
    let as_read = Run::of(spec.clone(), fresh.data.clone()).ok().filter(|_| may_fit);
    let run = as_read.or_else(|| {
        let source = config.data.as_ref()?.parse().ok()?;
        let data = prepare::read_for(spec, &source, config.reading.clone(), sink);
        Run::of(spec.clone(), data.ok()?).ok()
    })?;
    with_local_start_model(run, config.init.as_deref()).ok()
}

/// The run of `spec`, if these flags gave it in version 0.1.0.
fn legacy_run(
    config: &RunConfig,
    spec: Spec,
    fresh: &Run,
    sink: &mut dyn EventSink,
) -> Option<Run> {
    let old = &spec.form;
    let new = &fresh.spec.form;
    let is_related = old.may_be_legacy() && is_related(&spec, &fresh.spec);
    let shape = config.init.as_ref().map(|_| shape_of(&spec)).unwrap_or_default();
    let settings = is_related.then(|| config.settings.clone().or(shape))?;
    let build = |data| {
        Some(
            Spec { start: spec.start.clone(), ..settings.build_legacy(data).ok()? }
                .named_as(&spec, data),
        )
    };
    let today = build(&fresh.data)?;
    // Files are read again only if their split may be all that differs.
    let data = if today.data == spec.data {
        fresh.data.clone()
    } else if today.network.layers.layers() == spec.network.layers.layers()
        && (old.has_samples_of(new) || !old.table.is_empty())
    {
        let source = config.data.as_ref()?.parse().ok()?;
        prepare::read_for(&spec, &source, config.reading.clone(), sink).ok()?
    } else {
        return None;
    };
    let spec = build(&data).filter(|built| *built == spec)?;
    with_local_start_model(Run { spec, data, start: None }, config.init.as_deref()).ok()
}
