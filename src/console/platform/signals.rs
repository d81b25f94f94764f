//! The signals that ask a process to stop: Ctrl-C, and SIGTERM or on Windows Ctrl-Break.

#[cfg(unix)]
use tokio::signal::unix::{Signal as Interrupt, Signal as Terminate, SignalKind, signal};
#[cfg(windows)]
use tokio::signal::windows::{CtrlBreak as Terminate, CtrlC as Interrupt, ctrl_break, ctrl_c};

/// A listener. No signal is lost between two calls of [`Stops::next`].
pub(crate) struct Stops(Interrupt, Terminate);

impl Stops {
    /// Listens from now on; within a runtime.
    #[cfg(unix)]
    pub(crate) fn listen() -> std::io::Result<Self> {
        Ok(Stops(signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?))
    }

    #[cfg(windows)]
    pub(crate) fn listen() -> std::io::Result<Self> {
        Ok(Stops(ctrl_c()?, ctrl_break()?))
    }

    /// Waits for the next one; the exit code that stands for it.
    pub(crate) async fn next(&mut self) -> Option<i32> {
        tokio::select! {
            _ = self.0.recv() => Some(130),
            _ = self.1.recv() => Some(143),
        }
    }
}
