//! Finds and restarts this program, also if it was started as `ld.so ffp2p`.
//!
//! Bundles with their own glibc do that. The system then names the loader as the executable.

use std::{env, ffi::OsString, io, path::PathBuf, process::Command};

/// Hands a secret to the program. Other users can read a command line.
pub(crate) const SECRET_VARIABLE: &str = "FFP2P_SECRET";

/// The line on standard input that ends `join --hold`.
pub(crate) const GO: &str = "go";

/// The arguments that the loader took for itself: its options, and last the program.
#[cfg(target_os = "linux")]
fn loader_arguments() -> Vec<OsString> {
    use std::os::unix::ffi::OsStringExt as _;
    let line = std::fs::read("/proc/self/cmdline").unwrap_or_default();
    let words = line.strip_suffix(&[0]).unwrap_or(&line).split(|byte| *byte == 0);
    let taken = words.clone().count().saturating_sub(env::args_os().len());
    words.skip(1).take(taken).map(|word| OsString::from_vec(word.to_vec())).collect()
}

#[cfg(not(target_os = "linux"))]
fn loader_arguments() -> Vec<OsString> {
    Vec::new()
}

/// Whether the process was started through the dynamic loader, as `ld.so ffp2p`.
#[must_use]
pub fn is_started_by_a_loader() -> bool {
    !loader_arguments().is_empty()
}

/// The program's file.
pub(crate) fn path() -> io::Result<PathBuf> {
    loader_arguments().pop().map_or_else(env::current_exe, std::fs::canonicalize)
}

/// A command that starts the program with these arguments, the way this process was started.
pub(crate) fn command(args: &[&str]) -> io::Result<Command> {
    let mut command = Command::new(env::current_exe()?);
    command.args(loader_arguments()).args(args);
    Ok(command)
}
