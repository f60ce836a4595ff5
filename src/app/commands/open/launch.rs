//! Whether a person started the program, and starting their browser.

use std::{
    env, fs,
    io::{self, IsTerminal as _},
    path::Path,
};

use crate::app::dashboard::home::access::issue_ticket;

/// Programs in which a double click starts a file.
const FILE_MANAGERS: &str = "caja dolphin nautilus nemo pcmanfm pcmanfm-qt plasmashell thunar";

/// Whether the program runs in a terminal or was double-clicked, rather than in a script whose output nobody sees.
#[must_use]
pub fn is_started_by_a_person() -> bool {
    // GNOME's launcher names the process that it starts; children inherit that name, but not the number.
    let is_launched = env::var("GIO_LAUNCHED_DESKTOP_FILE_PID")
        .is_ok_and(|pid| pid == std::process::id().to_string());
    let is_clicked = || {
        parent_name().is_some_and(|name| {
            FILE_MANAGERS.split(' ').any(|manager| manager.eq_ignore_ascii_case(name.trim()))
        })
    };
    io::stdin().is_terminal() && io::stdout().is_terminal() || is_launched || is_clicked()
}

fn parent_name() -> Option<String> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let parent = status.lines().find_map(|line| line.strip_prefix("PPid:"))?.trim();
    fs::read_to_string(format!("/proc/{parent}/comm")).ok()
}

/// Other users can read a command line, so the browser gets a ticket that works once, instead of the token.
pub(super) fn open_browser(address: &str, projects: &Path) -> Option<()> {
    let has_screen = !cfg!(target_os = "linux")
        || ["DISPLAY", "WAYLAND_DISPLAY", "BROWSER"]
            .iter()
            .any(|variable| env::var_os(variable).is_some());
    let (origin, _) = address.split_once('?').filter(|_| has_screen)?;
    open::that_detached(format!("{origin}?ticket={}", issue_ticket(projects).ok()?)).ok()
}
