//! Whether a project of pictures trains on features or on pixels.

use crate::{
    backbone::{Fallback, NetworkChoice, default_weights, pooled::Pooled},
    project::{
        error::ProjectError,
        folder::{Inputs, Project, Settings},
    },
    spec::{Features, siglip},
    train::config::RunConfig,
};

impl Project {
    /// `None` leaves it to the pictures. Photos that stayed on other machines have only features.
    pub(crate) fn inputs(&self) -> Option<Inputs> {
        self.settings()
            .ok()?
            .inputs
            .filter(|_| !self.has_table() && Pooled::find(&self.source()).is_none())
    }

    pub(crate) fn set_inputs(&self, inputs: Option<Inputs>) -> Result<(), ProjectError> {
        self.save_settings(&Settings { inputs, ..self.settings()? })?;
        self.forget_job()
    }

    /// A model of the other kind is no starting point.
    pub(in crate::project) fn apply_inputs(&self, given: &mut RunConfig) {
        let Some(inputs) = self.inputs() else { return };
        let reads_pixels = |model: crate::model::Model| model.spec.form.frame().is_none();
        given.init.take_if(|_| self.model().is_ok_and(reads_pixels) != (inputs == Inputs::Pixels));
        given.settings.features = match inputs {
            _ if given.init.is_some() => None,
            Inputs::Pixels => Some(Features::None),
            Inputs::Features if self.network() == Some(NetworkChoice::Accurate) => {
                Some(Features::of(&siglip()))
            }
            Inputs::Features => given.settings.features.take().or_else(|| Some(features_at_hand())),
        };
    }
}

/// An explicit `--features` never falls back, so ask for the ResNet if only that is cached.
fn features_at_hand() -> Features {
    if default_weights(Fallback::Allowed) == default_weights(Fallback::Refused) {
        Features::for_photos()
    } else {
        Features::from("resnet18".to_owned())
    }
}
