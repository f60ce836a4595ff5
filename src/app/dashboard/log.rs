//! Writes event logs: one timestamped JSON object per line.
//!
//! Rule: a full disk never stops a run. Logs get shared, so they never contain the page's token.

use std::{
    fmt,
    fs::{self, File},
    io::{self, BufReader, Seek as _, SeekFrom, Write as _},
    path::{Path, PathBuf},
    time::Instant,
};

use ffp2p_files::{LockedFile, atomic_file, check_own_folder, open_private_file, output_file};
use serde_json::json;

use super::DashboardError;
use crate::{
    app::view::note_failed_write,
    events::{Event, EventSink, Note, log_file::read_from},
    store::StateDir,
    text::shown_path,
};

/// The size limit of the automatic log in a run's folder.
const MAX_KEPT_BYTES: u64 = 256 << 20;

/// How much of a log is searched for its last timestamp.
const TAIL_BYTES: u64 = 1 << 20;

/// A sink that writes events to a file and forwards them.
pub struct Logged {
    sink: Box<dyn EventSink>,
    began: Instant,
    /// The last timestamp already in the file, in milliseconds.
    before: u64,
    /// The folder of runs, until the run is known.
    runs: Option<StateDir>,
    file: Option<File>,
    /// The file's path, if the user has named it.
    path: Option<PathBuf>,
    /// Keeps other processes from appending to a run's log.
    _lock: Option<LockedFile>,
    bytes_left: u64,
    /// The name of the run.
    name: Option<String>,
}

impl fmt::Debug for Logged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Logged").field("file", &self.file).finish_non_exhaustive()
    }
}

impl Logged {
    /// Logs to `path`, and forwards to `sink`.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn to_file(sink: Box<dyn EventSink>, path: &Path) -> Result<Self, DashboardError> {
        let file = output_file::begin(path)
            .map_err(|source| DashboardError::Log { path: path.to_owned(), source })?;
        Ok(Self { path: Some(path.to_owned()), ..Self::unbounded(sink, Some(file)) })
    }

    /// Fails as [`Logged::to_file`] would, and changes nothing.
    pub(crate) fn check_file(path: &Path) -> Result<(), DashboardError> {
        check_new_log(path).map_err(|source| DashboardError::Log { path: path.to_owned(), source })
    }

    /// Appends to the log at `path`, and forwards nothing.
    pub(crate) fn appending(path: &Path) -> Result<Self, DashboardError> {
        let failed = |source| DashboardError::Log { path: path.to_owned(), source };
        let mut file = open_private_file(path).map_err(failed)?;
        file.seek(SeekFrom::End(0)).map_err(failed)?;
        Ok(Self::unbounded(Box::new(|_: &Event| ()), Some(file)))
    }

    fn unbounded(sink: Box<dyn EventSink>, file: Option<File>) -> Self {
        Self {
            sink,
            began: Instant::now(),
            before: 0,
            runs: None,
            file,
            path: None,
            _lock: None,
            bytes_left: u64::MAX,
            name: None,
        }
    }

    /// Appends to the log in the run's folder, if that folder exists when the run starts.
    #[must_use]
    pub fn kept(sink: Box<dyn EventSink>, runs: StateDir) -> Self {
        Self { runs: Some(runs), bytes_left: MAX_KEPT_BYTES, ..Self::unbounded(sink, None) }
    }

    fn record(&mut self, event: &Event) {
        if let Event::Ready { run, .. } = event
            && let Some(kept) =
                self.runs.take().and_then(|runs| open_for_append(&runs.log(run)).ok())
        {
            self.file = Some(kept.file);
            self._lock = Some(kept.lock);
            self.before = kept.end;
            self.bytes_left = self.bytes_left.saturating_sub(kept.len);
        }

        // Leaves space for the end of a long run.
        let is_left_out = self.bytes_left < MAX_KEPT_BYTES / 2 && is_transient(event);
        if !is_left_out && let Some(file) = &mut self.file {
            let at = u128::from(self.before) + self.began.elapsed().as_millis();
            let line = timed(event, at, self.name.as_deref()) + "\n";
            let len = line.len() as u64;
            if len > self.bytes_left {
                return;
            }
            match (file.write_all(line.as_bytes()), &self.path) {
                (Ok(()), _) => self.bytes_left -= len,
                (Err(error), Some(path)) => note_failed_write(&shown_path(path), &error),
                (Err(_), None) => {}
            }
        }
    }
}

