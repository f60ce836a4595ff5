//! The browser dashboard and the event log.
//!
//! Events pass from `event_history` through `server` to `page/event_stream.js`. From them `page/run_state.js` computes
//! the numbers that the page shows.

mod assets;
mod event_history;
pub(crate) mod home;
pub(crate) mod http;
mod log;
mod prometheus;
mod result;
mod server;
mod tabs;

use std::{
    env, fmt, io,
    net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener},
    path::{Path, PathBuf},
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use parking_lot::Mutex;

use crate::{
    events::{Comparison, Event, EventSink, Note, Topic, log_file},
    system::naming::random_text,
    text::shown_path,
};
pub(crate) use assets::{GUEST, HOME, named as asset};
use http::Server;
pub use log::Logged;
use server::ServerState;
pub(crate) use server::{TOKEN_HEADER, add_security_headers, query_value};

/// The default port, one above that of nodes.
const PORT: u16 = 4478;
const DEFAULT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), PORT);

/// Time for the last events to reach the browsers when the program ends.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// The longest wait for open pages to fetch the last state when the program ends. A tab may be asleep.
const FAREWELL_TIMEOUT: Duration = Duration::from_secs(10);
const FAREWELL_POLL: Duration = Duration::from_millis(20);

/// Letters of a token: 100 bits.
const TOKEN_LENGTH: usize = 20;

/// Fixes the token, for a program that reads the metrics from one start to the next.
const TOKEN_VARIABLE: &str = "FFP2P_DASHBOARD_TOKEN";

/// The reason why a run cannot be watched.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum DashboardError {
    /// The address is invalid.
    #[error("--dashboard {given}: write an address, as in 127.0.0.1:{PORT} or 0.0.0.0:{PORT}")]
    Address {
        /// As it was written.
        given: String,
    },
    /// The address cannot be bound.
    #[error("--dashboard {at}: {source}; name another address")]
    Listen {
        /// The address.
        at: SocketAddr,
        /// The system's error.
        source: io::Error,
    },
    /// The token in the environment is too weak, or unfit for an address.
    #[error("{TOKEN_VARIABLE}: write at least {TOKEN_LENGTH} letters and digits, and nothing else")]
    Token,
    /// The log cannot be written.
    #[error("--log {}: {source}; name another file", shown_path(path))]
    Log {
        /// The file.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// A log cannot be read.
    #[error("{}: {source}; name a file written by --log or --json", shown_path(path))]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// The file contains no events.
    #[error("{}: there is no event of a run in it; name a file written by --log or --json", shown_path(.0))]
    NoLog(PathBuf),
}

/// A sink that shows events in a browser and forwards them.
pub struct Dashboard {
    sink: Box<dyn EventSink>,
    state: Arc<ServerState>,
    site: Option<Arc<Site>>,
}

impl fmt::Debug for Dashboard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Dashboard").field("site", &self.site).finish_non_exhaustive()
    }
}

impl Dashboard {
    /// Forwards all events to `sink`.
    #[must_use]
    pub fn new(sink: Box<dyn EventSink>) -> Self {
        Self { sink, state: Arc::new(ServerState::new(None)), site: None }
    }

    /// Serves the page at `address`, by default on loopback. A note with the URL precedes the first event.
    ///
    /// # Errors
    /// If the address is invalid or cannot be bound.
    pub fn serve(&mut self, address: Option<&str>) -> Result<(), DashboardError> {
        self.show_on(Site::start(address)?);
        Ok(())
    }

    /// Takes over a page from the sink of an earlier run.
    pub(crate) fn show_on(&mut self, site: Arc<Site>) {
        site.state.history.restart();
        *site.state.metrics.lock() = prometheus::Metrics::default();
        self.state = Arc::clone(&site.state);
        self.site = Some(site);
    }

    fn take_url_note(&self) -> Option<String> {
        self.site.as_ref()?.take_url_note()
    }

    /// Loads a log, after [`Dashboard::serve`]. Returns the number of unreadable lines.
    ///
    /// # Errors
    /// If the file cannot be read or contains no events.
    pub fn replay(&mut self, path: &Path) -> Result<usize, DashboardError> {
        let history = &self.state.history;
        let unreadable = read(path, |event, at, name| {
            if let Some(name) = name {
                history.set_name(name);
            }
            history.add_at(event, at.into());
            self.state.result.add(event);
            if let (Event::Comparison(comparison), Some(site)) = (event, &self.site) {
                site.show_comparison(comparison);
            }
        })?;
        if let Some(url_note) = self.take_url_note() {
            self.sink.on_event(&Event::Note { message: format!("{url_note}&replay") });
        }
        Ok(unreadable)
    }

    fn record(&mut self, event: &Event) {
        if let Some(message) = self.take_url_note() {
            self.sink.take_note(Note::about(Topic::Page, message));
        }
        if let Event::Ready { .. } = event {
            *self.state.comparison.lock() = None;
        }
        self.state.result.add(event);
        self.state.history.add(event);
        self.state.metrics.lock().add(event);
    }
}

