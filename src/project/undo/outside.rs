//! What a project leaves outside its folder: runs in the state folder, and cached copies of its data.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    io,
    path::{MAIN_SEPARATOR, Path},
};

use ffp2p_proto::Hash;

use crate::{
    backbone,
    cache::{
        decoded::forget_sets,
        features::FeatureCache,
        models::{model_path, remove_if_ours},
        previews::PreviewCache,
        seen,
    },
    data::FileHash,
    env::Env,
    model::{Model, baseline_names},
    project::{
        error::{ProjectError, refused},
        folder::Project,
    },
    spec::Spec,
    store::{KeptRun, Origin, StateDir},
};

/// Removes the initial and quick models of these runs from the cache, unless one of the `remaining` runs needs them.
pub(in crate::project) fn forget_cached_models(env: &Env, specs: &[Spec], remaining: &[KeptRun]) {
    let start = |spec: &Spec| Some(spec.start.as_ref()?.blob()?.hash);
    let path = |name: Hash| model_path(env, &name.to_string()).ok();
    let needed: Vec<_> = remaining
        .iter()
        .flat_map(|run| baseline_names(&run.spec).chain(start(&run.spec)))
        .collect();
    // A tuning may start from the pretrained network, which is no model of this project.
    let starts = specs
        .iter()
        .filter_map(start)
        .filter(|name| path(*name).is_some_and(|path| Model::load(&path).is_ok()));
    for name in
        specs.iter().flat_map(baseline_names).chain(starts).filter(|name| !needed.contains(name))
    {
        // It is only a copy, and `ffp2p forget` finds it too.
        drop(path(name).as_deref().map(remove_if_ours));
    }
}

/// The hashes of all files below a folder.
fn hashes(folder: &Path) -> BTreeSet<FileHash> {
    let mut open = vec![folder.to_owned()];
    let mut all = BTreeSet::new();
    while let Some(folder) = open.pop() {
        for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
            let mut hasher = blake3::Hasher::new();
            match entry.file_type() {
                Ok(kind) if kind.is_dir() => open.push(entry.path()),
                Ok(kind) if kind.is_file() => {
                    let read = File::open(entry.path())
                        .and_then(|mut file| io::copy(&mut file, &mut hasher));
                    if read.is_ok() {
                        all.insert(*hasher.finalize().as_bytes());
                    }
                }
                _ => {}
            }
        }
    }
    all
}

/// Removes the features and the decoded copies of the photos below a folder from the caches.
pub(super) fn forget_photos(env: &Env, folder: &Path) {
    forget_files(env, &hashes(folder));
}

pub(in crate::project) fn forget_files(env: &Env, photos: &BTreeSet<FileHash>) {
    if !photos.is_empty() {
        backbone::forget_photos(env, photos);
        forget_sets(env, photos, &[]);
        PreviewCache::forget(env, photos);
    }
}

/// The name of the project in `projects` whose files a run was trained on.
fn owner(run: &KeptRun, projects: &Path) -> Option<String> {
    let flags =
        run.stores.iter().flat_map(|store| Origin::all(store)).filter_map(|origin| origin.flags);
    let data = run.data().or_else(|| flags.flatten().skip_while(|flag| flag != "--data").nth(1))?;
    let (_, path) = data.split_once(':')?;
    let projects = std::path::absolute(projects).ok()?;
    let within = path.strip_prefix(projects.to_str()?)?.strip_prefix(MAIN_SEPARATOR)?;
    within.split(MAIN_SEPARATOR).next().map(str::to_owned)
}

impl Project {
    /// The `runs` that were trained on its files.
    pub(crate) fn own_runs<'a>(&self, runs: &'a [KeptRun]) -> Vec<&'a KeptRun> {
        let data = self.model().ok().map(|model| model.spec.data);
        let own = runs.iter().filter(|run| {
            let Some(name) = owner(run, self.root()) else { return false };
            // The folder may have been renamed since.
            name == self.name()
                || (!self.root().join(name).exists() && data.as_ref() == Some(&run.spec.data))
        });
        own.collect()
    }

    /// Tells its runs where their data lie after a rename.
    pub(in crate::project) fn hand_runs_to(&self, renamed: &Self) {
        let (Ok(state), Some(source)) = (StateDir::of(Env::process()), renamed.source().anywhere())
        else {
            return;
        };
        let runs = state.runs();
        for run in runs.iter().filter(|run| owner(run, self.root()).as_deref() == Some(self.name()))
        {
            // `own_runs` still knows the latest ones by their data.
            drop(state.note_data(&run.spec, &source));
        }
    }

    /// Empties the caches of its text encoders, because nothing tells which records came from its earlier tables.
    fn forget_texts(&self, specs: &[Spec]) {
        let env = Env::process();
        let current = self.text_encoding().map(|(encoder, _)| encoder);
        let used = specs.iter().filter_map(|spec| spec.form.text_encoder());
        for encoder in used.chain(&current) {
            for cache in
                [FeatureCache::of_own(env, encoder), FeatureCache::of_helpers(env, encoder)]
            {
                // `ffp2p forget` finds it too.
                drop(cache.and_then(|mut cache| cache.clear()));
            }
        }
    }

    pub(super) fn forget_runs_and_caches(&self) -> Result<(), ProjectError> {
        let env = Env::process();
        let state = StateDir::of(env).ok();
        let all = state.as_ref().map(StateDir::runs).unwrap_or_default();
        let runs = self.own_runs(&all);
        if let Some(run) = runs.iter().find(|run| run.in_use) {
            let id = run.id().short();
            return refused(format!("run {id} of this project is in use; stop its process first"));
        }

        self.forget_job()?;
        let specs = runs.iter().map(|run| run.spec.clone());
        let specs: Vec<_> = specs.chain(self.model().ok().map(|model| model.spec)).collect();
        for run in runs {
            let removed = state.as_ref().map_or(Ok(()), |state| state.remove(run));
            removed.or_else(|error| refused(error.to_string()))?;
        }

        let remaining = state.as_ref().map(StateDir::runs).unwrap_or_default();
        forget_cached_models(env, &specs, &remaining);
        forget_photos(env, self.path());
        self.forget_texts(&specs);
        let sets: Vec<_> = specs.into_iter().map(|spec| spec.data).collect();
        for id in &sets {
            seen::forget(env, id);
        }
        forget_sets(env, &BTreeSet::new(), &sets);
        Ok(())
    }
}
