//! What the page's server needs to know of the command that started it.

use std::ffi::OsString;

use ffp2p_net::Secret;

use super::PageError;
use crate::node::Network;

#[derive(Clone, Debug)]
pub(crate) struct Host {
    /// The network flags for the processes that train.
    pub(crate) flags: Vec<OsString>,
    /// The secret of projects that have none of their own.
    pub(crate) secret: Option<String>,
    /// The network for looking around.
    pub(crate) visitor: Network,
    /// Decides whether the pretrained network of this description is downloaded.
    pub(crate) may_download: fn(&str) -> bool,
}

impl Host {
    /// The network for looking around, with another secret than the environment's if one is given.
    pub(super) fn with_secret(&self, secret: Option<&str>) -> Result<Network, PageError> {
        let secret = secret.map(Secret::derive).transpose();
        let secret = secret.map_err(|error| PageError::Usage(error.to_string()))?;
        Ok(Network { secret: secret.or(self.visitor.secret.clone()), ..self.visitor.clone() })
    }
}
