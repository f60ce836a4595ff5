//! The latest training of a project from the page: its store, and the model that it began with.
//!
//! With these, the same run continues after a crash, and is served to other machines after its end.
//!
//! Rule: they are kept apart from the user's other runs, so no other command lists, resumes or serves them.

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
    time::Duration,
};

use ffp2p_files::{atomic_file, create_private_folder};
use serde::{Deserialize, Serialize};

use super::Examples;
use crate::{
    backbone::{default_weights, pooled::is_features},
    env::Env,
    ff::Pretrained,
    model::Model,
    project::{
        ProjectError, failed,
        folder::{Project, now},
        refused,
        undo::forget_cached_models,
    },
    spec::{ADAPTER_BATCH_SIZE, Placement, Spec, pretrained_of, tuning_effort},
    store::{Disk, kept::listing::kept_runs},
    text::shown_path,
    train::config::RunConfig,
};

const NOTE: &str = "attempt.json";
const ID: &str = "id";
const START: &str = "start.safetensors";

#[derive(Clone, Debug, Deserialize, Serialize)]
struct Note {
    /// Another version may have other defaults. It finds an unfinished run again, but would not serve a finished one.
    version: String,
    examples: Examples,
    /// The hash of the project's model: the earlier one until the end, and then the result.
    model: Option<String>,
    is_finished: bool,
    #[serde(default)]
    tunes: bool,
    /// Its `--time`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    minutes: Option<u16>,
    /// For each photo, whether the quick model that the tuning replaces got it right.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    quick_results: BTreeMap<String, bool>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    federation: Option<Federation>,
    /// The id of its run, once it is finished.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    run: Option<String>,
}

/// What a training starts from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Init {
    /// An interrupted training, or else the project's model.
    Continue,
    Afresh,
    /// The pretrained network.
    Tune(Option<Federation>),
    /// The strongest network that can be tuned in this time.
    TuneWithin {
        minutes: u16,
    },
}

/// A training, finished or not.
#[derive(Clone, Debug)]
pub(crate) struct TrainingJob {
    project: Project,
    folder: PathBuf,
    note: Note,
}

fn model_hash(project: &Project) -> Option<String> {
    project.model().ok().map(|model| model.hash().to_string())
}

impl TrainingJob {
    pub(crate) fn project(&self) -> &Project {
        &self.project
    }

    pub(crate) fn examples(&self) -> &Examples {
        &self.note.examples
    }

    pub(crate) fn is_finished(&self) -> bool {
        self.note.is_finished
    }

    pub(crate) fn given(&self) -> RunConfig {
        let start = self.folder.join(START);
        let init = start.exists().then_some(start);
        let mut given = RunConfig { init, ..self.project.given(true) };
        if given.init.is_some() {
            given.settings.features = None;
        }
        if self.note.tunes {
            given.settings = Spec::builder().tune(true);
        }
        if let Some(federation) = self.federation() {
            federation.apply(&mut given);
        }
        given
    }

    pub(crate) fn time(&self) -> Option<Duration> {
        Some(Duration::from_secs(60 * u64::from(self.note.minutes?)))
    }

    pub(crate) fn federation(&self) -> Option<&Federation> {
        self.note.federation.as_ref()
    }

    /// If this is a tuning, the accuracy of the quick model before it, on the photos that the tuned one is judged on.
    pub(crate) fn quick_accuracy(&self) -> Option<f64> {
        let quick = &self.note.quick_results;
        if quick.is_empty() {
            return None;
        }
        let photos = self.project.reviewed_photos().filter(|photos| !photos.is_empty())?;
        let results: Vec<bool> =
            photos.iter().map(|photo| quick.get(photo).copied()).collect::<Option<_>>()?;
        Some(results.iter().filter(|is_right| **is_right).count() as f64 / results.len() as f64)
    }

    pub(crate) fn store(&self) -> PathBuf {
        self.folder.join("store")
    }

    /// Where training writes the model, for [`TrainingJob::finish`].
    pub(crate) fn out(&self) -> PathBuf {
        self.folder.join("model.safetensors")
    }

    /// Lets a node serve the store without the secret that it had, once the owner shares the project with the room.
    pub(crate) fn unlock(&self) {
        for run in fs::read_dir(self.store().join("runs")).into_iter().flatten().flatten() {
            // If the marker stays, the node refuses to start and names it.
            drop(fs::remove_file(run.path().join("needs-secret")));
        }
    }

