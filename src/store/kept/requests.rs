//! Keeps who has asked for a run, so that it stays stopped after a restart.

use std::path::{Path, PathBuf};

use ffp2p_net::RunRequests;
use ffp2p_proto::Hash;

use crate::store::{
    KeptRun,
    files::{RUNS, read_small, write_atomic},
    state_dir::{NEEDS_ALLOW_LIST, is_marked},
};

const NAME: &str = "requests";
const MAX_BYTES: u64 = 512 << 10;

/// The run's id on the network, and the signed records.
#[derive(Debug)]
pub(super) struct RequestFile(PathBuf);

impl RequestFile {
    pub(super) fn at(path: PathBuf) -> Self {
        Self(path)
    }

    /// The file in a run's folder in a store.
    pub(super) fn in_folder(run: &Path) -> Self {
        Self(run.join(NAME))
    }

    fn all(run: &KeptRun) -> impl Iterator<Item = Self> {
        run.stores.iter().map(|store| Self::in_folder(&store.join(RUNS).join(run.id().to_string())))
    }

    pub(super) fn id(&self) -> Option<Hash> {
        read_small(&self.0, MAX_BYTES)?.first_chunk().copied().map(Hash)
    }

    pub(super) fn has_allow_list(&self) -> bool {
        let bytes = read_small(&self.0, MAX_BYTES).unwrap_or_default();
        bytes.get(size_of::<Hash>()..).is_some_and(RunRequests::have_allow_list)
    }

    /// Adds its records to `requests`, and returns the id that they are for.
    pub(super) fn load(&self, requests: &RunRequests) -> Option<Hash> {
        let bytes = read_small(&self.0, MAX_BYTES)?;
        let (id, records) = bytes.split_first_chunk()?;
        requests.merge(Hash(*id), records);
        Some(Hash(*id))
    }

    /// Writes the records, if they have changed. Should that fail, peers still have them.
    pub(super) fn save(&self, id: Hash, requests: &RunRequests) {
        let records = requests.to_bytes(id);
        let bytes = [&id.0[..], &records].concat();
        if !records.is_empty()
            && read_small(&self.0, MAX_BYTES).as_ref() != Some(&bytes)
            && let Err(error) = write_atomic(&self.0, &bytes)
        {
            tracing::debug!(%error, "the requests for the run are not kept");
        }
    }
}

/// Whether an earlier version has limited the run to a list of machines. A room may have others.
pub(crate) fn had_allow_list(run: &KeptRun) -> bool {
    run.folders().any(|folder| is_marked(&folder.join(NEEDS_ALLOW_LIST)))
        || RequestFile::all(run).any(|file| file.has_allow_list())
}

pub(crate) fn is_stopped(run: &KeptRun) -> bool {
    let requests = RunRequests::default();
    let ids: Vec<Hash> = RequestFile::all(run).filter_map(|file| file.load(&requests)).collect();
    !ids.is_empty() && ids.iter().all(|id| requests.is_stopped(*id))
}
