//! What a job refuses before hours are spent on it.

use std::{fmt::Display, path::Path};

use ffp2p_files::output_file;

use super::options::Job;
use crate::{
    model::{FileKind, Which, model_size},
    node::JoinError,
    spec::Spec,
    text::shown_path,
};

/// Refuses an `--out` that could not hold the model.
pub(crate) fn check_out(out: Option<&Path>, spec: &Spec, which: Which) -> Result<(), JoinError> {
    let Some(path) = out else { return Ok(()) };
    FileKind::of(path)
        .check_with(spec, which == Which::Best && spec.is_averaged())
        .map_err(|error| unfit_out(path, error))?;
    output_file::check(path, model_size(spec)).map_err(|error| {
        unfit_out(
            path,
            format!("{error}; name a file in a folder that has room and can be written"),
        )
    })
}

fn unfit_out(path: &Path, reason: impl Display) -> JoinError {
    JoinError::Input(format!("--out {}: {reason}", shown_path(path)))
}

impl Job {
    /// The part of [`check_out`] that needs no data.
    pub(super) fn check_format(&self) -> Result<(), JoinError> {
        let Some((path, task)) = self.out.as_deref().zip(self.config.settings.typed_task()) else {
            return Ok(());
        };
        FileKind::of(path).check_task(task).map_err(|error| unfit_out(path, error))
    }

    /// Refuses `--share-photos` and `--share-texts` where there is nothing for helpers to compute.
    pub(crate) fn check_sharing(&self) -> Result<(), JoinError> {
        let is_new_model = self.config.init.is_none() && !self.config.settings.is_federated();
        if self.shares_photos && (self.config.data.is_none() || !is_new_model) {
            let text = "--share-photos is for a new model of the photos that --data names, without --init or --placement federated; on the machines that help, type only `ffp2p join`";
            return Err(JoinError::Input(text.to_owned()));
        }
        if self.shares_texts && (!self.config.has_table() || !is_new_model) {
            let text = "--share-texts is for a new model of the table that --data names, without --init or --placement federated; on the machines that help, type only `ffp2p join`";
            return Err(JoinError::Input(text.to_owned()));
        }
        Ok(())
    }
}
