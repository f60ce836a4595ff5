//! The server of this machine's page, where projects are made, trained and tried. The page is in `page/home`.
//!
//! Rule: the page has no logic of its own. It calls [`crate::project`], and trains in a process of its own.

pub(crate) mod access;
mod actions;
mod answers;
mod error;
mod fetches;
mod listing;
mod local_user;
pub(crate) mod routes;
pub(crate) mod session;
mod sharing;
pub(crate) mod together;
mod training;
mod uploads;

use std::ffi::OsString;

use ffp2p_net::Room;

use crate::node::Network;
pub(crate) use error::PageError;

/// What the page's server needs to know of the command that started it.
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
    fn with_secret(&self, secret: Option<&str>) -> Result<Network, PageError> {
        let secret = secret.map(Room::with_code).transpose();
        let secret = secret.map_err(|error| PageError::Usage(error.to_string()))?;
        Ok(Network { room: secret.unwrap_or(self.visitor.room.clone()), ..self.visitor.clone() })
    }
}
