//! Machines with a home each: in a LAN of namespaces, or meeting through a folder.

use std::{
    path::PathBuf,
    process::{Command, Stdio},
};

use tempfile::TempDir;

use super::{Node, Outcome, SECRET, at_home, lan::Lan, said};

/// Machines that share nothing but a secret.
pub(crate) struct Machines {
    pub(crate) lan: Option<Lan>,
    pub(crate) place: TempDir,
}

impl Machines {
    pub(crate) fn on_this_host() -> Self {
        Self { lan: None, place: tempfile::tempdir().unwrap() }
    }

    /// `None` if the test must be skipped.
    pub(crate) fn in_a_lan(count: usize) -> Option<Self> {
        Some(Self { lan: Some(Lan::new(count)?), ..Self::on_this_host() })
    }

    pub(crate) fn export(&self, number: usize, words: &[&str]) -> Node {
        let out = format!("--out={}/{number}.safetensors", self.folder("models").display());
        Node::start(self.command(number, &[&["export", "--json", &out], words].concat()))
    }

    pub(crate) fn folder(&self, name: &str) -> PathBuf {
        let folder = self.place.path().join(name);
        std::fs::create_dir_all(&folder).unwrap();
        folder
    }

    /// `ffp2p` with these words on machine `number`.
    pub(crate) fn command(&self, number: usize, words: &[&str]) -> Command {
        let program = env!("CARGO_BIN_EXE_ffp2p");
        let mut command = match &self.lan {
            Some(lan) => lan.enter(number),
            None => Command::new("env"),
        };
        command.arg(program).args(words).stdin(Stdio::null()).env("FFP2P_SECRET", SECRET);
        let home = self.folder(&format!("home-{number}"));
        command.env("XDG_RUNTIME_DIR", &home);
        command.env("XDG_STATE_HOME", &home).env("XDG_CACHE_HOME", home.join("cache"));
        let meet = match &self.lan {
            Some(_) => home.join("meet"),
            None => self.folder("meet"),
        };
        command.arg(format!("--rendezvous={}", meet.display()));
        if self.lan.is_none() {
            command.arg("--no-mdns");
        }
        command
    }

    /// A command that takes no network flags.
    pub(crate) fn local_command(&self, number: usize, words: &[&str]) -> Command {
        let home = self.folder(&format!("home-{number}"));
        let mut command = at_home(&home, words);
        command.env("XDG_CACHE_HOME", home.join("cache"));
        command
    }

    /// The output of a command that takes no network flags.
    pub(crate) fn local(&self, number: usize, words: &[&str]) -> String {
        let Outcome { code, out, err } = said(self.local_command(number, words));
        assert_eq!(code, 0, "{words:?}: {err}");
        out
    }

    pub(crate) fn join(&self, number: usize, words: &[&str]) -> Node {
        Node::start(self.join_command(number, words))
    }

    pub(crate) fn join_command(&self, number: usize, words: &[&str]) -> Command {
        let own = ["join", "--json", "--threads=1"];
        let mut command = self.command(number, &[&own, words].concat());
        // Machines remember the addresses of their peers, and another test's node would soon take the usual port.
        if self.lan.is_none() && !words.iter().any(|word| word.starts_with("--listen")) {
            command.arg("--listen=127.0.0.1:0");
        }
        command
    }
}
