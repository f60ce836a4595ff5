//! Resumes the unfinished run that a command has begun, from its record.
//!
//! Rule: the same command on the same files continues its run, whatever today's defaults and readers would make of them.
//! Other flags or other files mean another run.

use std::{
    cmp::Reverse,
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    time::SystemTime,
};

use super::networks::NetworkFetcher;
use crate::{
    backbone::{FeaturesError, attach_frozen, blob_of, initial_weights, named_networks},
    cache::seen,
    data::{Data, Source},
    env::Env,
    events::{EventSink, notes::note},
    node::{JoinError, joining::backbone::NetworkSource},
    spec::{Features, Run, Spec, SpecBuilder},
    store::{Disk, Origin, StateDir, kept::opening::NONE, quick_model},
    train::{
        config::{
            RunConfig,
            run_inputs::{local_data, run_on},
        },
        prepare::{Compute, UnlessCancelled as _, Work as _, read_as_recorded, ready_to_resume},
    },
};

/// Files and folders whose times are compared. A larger set counts as changed.
const MAX_FILES: usize = 10_000_000;

/// The kept runs that a command may mean.
pub(super) struct UnfinishedRuns<'a> {
    env: &'a Env,
    config: &'a RunConfig,
    store: Option<&'a Path>,
    /// The latest comes first. A run is here once for each of its stores.
    origins: Vec<Origin>,
    /// Whether `up` has chosen the run, and has compared the files.
    is_chosen: bool,
}

/// Where the samples of a begun run are found.
enum Samples {
    InFiles(Data),
    InCache(Data),
    /// The files give the same samples, but in another order, or with other pixels or numbers.
    ReadAnew(Data),
    /// The files are the same, but give other samples. With the reason, if they are refused.
    Lost(Option<String>),
    /// The files are not the run's.
    None,
}

impl<'a> UnfinishedRuns<'a> {
    /// The runs that these flags have begun, in `store` or else in the user's stores.
    pub(super) fn of_flags(env: &'a Env, config: &'a RunConfig, store: Option<&'a Path>) -> Self {
        let kept = origins(env, store);
        let meant = BTreeSet::from_iter(
            kept.iter().filter(|run| is_meant(config, run)).map(|run| run.spec.run_id()),
        );
        let mut origins =
            Vec::from_iter(kept.into_iter().filter(|run| meant.contains(&run.spec.run_id())));

        let complete = BTreeSet::from_iter(
            origins.iter().filter(|run| run.is_complete()).map(|run| run.spec.run_id()),
        );
        origins.retain(|run| !complete.contains(&run.spec.run_id()));
        origins.sort_by_key(|run| Reverse(run.opened));
        Self { env, config, store, origins, is_chosen: false }
    }

    /// For a node of `up`: the run `id`, if a store has it.
    pub(super) fn chosen(
        env: &'a Env,
        config: &'a RunConfig,
        store: Option<&'a Path>,
        id: &str,
    ) -> Self {
        // Such a node may have a new store beside those that hold the run.
        let store = store.and_then(Path::parent);
        let mut origins = origins(env, store);
        origins.retain(|run| run.spec.run_id().to_string() == id);
        Self { env, config, store, origins, is_chosen: true }
    }

    /// The latest run whose samples can be had; `None` if the command means a new one.
    ///
    /// # Errors
    /// If the files are those of a run that cannot go on.
    pub(super) fn resume(
        &self,
        source: NetworkSource<'_>,
        sink: &mut dyn EventSink,
    ) -> Result<Option<Run>, JoinError> {
        let mut tried = BTreeSet::new();
        for origin in &self.origins {
            if tried.insert(origin.spec.run_id())
                && self.names_networks_of(&origin.spec)
                && let Some(run) = self.resume_one(&origin.spec, source, sink)?
            {
                return Ok(Some(run));
            }
        }
        Ok(None)
    }

