//! Resumes runs from earlier versions, whose flags produce a different spec under today's defaults.
//!
//! Rule: the same command continues its run across an upgrade. Within one version, other flags mean another run.

use std::{cmp::Reverse, fs, path::Path};

use crate::{
    backbone::{blob_of, causes_in_settings, initial_weights},
    cache::models::kept_model,
    data::{Data, PRIVATE, SplitRecord, kind_of},
    env::{Cancelled, Env},
    events::{EventSink, notes::note},
    ff::Delta,
    model::baseline_file,
    spec::{DefaultsVersion, Placement, Run, Spec, SpecBuilder, shape_of},
    store::{Disk, Origin, StateDir, is_earlier_format, kept::opening::NONE, quick_model},
    train::{
        config::{
            RunConfig,
            run_inputs::{on_given_data, read_given_files, run_on, with_local_start_model},
        },
        prepare::{
            Compute, DataRequest, UnlessCancelled as _, Work as _, fine_tuning::late_fit::fit,
            read_for, samples_of, trial::TrialError,
        },
    },
};

/// The kept runs that a command may mean. A run whose files cannot be read as it needs them is not the command's.
pub(crate) struct EarlierRuns<'a> {
    env: &'a Env,
    config: &'a RunConfig,
    store: Option<&'a Path>,
    /// The unfinished runs that these very flags began, the latest first.
    unfinished: Vec<Origin>,
}

/// Settings that may give an unfinished run. The job prepares them to find out.
pub(crate) struct Candidate<'a> {
    pub(crate) config: RunConfig,
    begun: &'a Spec,
}

impl<'a> EarlierRuns<'a> {
    /// Looks in `store`, or else in the user's stores.
    pub(crate) fn find(env: &'a Env, config: &'a RunConfig, store: Option<&'a Path>) -> Self {
        let typed = config.portable_flags();
        let mut kept = origins(env, store);
        kept.sort_by_key(|run| Reverse(run.opened));
        let own = Vec::from_iter(
            kept.iter().filter(|run| run.flags.as_ref() == Some(&typed)).map(|run| &run.spec),
        );
        let complete = kept.iter().filter(|run| own.contains(&&run.spec) && run.is_complete());
        let complete = Vec::from_iter(complete.map(|run| run.spec.clone()));

        kept.retain(|run| run.flags.as_ref() == Some(&typed) && !complete.contains(&run.spec));
        for run in &kept {
            quick_model::restore(env, &run.store, &run.spec);
        }
        Self { env, config, store, unfinished: kept }
    }

    /// The unfinished run that these very flags began, where they would lead to other features today, or be refused.
    ///
    /// It is looked for first, because it needs neither the backbone nor a valid fresh run.
    pub(crate) fn begun_under_other_rules(
        &self,
        sink: &mut dyn EventSink,
    ) -> Result<Option<Run>, Cancelled> {
        let Some(Origin { spec, .. }) =
            self.unfinished.iter().find(|run| self.has_other_rules(run))
        else {
            return Ok(None);
        };
        let Ok(request) = DataRequest::from_flags(self.config, None) else { return Ok(None) };
        let mut work = Compute::for_spec(self.env, spec, sink);

        // Small pictures take this path at every resume, so they are first read as a fresh run reads them, from the same cache.
        if !self.is_refused(spec)
            && has_pixels(spec)
            && let Ok(data) = work.read(&request).unless_cancelled()?
            && data.has_id(&spec.data)
        {
            return Ok(run_on(self.env, spec, data, self.config));
        }
        let request = DataRequest { hints: spec.hints(), ..request };
        let Ok(data) = samples_of(&mut work, spec, &request).unless_cancelled()? else {
            return Ok(None);
        };
        Ok(run_on(self.env, spec, data, self.config))
    }

    fn has_other_rules(&self, run: &Origin) -> bool {
        let RunConfig { settings, reading, init, .. } = self.config;
        let spec = &run.spec;
        // A fresh run makes a lost quick model again.
        if spec.baseline().is_some() && baseline_file(self.env, spec).is_none() {
            return false;
        }

        let may_get_features = init.is_none()
            && settings.features.is_none()
            && causes_in_settings(settings, reading).is_empty();
        // Another version may have chosen another encoder.
        let has_old_texts = spec.form.has_texts() && is_of_other_version(run);
        // No row of defaults leads to its features, and today's may take hours.
        let has_old_photos = spec.quick_backbone().is_some()
            && defaults_of(run).is_none()
            && spec.start.is_none()
            && init.is_none();
        (may_get_features && has_pixels(spec))
            || self.is_refused(spec)
            || has_old_texts
            || has_old_photos
    }

