//! Signal handling: Ctrl-C and SIGTERM cancel the running statement, which cleans up its output.
//!
//! The third Ctrl-C exits immediately, except in the shell.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use parking_lot::Mutex;

use super::platform::signals::Stops;
use super::platform::terminal::Mode;
use crate::engine::Handle;

/// Passes signals on to the statement that runs.
#[derive(Debug, Clone, Default)]
pub(crate) struct Interrupt(Arc<State>);

#[derive(Debug, Default)]
struct State {
    running: Mutex<Option<Handle>>,
    presses: AtomicUsize,
    stays: AtomicBool,
    /// How the terminal was before a line editor had it.
    terminal: std::sync::OnceLock<Mode>,
}

impl Interrupt {
    /// Listens for signals in the background. From here on none ends the process by itself: whoever puts a handler
    /// of its own in place for a while, as the line editor does, puts ours back behind it.
    pub(crate) fn install() -> Self {
        let interrupt = Interrupt::default();
        let listener = interrupt.clone();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build();
        // Without a listener the system's default applies: the process ends.
        if let Ok(runtime) = runtime
            && let Ok(mut stops) = runtime.block_on(async { Stops::listen() })
        {
            let listen = async move {
                while let Some(code) = stops.next().await {
                    listener.stop(code);
                }
            };
            let _ = std::thread::Builder::new()
                .name("signals".into())
                .spawn(move || runtime.block_on(listen));
        }
        interrupt
    }

    /// Stops what runs, as Ctrl-C does, once a reader has come to its end.
    pub(crate) fn when_ended(&self, mut reader: impl std::io::Read + Send + 'static) {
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

    /// Does what a signal asks for that ends a process with this code.
    fn stop(&self, code: i32) {
        let running = self.0.running.lock().clone();
        let presses = self.0.presses.fetch_add(1, Ordering::Relaxed) + 1;
        let stays = code == 130 && self.0.stays.load(Ordering::Relaxed);
        match running {
            Some(cancel) if stays || presses < 3 => cancel.cancel(),
            None if stays => {}
            _ => {
                // Someone who typed at a prompt wants to see the next one.
                if let Some(terminal) = self.0.terminal.get() {
                    terminal.restore();
                }
                std::process::exit(code)
            }
        }
    }

    /// Between statements Ctrl-C does nothing, as a shell wants it, which calls this before it reads a line.
    pub(crate) fn stay(&self) {
        self.0.stays.store(true, Ordering::Relaxed);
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

    /// No statement runs any more.
    pub(crate) fn end(&self) {
        *self.0.running.lock() = None;
    }
}

/// Waits until the process is asked to stop.
pub(crate) async fn next_stop() -> Option<i32> {
    Stops::listen().ok()?.next().await
}
