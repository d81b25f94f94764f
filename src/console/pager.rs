//! Paging: output that does not fit the screen goes to an external or built-in pager.
//!
//! Output is buffered only until it is known not to fit; after that it streams.

use std::io::{self, Write};
use std::process::{Child, Command, Stdio};

use crossterm::event::{self, Event, KeyCode, KeyEventKind, KeyModifiers};

use super::platform::process::shell_command;
use super::platform::terminal;

/// The terminal that answers are shown on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Screen {
    /// Characters in a line.
    pub width: usize,
    /// Lines.
    pub height: usize,
}

impl Screen {
    /// The size of the terminal, if it tells; COLUMNS and LINES come first.
    pub(crate) fn of_terminal() -> Option<Self> {
        Some(Screen { width: terminal_width()?, height: terminal_height()? })
    }

    /// The size of the terminal, with 80 columns or 24 lines for a dimension that is unknown.
    pub(crate) fn of_terminal_or_default() -> Self {
        Screen { width: terminal_width().unwrap_or(80), height: terminal_height().unwrap_or(24) }
    }

    /// Whether a text has room here beside the prompt and a summary.
    pub(super) fn fits(self, text: &[u8]) -> bool {
        !Paged::new(self, true).is_too_large(text)
    }
}

/// Whether the terminal can do no more than print.
pub(crate) fn is_dumb() -> bool {
    std::env::var_os("TERM").is_some_and(|term| term == "dumb") || !terminal::enable_ansi()
}

/// The width of the terminal, if it tells; COLUMNS comes first.
pub(crate) fn terminal_width() -> Option<usize> {
    told("COLUMNS").or_else(|| Some(size()?.0))
}

fn terminal_height() -> Option<usize> {
    told("LINES").or_else(|| Some(size()?.1))
}

fn told(name: &str) -> Option<usize> {
    std::env::var(name).ok()?.parse().ok()
}

fn size() -> Option<(usize, usize)> {
    let size = terminal::size().ok().filter(|size| size.0 > 0 && size.1 > 0);
    size.map(|(width, height)| (usize::from(width), usize::from(height)))
}

/// Prints what fits on a screen, and pages what does not.
pub(super) struct Paged {
    screen: Screen,
    /// Whether long lines may be wrapped.
    wraps: bool,
    held: Vec<u8>,
    line_count: usize,
    /// Characters in the last line so far; bytes of one character count once.
    line_len: usize,
    shown_by: Shown,
}

enum Shown {
    /// It may still fit.
    Undecided,
    Program(Child),
    /// There is no program: a screen at a time.
    Pages(Pages),
}

/// Shows a screen at a time, and waits for a key before the next one.
struct Pages {
    height: usize,
    line_count: usize,
    has_left: bool,
}

impl Pages {
    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        let mut out = io::stdout().lock();
        for line in bytes.split_inclusive(|byte| *byte == b'\n') {
            if !self.has_left && self.line_count + 1 >= self.height {
                self.line_count = 0;
                write!(out, "-- more (Space: page, Enter: line, q: quit) --")?;
                out.flush()?;
                match asked_key()? {
                    KeyCode::Char('q') | KeyCode::Esc => self.has_left = true,
                    KeyCode::Enter => self.line_count = self.height.saturating_sub(2),
                    _ => {}
                }
                // The question goes where the next line comes.
                write!(out, "\r\x1b[K")?;
            }
            if self.has_left {
                return Ok(());
            }
            out.write_all(line)?;
            self.line_count += usize::from(line.ends_with(b"\n"));
        }
        out.flush()
    }
}

/// The next key; Ctrl-C is `q`.
fn asked_key() -> io::Result<KeyCode> {
    crossterm::terminal::enable_raw_mode()?;
    let key = loop {
        match event::read() {
            Ok(Event::Key(key)) if key.modifiers.contains(KeyModifiers::CONTROL) => {
                break Ok(KeyCode::Char('q'));
            }
            Ok(Event::Key(key)) if key.kind == KeyEventKind::Press => break Ok(key.code),
            Ok(_) => {}
            Err(error) => break Err(error),
        }
    };
    crossterm::terminal::disable_raw_mode()?;
    key
}

impl Paged {
    pub(super) fn new(screen: Screen, wraps: bool) -> Self {
        let (held, shown_by) = (Vec::new(), Shown::Undecided);
        Paged { screen, wraps, held, line_count: 0, line_len: 0, shown_by }
    }

