//! How a node describes its run, its data or its invitation to others.
//!
//! Rule: private data are described only by their form, never by their number of samples.

pub(crate) mod difference;
pub(crate) mod preparation;

use std::{
    fmt,
    hash::{BuildHasher as _, RandomState},
};

use ffp2p_net::{About, AboutData, Config, Found, RunInfo};
use ffp2p_proto::{Hash, NodeId};

use super::{sharing::manifest, sweep::is_sweep};
use crate::{
    data::{PRIVATE, kind_of},
    spec::{Run, Spec},
    text::thousands,
};

/// Length of the prefix that a group's id shares with its run's id, in bytes.
const COMMON: usize = 24;

/// The kind of data of a demonstration. Its spec does not tell, because a user may ask for the same run.
const DEMONSTRATION: &str = "digits as a demonstration";

/// The network id of a group that trains a run separately. Stores and models use the run's own id.
pub(crate) fn group_id(spec: &Spec, name: &str) -> Hash {
    let mut id = spec.run_id();
    id.0[COMMON..].copy_from_slice(&Hash::of(name.as_bytes()).0[COMMON..]);
    id
}

/// Whether `id` is that of the run, or of a group that trains it.
pub(crate) fn is_id_of(id: Hash, spec: &Spec) -> bool {
    id.0[..COMMON] == spec.run_id().0[..COMMON]
}

/// Makes nodes and visitors with this configuration connect to the peers that announce `id`.
pub(crate) fn aim(network: &mut Config, id: Hash) {
    network.run = Some(RunInfo { id, spec: bytes::Bytes::new(), name: None, data: None });
}

/// A node's announcement of its run and its data, in the group or the sweep that `network` selects.
pub(crate) fn run_info(
    spec: &Spec,
    network: &Config,
    name: Option<String>,
    data: Option<AboutData>,
) -> RunInfo {
    let id = network.run.as_ref().map(|run| run.id);
    let id = id.filter(|id| is_id_of(*id, spec) || is_sweep(*id));
    RunInfo { id: id.unwrap_or_else(|| spec.run_id()), spec: spec.canonical().into(), name, data }
}

/// The description of a node's data.
pub(crate) fn about_data(run: &Run) -> AboutData {
    let shape = run.data.shape();
    let samples = (!run.spec.data.starts_with(PRIVATE)).then_some((shape.train, shape.test));
    let manifest = manifest(run).map_or(0, |manifest| manifest.len() as u32);
    AboutData { manifest, ..about_absent_data(&run.spec, samples) }
}

/// The description of a run's data, by a node that does not have them.
pub(crate) fn about_absent_data(spec: &Spec, samples: Option<(u32, u32)>) -> AboutData {
    AboutData {
        kind: kind_of(&spec.data).to_owned(),
        form: spec.form.to_string(),
        classes: spec.network.classes as u32,
        samples,
        manifest: 0,
    }
}

/// Marks a description of data as that of a demonstration: the run that a plain `join` starts when it finds none.
pub(crate) fn as_demonstration(data: AboutData) -> AboutData {
    AboutData { kind: DEMONSTRATION.to_owned(), ..data }
}

pub(crate) fn is_demonstration(about: Option<&About>) -> bool {
    about.and_then(|about| about.data.as_ref()).is_some_and(|data| data.kind == DEMONSTRATION)
}

/// The plural noun for the samples.
pub(crate) fn noun(data: &AboutData) -> &'static str {
    if data.form.ends_with("numbers") { "rows" } else { "images" }
}

/// A description of data as a phrase.
pub(crate) fn in_words(data: &AboutData) -> String {
    let AboutData { kind, form, classes, samples, manifest: _ } = data;
    let noun = noun(data);
    let samples = match *samples {
        Some((train, test)) => {
            format!("{} + {} {noun}", thousands(train.into()), thousands(test.into()))
        }
        None => noun.to_owned(),
    };
    let classes = if *classes == 1 { "1 class".to_owned() } else { format!("{classes} classes") };
    format!("{kind}, {samples} of {form}, {classes}")
}

/// The bytes at the start of an invitation's id, which are random. The rest marks it as one.
const INVITATION_PREFIX: usize = 8;
/// What the host gives in place of a spec. Its members give nothing.
const INVITATION_SPEC: &str = "an invitation";

fn invitation_mark() -> Hash {
    Hash::of(b"ffp2p: an invitation")
}

pub(crate) fn is_invitation(id: Hash) -> bool {
    id.0[INVITATION_PREFIX..] == invitation_mark().0[INVITATION_PREFIX..]
}

/// The announcement of a new invitation.
pub(crate) fn announcement(name: &str) -> RunInfo {
    let mut id = invitation_mark();
    id.0[..INVITATION_PREFIX].copy_from_slice(&RandomState::new().hash_one(()).to_le_bytes());
    RunInfo { id, spec: INVITATION_SPEC.into(), name: Some(name.to_owned()), data: None }
}

/// An invitation to contribute to a project, as another machine sees it. Like a run it has an id, so that its machines meet,
/// but it has no spec.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Invitation {
    pub(crate) id: Hash,
    /// The project's name.
    pub(crate) name: String,
    pub(crate) host: NodeId,
    pub(crate) host_name: String,
}

impl Invitation {
    /// The invitation that a search found; `None` unless the host of an invitation has answered.
    pub(crate) fn of(found: &Found) -> Option<Self> {
        if !is_invitation(found.run) || found.spec != INVITATION_SPEC {
            return None;
        }
        let about = found.about.as_ref()?;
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{data::Data, spec::Placement};

    #[test]
    fn private_data_are_described_only_by_their_form() {
        let check = |placement: Placement| {
            let data = Data::open("digits:2000+50").unwrap();
            Spec::builder().placement(placement).check(data).unwrap()
        };
        let about = about_data(&check(Placement::SingleLayer));
        assert_eq!(in_words(&about), "digits, 2,000 + 50 images of 28 x 28 grey, 10 classes");
        let about = about_data(&check(Placement::Federated));
        assert_eq!(about.samples, None);
        assert_eq!(in_words(&about), "private, images of 28 x 28 grey, 10 classes");
    }
}
