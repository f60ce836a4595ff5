//! What a job is asked to do, and what it may use.

use std::{
    path::{Path, PathBuf, absolute},
    time::Duration,
};

use ffp2p_files::create_private_folder;

use crate::{
    env::Env,
    model::FileKind,
    node::{JoinError, Network, joining::lan::AUDIT_PERCENT},
    spec::{Features, SpecBuilder},
    store::kept::opening::NONE,
    system::control::JobControl,
    text::shown_path,
    train::config::RunConfig,
};

/// Makes a model of photos, texts or a table: alone with [`Job::train`], or with other machines with [`Job::start`].
///
/// The model is that of the command with the same settings. Checkpoints are kept in the user's folder, so the same
/// job resumes after a crash.
///
/// ```no_run
/// use std::time::Duration;
///
/// use ffp2p::{Event, Job};
///
/// let job = Job::new("pets").tune().within(Duration::from_secs(1200)).allow_download();
/// let model = job.train(|event: &Event| println!("{}", event.to_json()))?;
/// model.save("pets.safetensors".as_ref())?;
/// # Ok::<_, Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug)]
#[must_use]
pub struct Job {
    pub(crate) config: RunConfig,
    pub(crate) name: Option<String>,
    pub(crate) time: Option<Duration>,
    pub(crate) threads: Option<usize>,
    pub(crate) cache: Option<PathBuf>,
    pub(crate) control: JobControl,
    /// As `--store` takes it.
    pub(crate) store: Option<PathBuf>,
    pub(crate) out: Option<PathBuf>,
    pub(crate) shares_photos: bool,
    pub(crate) shares_texts: bool,
    /// The share of the helpers' features that this machine checks.
    pub(crate) audit_percent: u64,
    /// For a node of `up`, the run that `up` has chosen.
    pub(crate) chosen: Option<String>,
    /// Given a description of a missing file, decides whether it is downloaded.
    pub(crate) may_download: Option<fn(&str) -> bool>,
    /// Where a job without a node asks peers for a pretrained network.
    pub(crate) usual_network: fn() -> Option<Network>,
    /// Ends a command whose request `ffp2p stop` withdraws during the preparation.
    pub(crate) on_withdrawal: Option<fn() -> !>,
}

impl From<RunConfig> for Job {
    fn from(config: RunConfig) -> Self {
        Self {
            config,
            name: None,
            time: None,
            threads: None,
            cache: None,
            control: JobControl::new(),
            store: None,
            out: None,
            shares_photos: false,
            shares_texts: false,
            audit_percent: AUDIT_PERCENT,
            chosen: None,
            may_download: None,
            usual_network: || None,
            on_withdrawal: None,
        }
    }
}

impl Job {
    /// A job on a folder, a file, or whatever else `--data` takes. Nothing is read yet.
    pub fn new(data: impl AsRef<Path>) -> Self {
        let data = Some(data.as_ref().to_string_lossy().into_owned());
        RunConfig { data, ..RunConfig::default() }.into()
    }

    /// Adds settings, which override those that it has.
    pub fn settings(mut self, settings: SpecBuilder) -> Self {
        self.config.settings = settings.or(self.config.settings);
        self
    }

    /// Fine-tunes a pretrained network, as `--tune`. Machines that help receive downscaled photos.
    pub fn tune(self) -> Self {
        self.settings(SpecBuilder::default().tune(true))
    }

    /// Chooses the strongest recipe that is expected to end in this time, as `--time`.
    pub fn within(self, time: Duration) -> Self {
        Self { time: Some(time), ..self }
    }

    /// Lets a missing pretrained network be downloaded.
    pub fn allow_download(self) -> Self {
        Self { may_download: Some(|_| true), ..self }
    }

    /// Lets other machines compute features after [`Job::start`]. They receive downscaled photos.
    pub fn share_photos(self) -> Self {
        Self { shares_photos: true, ..self }
    }

    /// Lets other machines compute a table's features after [`Job::start`]. They receive its texts.
    pub fn share_texts(self) -> Self {
        Self { shares_texts: true, ..self }
    }

    /// Computes features, trials and the run with this many threads, instead of all cores.
    pub fn threads(self, threads: usize) -> Self {
        Self { threads: Some(threads.max(1)), ..self }
    }

    /// Keeps pretrained networks, features and decoded photos in this folder, instead of the user's cache.
    pub fn cache(self, folder: impl AsRef<Path>) -> Self {
        Self { cache: Some(folder.as_ref().to_owned()), ..self }
    }

    /// Lets `control` pause or cancel the job in any phase.
    pub fn controlled_by(self, control: &JobControl) -> Self {
        Self { control: control.clone(), ..self }
    }

    /// Keeps the checkpoints in this folder.
    pub fn store(self, folder: impl AsRef<Path>) -> Self {
        // Joined, so that a folder may be called `none`.
        Self { store: Some(Path::new(".").join(folder)), ..self }
    }

    /// Keeps no checkpoints. Features and pretrained networks are still cached.
    pub fn in_memory(self) -> Self {
        Self { store: Some(NONE.into()), ..self }
    }

    /// A web page cannot read free text, so a table that is trained for one does without, unless the settings ask for it.
    pub(crate) fn with_out(mut self, out: Option<PathBuf>) -> Self {
        let config = &mut self.config;
        let is_page = out.as_ref().is_some_and(|out| FileKind::of(out) == FileKind::Html);
        if is_page && config.has_table() && config.settings.text.is_none() && config.init.is_none()
        {
            config.settings.features.get_or_insert(Features::None);
        }
        Self { out, ..self }
    }

    /// The environment of one start by a program.
    pub(super) fn env(&self) -> Result<Env, JoinError> {
        let cache = self.cache.as_deref().map(create_cache).transpose()?;
        Ok(Env::for_job(self.threads, cache.as_deref(), &self.control))
    }

    pub(crate) fn thread_count(&self, env: &Env) -> usize {
        self.threads.unwrap_or_else(|| env.threads())
    }

    /// Whether other machines help a node with the features.
    pub(crate) fn shares_features(&self) -> bool {
        match self.config.settings.tune {
            _ if self.config.has_table() => self.shares_texts,
            // Tuning shares its photos anyway. Nodes of `up` all have the files.
            Some(true) => self.config.makes_quick_model_first() && self.chosen.is_none(),
            Some(false) | None => self.shares_photos,
        }
    }
}

/// Returns the folder's absolute path.
fn create_cache(folder: &Path) -> Result<PathBuf, JoinError> {
    create_private_folder(folder).and_then(|()| absolute(folder)).map_err(|error| {
        let name = shown_path(folder);
        JoinError::Input(format!("the cache {name}: {error}; name another folder"))
    })
}