    fn is_refused(&self, spec: &Spec) -> bool {
        spec.check_learns().is_err()
            || (spec.form.backbone().is_some()
                && self.config.settings.check_for_features().is_err())
    }

    /// The flags with the defaults of the version that began an unfinished run on photos with them.
    ///
    /// Today's would first compute other features, maybe for hours, and would not make a missing quick model again.
    pub(crate) fn with_earlier_defaults(&self) -> Option<Candidate<'_>> {
        let typed = &self.config.settings;
        for run in &self.unfinished {
            if run.spec.quick_backbone().is_some()
                && let Some(version) = defaults_of(run)
            {
                let settings = typed.clone().or(Spec::builder().defaults(version));
                if settings.resolved_defaults().photos != typed.resolved_defaults().photos {
                    let config = RunConfig { settings, ..self.config.clone() };
                    return Some(Candidate { config, begun: &run.spec });
                }
            }
        }
        None
    }

    /// The run that a candidate gave, if it is an unfinished one. Otherwise the user is told why today's defaults apply.
    pub(crate) fn confirm(
        &self,
        candidate: &Candidate<'_>,
        run: Run,
        sink: &mut dyn EventSink,
    ) -> Result<Option<Run>, Cancelled> {
        if self.unfinished.iter().any(|kept| kept.spec == run.spec) {
            return Ok(Some(run));
        }
        // Today's specs list no samples, but the same flags on the same data mean that run.
        if lists_samples(candidate.begun)
            && let Some(run) = run_on(self.env, candidate.begun, run.data, self.config)
            && self.has_quick_model(&run)?
        {
            return Ok(Some(run));
        }

        let id = candidate.begun.run_id().short();
        let way = self.way_to_drop(candidate.begun);
        let message = format!(
            "run {id} of an earlier version has other inputs, so today's defaults apply; to skip this check next time, use {way}"
        );
        note(sink, message);
        Ok(None)
    }

    /// Whether a run has any quick model that it needs. A late one is fitted now, because no fresh run makes it.
    fn has_quick_model(&self, run: &Run) -> Result<bool, Cancelled> {
        let env = self.env;
        if run.spec.baseline().is_none() || baseline_file(env, &run.spec).is_some() {
            return Ok(true);
        }
        let inputs = run.spec.late_fit_inputs().and_then(|id| kept_model(env, blob_of(id)));
        let Some(inputs) = inputs else { return Ok(false) };
        match fit(env, run, &inputs, &env.pool(), &|_, _, _| env.check()) {
            Ok(_) => Ok(true),
            Err(TrialError::Failed) => Ok(false),
            Err(TrialError::Cancelled) => Err(Cancelled),
        }
    }

    /// Tells the user of a begun run that is continued in place of a fresh one.
    pub(crate) fn resume(&self, begun: Run, sink: &mut dyn EventSink) -> Run {
        // Runs on pixels are also found in this way within one version.
        if begun.spec.quick_backbone().is_some() {
            self.note_continuing(&begun.spec, sink);
        }
        begun
    }

    /// The unfinished run that these very flags began, on files that are refused today.
    pub(crate) fn begun_on_refused_files(
        &self,
        sink: &mut dyn EventSink,
    ) -> Result<Option<Run>, Cancelled> {
        let (Ok(source), Some(Origin { spec, .. })) =
            (self.config.source(), self.unfinished.first())
        else {
            return Ok(None);
        };
        let data = read_for(self.env, spec, &source, self.config.reading.clone(), sink);
        let Ok(data) = data.unless_cancelled()? else { return Ok(None) };
        Ok(run_on(self.env, spec, data, self.config))
    }

    /// For a node of `up`: the run `id` that `up` chose, or else `fresh`.
    pub(crate) fn chosen_or(
        &self,
        fresh: Run,
        id: &str,
        sink: &mut dyn EventSink,
    ) -> Result<Run, Cancelled> {
        if fresh.spec.run_id().to_string() == id {
            return Ok(fresh);
        }
        let kept = origins(self.env, self.store);
        let Some(chosen) = kept.iter().find(|run| run.spec.run_id().to_string() == id) else {
            return Ok(fresh);
        };
        Ok(on_given_data(self.env, &chosen.spec, &fresh, self.config, sink)?.unwrap_or(fresh))
    }

    /// The kept run that these flags started under other defaults, or else `fresh`.
    pub(crate) fn kept_or(&self, fresh: Run, sink: &mut dyn EventSink) -> Result<Run, Cancelled> {
        let kept = origins(self.env, self.store);
        let mut earlier = self.by_known_defaults(&kept, &fresh, sink)?;
        if earlier.is_none() {
            earlier = self.by_typed_settings(&kept, &fresh, sink)?;
        }

        match earlier {
            Some(earlier) if earlier.spec != fresh.spec => {
                self.note_continuing(&earlier.spec, sink);
                Ok(earlier)
            }
            _ => Ok(fresh),
        }
    }

    /// The run, complete or not, that these flags gave before version 0.2.0.
    fn by_known_defaults(
        &self,
        kept: &[Origin],
        fresh: &Run,
        sink: &mut dyn EventSink,
    ) -> Result<Option<Run>, Cancelled> {
        let mut legacy: Vec<_> = kept.iter().filter(|run| run.version.is_none()).collect();
        legacy.dedup_by_key(|run| run.spec.run_id());
        if legacy.iter().any(|run| run.spec == fresh.spec) {
            return Ok(None);
        }

        let typed = &self.config.settings;
        let defaults =
            Spec::builder().placement(Placement::SingleLayer).delta(Delta::F32).branches(1);
        let in_format_2 = typed.clone().or(defaults);
        for run in legacy {
            let settings = if is_earlier_format(&run.store) { &in_format_2 } else { typed };
            if let Some(run) = self.legacy_run(settings, &run.spec, fresh, sink)? {
                return Ok(Some(run));
            }
        }
        Ok(None)
    }

    /// The run of `spec`, if these settings gave it in version 0.1.0.
    fn legacy_run(
        &self,
        settings: &SpecBuilder,
        spec: &Spec,
        fresh: &Run,
        sink: &mut dyn EventSink,
    ) -> Result<Option<Run>, Cancelled> {
        let old = &spec.form;
        if !old.may_be_legacy() || !is_related(spec, &fresh.spec) {
            return Ok(None);
        }
        let shape =
            if self.config.init.is_some() { shape_of(spec) } else { SpecBuilder::default() };
        let settings = settings.clone().or(shape);
        let Some(today) = legacy_spec(&settings, spec, &fresh.data) else { return Ok(None) };

        // Files are read again only if their split may be all that differs.
        let data = if today.data == spec.data {
            fresh.data.clone()
        } else if today.network.layers.layers() == spec.network.layers.layers()
            && (old.has_samples_of(&fresh.spec.form) || !old.table.is_empty())
            && let Some(data) = read_given_files(self.env, spec, self.config, sink)?
        {
            data
        } else {
            return Ok(None);
        };

        Ok(match legacy_spec(&settings, spec, &data) {
            Some(built) if built == *spec => {
                let run = Run { spec: built, data, start: None };
                with_local_start_model(self.env, run, self.config.init.as_deref()).ok()
            }
            _ => None,
        })
    }

    /// The latest unfinished run that has every typed setting, and was begun with these flags or by another version.
    fn by_typed_settings(
        &self,
        kept: &[Origin],
        fresh: &Run,
        sink: &mut dyn EventSink,
    ) -> Result<Option<Run>, Cancelled> {
        if kept.iter().any(|run| run.spec == fresh.spec) {
            return Ok(None);
        }

        let typed = self.config.portable_flags();
        let has_same_flags = |run: &Origin| run.flags.as_ref() == Some(&typed);
        let mut runs = Vec::from_iter(kept.iter().filter(|run| {
            has_same_flags(run)
                || (is_of_other_version(run)
                    && !typed.is_empty()
                    && may_mean(self.config, &run.spec, &fresh.spec))
        }));
        runs.sort_by_key(|run| Reverse((has_same_flags(run), run.opened)));
        runs.dedup_by_key(|run| run.spec.run_id());

        for Origin { spec, .. } in runs {
            if is_related(spec, &fresh.spec)
                && !kept.iter().any(|run| run.spec == *spec && run.is_complete())
                && let Some(run) = on_given_data(self.env, spec, fresh, self.config, sink)?
                && let Some(run) = run.with(self.config.settings.clone())
                && run.spec == *spec
                && (!lists_samples(spec) || self.has_quick_model(&run)?)
            {
                return Ok(Some(run));
            }
        }
        Ok(None)
    }

    fn way_to_drop(&self, spec: &Spec) -> String {
        match self.store {
            Some(_) => "another --store".to_owned(),
            None => format!("`ffp2p runs rm {}`", spec.run_id().short()),
        }
    }

    fn note_continuing(&self, earlier: &Spec, sink: &mut dyn EventSink) {
        let id = earlier.run_id().short();
        let way = self.way_to_drop(earlier);
        let why = if earlier.data.starts_with(PRIVATE) {
            "which this command left unfinished"
        } else {
            "which an earlier version began with every setting that was typed"
        };
        let message =
            format!("continuing run {id}, {why}; to start again with today's defaults, use {way}");
        note(sink, message);
    }
}

