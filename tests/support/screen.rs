//! A command in an emulated terminal of 80 columns.

use std::{
    io::{Read, Write},
    path::Path,
    process::{Child, Command, Stdio},
    sync::mpsc::{Receiver, RecvTimeoutError, sync_channel},
};

use super::{BOUND, limit::Limit, process};

const ROWS: u16 = 50;
const COLUMNS: u16 = 80;

pub(crate) struct Screen {
    child: Child,
    output: Receiver<Vec<u8>>,
    parser: vt100::Parser,
}

impl Screen {
    /// Each machine has a state and a cache of its own. All machines of one folder are one user's, and so in one room.
    pub(crate) fn start(folder: &Path, machine: &str, args: &str) -> Self {
        Self::start_with(folder, machine, args, folder)
    }

    /// A machine of another user, who has a runtime folder of their own.
    pub(crate) fn start_as_stranger(folder: &Path, machine: &str, args: &str) -> Self {
        let runtime = folder.join(machine);
        std::fs::create_dir_all(&runtime).unwrap();
        let args = format!("{args} --rendezvous={}", folder.join("ffp2p").display());
        Self::start_with(folder, machine, &args, &runtime)
    }

    fn start_with(folder: &Path, machine: &str, args: &str, runtime: &Path) -> Self {
        let line = format!("stty rows {ROWS} cols {COLUMNS}; exec \"$FFP2P\" {args}");
        let mut script = Command::new("script");
        script.args(["-qec", &line, "/dev/null"]).current_dir(folder).env_clear();
        script
            .env("PATH", std::env::var_os("PATH").unwrap())
            .env("FFP2P", env!("CARGO_BIN_EXE_ffp2p"));
        script.env("HOME", folder.join(machine)).env("XDG_RUNTIME_DIR", runtime);
        script.env("TERM", "xterm").env("HF_HUB_OFFLINE", "1");
        let mut child = process::spawn(script.stdin(Stdio::piped()).stdout(Stdio::piped()));
        let mut stdout = child.stdout.take().unwrap();
        let (sender, output) = sync_channel(1 << 16);
        std::thread::spawn(move || {
            let mut bytes = [0; 4096];
            while let Ok(count @ 1..) = stdout.read(&mut bytes)
                && sender.send(bytes[..count].to_vec()).is_ok()
            {}
        });
        let parser = vt100::Parser::new(ROWS.try_into().unwrap(), COLUMNS.try_into().unwrap(), 0);
        Self { child, output, parser }
    }

    /// The rows as a person sees them.
    pub(crate) fn text(&self) -> String {
        let rows = self.parser.screen().rows(0, COLUMNS).map(|row| row.trim_end().to_owned());
        Vec::from_iter(rows).join("\n").trim_end().to_owned()
    }

    /// False once the command has ended.
    fn read(&mut self, limit: &mut Limit) -> bool {
        let bytes = limit.receive(&self.output);
        assert_ne!(bytes, Err(RecvTimeoutError::Timeout), "{}", self.text());
        bytes.map(|bytes| self.parser.process(&bytes)).is_ok()
    }

    pub(crate) fn wait_for(&mut self, words: &str) -> String {
        let mut limit = Limit::new(BOUND);
        while !self.text().contains(words) {
            assert!(self.read(&mut limit), "it ended without {words}:\n{}", self.text());
        }
        self.text()
    }

    pub(crate) fn type_line(&mut self, line: &str) {
        writeln!(self.child.stdin.as_mut().unwrap(), "{line}").unwrap();
    }

    pub(crate) fn press_ctrl_c(&mut self) {
        self.child.stdin.as_mut().unwrap().write_all(b"\x03").unwrap();
    }

    /// What the command leaves behind.
    pub(crate) fn end(mut self, code: i32) -> String {
        let mut limit = Limit::new(BOUND);
        while self.read(&mut limit) {}
        assert_eq!(self.child.wait().unwrap().code(), Some(code), "{}", self.text());
        self.text()
    }
}

impl Drop for Screen {
    /// The command gets SIGHUP, as when a window is closed.
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
