//! Runs a node under the control of signals, and of the program that started this one.

use std::{
    io::{self, BufRead as _, Read as _},
    ops::ControlFlow,
    thread,
};

use tokio::sync::mpsc;

use crate::{
    app::{
        child_process::GO,
        cli::JoinArgs,
        commands::shared::{
            error::CommandError,
            signals::{CONTROL_CAPACITY, Signals},
        },
    },
    env::Env,
    job::session::Recall,
    node::{Control, Departure, Dismissal, Ending, Fits, Node, NodeError},
};

/// Returns where the node departs to, or `None` once it is done.
pub(super) async fn run_node(
    mut node: Node,
    fits: Option<Fits>,
    called_away: impl Future<Output = Dismissal>,
    signals: &Signals,
    &JoinArgs { leave_on_eof, hold, .. }: &JoinArgs,
    recall: Option<Recall>,
) -> Result<Option<Departure>, CommandError> {
    let (control, controls) = mpsc::channel(CONTROL_CAPACITY);
    if hold {
        // The queue is still empty.
        let _ = control.try_send(Control::Pause);
    }
    if let Some(recall) = recall {
        let control = control.clone();
        tokio::spawn(async move {
            tokio::select! {
                () = recall => drop(control.send(Control::Abandon).await),
                () = control.closed() => {}
            }
        });
    }

    let reading = if leave_on_eof {
        let control = control.clone();
        if std::env::var_os(HAS_SIBLINGS).is_some() {
            node.share_processor();
        }
        Some(thread::spawn(move || wait_for_eof(&control)))
    } else {
        None
    };
    signals.watch(control);

    let ending = match node.run_or_leave(controls, fits, called_away).await? {
        ControlFlow::Break(ending) => ending,
        // Ctrl-C came while the node was leaving for another run.
        ControlFlow::Continue(Departure::Recalled(Some(_))) if signals.was_stopped() => {
            return Ok(None);
        }
        ControlFlow::Continue(_) if signals.was_stopped() => Ending::Interrupted,
        ControlFlow::Continue(to) => {
            signals.unwatch();
            return Ok(Some(to));
        }
    };

    // The thread that reads standard input may still wait for it, and ends with the process.
    if reading.is_some_and(|reading| reading.is_finished() && reading.join().is_err()) {
        return Err(NodeError::Panicked("thread that reads standard input").into());
    }
    match ending {
        Ending::Done(_) => Ok(None),
        Ending::Interrupted if leave_on_eof => Err(CommandError::Abandoned),
        Ending::Interrupted => Err(CommandError::Interrupted),
    }
}

/// The environment variable that `up` sets for its nodes.
pub(in crate::app::commands) const HAS_SIBLINGS: &str = "FFP2P_HAS_SIBLINGS";

const MAX_LINE: u64 = 128;

/// The program that started this node is gone when standard input ends.
fn wait_for_eof(control: &mpsc::Sender<Control>) {
    let mut input = io::stdin().lock();
    let mut line = Vec::new();
    while input.by_ref().take(MAX_LINE).read_until(b'\n', &mut line).is_ok_and(|read| read > 0) {
        if line.trim_ascii_end() == GO.as_bytes() && !Env::process().is_paused() {
            let _ = control.blocking_send(Control::Resume);
        }
        line.clear();
    }
    // The node may have ended meanwhile.
    let _ = control.blocking_send(Control::Abandon);
}
