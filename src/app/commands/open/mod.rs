//! `ffp2p open`, also plain `ffp2p`: serves this machine's page, where projects are made, trained and tried.
//!
//! Rule: the page has no logic of its own. It calls [`crate::project`], and trains in a process of its own.

mod worker;

use std::{
    env,
    fs::{self, TryLockError},
    io::{self, IsTerminal as _},
    net::SocketAddr,
    path::Path,
    sync::Arc,
};

use ffp2p_files::{LockedFile, atomic_file::replace_private, open_private_file};
use ffp2p_net::SECRET_VARIABLE;

use super::shared::{backbone::may_download, error::CommandError, signals::Signals};
use crate::{
    app::{
        cli::{NetworkArgs, OpenArgs},
        dashboard::{
            self,
            home::{
                Host,
                access::{Access, issue_ticket},
                routes,
                session::Session,
                together,
            },
            http::serve,
        },
        view::{can_ask, line},
    },
    node::joining::network::runtime,
    project::Projects,
    text::shown_path,
};

/// Locked by the process that serves the projects.
const LOCK: &str = ".lock";
/// Holds the page's address. It is a file of its own, because Windows reads no locked file.
const ADDRESS: &str = ".address";

pub(super) fn run(args: OpenArgs) -> Result<(), CommandError> {
    let signals = Signals::listen()?;
    let projects = Projects::of_user()?;
    if let Some(project) = &args.train {
        return worker::run(&projects.open(project)?, &args.network);
    }

    let path = projects.path().join(ADDRESS);
    let failed = |error| CommandError::Failed(format!("{}: {error}", shown_path(&path)));
    let lock = open_private_file(&projects.path().join(LOCK)).map_err(failed)?;
    let _lock = match LockedFile::try_lock(lock) {
        Err(TryLockError::WouldBlock) => {
            let address = fs::read_to_string(&path).map_err(failed)?;
            line(&format!("the page is open already, at {address}"));
            show(&address, projects.path(), &args);
            return Ok(());
        }
        // Some network file systems have no locks.
        locked => locked.ok(),
    };

    let listener = dashboard::listen(args.dashboard.as_deref())?;
    let at = listener.local_addr().map_err(failed)?;
    let access = Access::new(at, projects.path())?;
    let address = access.own_address();
    replace_private(&path, address.as_bytes()).map_err(failed)?;
    let session = Arc::new(Session::new(projects.clone(), host(&args.network)?)?);
    let reopened = together::reopen(&session);
    together::watch(&session);
    announce(&access, at);
    for text in reopened.iter() {
        line(text);
    }
    show(&address, projects.path(), &args);

    let routes = routes::routes(Arc::clone(&session), Arc::new(access));
    // Requests in progress may be cut off: each change to a project is atomic.
    let served = serve(runtime()?, listener, routes, signals.controls());
    session.close();
    served.map_err(|error| CommandError::Failed(format!("the page has ended: {error}")))
}

fn host(network: &NetworkArgs) -> Result<Host, CommandError> {
    if network.secret.is_some() {
        let text =
            "--secret: the page shares with this machine's room; `ffp2p room join` enters another";
        return Err(CommandError::Usage(text.to_owned()));
    }
    let flags = network.to_flags();
    let visitor = network.visitor()?;
    let has_secret = env::var_os(SECRET_VARIABLE).is_some_and(|secret| !secret.is_empty());
    Ok(Host { flags, has_secret, visitor, may_download })
}

fn announce(access: &Access, at: SocketAddr) {
    line(&format!("the page is at {}", access.own_address()));
    if let Some(password) = access.password() {
        let at = ffp2p_net::lan_address(at);
        line(&format!(
            "other machines open http://{at}/ with any user name and the password {password}"
        ));
    }
    line("Ctrl-C ends it; projects stay on disk");
}

fn show(address: &str, projects: &Path, args: &OpenArgs) {
    if !args.no_browser && open_browser(address, projects).is_none() {
        line("no browser could be started; open that address yourself");
    }
}

/// Programs in which a double click starts a file.
const FILE_MANAGERS: &str = "caja dolphin nautilus nemo pcmanfm pcmanfm-qt plasmashell thunar";

/// Whether the program runs in a terminal or was double-clicked, rather than in a script whose output nobody sees.
#[must_use]
pub fn is_started_by_a_person() -> bool {
    // GNOME's launcher names the process that it starts; children inherit that name, but not the number.
    let is_launched = env::var("GIO_LAUNCHED_DESKTOP_FILE_PID")
        .is_ok_and(|pid| pid == std::process::id().to_string());
    let is_in_terminal = can_ask() && io::stdout().is_terminal();
    is_in_terminal
        || is_launched
        || parent_name().is_some_and(|name| {
            FILE_MANAGERS.split(' ').any(|manager| manager.eq_ignore_ascii_case(name.trim()))
        })
}

fn parent_name() -> Option<String> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let parent = status.lines().find_map(|line| line.strip_prefix("PPid:"))?.trim();
    fs::read_to_string(format!("/proc/{parent}/comm")).ok()
}

/// Other users can read a command line, so the browser gets a ticket that works once, instead of the token.
fn open_browser(address: &str, projects: &Path) -> Option<()> {
    let has_screen = !cfg!(target_os = "linux")
        || ["DISPLAY", "WAYLAND_DISPLAY", "BROWSER"]
            .iter()
            .any(|variable| env::var_os(variable).is_some());
    if !has_screen {
        return None;
    }

    let (origin, _) = address.split_once('?')?;
    open::that_detached(format!("{origin}?ticket={}", issue_ticket(projects).ok()?)).ok()
}
