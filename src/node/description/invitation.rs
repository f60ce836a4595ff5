//! An invitation to contribute to a project, as it appears on the network. Like a run it has an id, so that its
//! machines meet, but no spec.

use std::{
    fmt,
    hash::{BuildHasher as _, RandomState},
};

use ffp2p_net::{Found, RunInfo};
use ffp2p_proto::{Hash, NodeId};

/// The bytes at the start of an invitation's id, which are random. The rest marks it as one.
const RANDOM: usize = 8;
/// What the host gives in place of a spec. Its members give nothing.
const HOST: &str = "an invitation";

fn mark() -> Hash {
    Hash::of(b"ffp2p: an invitation")
}

pub(crate) fn is_invitation(id: Hash) -> bool {
    id.0[RANDOM..] == mark().0[RANDOM..]
}

/// The announcement of a new invitation.
pub(crate) fn announcement(name: &str) -> RunInfo {
    let mut id = mark();
    id.0[..RANDOM].copy_from_slice(&RandomState::new().hash_one(()).to_le_bytes());
    RunInfo { id, spec: HOST.into(), name: Some(name.to_owned()), data: None }
}

/// An invitation, as another machine sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Invitation {
    pub(crate) id: Hash,
    /// The project's name.
    pub(crate) name: String,
    pub(crate) host: NodeId,
    pub(crate) host_name: String,
}

impl Invitation {
    /// `None` unless the host of an invitation has answered.
    pub(crate) fn of(found: &Found) -> Option<Self> {
        let about =
            found.about.as_ref().filter(|_| is_invitation(found.run) && found.spec == HOST)?;
        let name = about.run.clone()?;
        let host_name = about.node.clone();
        Some(Self { id: found.run, name, host: found.peer, host_name })
    }

    /// What a member announces.
    pub(crate) fn as_member(&self) -> RunInfo {
        RunInfo { id: self.id, spec: bytes::Bytes::new(), name: None, data: None }
    }
}

/// The line with which a machine contributes. `--run=` also suits a name that begins with a dash.
pub(crate) fn contributing_line(name: &str) -> String {
    format!("ffp2p join --run={name} --data folder:MY-PHOTOS")
}

impl fmt::Display for Invitation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { id, name, host_name, .. } = self;
        let line = contributing_line(name);
        write!(f, "{name} ({})  {host_name} invites others to add photos: {line}", id.short())
    }
}
