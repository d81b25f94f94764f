//! The signals that ask a process to stop: Ctrl-C, and SIGTERM or on Windows Ctrl-Break.

#[cfg(unix)]
use tokio::signal::unix::{Signal as Interrupt, Signal as Terminate, SignalKind, signal};
#[cfg(windows)]
use tokio::signal::windows::{CtrlBreak as Terminate, CtrlC as Interrupt, ctrl_break, ctrl_c};

/// A listener. No signal is lost between two calls of [`StopSignals::next`].
pub(crate) struct StopSignals(Interrupt, Terminate);

impl StopSignals {
    /// Starts listening. Must be called within a Tokio runtime.
    #[cfg(unix)]
    pub(crate) fn listen() -> std::io::Result<Self> {
        Ok(StopSignals(signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?))
    }

    #[cfg(windows)]
    pub(crate) fn listen() -> std::io::Result<Self> {
        Ok(StopSignals(ctrl_c()?, ctrl_break()?))
    }

    /// Waits for the next signal, and returns its conventional exit code.
    pub(crate) async fn next(&mut self) -> Option<i32> {
        tokio::select! {
            _ = self.0.recv() => Some(130),
            _ = self.1.recv() => Some(143),
        }
    }
}
