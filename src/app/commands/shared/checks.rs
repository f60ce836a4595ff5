//! Checks of flags and files, made before any training or network search.

use std::{
    io::{self, Write as _},
    path::Path,
};

use ffp2p_files::output_file;

use super::error::CommandError;
use crate::{
    env::Env,
    model::{FileKind, Model},
    store::outputs::{Content, write},
    system::pool::Pool,
    text::shown_path,
};

/// Stands for every run, or every data set, after `rm`.
pub(crate) const ALL: &str = "all";

const MAX_THREADS: usize = 1024;

/// The threads of each of this host's `nodes`. A number that is asked for also limits the work before a run.
pub(crate) fn thread_count(asked: Option<usize>, nodes: usize) -> Result<usize, CommandError> {
    match asked {
        None => Ok(Pool::default_threads(nodes)),
        Some(threads) if (1..=MAX_THREADS).contains(&threads) => {
            Env::process().limit_threads(threads * nodes);
            Ok(threads)
        }
        Some(threads) => {
            Err(CommandError::Usage(format!("--threads {threads}: choose 1 to {MAX_THREADS}")))
        }
    }
}

/// Refuses an `--out` whose ending names a format that is not written.
pub(crate) fn check_ending(out: &Path) -> Result<(), CommandError> {
    FileKind::check_ending(out)
        .map_err(|reason| CommandError::Usage(format!("--out {}: {reason}", shown_path(out))))
}

/// Refuses an output file that lacks this ending, or cannot be written.
pub(crate) fn check_file_of_type(
    flag: &str,
    path: &Path,
    ending: &str,
) -> Result<(), CommandError> {
    if !path.extension().is_some_and(|own| own.eq_ignore_ascii_case(ending)) {
        let path = shown_path(path);
        return Err(CommandError::Usage(format!("{flag} {path}: name a .{ending} file")));
    }
    check_writable(flag, path)
}

/// Refuses an output file that cannot be written.
pub(crate) fn check_writable(flag: &str, path: &Path) -> Result<(), CommandError> {
    output_file::check(path, 0).map_err(|error| {
        CommandError::Usage(format!("{flag} {}: {error}; name another file", shown_path(path)))
    })
}

/// Writes a report into a file that the user named.
pub(crate) fn save_report(path: &Path, bytes: io::Result<Vec<u8>>) -> Result<(), CommandError> {
    bytes
        .and_then(|bytes| {
            write(Env::process(), path, Content::Report, |file| file.write_all(&bytes))
        })
        .map_err(|error| CommandError::Failed(format!("{}: {error}", shown_path(path))))
}

/// Loads a model that the user named, so a failure is a usage error.
pub(crate) fn load_model(path: &Path) -> Result<Model, CommandError> {
    let advice = if path.exists() { "" } else { "; `ffp2p export --out FILE` writes a model" };
    Model::load(path).map_err(|error| CommandError::Usage(format!("{error}{advice}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn threads_are_bounded() {
        assert_eq!(thread_count(Some(5), 3).unwrap(), 5);
        for wrong in [0, MAX_THREADS + 1] {
            assert!(thread_count(Some(wrong), 3).is_err());
        }
    }
}
