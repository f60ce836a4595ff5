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
    /// Whether the environment's secret takes the place of the room's code.
    pub(crate) has_secret: bool,
    /// The network for looking around, whose room may be out of date.
    pub(crate) visitor: Network,
    /// Decides whether the pretrained network of this description is downloaded.
    pub(crate) may_download: fn(&str) -> bool,
}

impl Host {
    /// The network for looking around: in the room of this code, or else in the one that the machine is in now.
    fn network(&self, code: Option<&str>) -> Result<Network, PageError> {
        let room = code.map(Room::in_memory).transpose()?.unwrap_or_default();
        Ok(Network { room, ..self.visitor.clone() })
    }
}
