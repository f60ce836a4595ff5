//! The next training of a project: what it learns from, with which pretrained network, and how long it will take.
//!
//! Rule: a change of network starts one training afresh. Later ones continue, even if that one fell back to the fast
//! network.

use std::{
    fs, io,
    path::{Path, PathBuf},
    time::{Instant, SystemTime},
};

use ffp2p_files::atomic_file::replace_private;

use super::{
    ProjectError, failed,
    folder::{Inputs, Project, Settings},
    refused,
};
use crate::{
    backbone::{
        Backbone, FeaturesError, MIN_PHOTO_SIDE, MIN_SIGLIP_SIDE, NetworkChoice,
        default_text_encoder, default_weights, encoding_seconds, missing_networks,
        pooled::{Pooled, is_features},
        sized,
    },
    data::{BackboneId, PHOTO_SIDE, Tones, photo, shorter_side},
    env::Env,
    model::Model,
    spec::{Features, siglip},
    system::pool::Pool,
    text::shown,
    train::{
        TrainError, bench,
        config::{RunConfig, SpecArgsError},
        prepare::{USUAL_FEATURES, fine_tuning::cost::tuning_seconds},
    },
};

/// With fewer, nothing is left to test on.
const MIN_PHOTOS: usize = 5;
/// Photos that are timed.
const TIMED: usize = 3;
/// Seconds to start a node and to train on features.
const OVERHEAD: f64 = 4.0;
/// Seconds for the cross-validation that follows on features.
const REVIEW_SECONDS: f64 = 3.0;
/// SigLIP takes this many times as long as the usual pair.
const SIGLIP_COST: f64 = 3.0;

fn modified(file: &Path) -> Option<SystemTime> {
    file.metadata().ok()?.modified().ok()
}

/// The content of a few files, evenly spread.
fn some_of(files: &[PathBuf]) -> Result<Vec<Vec<u8>>, ProjectError> {
    let some = files.iter().step_by(files.len().div_ceil(TIMED).max(1));
    some.map(|file| fs::read(file).map_err(failed(file))).collect()
}

/// Has the hash of a model that must not be continued, because the user has chosen the other network.
const SUPERSEDED: &str = ".superseded";

impl NetworkChoice {
    pub(crate) fn of_model(model: &Model) -> Option<Self> {
        let is_siglip = model.spec.quick_backbone()?.weights() == siglip();
        Some(if is_siglip { Self::Accurate } else { Self::Fast })
    }
}

impl Project {
    /// The seconds that training will take.
    ///
    /// # Errors
    /// If the project cannot be trained yet; the message says what it lacks.
    pub fn estimate(&self) -> Result<f64, ProjectError> {
        self.estimate_with(self.text_encoding().map(|(_, seconds)| seconds))
    }

    /// The seconds of a training, given those of [`Project::text_encoding`], which reads the whole table.
    pub(crate) fn estimate_with(&self, text_seconds: Option<f64>) -> Result<f64, ProjectError> {
        let env = Env::process();
        self.settings()?;
        let threads = env.threads();
        let given = self.given(false);
        if (given.init.is_some() || given.settings.tune.is_some())
            && let Ok(tuned) = self.model()
            && tuned.spec.form.is_fine_tuning()
        {
            let photos = self.photo_count();
            let weights =
                tuned.spec.frozen_weights().cloned().unwrap_or_else(BackboneId::torchvision);
            let timed = weights.clone().with_side(tuned.spec.form.height);
            if let Some(seconds) = tuning_seconds(env, &weights, &timed, photos, self.photo_side()?)
            {
                return Ok(OVERHEAD + seconds / threads as f64);
            }
        }

        if !self.has_table()
            && let Some(seconds) = self.seconds_for_features()?
        {
            return Ok(OVERHEAD + REVIEW_SECONDS + seconds / threads as f64);
        }
        if let Some(seconds) = text_seconds {
            return Ok(OVERHEAD + seconds / threads as f64);
        }

        // Rows and small pictures are read in a moment, so their run itself is timed.
        let run = match RunConfig::check(&self.given(false)) {
            Err(SpecArgsError::Features(FeaturesError::Missing { .. })) => {
                return Ok(OVERHEAD + self.photo_files()?.len() as f64 * USUAL_FEATURES);
            }
            run => run?,
        };
        let pool = Pool::new(threads);
        let seconds = pool.inside(|| bench::whole_run(env, &run, threads, &pool));
        Ok(OVERHEAD + seconds.map_err(TrainError::from)?)
    }