    fn resume_one(
        &self,
        spec: &Spec,
        source: NetworkSource<'_>,
        sink: &mut dyn EventSink,
    ) -> Result<Option<Run>, JoinError> {
        let Self { env, config, .. } = *self;
        for origin in self.origins_of(spec) {
            quick_model::restore(env, &origin.store, spec);
        }

        let mut networks = NetworkFetcher::for_run(env, config, source);
        let mut work = Compute::for_spec(env, spec, sink).with_help(&mut networks, source.team);
        let (run, how) = match self.samples(&mut work, spec)? {
            Samples::InFiles(data) => (self.run_on(&mut work, spec, data)?, None),
            Samples::InCache(data) => {
                (self.run_on(&mut work, spec, data)?, Some("on the copy of its data in the cache"))
            }
            Samples::ReadAnew(data) => (
                self.moved_to(&mut work, spec, data)?,
                Some("on the same samples, as this version reads them"),
            ),
            Samples::Lost(reason) => return Err(self.cannot_resume(spec, reason)),
            Samples::None => return Ok(None),
        };
        let Some(run) = run else { return Ok(None) };
        let Some(run) = ready_to_resume(&work, run)? else { return Ok(None) };
        drop(work);

        let is_old = self.origins_of(spec).any(Origin::is_of_other_version);
        if !self.is_chosen
            && let Some(how) = how.or(is_old.then_some("as an earlier version began it"))
        {
            let id = run.spec.run_id().short();
            let way = self.way_to_drop(&run.spec);
            note(sink, format!("continuing run {id} {how}; to start again, use {way}"));
        }
        Ok(Some(run))
    }

    /// The files come first, because only they have the remarks and the names of the samples.
    fn samples(&self, work: &mut Compute<'_>, spec: &Spec) -> Result<Samples, JoinError> {
        let read = match read_as_recorded(work, self.config, spec).unless_cancelled()? {
            Ok(Some(data)) if spec.names_data(&data) => return Ok(Samples::InFiles(data)),
            read => read,
        };
        if self.is_chosen {
            return Ok(local_data(self.env, &spec.data)?.map_or(Samples::None, Samples::InCache));
        }
        if !self.has_only_reader_changed(spec) {
            // Before tables were typed, their rows had another order, so no id can show that a copied file is the same.
            let is_untyped = !spec.form.table.is_empty() && !spec.extensions().is_typed;
            return Ok(match read {
                Ok(Some(data)) if is_untyped && self.has_trained_on(spec, &data) => {
                    Samples::ReadAnew(data)
                }
                Ok(_) | Err(_) => Samples::None,
            });
        }
        if let Some(data) = local_data(self.env, &spec.data)? {
            return Ok(Samples::InCache(data));
        }

        Ok(match read {
            Ok(Some(data)) if self.has_trained_on(spec, &data) => Samples::ReadAnew(data),
            Ok(_) => Samples::Lost(None),
            Err(error @ FeaturesError::Data(_)) => Samples::Lost(Some(error.to_string())),
            Err(error) => return Err(error.into()),
        })
    }

    fn origins_of(&self, spec: &Spec) -> impl Iterator<Item = &Origin> {
        self.origins.iter().filter(move |origin| origin.spec == *spec)
    }

    /// False if `--features` names a path that has other weights by now.
    fn names_networks_of(&self, spec: &Spec) -> bool {
        let Some(typed @ Features::File(_)) = &self.config.settings.features else { return true };
        // A path that is gone leaves the copy in the cache.
        let Ok(named) = named_networks(self.env, typed) else { return true };
        let own = Vec::from_iter(
            spec.networks_of_result().chain(initial_weights(spec)).map(|id| blob_of(&id)),
        );
        named.iter().any(|id| own.contains(&blob_of(id)))
    }

    /// Whether another version began the run with these very flags, and no file has been touched since. This version
    /// would read the run's own files as before, so for its runs other samples mean other files.
    fn has_only_reader_changed(&self, spec: &Spec) -> bool {
        let Some(path) =
            self.config.source().ok().as_ref().and_then(Source::path).map(Path::to_owned)
        else {
            return false;
        };
        self.origins_of(spec).any(|origin| {
            origin.is_of_other_version()
                && origin.flags == Some(self.config.portable_flags())
                && is_untouched(&path, origin.begun)
        })
    }

