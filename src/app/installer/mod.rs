//! Hands this program to other machines, by lines that their users paste. An invitation serves one program for each system.

pub(crate) mod server;

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, Read as _},
    path::{Path, PathBuf},
};

use bytes::Bytes;
use sha2::{Digest as _, Sha256};

use super::child_process;
use crate::text::shown_path;

const MAX_BYTES: u64 = 512 << 20;

/// The start of the names that release.sh gives to the programs of this version.
const RELEASED: &str = concat!("ffp2p-", env!("CARGO_PKG_VERSION"), "-");

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum System {
    Linux,
    LinuxArm,
    Windows,
    Mac,
    MacArm,
}

impl System {
    /// Reads the header of an ELF, PE or Mach-O file.
    fn of(file: &[u8]) -> Option<Self> {
        match file {
            [0x7f, b'E', b'L', b'F', 2, 1, ..] => match file.get(18..)? {
                [0x3e, 0, ..] => Some(Self::Linux),
                [0xb7, 0, ..] => Some(Self::LinuxArm),
                _ => None,
            },
            [b'M', b'Z', ..] => {
                let header = u32::from_le_bytes(*file.get(0x3c..)?.first_chunk()?);
                file.get(header as usize..)?.starts_with(b"PE\0\0\x64\x86").then_some(Self::Windows)
            }
            [0xcf, 0xfa, 0xed, 0xfe, 7, 0, 0, 1, ..] => Some(Self::Mac),
            [0xcf, 0xfa, 0xed, 0xfe, 12, 0, 0, 1, ..] => Some(Self::MacArm),
            _ => None,
        }
    }

    /// The system's name for people.
    pub(crate) fn title(self) -> &'static str {
        match self {
            Self::Linux => "Linux on x86-64",
            Self::LinuxArm => "Linux on ARM64",
            Self::Windows => "Windows, in PowerShell",
            Self::Mac => "macOS on Intel",
            Self::MacArm => "macOS on Apple silicon",
        }
    }

    /// The output of `uname -sm`, with a dash for the space.
    pub(crate) fn uname(self) -> &'static str {
        match self {
            Self::Linux => "Linux-x86_64",
            Self::LinuxArm => "Linux-aarch64",
            Self::Windows => "Windows-x86_64",
            Self::Mac => "Darwin-x86_64",
            Self::MacArm => "Darwin-arm64",
        }
    }
}

/// A binary that is served. It stays in memory, so a rebuilt file cannot contradict a printed checksum.
#[derive(Debug)]
pub(crate) struct Program {
    pub(crate) bytes: Bytes,
    /// Every system has a tool for this hash.
    pub(crate) sha256: String,
}

fn read(path: &Path) -> io::Result<(System, Program)> {
    let mut bytes = Vec::new();
    if fs::metadata(path)?.is_file() {
        File::open(path)?.take(MAX_BYTES + 1).read_to_end(&mut bytes)?;
    }
    let system = match System::of(&bytes) {
        Some(system) if bytes.len() as u64 <= MAX_BYTES => system,
        _ => return Err(io::Error::other("it is no 64-bit program for Linux, Windows or macOS")),
    };
    let sha256 = Sha256::digest(&bytes).iter().map(|byte| format!("{byte:02x}")).collect();
    Ok((system, Program { bytes: bytes.into(), sha256 }))
}

fn released_in(folder: &Path) -> Vec<(System, Program)> {
    let files = fs::read_dir(folder).into_iter().flatten().flatten();
    let named = files.filter(|file| file.file_name().to_string_lossy().starts_with(RELEASED));
    let mut paths: Vec<_> = named.map(|file| file.path()).collect();
    paths.sort();
    paths.iter().filter_map(|path| read(path).ok()).collect()
}

/// The programs that an `--add` names.
fn added_by(path: &Path) -> io::Result<Vec<(System, Program)>> {
    if !path.is_dir() {
        return Ok(vec![read(path)?]);
    }
    let found = released_in(path);
    if found.is_empty() {
        return Err(io::Error::other(format!("it has no program named {RELEASED}...")));
    }
    Ok(found)
}

/// This program, the released ones in its folder, and the added ones. A later one replaces an earlier one.
/// An error is a message for the user.
pub(crate) fn collect(added: &[PathBuf]) -> Result<BTreeMap<System, Program>, String> {
    let own = child_process::program_path().unwrap_or_default();
    let mut programs: BTreeMap<_, _> = read(&own).into_iter().collect();
    programs.extend(own.parent().into_iter().flat_map(released_in));
    for path in added {
        programs.extend(added_by(path).map_err(|why| {
            format!("--add {}: {why}; name an unpacked ffp2p of this version", shown_path(path))
        })?);
    }
    if programs.is_empty() {
        return Err("this binary cannot be served; name one with --add FILE".to_owned());
    }
    Ok(programs)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_header_names_its_system_and_a_cut_one_names_none() {
        let windows = [&b"MZ"[..], &[0; 58], &[64, 0, 0, 0], b"PE\0\0\x64\x86"].concat();
        let arm = [&b"\x7fELF\x02\x01"[..], &[0; 12], &[0xb7, 0]].concat();
        for (file, system) in [(windows, System::Windows), (arm, System::LinuxArm)] {
            assert_eq!(System::of(&file), Some(system));
            assert!((0..file.len()).all(|end| System::of(&file[..end]).is_none()));
        }
    }
}
