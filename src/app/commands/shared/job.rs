//! The job that a command's flags describe.

use super::{
    backbone::{may_download, usual_network},
    signals,
};
use crate::{
    app::cli::{JoinArgs, NodeArgs},
    job::Job,
    train::config::RunConfig,
};

/// The job of a command. Unlike a program's job, it may prompt and end the process.
pub(crate) fn command_job(config: RunConfig) -> Job {
    Job {
        may_download: Some(may_download),
        usual_network,
        on_withdrawal: Some(signals::exit),
        ..config.into()
    }
}

impl NodeArgs {
    /// The job of these flags, with all threads of this process.
    pub(crate) fn job(&self, config: RunConfig) -> Job {
        Job {
            name: self.name.clone(),
            time: self.time.limit,
            store: self.store.clone(),
            audit_percent: self.keep.audit,
            ..command_job(config).with_out(self.output.out.clone())
        }
    }
}

impl JoinArgs {
    pub(crate) fn job(&self, config: &RunConfig) -> Job {
        Job {
            threads: self.node.threads,
            shares_photos: self.share_photos,
            shares_texts: self.share_texts,
            chosen: self.chosen.clone(),
            ..self.node.job(config.clone())
        }
    }
}
