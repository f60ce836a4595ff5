//! Keeps apart the hosts that share one home folder, as in a computer room.
//!
//! Rule: the first host to use a folder keeps it as it is, so a home that is not shared never changes.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use etcetera::BaseStrategy as _;

use crate::{
    atomic_file::{create_private, replace_private},
    check_own_folder, claim_private_folder, create_private_folder,
};

/// The file that names the first host of a folder.
const OWNER: &str = "host";

/// The file with the names that a host without a machine id goes by, oldest first.
const NAMES: &str = "host-names";

const MAX_NAMES: usize = 16;

/// Digits of the system's machine id that go into a name.
const ID_DIGITS: usize = 8;

/// `ffp2p` in `$XDG_STATE_HOME` (`~/.local/state` by default). Hosts that share a home share it.
///
/// # Errors
/// If the user has no home.
pub fn home_state() -> io::Result<PathBuf> {
    let home = etcetera::choose_base_strategy().map_err(io::Error::other)?;
    // Windows has no such folder, and copies its data folder to a server at every logout.
    let usual = home.state_dir().unwrap_or_else(|| home.cache_dir()).join("ffp2p");
    let earlier = home.data_dir().join("ffp2p");
    Ok(if home.state_dir().is_none() && earlier.join("runs").exists() { earlier } else { usual })
}

/// Whether a file of this name is one of those that tell hosts apart.
#[must_use]
pub fn is_record(name: &str) -> bool {
    [OWNER, NAMES].contains(&name)
}

fn machine_id() -> String {
    let id = fs::read_to_string("/etc/machine-id").unwrap_or_default();
    id.chars().filter(char::is_ascii_hexdigit).take(ID_DIGITS).collect()
}

/// The name of this host among the users of a folder: letters, digits and dashes.
///
/// A machine id survives a renaming. But machines that boot from one image share it, so a network folder adds the
/// host name.
fn name(folder: &Path) -> String {
    let id = machine_id();
    let host = gethostname::gethostname().to_string_lossy().to_lowercase();
    let host = host.split('.').next().unwrap_or_default();
    let host = host.replace(|character: char| !character.is_ascii_alphanumeric(), "-");

    match (id.is_empty(), is_on_the_network(folder)) {
        (true, _) => host,
        (false, true) => format!("{host}-{id}"),
        (false, false) => id,
    }
}

/// The name that this host had when it first used `file`. A Mac takes a new host name from each network.
///
/// `records` is a folder that no other host sees. If that is `folder` itself, its first host was this one too.
fn lasting_name(folder: &Path, file: &str, current: String, records: Option<&Path>) -> String {
    let Some(records) = records else { return current };
    let path = records.join(NAMES);
    let text = fs::read_to_string(&path).unwrap_or_default();
    let mut names: Vec<_> = text.lines().take(MAX_NAMES).collect();
    let owner = fs::read_to_string(folder.join(OWNER)).unwrap_or_default();
    let owner = owner.trim();
    let has_owner = !owner.is_empty();

    let used = names.iter().copied().chain([current.as_str()]).find(|name| {
        (has_owner && *name == owner) || folder.join(format!("{file}-{name}")).exists()
    });
    let name = match used {
        Some(name) => name,
        None if has_owner && records == folder => owner,
        None => &current,
    };

    if !names.contains(&name) {
        names.push(name);
        let newest = &names[names.len().saturating_sub(MAX_NAMES)..];
        // Without the record, the host goes by its current name.
        let _ = replace_private(&path, newest.join("\n").as_bytes());
    }
    name.to_owned()
}

/// Where a host records its names. The home is best, because nothing cleans it, but containers may share one.
///
/// The file `host-names` is beside the identity on a Mac's own disk, and otherwise in `/var/tmp/ffp2p-UID`.
fn names_folder(folder: &Path) -> Option<PathBuf> {
    if is_on_a_macs_disk(folder) {
        return create_private_folder(folder).is_ok().then(|| folder.to_owned());
    }
    let local = local_folder();
    create_private_folder(&local).and_then(|()| check_own_folder(&local)).is_ok().then_some(local)
}

/// Claims a folder for `host`, unless another has done so. A folder that cannot record this belongs to every host.
fn claim(folder: &Path, host: &str) -> bool {
    let path = folder.join(OWNER);
    if !path.exists() {
        // It fails if another host was faster.
        let _ = create_private_folder(folder).and_then(|()| create_private(&path, host.as_bytes()));
    }
    fs::read_to_string(path).map_or(true, |owner| owner.is_empty() || owner.trim() == host)
}

/// The path of a per-host file. Every host but the first appends its name.
#[must_use]
pub fn own_file(folder: &Path, file: &str) -> PathBuf {
    let mut host = name(folder);
    // Windows keeps its name on every network. Hosts with a network folder may share an image, and so their records.
    if cfg!(unix) && machine_id().is_empty() && !is_on_the_network(folder) {
        host = lasting_name(folder, file, host, names_folder(folder).as_deref());
    }
    folder.join(if claim(folder, &host) { file.to_owned() } else { format!("{file}-{host}") })
}