    /// Makes the result the project's model. `rescued` is where the training put it if it could not write [`TrainingJob::out`].
    pub(crate) fn finish(&mut self, rescued: Option<&Path>) -> Result<(), ProjectError> {
        let out = self.out();
        let file = if out.exists() { &out } else { rescued.unwrap_or(&out) };
        if !file.exists() {
            return refused(
                "the model could not be saved; check that the disk has room, and train again",
            );
        }

        let model = Model::load(file)?;
        self.project.adopt(&model, self.note.examples.clone()).or_else(|error| {
            let file = shown_path(&std::path::absolute(file).unwrap_or_else(|_| file.to_owned()));
            refused(format!("{error}; until you train again, the model is in {file}"))
        })?;

        env!("CARGO_PKG_VERSION").clone_into(&mut self.note.version);
        self.note.model = Some(model.hash().to_string());
        self.note.is_finished = true;
        // A tuning may end with the model of its quick run.
        let tuning = self.run_with_baseline();
        self.note.run = Some(tuning.as_ref().unwrap_or(&model.spec).run_id().to_string());
        self.save()?;
        fs::remove_file(file).map_err(failed(&self.folder))
    }

    fn run_with_baseline(&self) -> Option<Spec> {
        Disk::runs(&self.store()).ok()?.into_iter().find(|spec| spec.baseline().is_some())
    }

    fn save(&self) -> Result<(), ProjectError> {
        let path = self.folder.join(NOTE);
        let json = serde_json::json!(self.note);
        atomic_file::replace(&path, json.to_string().as_bytes()).map_err(failed(&path))
    }
}

/// A machine with fewer photos could not fill a batch after its test photos are held out.
const MIN_OWN_PHOTOS: usize = 24;
/// The steps that a machine of version 0.3.0 trains between two averagings.
const BRANCH_STEPS: u64 = 8;

/// The settings of a tuning in which some machines keep their photos, and so train on them themselves.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub(crate) struct Federation {
    /// The ids of the contributors that take part, besides the host.
    machines: Vec<String>,
    side: usize,
    batch_size: usize,
    epoch_steps: u64,
    /// A federated run's id does not depend on the photos. Without a seed that does, a machine would answer a
    /// training on other photos with the model that it has.
    seed: u64,
    /// False up to version 0.3.0, whose page chose the chapters itself.
    #[serde(default)]
    follows_recipe: bool,
}

impl Project {
    /// The latest training, unless the examples or the model have changed since.
    pub(crate) fn job(&self) -> Option<TrainingJob> {
        self.latest_job().filter(|TrainingJob { note, .. }| {
            (!note.is_finished || note.version == env!("CARGO_PKG_VERSION"))
                && note.examples == Examples::of(self)
                && note.model == model_hash(self)
        })
    }

    /// Whether its latest training has finished, as this run.
    pub(crate) fn has_model_of(&self, run: &str) -> bool {
        self.latest_job().is_some_and(|job| job.note.run.as_deref() == Some(run))
    }

    /// The latest training, whatever has changed since.
    fn latest_job(&self) -> Option<TrainingJob> {
        let folder = self.job_path();
        let note: Note = serde_json::from_slice(&fs::read(folder.join(NOTE)).ok()?).ok()?;
        Some(TrainingJob { project: self.clone(), folder, note })
    }

    /// Drops the latest training, and begins an empty log.
    pub(crate) fn restart_log(&self) -> Result<(), ProjectError> {
        let folder = self.job_path();
        self.forget_job()?;
        // There may be none.
        let _ = fs::remove_file(self.log_path());
        create_private_folder(&folder).map_err(failed(&folder))?;
        fs::write(folder.join(ID), now().to_string()).map_err(failed(&folder))
    }

    /// Tells the latest training, and so its log, from earlier ones.
    pub(crate) fn job_id(&self) -> Option<String> {
        fs::read_to_string(self.job_path().join(ID)).ok()
    }

