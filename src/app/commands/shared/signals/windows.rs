//! The console events of Windows. After a closed window or a shutdown, the process has about five seconds.

use tokio::signal::windows::{
    CtrlBreak, CtrlC, CtrlClose, CtrlShutdown, ctrl_break, ctrl_c, ctrl_close, ctrl_shutdown,
};

use super::Request;

#[derive(Debug)]
pub(super) struct Sources {
    ctrl_c: CtrlC,
    ctrl_break: CtrlBreak,
    close: CtrlClose,
    shutdown: CtrlShutdown,
}

impl Sources {
    /// Must be called inside a runtime.
    pub(super) fn new() -> std::io::Result<Self> {
        Ok(Self {
            ctrl_c: ctrl_c()?,
            ctrl_break: ctrl_break()?,
            close: ctrl_close()?,
            shutdown: ctrl_shutdown()?,
        })
    }

    pub(super) async fn next(&mut self) -> Option<Request> {
        tokio::select! {
            more = self.ctrl_c.recv() => more.map(|()| Request::Stop),
            more = self.ctrl_break.recv() => more.map(|()| Request::Stop),
            more = self.close.recv() => more.map(|()| Request::Hangup),
            more = self.shutdown.recv() => more.map(|()| Request::Hangup),
        }
    }
}

/// Windows has no signals that pause.
pub(crate) fn survive_pauses() {}
