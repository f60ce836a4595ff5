//! The queue that carries events and log lines to the printer thread.
//!
//! Rule: senders never wait for a terminal. Lines that do not fit are dropped and counted.

use std::{
    io::{self, IsTerminal, Write},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
        mpsc::{self, RecvTimeoutError, TrySendError},
    },
    time::Duration,
};

use parking_lot::Mutex;

use super::sentences::sentence;
use crate::events::{Event, Note};

const CAPACITY: usize = 1024;

/// Receives the log while a board is shown.
static LOG_QUEUE: Mutex<Option<Sender>> = Mutex::new(None);

#[derive(Debug)]
pub(super) enum Item {
    Event(Event),
    Note(Note),
    /// Whole lines of the log.
    Log(String),
}

#[derive(Clone, Debug)]
pub(super) struct Sender {
    items: mpsc::SyncSender<Item>,
    lost: Arc<AtomicU64>,
}

#[derive(Debug)]
pub(super) struct Receiver {
    items: mpsc::Receiver<Item>,
    lost: Arc<AtomicU64>,
}

pub(super) fn queue() -> (Sender, Receiver) {
    let (sender, receiver) = mpsc::sync_channel(CAPACITY);
    let lost = Arc::new(AtomicU64::new(0));
    (Sender { items: sender, lost: Arc::clone(&lost) }, Receiver { items: receiver, lost })
}

impl Sender {
    pub(super) fn send(&self, item: Item) {
        let Err(TrySendError::Full(item)) = self.items.try_send(item) else { return };
        if !matches!(item, Item::Event(event) if sentence(&event).is_none()) {
            self.lost.fetch_add(1, Ordering::Relaxed);
        }
    }
}

impl Receiver {
    pub(super) fn receive(&self, timeout: Duration) -> Result<Item, RecvTimeoutError> {
        self.items.recv_timeout(timeout)
    }

    /// The number of lines dropped since the last call.
    pub(super) fn take_lost(&self) -> u64 {
        self.lost.swap(0, Ordering::Relaxed)
    }
}

/// A writer for `tracing`. Whole lines go to standard error, or above the board if both are on a terminal.
#[derive(Clone, Copy, Debug)]
pub struct Log;

impl Log {
    /// Sends the log to a queue; `None` restores standard error.
    pub(super) fn redirect(queue: Option<Sender>) {
        *LOG_QUEUE.lock() = queue;
    }
}

impl Write for Log {
    fn write(&mut self, lines: &[u8]) -> io::Result<usize> {
        let queue = LOG_QUEUE.lock().clone();
        if let Some(queue) = queue
            && io::stderr().is_terminal()
        {
            queue.send(Item::Log(String::from_utf8_lossy(lines).into_owned()));
        } else {
            io::stderr().write_all(lines)?;
        }
        Ok(lines.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
