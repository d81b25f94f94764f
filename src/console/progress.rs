//! Progress reporting on stderr: a progress bar, or JSON lines for programs.

use std::io::Write;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use super::pager::terminal_width;
use crate::engine::Handle;

/// Statements that are faster show nothing.
const SILENT: Duration = Duration::from_secs(1);
const PLAN_EVERY: Duration = Duration::from_millis(20);
/// What is announced before it is read.
const LARGE_LEN_BYTES: u64 = 1_000_000_000;
const BAR_EVERY: Duration = Duration::from_millis(200);
const JSON_EVERY: Duration = Duration::from_secs(1);

/// How progress is shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum ProgressForm {
    /// Not at all.
    #[default]
    Off,
    /// Only that a large scan begins: for terminals that cannot write over a line.
    Announcement,
    /// One line that is written over.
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
    let every = if form == ProgressForm::Json { JSON_EVERY } else { BAR_EVERY };
    let started = Instant::now();
    let mut is_drawn = false;
    let mut is_announced = false;
    loop {
        // Until there is a plan, one looks after it: a large scan is announced at once.
        let is_silent = started.elapsed() < SILENT;
        let wait = if is_silent && !is_announced { PLAN_EVERY } else { every };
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
        if started.elapsed() < SILENT {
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
                // Windows change their size.
                let width = terminal_width().unwrap_or(80).saturating_sub(1);
                let mut line = progress.to_string();
                // Two blanks part what it says.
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
