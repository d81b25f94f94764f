//! Progress reporting on stderr: a progress bar, or JSON lines for programs.

use std::io::{self, Write};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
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
pub(crate) struct Bar {
    /// Dropped to stop the thread.
    stop: Option<Sender<()>>,
    thread: Option<JoinHandle<()>>,
    line: Arc<Mutex<Line>>,
}

/// The last line of the terminal, which the bar shares with the rows of the result.
struct Line {
    is_drawn: bool,
    /// Since when nothing else has been written. `None` while the line is not free.
    free_since: Option<Instant>,
}

impl Line {
    fn erase(&mut self) {
        if std::mem::take(&mut self.is_drawn) {
            write_stderr("\r\x1b[K");
        }
    }
}

impl Bar {
    pub(crate) fn start(form: ProgressForm, handle: &Handle) -> Self {
        let line = Arc::new(Mutex::new(Line { is_drawn: false, free_since: Some(Instant::now()) }));
        if form == ProgressForm::Off {
            return Bar { stop: None, thread: None, line };
        }
        let (stop, stopped) = channel();
        let (handle, shared) = (handle.clone(), Arc::clone(&line));
        let thread = std::thread::Builder::new()
            .name("progress".into())
            .spawn(move || show(form, &handle, &stopped, &shared))
            .ok();
        Bar { stop: Some(stop), thread, line }
    }

    /// Erases the bar for the rest of the statement.
    pub(super) fn hide(&self) {
        let mut line = self.line.lock();
        line.erase();
        line.free_since = None;
    }

    /// Wraps a writer to the terminal. The bar gives way to each write, and with `resumes` it comes
    /// back after a pause. That is wrong if the writer may start a pager.
    pub(super) fn beside<W: Write>(&self, out: W, resumes: bool) -> BesideBar<W> {
        BesideBar { out, line: Arc::clone(&self.line), resumes }
    }
}

pub(super) struct BesideBar<W> {
    out: W,
    line: Arc<Mutex<Line>>,
    resumes: bool,
}

impl<W: Write> Write for BesideBar<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let mut line = self.line.lock();
        line.erase();
        line.free_since = None;
        self.out.write_all(bytes)?;
        line.free_since = (self.resumes && bytes.ends_with(b"\n")).then(Instant::now);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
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

fn show(form: ProgressForm, handle: &Handle, stopped: &Receiver<()>, line: &Mutex<Line>) {
    let interval = if form == ProgressForm::Json { JSON_INTERVAL } else { BAR_INTERVAL };
    let started = Instant::now();
    let mut is_announced = false;
    loop {
        // Poll quickly until there is a plan, so that a large scan is announced at once.
        let is_silent = started.elapsed() < INITIAL_DELAY;
        let wait = if is_silent && !is_announced { PLAN_POLL_INTERVAL } else { interval };
        if stopped.recv_timeout(wait) != Err(RecvTimeoutError::Timeout) {
            break;
        }
        let progress = handle.progress();
        let mut line = line.lock();
        if let (false, Some(progress), Some(_)) = (is_announced, &progress, line.free_since) {
            is_announced = true;
            if form != ProgressForm::Json && progress.bytes_total >= LARGE_LEN_BYTES {
                line.erase();
                write_stderr(&format!("reading {}\n", progress.scan()));
            }
        }
        if line.free_since.is_none_or(|since| since.elapsed() < INITIAL_DELAY) {
            continue;
        }
        match (form, progress) {
            (ProgressForm::Json, Some(progress)) => {
                let remaining = progress.remaining().map(|remaining| remaining.as_secs_f64());
                if let Ok(mut object) = serde_json::to_value(&progress) {
                    object["remaining_seconds"] = remaining.into();
                    if let Some(step) = handle.step() {
                        object["step"] = step.into();
                    }
                    write_stderr(&format!("{object}\n"));
                }
            }
            (ProgressForm::Bar, progress) => {
                let mut text = match progress {
                    Some(progress) => progress.to_string(),
                    None => {
                        format!("listing and inspecting files  {} s", started.elapsed().as_secs())
                    }
                };
                if let Some(step) = handle.step() {
                    text = format!("{}  {text}", step.replace(char::is_control, " "));
                }
                // The terminal may have been resized.
                let width = terminal_width().unwrap_or(80).saturating_sub(1);
                // Drop trailing fields, which are separated by two spaces, until the line fits.
                while text.chars().count() > width {
                    text.truncate(text.rfind("  ").unwrap_or(0));
                }
                write_stderr(&format!("\r\x1b[K{text}"));
                line.is_drawn = true;
            }
            _ => {}
        }
    }
    line.lock().erase();
}

fn write_stderr(text: &str) {
    let mut stderr = std::io::stderr().lock();
    let _ = stderr.write_all(text.as_bytes()).and_then(|()| stderr.flush());
}
