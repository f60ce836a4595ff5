//! Keeps apart the hosts that share one home folder, as in a computer room.
//!
//! Rule: the first host to use a folder keeps it as it is, so a home that is not shared never changes.

use std::{
    fs,
    io::Write as _,
    path::{Path, PathBuf},
};

use crate::{claim_private_folder, create_private_folder};

/// The file that names the first host of a folder.
const OWNER: &str = "host";

/// Digits of the system's machine id that go into a name.
const ID_DIGITS: usize = 8;

/// The name of this host among the users of a folder: letters, digits and dashes.
///
/// A machine id survives a renaming. But machines that boot from one image share it, so a network folder adds the
/// host name.
fn name(folder: &Path) -> String {
    let id = fs::read_to_string("/etc/machine-id").unwrap_or_default();
    let id: String = id.chars().filter(char::is_ascii_hexdigit).take(ID_DIGITS).collect();
    let host = gethostname::gethostname().to_string_lossy().to_lowercase();
    let host = host.split('.').next().unwrap_or_default();
    let host = host.replace(|it: char| !it.is_ascii_alphanumeric(), "-");
    match (id.is_empty(), is_on_the_network(folder)) {
        (true, _) => host,
        (false, true) => format!("{host}-{id}"),
        (false, false) => id,
    }
}

/// Claims a folder for `host`, unless another has done so. A folder that cannot record this belongs to every host.
fn claim(folder: &Path, host: &str) -> bool {
    let path = folder.join(OWNER);
    if !path.exists() {
        // It fails if another host was faster.
        let _ = create_private_folder(folder).and_then(|()| {
            let mut file = tempfile::NamedTempFile::new_in(folder)?;
            file.write_all(host.as_bytes())?;
            Ok(file.persist_noclobber(&path)?)
        });
    }
    fs::read_to_string(path).map_or(true, |owner| owner.is_empty() || owner.trim() == host)
}

/// The path of a per-host file. Every host but the first appends its name.
#[must_use]
pub fn own_file(folder: &Path, file: &str) -> PathBuf {
    let host = name(folder);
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
    folder.ancestors().find(|it| it.exists()).unwrap_or(folder)
}

fn lacks_locks(folder: &Path) -> bool {
    tempfile::tempfile_in(existing(folder)).is_ok_and(|file| file.try_lock().is_err())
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
    rustix::fs::statfs(existing(folder)).is_ok_and(|it| KINDS.contains(&(it.f_type as u32)))
}

#[cfg(not(target_os = "linux"))]
fn is_on_the_network(_: &Path) -> bool {
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_host_keeps_its_files_and_later_ones_get_their_own() {
        let place = tempfile::tempdir().unwrap();
        let (ours, theirs) = (place.path().join("ours"), place.path().join("theirs"));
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