fn origins(env: &Env, store: Option<&Path>) -> Vec<Origin> {
    let folders = match store {
        Some(none) if none == Path::new(NONE) => Vec::new(),
        Some(folder) => vec![folder.to_owned()],
        None => {
            // `StateDir::runs` would open every database, and skip stores in other formats.
            let runs = StateDir::of(env).ok().and_then(|state| fs::read_dir(state.path()).ok());
            runs.into_iter().flatten().flatten().map(|entry| entry.path()).collect()
        }
    };
    let stores = folders.iter().flat_map(|folder| Disk::stores(folder));
    stores.flat_map(|store| Origin::all(&store)).collect()
}

fn is_of_other_version(run: &Origin) -> bool {
    run.version.as_deref() != Some(env!("CARGO_PKG_VERSION"))
}

fn defaults_of(run: &Origin) -> Option<DefaultsVersion> {
    DefaultsVersion::of_program(run.version.as_deref()?)
}

/// Whether it has the record of training samples that versions 0.6 to 0.8 put into a spec.
pub(super) fn lists_samples(spec: &Spec) -> bool {
    spec.split_record().is_some_and(SplitRecord::has_samples)
}

fn has_pixels(spec: &Spec) -> bool {
    kind_of(&spec.data) == "folder" && spec.form.backbone().is_none()
}