    /// Whether the training samples of `data` are exactly those that this machine has recorded for the run.
    fn has_trained_on(&self, spec: &Spec, data: &Data) -> bool {
        let recorded = seen::recorded(self.env, &spec.data);
        !recorded.is_empty()
            && recorded == BTreeSet::from_iter(data.fingerprints())
            && Run::of(with_data_id(spec, data), data.clone()).is_ok()
    }

    fn run_on(
        &self,
        work: &mut Compute<'_>,
        spec: &Spec,
        data: Data,
    ) -> Result<Option<Run>, JoinError> {
        if let Some(frozen) = spec.frozen_weights()
            && attach_frozen(self.env, spec).is_err()
        {
            work.fetch(frozen)?;
        }
        Ok(run_on(self.env, spec, data, self.config))
    }

    /// Gives the run the id of `data`. Its checkpoints name no run, so they stay as they are.
    fn moved_to(
        &self,
        work: &mut Compute<'_>,
        spec: &Spec,
        data: Data,
    ) -> Result<Option<Run>, JoinError> {
        let Some(run) = self.run_on(work, &with_data_id(spec, &data), data)? else {
            return Ok(None);
        };
        for origin in self.origins_of(spec) {
            origin.replace_spec(&run.spec)?;
            quick_model::restore(self.env, &origin.store, &run.spec);
        }
        if self.store.is_none() {
            StateDir::of(self.env)?.move_run(spec, &run.spec)?;
        }
        Ok(Some(run))
    }

    fn cannot_resume(&self, spec: &Spec, refusal: Option<String>) -> JoinError {
        let id = spec.run_id().short();
        let cause = match refusal {
            Some(reason) => format!("this version refuses its files ({reason})"),
            None => "this version makes other samples of its files".to_owned(),
        };
        let store =
            self.store.map(|store| format!(" --store {}", store.display())).unwrap_or_default();
        let way = self.way_to_drop(spec);
        JoinError::Input(format!(
            "run {id}, which this command began, cannot go on: {cause}, and the cache has no copy of its data. To keep \
             its weights, but not the optimiser's state, run `ffp2p export --now --run {id}{store} --out begun.safetensors`, \
             and add `--init begun.safetensors` to this command. To start again, use {way}"
        ))
    }

    fn way_to_drop(&self, spec: &Spec) -> String {
        match self.store {
            Some(_) => "another --store".to_owned(),
            None => format!("`ffp2p runs rm {}`", spec.run_id().short()),
        }
    }
}

fn with_data_id(spec: &Spec, data: &Data) -> Spec {
    Spec { data: data.id().to_owned(), ..spec.clone() }
}

/// Whether the command of `config` has begun this run, as far as its flags tell.
fn is_meant(config: &RunConfig, run: &Origin) -> bool {
    // The recorded flags lack `--init`. A model that is named is later compared by its hash.
    let is_continued = run.spec.start.is_some() && initial_weights(&run.spec).is_none();
    if is_continued != config.init.is_some() {
        return false;
    }
    if let Some(flags) = &run.flags {
        // This version gives moved files the same run again, but not that of an earlier one.
        let own = config.portable_flags();
        let has_moved = || without_folder(flags).eq(without_folder(&own));
        return *flags == own || (run.is_of_other_version() && has_moved());
    }

    // The first versions recorded no flags, so the settings of the spec stand in.
    let typed = config.settings.by_flag();
    let own = SpecBuilder::of(&run.spec).by_flag();
    run.is_of_other_version()
        && !typed.is_empty()
        && typed.iter().all(|(flag, value)| own.get(flag) == Some(value))
}

