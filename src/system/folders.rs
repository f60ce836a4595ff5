//! The user's default folders.

use std::{io, path::PathBuf};

use etcetera::BaseStrategy as _;
pub(crate) use ffp2p_files::host::home_state;
use ffp2p_files::host::lockable;

/// `ffp2p` in `$XDG_CACHE_HOME` (`~/.cache` by default). Hosts that share a home share it.
pub(crate) fn home_cache() -> io::Result<PathBuf> {
    Ok(etcetera::choose_base_strategy().map_err(io::Error::other)?.cache_dir().join("ffp2p"))
}

/// This host's folder for runs.
pub(crate) fn runs() -> io::Result<PathBuf> {
    Ok(lockable(home_state()?, "state").join("runs"))
}
