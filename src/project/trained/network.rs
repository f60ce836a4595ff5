//! Whether a project of photos uses the fast or the accurate pretrained network.
//!
//! Rule: a change starts one training afresh. Later ones continue, even if that one fell back to the fast network.

use std::{fs, io};

use ffp2p_files::atomic_file::replace_private;

use crate::{
    backbone::{Fallback, MIN_SIGLIP_SIDE, NetworkChoice, default_weights, pooled::Pooled},
    data::BackboneId,
    env::Env,
    model::Model,
    project::{
        error::{ProjectError, failed},
        folder::{Inputs, Project, Settings},
    },
    spec::{Features, siglip},
    train::config::RunConfig,
};

/// Has the hash of a model that must not be continued, because the user has chosen the other network.
const SUPERSEDED: &str = ".superseded";

impl NetworkChoice {
    pub(crate) fn of_model(model: &Model) -> Option<Self> {
        let is_siglip = model.spec.quick_backbone()?.weights() == siglip();
        Some(if is_siglip { Self::Accurate } else { Self::Fast })
    }
}

impl Project {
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
    pub(in crate::project) fn chosen_network(&self, model: Option<&Model>) -> NetworkChoice {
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
}

impl Project {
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
    pub(in crate::project) fn apply_inputs(&self, given: &mut RunConfig) {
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
                given.settings.features.take().or_else(|| Some(features_at_hand(Env::process())))
            }
        };
    }
}

/// An explicit `--features` never falls back, so ask for the ResNet if only that is cached.
fn features_at_hand(env: &Env) -> Features {
    if default_weights(env, Fallback::Allowed) == default_weights(env, Fallback::Refused) {
        Features::for_photos()
    } else {
        Features::from("resnet18".to_owned())
    }
}