/// The flags, with only the last part of each path.
fn without_folder(flags: &[String]) -> impl Iterator<Item = Option<&str>> {
    flags.iter().map(|flag| flag.rsplit(['/', '\\']).next())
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

/// Whether nothing at or below `path` was written, added or removed after `time`. A path that is gone counts as touched.
fn is_untouched(path: &Path, time: SystemTime) -> bool {
    let is_changed = |file: &fs::Metadata| last_change(file).is_none_or(|changed| changed > time);
    let mut steps = path.ancestors().filter_map(|step| step.symlink_metadata().ok());
    if steps.any(|step| step.is_symlink() && is_changed(&step)) {
        return false;
    }

    let mut open = vec![PathBuf::from(path)];
    // Links can make few files look like many.
    for _ in 0..MAX_FILES {
        let Some(path) = open.pop() else { return true };
        let Ok(found) = path.metadata() else { return false };
        if is_changed(&found) {
            return false;
        }
        if found.is_dir() {
            open.extend(
                fs::read_dir(&path).into_iter().flatten().flatten().map(|entry| entry.path()),
            );
        }
    }
    false
}

/// When a file was written, or an older one was moved to its place.
#[cfg(unix)]
fn last_change(file: &fs::Metadata) -> Option<SystemTime> {
    use std::{os::unix::fs::MetadataExt as _, time::Duration};

    let since = Duration::new(file.ctime().try_into().ok()?, file.ctime_nsec().try_into().ok()?);
    SystemTime::UNIX_EPOCH.checked_add(since)
}

#[cfg(not(unix))]
fn last_change(file: &fs::Metadata) -> Option<SystemTime> {
    file.modified().ok()
}

#[cfg(test)]
mod tests {
    use std::{fs::File, time::Duration};

    use tempfile::TempDir;

    use super::*;
    use crate::{
        Event, Job, JobControl, JobError,
        cache::{Cache, decoded::DecodedSet},
        model::Model,
        train::prepare::read_for,
    };

    /// A table, and a store with the first chapter of its run.
    struct Begun {
        folder: TempDir,
        env: Env,
    }

    impl Begun {
        fn new() -> Self {
            let folder = tempfile::tempdir().unwrap();
            let env = Job::new("digits").cache(folder.path().join("cache")).env().unwrap();
            let begun = Self { folder, env };
            begun.write(200);
            let control = JobControl::new();
            let stopped = begun.job().controlled_by(&control).train(|event: &Event| {
                if matches!(event, Event::Chapter { .. }) {
                    control.cancel();
                }
            });
            assert!(matches!(stopped, Err(JobError::Cancelled)));
            begun
        }

        fn path(&self, name: &str) -> PathBuf {
            self.folder.path().join(name)
        }

        fn write(&self, rows: usize) {
            let rows = (0..rows).map(|at| format!("{}.5,{}\n", at * 37 % 211, ["a", "b"][at % 2]));
            fs::write(self.path("t.csv"), format!("x,label\n{}", String::from_iter(rows))).unwrap();
        }

        fn job(&self) -> Job {
            Job::new(self.path("t.csv").to_str().unwrap())
                .settings(Spec::builder().epochs(3).batch_size(10))
                .cache(self.path("cache"))
                .store(self.path("store"))
        }

        fn origin(&self) -> Origin {
            Origin::all(&self.path("store")).remove(0)
        }

        fn change_spec(&self, change: impl FnOnce(&mut Spec)) -> Spec {
            let origin = self.origin();
            let mut spec = origin.spec.clone();
            change(&mut spec);
            origin.replace_spec(&spec).unwrap();
            spec
        }

        /// Moves the start of the run, so that its files are older or newer whatever the clock's resolution is.
        fn set_start(&self, version: &str, time: SystemTime) {
            let run = self.path("store/runs").join(self.origin().spec.run_id().to_string());
            fs::write(run.join("version"), version).unwrap();
            let version = File::options().write(true).open(run.join("version")).unwrap();
            version.set_modified(time).unwrap();
        }

        /// From now on, whatever the files give is taken for the work of another reader.
        fn predate_files(&self) {
            self.set_start("0.8.0", SystemTime::now() + Duration::from_secs(60));
        }

        fn cache_set(&self) {
            let source = Source::Csv { path: self.path("t.csv"), label: None };
            let data = read_for(
                &self.env,
                &self.origin().spec,
                &source,
                Default::default(),
                &mut |_: &Event| (),
            )
            .unwrap();
            let cache = Cache::of(&self.env).unwrap();
            DecodedSet::new(&cache, "table", String::new()).save(&data, |_| true).unwrap();
        }

        /// The model of the same command, and whether it went on from checkpoints.
        fn repeat(&self) -> Result<(Model, bool), JobError> {
            let mut is_restored = false;
            let model = self
                .job()
                .train(|event: &Event| is_restored |= matches!(event, Event::Restored { .. }))?;
            Ok((model, is_restored))
        }
    }

    fn other_id() -> String {
        format!("csv:{}", "ab".repeat(32))
    }

    #[test]
    fn a_run_goes_on_from_its_files_whatever_the_defaults_are_today() {
        let begun = Begun::new();
        let spec = begun.change_spec(|spec| spec.network.lr *= 0.5);
        begun.set_start("0.8.0", SystemTime::UNIX_EPOCH);
        let (model, is_restored) = begun.repeat().unwrap();
        assert!(is_restored && model.spec.run_id() == spec.run_id());
    }

    #[test]
    fn a_run_goes_on_from_the_cache_if_its_files_are_read_in_another_way() {
        let begun = Begun::new();
        let spec = begun.origin().spec;
        begun.cache_set();
        begun.write(260);
        begun.predate_files();
        let (model, is_restored) = begun.repeat().unwrap();
        assert!(is_restored && model.spec.run_id() == spec.run_id());
    }

    #[test]
    fn changed_files_begin_another_run_although_the_cache_has_the_old_set() {
        let begun = Begun::new();
        let spec = begun.origin().spec;
        begun.cache_set();
        begun.write(260);
        begun.set_start("0.8.0", SystemTime::UNIX_EPOCH);
        let (model, is_restored) = begun.repeat().unwrap();
        assert!(!is_restored && model.spec.data != spec.data);
    }

    #[test]
    fn other_files_that_look_untouched_begin_another_run() {
        let begun = Begun::new();
        begun.cache_set();
        begun.write(260);
        begun.set_start(env!("CARGO_PKG_VERSION"), SystemTime::now() + Duration::from_secs(60));
        assert!(!begun.repeat().unwrap().1);
    }

    #[test]
    fn corrected_labels_begin_another_run() {
        let begun = Begun::new();
        let text = fs::read_to_string(begun.path("t.csv")).unwrap();
        let swapped = text.replace(",a\n", ",c\n").replace(",b\n", ",a\n").replace(",c\n", ",b\n");
        fs::write(begun.path("t.csv"), swapped).unwrap();
        begun.set_start("0.8.0", SystemTime::UNIX_EPOCH);
        assert!(!begun.repeat().unwrap().1);
    }

    #[test]
    fn a_run_takes_a_new_data_id_if_its_samples_are_the_same() {
        let begun = Begun::new();
        let id = begun.origin().spec.data;
        begun.change_spec(|spec| spec.data = other_id());
        seen::write(&begun.env, &other_id(), &seen::recorded(&begun.env, &id)).unwrap();
        begun.predate_files();
        let (model, is_restored) = begun.repeat().unwrap();
        assert!(is_restored && model.spec.data == id);
        assert_eq!(Origin::all(&begun.path("store")).len(), 1);
    }

    #[test]
    fn a_run_whose_samples_are_lost_names_the_way_to_keep_its_weights() {
        let begun = Begun::new();
        begun.change_spec(|spec| spec.data = other_id());
        begun.predate_files();
        let error = begun.repeat().unwrap_err().to_string();
        for part in ["makes other samples", "export --now", "--init", "another --store"] {
            assert!(error.contains(part), "{error}");
        }
    }
}