impl EventSink for Logged {
    fn on_run_name(&mut self, name: &str) {
        self.name = Some(name.to_owned());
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

/// The event as a line of JSON that begins with its time; `ready` also gets the name of the run.
pub(super) fn timed(event: &Event, at: u128, name: Option<&str>) -> String {
    let json = if let Event::Note { message } = event {
        Event::Note { message: without_token(message) }.to_json()
    } else {
        event.to_json()
    };
    let name = match (event, name) {
        (Event::Ready { .. }, Some(name)) => format!(",\"run_name\":{}", json!(name)),
        _ => String::new(),
    };
    let fields = json.strip_circumfix('{', '}').unwrap_or_default();
    format!("{{\"at\":{at},{fields}{name}}}")
}

fn without_token(text: &str) -> String {
    let mut parts = text.split("?token=");
    let first = parts.next();
    first
        .into_iter()
        .chain(parts.map(|part| part.trim_start_matches(char::is_alphanumeric)))
        .collect()
}

/// Whether later events of the same kind supersede this one.
pub(super) fn is_transient(event: &Event) -> bool {
    matches!(
        event,
        Event::Progress { .. }
            | Event::Traffic { .. }
            | Event::Pace { .. }
            | Event::Fetching { .. }
            | Event::Stage(_)
            | Event::Waiting { .. }
            | Event::Taken { .. }
            | Event::Confusion { .. }
            | Event::Classes(_)
    )
}

struct OpenLog {
    file: File,
    lock: LockedFile,
    len: u64,
    /// The time of its last event, in milliseconds.
    end: u64,
}

/// Opens a run's log. Fails if the run has no folder or another process holds the log. One writer is enough: each node
/// reports the whole run.
fn open_for_append(path: &Path) -> io::Result<OpenLog> {
    check_own_folder(path.parent().unwrap_or(path))?;
    let mut file = open_private_file(path)?;
    // Windows lets nobody read a locked file, and `replay` may want to.
    let lock = if cfg!(windows) {
        open_private_file(&path.with_extension("lock"))?
    } else {
        file.try_clone()?
    };
    let lock = LockedFile::try_lock(lock)?;

    let len = file.metadata()?.len();
    let mut end = 0;
    file.seek(SeekFrom::Start(len.saturating_sub(TAIL_BYTES)))?;
    read_from(BufReader::new(&file), |_, at, _| end = end.max(at))?;

    file.seek(SeekFrom::End(0))?;
    if len > 0 {
        // The last line may have been cut off.
        file.write_all(b"\n")?;
    }
    Ok(OpenLog { file, lock, len, end })
}

/// Fails as [`output_file::begin`] would.
fn check_new_log(path: &Path) -> io::Result<()> {
    match fs::metadata(path) {
        Ok(file) if file.is_file() && file.len() > 0 => {
            output_file::check(&output_file::backup_name(path)?, 0)
        }
        Ok(file) if file.is_file() || file.is_dir() => {
            File::options().write(true).open(path).map(drop)
        }
        // Opening a pipe would wait for its reader, and closing it would end that.
        Ok(_) => Ok(()),
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        Err(_) => match fs::read_link(path) {
            Ok(target) => check_new_log(&atomic_file::folder_of(path).join(target)),
            Err(_) => output_file::check(path, 0),
        },
    }
}
