//! The user's default folders.

use std::{io, path::PathBuf};

use etcetera::BaseStrategy as _;
use ffp2p_files::host::lockable;

/// `ffp2p` in `$XDG_STATE_HOME` (`~/.local/state` by default). Hosts that share a home share it.
pub(crate) fn home_state() -> io::Result<PathBuf> {
    let home = etcetera::choose_base_strategy().map_err(io::Error::other)?;
    // Windows has no such folder, and copies its data folder to a server at every logout.
    let usual = home.state_dir().unwrap_or_else(|| home.cache_dir()).join("ffp2p");
    let earlier = home.data_dir().join("ffp2p");
    Ok(if home.state_dir().is_none() && earlier.join("runs").exists() { earlier } else { usual })
}

/// `ffp2p` in `$XDG_CACHE_HOME` (`~/.cache` by default). Hosts that share a home share it.
pub(crate) fn home_cache() -> io::Result<PathBuf> {
    Ok(etcetera::choose_base_strategy().map_err(io::Error::other)?.cache_dir().join("ffp2p"))
}

/// This host's folder for runs.
pub(crate) fn runs() -> io::Result<PathBuf> {
    Ok(lockable(home_state()?, "state").join("runs"))
}