    /// Whether more was written than the screen has room for beside the prompt and a summary.
    fn is_too_large(&mut self, bytes: &[u8]) -> bool {
        let mut is_too_wide = false;
        for &byte in bytes {
            match byte {
                b'\n' => {
                    self.line_count += 1;
                    self.line_len = 0;
                }
                // Continuation bytes of UTF-8.
                0x80..=0xbf => {}
                _ => {
                    self.line_len += 1;
                    // The terminal goes on in a line of its own.
                    let is_wrapped = self.wraps && self.line_len > self.screen.width;
                    if is_wrapped && self.line_len % self.screen.width.max(1) == 1 {
                        self.line_count += 1;
                    }
                }
            }
            // Colours take a few bytes and no room.
            is_too_wide |= self.line_len > self.screen.width + 16;
        }
        is_too_wide && !self.wraps || self.line_count + 3 > self.screen.height
    }

    /// Shows what is left and waits until the user has seen it.
    pub(super) fn finish(mut self) -> io::Result<()> {
        match std::mem::replace(&mut self.shown_by, Shown::Undecided) {
            Shown::Undecided => {
                let mut out = io::stdout().lock();
                out.write_all(&self.held).and_then(|()| out.flush())
            }
            Shown::Program(mut child) => {
                drop(child.stdin.take());
                child.wait().map(drop)
            }
            Shown::Pages(_) => io::stdout().flush(),
        }
    }
}

impl Write for Paged {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if matches!(self.shown_by, Shown::Undecided) && self.is_too_large(bytes) {
            // A terminal that can only print cannot take a question back.
            let height = if is_dumb() { usize::MAX } else { self.screen.height };
            let pages = Pages { height, line_count: 0, has_left: false };
            self.shown_by = start().map_or(Shown::Pages(pages), Shown::Program);
            let held = std::mem::take(&mut self.held);
            match &mut self.shown_by {
                Shown::Program(Child { stdin: Some(stdin), .. }) => stdin.write_all(&held)?,
                Shown::Pages(pages) => pages.write(&held)?,
                _ => io::stdout().write_all(&held)?,
            }
        }
        match &mut self.shown_by {
            Shown::Program(Child { stdin: Some(stdin), .. }) => stdin.write(bytes),
            Shown::Undecided => self.held.write(bytes),
            Shown::Pages(pages) => pages.write(bytes).map(|()| bytes.len()),
            Shown::Program(_) => io::stdout().write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match &mut self.shown_by {
            Shown::Program(Child { stdin: Some(stdin), .. }) => stdin.flush(),
            _ => Ok(()),
        }
    }
}

impl Drop for Paged {
    fn drop(&mut self) {
        // After an error the user still looks at what came before it.
        if let Shown::Program(child) = &mut self.shown_by {
            drop(child.stdin.take());
            let _ = child.wait();
        }
    }
}

/// The user's pager, else `less` or `more`; None if there is none.
fn start() -> Option<Child> {
    let mut lines = ["SWATH_PAGER", "PAGER"].iter().filter_map(|name| std::env::var(name).ok());
    let chosen = lines.find(|line| line.split_whitespace().next().is_some_and(is_program));
    let mut command = match chosen {
        Some(line) => shell_command(&line),
        None => Command::new(["less", "more"].into_iter().find(|name| is_program(name))?),
    };
    if std::env::var_os("LESS").is_none() {
        // Long lines are cut, not wrapped; colours stay.
        command.env("LESS", "-SRX");
    }
    command.stdin(Stdio::piped()).spawn().ok()
}

/// Whether a program of this name can be started: a shell would say that there is none when the answer is
/// already gone.
fn is_program(name: &str) -> bool {
    let directories = std::env::var_os("PATH").unwrap_or_default();
    let is_there = |directory: std::path::PathBuf| {
        directory.join(name).is_file() || directory.join(format!("{name}.exe")).is_file()
    };
    std::path::Path::new(name).is_file() || std::env::split_paths(&directories).any(is_there)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_fits_is_not_paged() {
        let is_too_large = |text: &str| {
            Paged::new(Screen { width: 10, height: 10 }, false).is_too_large(text.as_bytes())
        };
        assert!(!is_too_large("1\n2\n3\n4\n5\n6\n7\n"));
        assert!(is_too_large("1\n2\n3\n4\n5\n6\n7\n8\n"));
        assert!(!is_too_large(&"ä".repeat(26)));
        assert!(is_too_large(&"ä".repeat(27)));
        let is_too_long = |len| {
            Paged::new(Screen { width: 10, height: 10 }, true)
                .is_too_large("a".repeat(len).as_bytes())
        };
        assert!(!is_too_long(80) && is_too_long(81));
    }
}
