//! What the page's server needs to know of the command that started it.

use std::ffi::OsString;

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