    /// The training that was interrupted, or else a new one, whose log is empty.
    pub(crate) fn begin_job(&self, beginning: Init) -> Result<TrainingJob, ProjectError> {
        self.settings()?;
        let afresh = beginning != Init::Continue;
        let minutes =
            if let Init::TuneWithin { minutes } = beginning { Some(minutes) } else { None };
        let (tunes, federation) = match beginning {
            Init::Tune(federation) => (true, federation),
            Init::TuneWithin { .. } => (true, None),
            Init::Continue | Init::Afresh => (self.given(afresh).settings.tune.is_some(), None),
        };

        if let Some(job) = self.job()
            && !job.is_finished()
        {
            let is_alike = job.note.tunes == tunes
                && job.note.minutes == minutes
                && job.note.federation == federation;
            if !afresh || (is_alike && job.given().init.is_none()) {
                return Ok(job);
            }
        }

        let folder = self.job_path();
        let model = model_hash(self);
        self.pin_network()?;
        self.restart_log()?;
        if let Some(start) = self.given(afresh).init {
            fs::copy(&start, folder.join(START)).map_err(failed(&folder))?;
        }

        let version = env!("CARGO_PKG_VERSION").to_owned();
        let examples = Examples::of(self);
        let quick_results =
            if tunes { self.quick_results().unwrap_or_default() } else { BTreeMap::new() };
        let note = Note {
            version,
            examples,
            model,
            is_finished: false,
            tunes,
            minutes,
            quick_results,
            federation,
            run: None,
        };
        let job = TrainingJob { project: self.clone(), folder, note };
        job.save()?;
        Ok(job)
    }

    pub(in crate::project) fn forget_job(&self) -> Result<(), ProjectError> {
        let folder = self.job_path();
        if let Some(tuning) = self.latest_job().and_then(|job| job.run_with_baseline()) {
            let env = Env::process();
            forget_cached_models(env, &[tuning], &kept_runs(env));
        }
        // Without its note, the rest is never used.
        let _ = fs::remove_file(folder.join(NOTE));
        match fs::remove_dir_all(&folder) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(failed(&folder)(error)),
            _ => Ok(()),
        }
    }

    /// A training on other examples is of use only after an undo.
    pub(in crate::project) fn forget_stale_job(&self) {
        if self.job().is_none() {
            // The next training tries again.
            drop(self.forget_job());
        }
    }

    /// Whether any photo stayed on its machine.
    pub(crate) fn has_remote_photos(&self) -> bool {
        self.classes().iter().flat_map(|class| &class.photos).any(|photo| is_features(photo))
    }

    /// Plans a tuning with those of the contributors in `present` that have enough photos.
    pub(crate) fn federation(&self, present: &[String]) -> Result<Federation, ProjectError> {
        let classes = self.classes();
        let here = classes
            .iter()
            .flat_map(|class| &class.photos)
            .filter(|photo| !is_features(photo))
            .count();
        let counts = self
            .contributed()
            .into_iter()
            .map(|(id, by_class)| (id, by_class.values().sum::<usize>()));
        let (machines, counts): (Vec<_>, Vec<_>) =
            counts.filter(|(id, count)| present.contains(id) && *count >= MIN_OWN_PHOTOS).unzip();
        if here < MIN_OWN_PHOTOS {
            return refused(format!(
                "to tune, this machine needs {MIN_OWN_PHOTOS} photos of its own; add some"
            ));
        }
        if machines.is_empty() {
            return refused(format!(
                "tuning needs the machines that have the other photos, at least {MIN_OWN_PHOTOS} each; invite them, or take their photos out"
            ));
        }

        let batch_size = ADAPTER_BATCH_SIZE;
        let trained = (here + counts.iter().sum::<usize>()) * 9 / 10;
        let network = default_weights().networks().last();
        let pretrained = network
            .and_then(|weights| pretrained_of(&weights).for_tuning())
            .unwrap_or(Pretrained::DEFAULT);
        let (side, _) = tuning_effort(
            &Spec::builder().placement(Placement::Federated),
            pretrained,
            self.photo_side()?,
            trained as u32,
        );

        let epoch_steps = (trained / batch_size).next_multiple_of(machines.len() + 1) as u64;
        let photos =
            blake3::hash(serde_json::json!([Examples::of(self), machines]).to_string().as_bytes());
        let seed = photos.as_bytes().first_chunk().copied().map_or(0, u32::from_le_bytes).into();
        Ok(Federation { machines, side, batch_size, epoch_steps, seed, follows_recipe: true })
    }
}

impl Federation {
    pub(crate) fn machines(&self) -> &[String] {
        &self.machines
    }

    /// Each machine trains one branch of every chapter.
    pub(super) fn apply(&self, config: &mut RunConfig) {
        config.reading.image_size = Some(self.side);
        config.settings.placement = Some(Placement::Federated);
        config.settings.branches = u16::try_from(self.machines.len() + 1).ok();
        config.settings.batch_size = Some(self.batch_size);
        config.settings.epoch_steps = Some(self.epoch_steps);
        let chapter_steps = BRANCH_STEPS * (self.machines.len() as u64 + 1);
        config.settings.chapter_steps =
            (!self.follows_recipe).then_some(chapter_steps.min(self.epoch_steps));
        config.settings.seed = Some(self.seed);
    }
}
