//! Lines typed at the terminal, read without blocking, so that a question can be dropped when it has become needless.

use std::time::Duration;

use super::output::can_ask;

const POLL: Duration = Duration::from_millis(50);

/// Whether a person can type an answer now. A job in the background would be stopped for reading the terminal.
pub(crate) fn is_attended() -> bool {
    can_ask() && console::Term::stderr().is_term() && system::is_in_foreground()
}

/// Waits for the next line, without its line break. Dropping the future loses nothing.
pub(crate) async fn next_line() -> String {
    loop {
        if let Some(line) = system::typed_line() {
            return line.trim_end_matches(['\r', '\n']).to_owned();
        }
        tokio::time::sleep(POLL).await;
    }
}

/// Drops what was typed before a question was asked.
pub(crate) fn discard_typed() {
    while system::typed_line().is_some() {}
}

#[cfg(unix)]
mod system {
    use std::io;

    pub(super) fn is_in_foreground() -> bool {
        rustix::termios::tcgetpgrp(io::stdin())
            .map_or(true, |group| group == rustix::process::getpgrp())
    }

    pub(super) fn typed_line() -> Option<String> {
        // A terminal counts only complete lines.
        if !is_in_foreground() || rustix::io::ioctl_fionread(io::stdin()).ok()? == 0 {
            return None;
        }
        io::stdin().lines().next()?.ok()
    }
}

#[cfg(not(unix))]
mod system {
    use std::{io, thread};

    use parking_lot::Mutex;

    pub(super) fn is_in_foreground() -> bool {
        true
    }

    /// A console cannot be asked for complete lines, so a thread waits for one.
    pub(super) fn typed_line() -> Option<String> {
        static READER: Mutex<Option<thread::JoinHandle<Option<String>>>> = Mutex::new(None);
        let mut reader = READER.lock();
        reader.get_or_insert_with(|| thread::spawn(|| io::stdin().lines().next()?.ok()));
        reader.take_if(|reader| reader.is_finished())?.join().ok()?
    }
}