    /// If its table has free text, the encoder and its seconds on one core.
    pub(crate) fn text_encoding(&self) -> Option<(BackboneId, f64)> {
        if !self.has_table() {
            return None;
        }
        let table = self.read_table().ok()?;
        let encoder = default_text_encoder(table.texts()?);
        let seconds = encoding_seconds(table.texts()?, &encoder);
        Some((encoder, seconds))
    }

    /// Whether training needs the pretrained network, as far as the size of the photos tells.
    pub(crate) fn needs_backbone(&self) -> bool {
        if self.has_table() {
            return false;
        }
        let uses_features = match self.inputs() {
            Some(inputs) => inputs == Inputs::Features,
            None => self.photo_side().is_ok_and(|side| side >= MIN_PHOTO_SIDE),
        };
        uses_features || Pooled::find(&self.source()).is_some()
    }

    /// The weights behind its contributed features, or else behind its model. A project keeps them until the user chooses others.
    fn own_weights(&self) -> Option<BackboneId> {
        match Pooled::find(&self.source()) {
            Some(pooled) => Some(pooled.backbone().weights()),
            None if self.is_changing_network() => None,
            None => self.quick_backbone().as_ref().map(BackboneId::weights),
        }
    }

    /// The weights for the next training: the project's own, or else the chosen ones.
    pub(crate) fn next_weights(&self) -> BackboneId {
        let is_accurate = self.network() == Some(NetworkChoice::Accurate);
        self.own_weights().unwrap_or_else(|| if is_accurate { siglip() } else { default_weights() })
    }

    /// The weights for the next training, with the fast network in place of an accurate one that is not here.
    pub(crate) fn weights(&self) -> BackboneId {
        let next = self.next_weights();
        let is_missing =
            self.own_weights().is_none() && !missing_networks(Env::process(), &next).is_empty();
        if is_missing { default_weights() } else { next }
    }

    /// Roughly the number of photos that it trains on.
    pub(crate) fn photo_count(&self) -> u32 {
        (self.classes().iter().map(|class| class.photos.len()).sum::<usize>() * 9 / 10) as u32
    }

    /// The fewest photos that give this [`Project::photo_count`].
    pub(crate) fn photos_for(trained_on: u32) -> u32 {
        (trained_on * 10).div_ceil(9)
    }

    /// The shorter side of its photos, judged by a few.
    pub(crate) fn photo_side(&self) -> Result<usize, ProjectError> {
        Ok(self.side_of_photos()?.unwrap_or(PHOTO_SIDE))
    }

    /// The shorter side of a few photos; `None` if no photo is here.
    pub(super) fn side_of_photos(&self) -> Result<Option<usize>, ProjectError> {
        Ok(some_of(&self.files_here())?.iter().filter_map(|file| shorter_side(file)).max())
    }

    /// The files of its photos, except those that stayed on other machines.
    fn files_here(&self) -> Vec<PathBuf> {
        let files = self.marks().into_iter().flat_map(|class| self.files(&class.folder));
        files.filter(|(name, _)| !is_features(name)).map(|(_, file)| file).collect()
    }

    /// The photos that are here, if there are enough examples to train on.
    fn photo_files(&self) -> Result<Vec<PathBuf>, ProjectError> {
        let classes = self.classes();
        if classes.len() < 2 {
            return refused("add at least two classes");
        }
        if let Some(class) = classes.iter().find(|class| class.photos.len() < MIN_PHOTOS) {
            return refused(format!(
                "add at least {MIN_PHOTOS} photos to {}; 30 or more are better",
                shown(&class.name)
            ));
        }
        Ok(self.files_here())
    }

    /// Thread-seconds for reading the photos and for the features of the new ones; `None` for small pictures.
    fn seconds_for_features(&self) -> Result<Option<f64>, ProjectError> {
        let files = self.photo_files()?;
        let timed = some_of(&files)?;
        let side = self.photo_side()?;
        let id = match Pooled::find(&self.source()) {
            Some(pooled) => pooled.backbone().clone(),
            None if !self.needs_backbone() => return Ok(None),
            None => sized(&self.next_weights(), side, self.photo_count()),
        };

        let began = Instant::now();
        let pixels: Vec<_> = timed
            .iter()
            .filter_map(|file| photo(file, Tones::default(), id.frame()).ok())
            .collect();
        let reading = began.elapsed().as_secs_f64() / timed.len().max(1) as f64;

        let backbone = Backbone::cached(&id).ok();
        let usual = USUAL_FEATURES * if id.weights() == siglip() { SIGLIP_COST } else { 1.0 };
        let features = backbone.zip(pixels.first()).map_or(usual, |(backbone, pixels)| {
            let began = Instant::now();
            drop(backbone.features(&id, &[pixels]));
            began.elapsed().as_secs_f64()
        });

        let trained = if self.is_changing_network() { None } else { modified(&self.model_path()) };
        let new = files.iter().filter(|file| modified(file) > trained).count();
        Ok(Some(files.len() as f64 * reading + new as f64 * (reading + features)))
    }

