//! Keeps who has asked for a run, so that a stopped run stays stopped after a restart.

use std::path::PathBuf;

use ffp2p_net::RunRequests;
use ffp2p_proto::Hash;

use crate::store::{
    Disk, KeptRun,
    files::{RUNS, read_small, write_atomic},
};

const NAME: &str = "requests";
const MAX_BYTES: u64 = 64 << 10;

/// The file of one store: the run's id on the network, and the signed records.
#[derive(Debug)]
pub(crate) struct RequestFile {
    path: PathBuf,
    written: Vec<u8>,
}

impl RequestFile {
    pub(crate) fn from_disk(disk: &Disk) -> Self {
        Self { path: disk.blobs().with_file_name(NAME), written: Vec::new() }
    }

    pub(crate) fn all(run: &KeptRun) -> impl Iterator<Item = Self> {
        let paths =
            run.stores.iter().map(|store| store.join(RUNS).join(run.id().to_string()).join(NAME));
        paths.map(|path| Self { path, written: Vec::new() })
    }

    /// Adds its records to `requests`, and returns the id that they are for.
    pub(crate) fn load(&self, requests: &RunRequests) -> Option<Hash> {
        let bytes = read_small(&self.path, MAX_BYTES)?;
        let (id, records) = bytes.split_first_chunk()?;
        requests.merge(Hash(*id), records);
        Some(Hash(*id))
    }

    /// Writes the records, if they have changed. Should that fail, peers still have them.
    pub(crate) fn save(&mut self, id: Hash, requests: &RunRequests) {
        let records = requests.to_bytes(id);
        if records != self.written
            && let Err(error) = write_atomic(&self.path, &[&id.0[..], &records].concat())
        {
            tracing::debug!(%error, "the requests for the run are not kept");
        }
        self.written = records;
    }
}

pub(crate) fn is_stopped(run: &KeptRun) -> bool {
    let requests = RunRequests::default();
    let ids: Vec<Hash> = RequestFile::all(run).filter_map(|file| file.load(&requests)).collect();
    !ids.is_empty() && ids.iter().all(|id| requests.is_stopped(*id))
}