impl EventSink for Dashboard {
    fn on_run_name(&mut self, name: &str) {
        self.state.history.set_name(name);
        self.sink.on_run_name(name);
    }

    fn take_note(&mut self, note: Note) {
        self.record(&Event::Note { message: note.message.clone() });
        self.sink.take_note(note);
    }

    fn on_event(&mut self, event: &Event) {
        self.record(event);
        self.sink.on_event(event);
    }
}

impl Drop for Dashboard {
    /// A page of its own closes before its sink does.
    fn drop(&mut self) {
        self.site = None;
    }
}

/// The server of a page. It outlasts the runs of its process, so that its address and its token stay valid.
#[derive(Debug)]
pub(crate) struct Site {
    state: Arc<ServerState>,
    server: Mutex<Option<Server>>,
    /// The note with the page's address, until it is sent.
    url_note: Mutex<Option<String>>,
    began: Instant,
}

impl Site {
    pub(crate) fn take_url_note(&self) -> Option<String> {
        self.url_note.lock().take()
    }

    /// Makes the page show a comparison, until a run takes it over.
    pub(crate) fn show_comparison(&self, comparison: &Comparison) {
        *self.state.comparison.lock() = Some(serde_json::json!(comparison).to_string());
    }

    /// Whether a browser has the page open.
    pub(crate) fn is_watched(&self) -> bool {
        self.state.is_watched()
    }

    /// Whether a browser has ever had the page open.
    pub(crate) fn was_opened(&self) -> bool {
        self.state.tabs.lock().was_opened()
    }

    pub(crate) fn age(&self) -> Duration {
        self.began.elapsed()
    }

    pub(crate) fn start(address: Option<&str>) -> Result<Arc<Self>, DashboardError> {
        let listener = listen(address)?;
        let failed = |source| DashboardError::Listen { at: DEFAULT, source };
        let at = listener.local_addr().map_err(failed)?;

        let token = match env::var(TOKEN_VARIABLE).ok().filter(|given| !given.is_empty()) {
            Some(given) if is_fit_token(&given) => given,
            Some(_) => return Err(DashboardError::Token),
            None => random_text(TOKEN_LENGTH).map_err(failed)?,
        };

        let state = Arc::new(ServerState::new(Some(blake3::hash(token.as_bytes()))));
        let server = Some(server::start(listener, Arc::clone(&state)).map_err(failed)?);
        let at = http::or_loopback(ffp2p_net::lan_address(at));
        let url_note = Some(format!("watch it at http://{at}/?token={token}"));
        let began = Instant::now();
        Ok(Arc::new(Self { state, server: server.into(), url_note: url_note.into(), began }))
    }
}

impl Drop for Site {
    /// Every open page gets the last state first.
    fn drop(&mut self) {
        self.state.history.close();
        let closed = Instant::now();
        while self.state.tabs.lock().any(Instant::now()) && closed.elapsed() < FAREWELL_TIMEOUT {
            thread::sleep(FAREWELL_POLL);
        }
        if let Some(server) = self.server.get_mut().take() {
            server.finish(SHUTDOWN_TIMEOUT);
        }
    }
}

fn is_fit_token(text: &str) -> bool {
    text.len() >= TOKEN_LENGTH && text.bytes().all(|byte| byte.is_ascii_alphanumeric())
}

/// Binds the address of `--dashboard`; by default on loopback.
pub(crate) fn listen(address: Option<&str>) -> Result<TcpListener, DashboardError> {
    let at = match address {
        None => DEFAULT,
        Some(given) => given
            .parse()
            .or_else(|_| given.parse::<IpAddr>().map(|ip| SocketAddr::new(ip, PORT)))
            .map_err(|_| DashboardError::Address { given: given.to_owned() })?,
    };

    let listener = match TcpListener::bind(at) {
        // Another dashboard has the default port.
        Err(error) if address.is_none() && error.kind() == io::ErrorKind::AddrInUse => {
            TcpListener::bind(SocketAddr::new(at.ip(), 0))
        }
        listener => listener,
    };
    listener.map_err(|source| DashboardError::Listen { at, source })
}

/// The losses and accuracies in a log, as CSV.
pub(crate) fn curves_of(path: &Path) -> Result<String, DashboardError> {
    let mut table = server::CSV_HEAD.to_owned();
    read(path, |event, at, _| table += &server::csv_rows(&log::timed(event, at.into(), None)))?;
    Ok(table)
}

/// As [`log_file::read`], but a file without events is an error.
fn read(
    path: &Path,
    mut take: impl FnMut(&Event, u64, Option<&str>),
) -> Result<usize, DashboardError> {
    let mut is_empty = true;
    let unreadable = log_file::read(path, |event, at, name| {
        is_empty = false;
        take(event, at, name);
    });
    let unreadable = unreadable
        .map_err(|source| DashboardError::Unreadable { path: path.to_owned(), source })?;
    if is_empty { Err(DashboardError::NoLog(path.to_owned())) } else { Ok(unreadable) }
}

#[cfg(test)]
mod tests;