/// A folder whose locks this host can rely on: `folder`, or else `kind` in [`local_folder`].
///
/// Some network file systems have no locks, and others grant each host the same one.
#[must_use]
pub fn lockable(folder: PathBuf, kind: &str) -> PathBuf {
    let is_shared = is_on_the_network(&folder) && !claim(&folder, &name(&folder));
    let local = local_folder();
    if (is_shared || lacks_locks(&folder)) && claim_private_folder(&local).is_ok() {
        return local.join(kind);
    }
    folder
}

/// This user's folder on a local disk. Unlike `/tmp`, it survives a restart.
#[must_use]
pub fn local_folder() -> PathBuf {
    #[cfg(unix)]
    return PathBuf::from(format!("/var/tmp/ffp2p-{}", rustix::process::geteuid().as_raw()));
    #[cfg(not(unix))]
    std::env::temp_dir().join("ffp2p-local")
}

fn existing(folder: &Path) -> &Path {
    folder.ancestors().find(|ancestor| ancestor.exists()).unwrap_or(folder)
}

fn lacks_locks(folder: &Path) -> bool {
    tempfile::tempfile_in(existing(folder))
        .is_ok_and(|file| crate::LockedFile::try_lock(file).is_err())
}

#[cfg(target_os = "linux")]
fn is_on_the_network(folder: &Path) -> bool {
    /// NFS, SMB in three versions, Ceph, Lustre, AFS and GPFS, from statfs(2).
    const KINDS: [u32; 8] = [
        0x6969,
        0x517b,
        0xff53_4d42,
        0xfe53_4d42,
        0x00c3_6400,
        0x0bd0_0bd0,
        0x5346_414f,
        0x4750_4653,
    ];
    rustix::fs::statfs(existing(folder)).is_ok_and(|stats| KINDS.contains(&(stats.f_type as u32)))
}

#[cfg(not(target_os = "linux"))]
fn is_on_the_network(_: &Path) -> bool {
    false
}

#[cfg(target_os = "macos")]
fn is_on_a_macs_disk(folder: &Path) -> bool {
    /// From statfs(2).
    const MNT_LOCAL: u32 = 0x1000;
    rustix::fs::statfs(existing(folder)).is_ok_and(|stats| stats.f_flags & MNT_LOCAL != 0)
}

#[cfg(not(target_os = "macos"))]
fn is_on_a_macs_disk(_: &Path) -> bool {
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Starts a host that is called `current` now, and returns its file.
    fn start(home: &Path, records: &Path, current: &str) -> String {
        fs::create_dir_all(records).unwrap();
        let host = lasting_name(home, "identity", current.to_owned(), Some(records));
        let file =
            if claim(home, &host) { "identity".to_owned() } else { format!("identity-{host}") };
        fs::write(home.join(&file), "key").unwrap();
        file
    }

    #[test]
    fn hosts_that_share_a_home_keep_their_files_under_any_name() {
        let temp = tempfile::tempdir().unwrap();
        let [home, one, two] = ["home", "one", "two"].map(|name| temp.path().join(name));
        for (first, second) in [("anna", "ben"), ("dhcp-4", "dhcp-5"), ("dhcp-5", "anna")] {
            assert_eq!(start(&home, &one, first), "identity");
            assert_eq!(start(&home, &two, second), "identity-ben");
        }
        // A container has the same name at every start, and no records.
        assert_eq!(start(&home, &temp.path().join("three"), "ben"), "identity-ben");
    }

    #[test]
    fn a_mac_with_a_file_for_each_network_settles_on_one_of_them() {
        for (current, expected) in
            [("home", "identity"), ("work", "identity-work"), ("cafe", "identity")]
        {
            let temp = tempfile::tempdir().unwrap();
            let home = temp.path();
            assert!(claim(home, "home"));
            fs::write(home.join("identity-work"), "key").unwrap();
            for name in [current, "home", "work", "train"] {
                assert_eq!(start(home, home, name), expected, "{current}, then {name}");
            }
        }
    }

    #[test]
    fn the_first_host_keeps_its_files_and_later_ones_get_their_own() {
        let temp = tempfile::tempdir().unwrap();
        let ours = temp.path().join("ours");
        let theirs = temp.path().join("theirs");
        assert_eq!(own_file(&ours, "identity"), ours.join("identity"));
        assert!(!claim(&ours, "other") && claim(&theirs, "other"));
        assert_eq!(
            own_file(&theirs, "identity"),
            theirs.join(format!("identity-{}", name(&theirs)))
        );
        // A disk that has moved to another machine keeps its runs.
        assert_eq!(lockable(theirs.clone(), "state"), theirs);
    }
}
