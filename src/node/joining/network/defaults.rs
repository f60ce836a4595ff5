//! This machine's defaults on the network: its identity, the ports of visitors, and the rendezvous folder, in which
//! the nodes of one host find each other.

use std::{
    io,
    net::SocketAddr,
    path::{Path, PathBuf},
};

use ffp2p_files::{check_own_folder, claim_private_folder, create_private_folder, host::own_file};
use ffp2p_net::{Config, Listen, Machine};

use crate::{node::JoinError, system::folders::home_state, text::shown_path};

/// The identity of this machine, kept in the user's home.
pub(crate) fn machine_identity() -> Result<Machine, JoinError> {
    let Ok(path) = home_state().map(|folder| own_file(&folder, "identity")) else {
        return Ok(Machine::new());
    };
    match Machine::open(&path) {
        Ok(machine) => Ok(machine),
        Err(error) if error.kind() == io::ErrorKind::InvalidData => {
            Err(JoinError::Input(format!("{}: {error}", shown_path(&path))))
        }
        // Without storage, the machine gets a new identity at every start.
        Err(error) => {
            tracing::info!("{}: no identity is kept: {error}", path.display());
            Ok(Machine::new())
        }
    }
}

/// A visitor only looks or fetches, so it leaves the default port to nodes.
pub(crate) fn as_visitor(node: Config) -> Config {
    let listen = match node.listen {
        Listen::Everywhere(_) => Listen::Everywhere(0),
        Listen::At(at) => Listen::At(at),
    };
    Config { visits: true, listen, ..node }
}

/// The settings for a second connection of a process whose first one may hold the port that the user named.
pub(crate) fn on_any_port(config: &Config) -> Config {
    let listen = match &config.listen {
        Listen::Everywhere(_) => Listen::Everywhere(0),
        Listen::At(at) => Listen::At(at.iter().map(|at| with_port_zero(*at)).collect()),
    };
    Config { listen, ..config.clone() }
}

fn with_port_zero(mut at: SocketAddr) -> SocketAddr {
    at.set_port(0);
    at
}

/// Creates a rendezvous folder that the user named, and checks that it is usable.
pub(crate) fn prepare_folder(folder: &Path) -> io::Result<()> {
    if folder.exists() && !folder.is_dir() {
        return Err(io::Error::new(io::ErrorKind::NotADirectory, "it is not a folder"));
    }
    create_private_folder(folder).and_then(|()| try_to_write(folder))
}

/// The first default rendezvous folder that is usable.
pub(crate) fn usual_folder() -> Option<PathBuf> {
    first_usable(rendezvous_folders())
}

struct RendezvousFolder {
    folder: PathBuf,
    /// Must already exist and belong to the user.
    parent: Option<PathBuf>,
}

/// The folders that may be in use without `--rendezvous`.
pub(crate) fn default_folders() -> impl Iterator<Item = PathBuf> {
    rendezvous_folders().into_iter().map(|candidate| candidate.folder)
}

/// The default rendezvous folders, in order of preference.
fn rendezvous_folders() -> Vec<RendezvousFolder> {
    let runtime = std::env::var_os("XDG_RUNTIME_DIR").map(PathBuf::from);
    // The XDG specification has relative paths ignored.
    let runtime = runtime.filter(|dir| dir.is_absolute());
    let runtime = runtime
        .map(|parent| RendezvousFolder { folder: parent.join("ffp2p"), parent: Some(parent) });
    let folder = std::env::temp_dir().join(format!("ffp2p-{}", user()));
    runtime.into_iter().chain([RendezvousFolder { folder, parent: None }]).collect()
}

/// The first usable candidate. Each unusable one gets a warning.
fn first_usable(candidates: Vec<RendezvousFolder>) -> Option<PathBuf> {
    for RendezvousFolder { folder, parent } in candidates {
        let parent = parent.as_deref().map_or(Ok(()), |parent| {
            check_own_folder(parent)
                .map_err(|error| format!("XDG_RUNTIME_DIR={}: {error}", parent.display()))
        });
        let usable = parent.and_then(|()| {
            let usable = claim_private_folder(&folder).and_then(|()| try_to_write(&folder));
            usable.map_err(|error| format!("{}: {error}", folder.display()))
        });
        match usable {
            Ok(()) => return Some(folder),
            Err(why) => tracing::warn!("nodes of this host cannot meet in {why}"),
        }
    }
    tracing::warn!(
        "no folder in which nodes of this host could meet: they find each other by multicast DNS or \
         --peer only; name a folder with --rendezvous DIR"
    );
    None
}

/// The user's numeric id, because user names may be missing or shared.
#[cfg(unix)]
fn user() -> String {
    rustix::process::geteuid().to_string()
}

#[cfg(not(unix))]
fn user() -> String {
    std::env::var("USERNAME").unwrap_or_default()
}

fn try_to_write(folder: &Path) -> io::Result<()> {
    tempfile::tempfile_in(folder).map(drop)
}

#[cfg(all(test, unix))]
mod rendezvous_tests {
    use std::os::unix::fs::{PermissionsExt as _, chown, symlink};

    use super::*;

    fn chosen(candidates: &[(&Path, Option<&Path>)]) -> Option<PathBuf> {
        let own = |(folder, parent): &(&Path, Option<&Path>)| RendezvousFolder {
            folder: (*folder).to_owned(),
            parent: parent.map(Path::to_owned),
        };
        first_usable(candidates.iter().map(own).collect())
    }

    #[test]
    fn the_first_usable_folder_is_made_private() {
        let temp = tempfile::tempdir().unwrap();
        let at = |name: &str| temp.path().join(name);
        std::fs::create_dir(at("open")).unwrap();
        std::fs::set_permissions(at("open"), std::fs::Permissions::from_mode(0o777)).unwrap();
        assert_eq!(chosen(&[(&at("open"), None), (&at("new"), None)]), Some(at("open")));
        for (folder, parent) in [(at("open"), None), (at("new"), Some(temp.path()))] {
            assert_eq!(chosen(&[(&folder, parent)]), Some(folder.clone()));
            assert_eq!(folder.metadata().unwrap().permissions().mode() & 0o777, 0o700);
        }
    }

    #[test]
    fn files_links_and_missing_parents_are_skipped() {
        let temp = tempfile::tempdir().unwrap();
        let at = |name: &str| temp.path().join(name);
        std::fs::write(at("file"), []).unwrap();
        std::fs::create_dir(at("real")).unwrap();
        symlink(at("real"), at("link")).unwrap();
        let missing = at("missing");
        let below = at("missing/ffp2p");
        let next = at("next");
        for (folder, parent) in [(&at("file"), None), (&at("link"), None), (&below, Some(&missing))]
        {
            let wrong = (folder.as_path(), parent.map(PathBuf::as_path));
            assert_eq!(chosen(&[wrong, (&next, None)]), Some(next.clone()), "{wrong:?}");
            assert_eq!(chosen(&[wrong]), None);
        }
    }

    /// Only root can make a folder somebody else's.
    #[test]
    fn a_folder_of_another_user_is_skipped() {
        let temp = tempfile::tempdir().unwrap();
        let other = temp.path().join("other");
        let next = temp.path().join("next");
        std::fs::create_dir(&other).unwrap();
        let stranger = rustix::process::geteuid().as_raw() + 1;
        if chown(&other, Some(stranger), None).is_ok() {
            let below = other.join("ffp2p");
            for wrong in [(other.as_path(), None), (&below, Some(other.as_path()))] {
                assert_eq!(chosen(&[wrong, (&next, None)]), Some(next.clone()));
            }
        }
    }
}
