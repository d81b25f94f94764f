//! Progress reporting on stderr: a progress bar, or JSON lines for programs.

use std::io::Write;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use swath_engine::Handle;

use super::pager::terminal_width;

/// Statements that finish sooner show no progress.
const INITIAL_DELAY: Duration = Duration::from_secs(1);
const PLAN_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// A scan of this size is announced before it starts.
const LARGE_LEN_BYTES: u64 = 1_000_000_000;
const BAR_INTERVAL: Duration = Duration::from_millis(200);
const JSON_INTERVAL: Duration = Duration::from_secs(1);

/// How progress is shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum ProgressForm {
    /// Not at all.
    #[default]
    Off,
    /// Only the start of a large scan, for terminals that cannot redraw a line.
    Announcement,
    /// One line that is redrawn.
    Bar,
    /// One JSON object each second.
    Json,
}

/// A thread that shows progress until it is dropped.
pub(super) struct Bar {
    /// Dropped to stop the thread.
    stop: Option<Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Bar {
    pub(super) fn start(form: ProgressForm, handle: &Handle) -> Self {
        if form == ProgressForm::Off {
            return Bar { stop: None, thread: None };
        }
        let (stop, stopped) = channel();
        let handle = handle.clone();
        let thread = std::thread::Builder::new()
            .name("progress".into())
            .spawn(move || show(form, &handle, &stopped))
            .ok();
        Bar { stop: Some(stop), thread }
    }
}

impl Drop for Bar {
    fn drop(&mut self) {
        self.stop.take();
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

fn show(form: ProgressForm, handle: &Handle, stopped: &Receiver<()>) {
    let interval = if form == ProgressForm::Json { JSON_INTERVAL } else { BAR_INTERVAL };
    let started = Instant::now();
    let mut is_drawn = false;
    let mut is_announced = false;
    loop {
        // Poll quickly until there is a plan, so that a large scan is announced at once.
        let is_silent = started.elapsed() < INITIAL_DELAY;
        let wait = if is_silent && !is_announced { PLAN_POLL_INTERVAL } else { interval };
        if stopped.recv_timeout(wait) != Err(RecvTimeoutError::Timeout) {
            break;
        }
        let Some(progress) = handle.progress() else { continue };
        if !is_announced {
            is_announced = true;
            if form != ProgressForm::Json && progress.bytes_total >= LARGE_LEN_BYTES {
                write_stderr(&format!("reading {}\n", progress.scan()));
            }
        }
        if started.elapsed() < INITIAL_DELAY {
            continue;
        }
        match form {
            ProgressForm::Json => {
                let remaining = progress.remaining().map(|remaining| remaining.as_secs_f64());
                if let Ok(mut line) = serde_json::to_value(&progress) {
                    line["remaining_seconds"] = remaining.into();
                    write_stderr(&format!("{line}\n"));
                }
            }
            ProgressForm::Bar => {
                // The terminal may have been resized.
                let width = terminal_width().unwrap_or(80).saturating_sub(1);
                let mut line = progress.to_string();
                // Drop trailing fields, which are separated by two spaces, until the line fits.
                while line.chars().count() > width {
                    line.truncate(line.rfind("  ").unwrap_or(0));
                }
                write_stderr(&format!("\r\x1b[K{line}"));
                is_drawn = true;
            }
            ProgressForm::Off | ProgressForm::Announcement => {}
        }
    }
    if is_drawn {
        write_stderr("\r\x1b[K");
    }
}

fn write_stderr(text: &str) {
    let mut stderr = std::io::stderr().lock();
    let _ = stderr.write_all(text.as_bytes()).and_then(|()| stderr.flush());
}