/// Whether flags that give `fresh` today agree with `old` in what its settings do not show.
fn may_mean(config: &RunConfig, old: &Spec, fresh: &Spec) -> bool {
    // A spec records neither its recipe nor its private files.
    let kind = |spec: &Spec| (spec.network.layers.is_convolutional(), spec.network.objective);
    (old.form.may_be_legacy() || old.hints().label == fresh.hints().label)
        && config.settings.split.is_none_or(|rule| rule == old.split_plan().rule)
        && old.test_share().is_none_or(|share| Some(share) == config.reading.test_share)
        && (config.settings.recipe.is_none() || kind(old) == kind(fresh))
        && (!old.data.starts_with(PRIVATE) || old.form.table == fresh.form.table)
}

/// Whether two runs may use the same files and starting model.
fn is_related(old: &Spec, new: &Spec) -> bool {
    // The default network of a tuning has changed.
    let has_new_default =
        initial_weights(old).is_some() && new.start.is_none() && new.frozen_weights().is_some();
    // An earlier version may have found other classes in the same table.
    let may_have_same_classes = old.form.classes.is_empty()
        || kind_of(&old.data) == "csv"
        || old.form.classes == new.form.classes;
    kind_of(&old.data) == kind_of(&new.data)
        && (old.start == new.start || has_new_default)
        && old.hints().group_by == new.hints().group_by
        && old.hints().labels == new.hints().labels
        && may_have_same_classes
}

/// The spec that version 0.1.0 made of these settings, with the names of `kept`; `None` if they do not fit the data.
fn legacy_spec(settings: &SpecBuilder, kept: &Spec, data: &Data) -> Option<Spec> {
    let built = settings.build_legacy(data).ok()?;
    Some(Spec { start: kept.start.clone(), ..built }.named_as(kept, data))
}
