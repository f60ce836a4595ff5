//! The console events of Windows. After a closed window or a shutdown, the process has about five seconds.

use tokio::signal::windows::{
    CtrlBreak, CtrlC, CtrlClose, CtrlShutdown, ctrl_break, ctrl_c, ctrl_close, ctrl_shutdown,
};

use super::Request;

#[derive(Debug)]
pub(super) struct Sources(CtrlC, CtrlBreak, CtrlClose, CtrlShutdown);

impl Sources {
    /// Must be called inside a runtime.
    pub(super) fn new() -> std::io::Result<Self> {
        Ok(Self(ctrl_c()?, ctrl_break()?, ctrl_close()?, ctrl_shutdown()?))
    }

    pub(super) async fn next(&mut self) -> Option<Request> {
        tokio::select! {
            more = self.0.recv() => more.map(|()| Request::Stop),
            more = self.1.recv() => more.map(|()| Request::Stop),
            more = self.2.recv() => more.map(|()| Request::Hangup),
            more = self.3.recv() => more.map(|()| Request::Hangup),
        }
    }
}

/// Windows has no signals that pause.
pub(crate) fn survive_pauses() {}