    /// The pretrained network that it uses; `None` where the choice has no effect.
    pub(crate) fn network(&self) -> Option<NetworkChoice> {
        self.network_with(self.model().ok().as_ref())
    }

    /// [`Project::network`] for a caller that has loaded the model.
    pub(crate) fn network_with(&self, model: Option<&Model>) -> Option<NetworkChoice> {
        let uses_features = match self.inputs() {
            Some(inputs) => inputs == Inputs::Features,
            None => model.is_none_or(|model| model.spec.form.frame().is_some()),
        };
        let has_effect = uses_features
            && !self.has_table()
            && Pooled::find(&self.source()).is_none()
            && self.side_of_photos().ok()?? >= MIN_SIGLIP_SIDE;
        has_effect.then(|| self.chosen_network(model))
    }

    /// Until the user chooses, a project keeps the network of its model.
    pub(super) fn chosen_network(&self, model: Option<&Model>) -> NetworkChoice {
        let stored = self.settings().ok().and_then(|settings| settings.network);
        stored
            .or_else(|| NetworkChoice::of_model(model?))
            .unwrap_or_else(|| NetworkChoice::for_folder(&self.photos_path()))
    }

    /// The backbone of its model, or of the quick model of its tuning.
    pub(crate) fn quick_backbone(&self) -> Option<BackboneId> {
        self.model().ok()?.spec.quick_backbone().cloned()
    }

    pub(crate) fn set_network(&self, network: NetworkChoice) -> Result<(), ProjectError> {
        self.save_network(network)?;
        match self.model() {
            Ok(model) if NetworkChoice::of_model(&model) != Some(network) => {
                let path = self.path().join(SUPERSEDED);
                let hash = model.hash().to_string();
                replace_private(&path, hash.as_bytes()).map_err(failed(&path))?;
            }
            _ => self.end_network_change()?,
        }
        self.forget_job()
    }

    /// A training reads only the settings, so they must name the network that the page shows.
    pub(super) fn pin_network(&self) -> Result<(), ProjectError> {
        let stored = NetworkChoice::for_folder(&self.photos_path());
        match self.network() {
            Some(shown) if shown != stored => self.save_network(shown),
            _ => Ok(()),
        }
    }

    fn save_network(&self, network: NetworkChoice) -> Result<(), ProjectError> {
        self.save_settings(&Settings { network: Some(network), ..self.settings()? })
    }

    /// Whether the user has chosen the other network since its model was trained.
    pub(crate) fn is_changing_network(&self) -> bool {
        fs::read_to_string(self.path().join(SUPERSEDED))
            .is_ok_and(|hash| self.model().is_ok_and(|model| model.hash().to_string() == hash))
    }

    /// A training that falls back may give the same model again, so the hash alone cannot tell.
    pub(super) fn end_network_change(&self) -> Result<(), ProjectError> {
        let path = self.path().join(SUPERSEDED);
        match fs::remove_file(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(failed(&path)(error)),
            _ => Ok(()),
        }
    }

    /// Whether it trains on features or on pixels; `None` leaves that to the pictures.
    /// Photos that stayed on other machines have only features.
    pub(crate) fn inputs(&self) -> Option<Inputs> {
        let inputs = self.settings().ok()?.inputs?;
        (!self.has_table() && Pooled::find(&self.source()).is_none()).then_some(inputs)
    }

    pub(crate) fn set_inputs(&self, inputs: Option<Inputs>) -> Result<(), ProjectError> {
        self.save_settings(&Settings { inputs, ..self.settings()? })?;
        self.forget_job()
    }

    /// A model of the other kind is no starting point.
    pub(super) fn apply_inputs(&self, given: &mut RunConfig) {
        let Some(inputs) = self.inputs() else { return };
        if given.init.is_some() {
            let reads_pixels = self.model().is_ok_and(|model| model.spec.form.frame().is_none());
            if reads_pixels != (inputs == Inputs::Pixels) {
                given.init = None;
            }
        }

        given.settings.features = match inputs {
            _ if given.init.is_some() => None,
            Inputs::Pixels => Some(Features::None),
            Inputs::Features if self.network() == Some(NetworkChoice::Accurate) => {
                Some(Features::of(&siglip()))
            }
            Inputs::Features => {
                given.settings.features.take().or_else(|| Some(Features::for_photos()))
            }
        };
    }
}
