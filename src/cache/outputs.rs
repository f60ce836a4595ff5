//! This machine's record of the output files that ffp2p has written, by their content.
//!
//! Rule: a lost record costs only a needless backup.

use std::{
    fs,
    io::{self, Write as _},
    path::PathBuf,
};

use ffp2p_files::{create_private_folder, open_private_file};
use ffp2p_proto::Hash;
use serde::{Deserialize, Serialize};

use super::{
    files::{OUTPUTS, read_at_most},
    owned_files::{self, OwnedFiles},
};
use crate::env::Env;

/// Records that are kept. A further one replaces the oldest.
const MAX_RECORDS: usize = 1000;

const MAX_BYTES: u64 = 1 << 10;

/// What an output file holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Content {
    /// Answers, scores or a picture, which the same command makes again.
    Report,
    /// A model, in any format.
    Model { run: Hash, model: Hash, step: u64, is_finished: bool },
    /// A copy of the user's own files, which may be the last.
    Archive,
}

fn path_of(env: &Env, digest: blake3::Hash) -> io::Result<PathBuf> {
    Ok(env.cache_folder()?.join(OUTPUTS).join(digest.to_hex().as_str()))
}

/// What the file with this digest holds, if ffp2p has written it.
pub(crate) fn recorded(env: &Env, digest: blake3::Hash) -> Option<Content> {
    let bytes = read_at_most(&path_of(env, digest).ok()?, MAX_BYTES).ok()?;
    serde_json::from_slice(&bytes).ok()
}

pub(crate) fn record(env: &Env, digest: blake3::Hash, content: Content) -> io::Result<()> {
    let path = path_of(env, digest)?;
    let folder = path.parent().unwrap_or(&path);
    create_private_folder(folder)?;
    let mut file = open_private_file(&path)?;
    file.set_len(0)?;
    file.write_all(&serde_json::to_vec(&content)?)?;

    let mut records: Vec<_> = fs::read_dir(folder)?.flatten().collect();
    if records.len() > MAX_RECORDS {
        records.sort_by_cached_key(|entry| entry.metadata().and_then(|it| it.modified()).ok());
        for entry in &records[..records.len() - MAX_RECORDS] {
            OwnedFiles::at(&entry.path(), owned_files::records).delete()?;
        }
    }
    Ok(())
}
