//! Signal handling: Ctrl-C and SIGTERM cancel the running statement, which cleans up its output.
//!
//! The third Ctrl-C exits immediately, except in the shell.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use parking_lot::Mutex;
use swath_engine::Handle;

use super::platform::signals::StopSignals;
use super::platform::terminal::Mode;

/// Forwards signals to the running statement.
#[derive(Debug, Clone, Default)]
pub(crate) struct Interrupt(Arc<State>);

#[derive(Debug, Default)]
struct State {
    running: Mutex<Option<Handle>>,
    presses: AtomicUsize,
    is_interactive: AtomicBool,
    /// The terminal's mode before the line editor changed it.
    terminal: std::sync::OnceLock<Mode>,
}

impl Interrupt {
    /// Listens for signals in the background. From now on no signal ends the process by itself:
    /// code that installs a temporary handler, as the line editor does, restores ours afterwards.
    pub(crate) fn install() -> Self {
        let interrupt = Interrupt::default();
        let listener = interrupt.clone();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build();
        // Without a listener the system's default applies: the process ends.
        if let Ok(runtime) = runtime
            && let Ok(mut signals) = runtime.block_on(async { StopSignals::listen() })
        {
            let listen = async move {
                while let Some(code) = signals.next().await {
                    listener.stop(code);
                }
            };
            let _ = std::thread::Builder::new()
                .name("signals".into())
                .spawn(move || runtime.block_on(listen));
        }
        interrupt
    }

    /// Cancels the running statement, as Ctrl-C does, once `reader` reaches its end.
    pub(crate) fn cancel_at_eof(&self, mut reader: impl std::io::Read + Send + 'static) {
        let interrupt = self.clone();
        let _ = std::thread::Builder::new().name("parent".into()).spawn(move || {
            let _ = std::io::copy(&mut reader, &mut std::io::sink());
            let running = interrupt.0.running.lock();
            match &*running {
                Some(cancel) => cancel.cancel(),
                None => std::process::exit(130),
            }
        });
    }

    /// Handles a signal whose conventional exit code is `code`.
    fn stop(&self, code: i32) {
        let running = self.0.running.lock().clone();
        let presses = self.0.presses.fetch_add(1, Ordering::Relaxed) + 1;
        let is_interactive = code == 130 && self.0.is_interactive.load(Ordering::Relaxed);
        match running {
            Some(cancel) if is_interactive || presses < 3 => cancel.cancel(),
            None if is_interactive => {}
            _ => {
                // Restore the terminal, or the user's next prompt would be in raw mode.
                if let Some(terminal) = self.0.terminal.get() {
                    terminal.restore();
                }
                std::process::exit(code)
            }
        }
    }

    /// Makes Ctrl-C only cancel statements and never exit. The shell calls this before it reads a
    /// line.
    pub(crate) fn set_interactive(&self) {
        self.0.is_interactive.store(true, Ordering::Relaxed);
        if let Some(terminal) = Mode::save() {
            let _ = self.0.terminal.set(terminal);
        }
    }

    /// A handle for the statement that starts now.
    pub(crate) fn start(&self) -> Handle {
        let cancel = Handle::default();
        self.0.presses.store(0, Ordering::Relaxed);
        *self.0.running.lock() = Some(cancel.clone());
        cancel
    }

    /// Records that the statement has ended.
    pub(crate) fn end(&self) {
        *self.0.running.lock() = None;
    }
}

/// Waits until the process is asked to stop.
pub(crate) async fn next_stop() -> Option<i32> {
    StopSignals::listen().ok()?.next().await
}
