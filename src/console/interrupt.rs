//! Signal handling: Ctrl-C and SIGTERM cancel the running statement, which cleans up its output.
//!
//! The third Ctrl-C exits immediately, except in the shell.

use std::io::Write;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use parking_lot::Mutex;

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
    #[cfg(unix)]
    terminal: std::sync::OnceLock<rustix::termios::Termios>,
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
                #[cfg(unix)]
                if let Some(terminal) = self.0.terminal.get().filter(|_| has_terminal()) {
                    use rustix::termios::{OptionalActions, tcsetattr};
                    let _ = tcsetattr(std::io::stdin(), OptionalActions::Now, terminal);
                    let _ = writeln!(std::io::stderr());
                }
                std::process::exit(code)
            }
        }
    }

    /// Between statements Ctrl-C does nothing, as a shell wants it, which calls this before it reads a line.
    pub(crate) fn stay(&self) {
        self.0.stays.store(true, Ordering::Relaxed);
        #[cfg(unix)]
        if let Ok(terminal) = rustix::termios::tcgetattr(std::io::stdin()) {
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

/// Whether the terminal listens to this process: one in the background would be stopped for touching it. Known on
/// Linux only.
#[cfg(unix)]
fn has_terminal() -> bool {
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    // Behind the name, which may hold anything: state, parent, group, session, terminal, and the terminal's group.
    let fields = stat.rsplit_once(')').map_or("", |(_, fields)| fields);
    let fields: Vec<&str> = fields.split_whitespace().collect();
    matches!(fields[..], [_, _, group, _, _, of_terminal, ..] if group == of_terminal)
}

/// The signals that ask a process to stop. None is lost between two of them.
#[cfg(unix)]
pub(crate) struct Stops {
    interrupt: tokio::signal::unix::Signal,
    terminate: tokio::signal::unix::Signal,
}

#[cfg(unix)]
impl Stops {
    /// Listens from now on; within a runtime.
    pub(crate) fn listen() -> std::io::Result<Self> {
        use tokio::signal::unix::{SignalKind, signal};
        Ok(Stops {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
        })
    }

    /// Waits for the next one; the exit code that stands for it.
    pub(crate) async fn next(&mut self) -> Option<i32> {
        tokio::select! {
            _ = self.interrupt.recv() => Some(130),
            _ = self.terminate.recv() => Some(143),
        }
    }
}

/// The signals that ask a process to stop.
#[cfg(not(unix))]
pub(crate) struct Stops;

#[cfg(not(unix))]
impl Stops {
    /// Listens from the first call of `next` on.
    pub(crate) fn listen() -> std::io::Result<Self> {
        Ok(Stops)
    }

    /// Waits for the next one; the exit code that stands for it.
    pub(crate) async fn next(&mut self) -> Option<i32> {
        tokio::signal::ctrl_c().await.ok()?;
        Some(130)
    }
}

/// Waits until the process is asked to stop.
pub(crate) async fn next_stop() -> Option<i32> {
    Stops::listen().ok()?.next().await
}
