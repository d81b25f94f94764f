//! Paging: output that does not fit the screen goes to an external or built-in pager.
//!
//! Output is buffered only until it is known not to fit; after that it streams.

use std::io::{self, Write};
use std::process::{Child, Command, Stdio};

use crossterm::event::{self, Event, KeyCode, KeyEventKind, KeyModifiers};
use swath_output::{OutputFormat, TableOptions};

use super::platform::process::shell_command;
use super::platform::terminal;

/// The first version of `less` that can keep the first lines on the screen.
const LESS_WITH_HEADER: u32 = 608;

/// The size of the terminal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Screen {
    /// In columns.
    pub width: usize,
    /// In lines.
    pub height: usize,
    /// Whether only the built-in pager may be used. Others can open files and run commands.
    pub is_confined: bool,
}

impl Screen {
    /// The size of the terminal, if it is known. `COLUMNS` and `LINES` take precedence.
    pub(crate) fn from_terminal() -> Option<Self> {
        Some(Screen { width: terminal_width()?, height: terminal_height()?, is_confined: false })
    }

    /// The size of the terminal, with 80 columns or 24 lines for a dimension that is unknown.
    pub(crate) fn from_terminal_or_default() -> Self {
        let (width, height) = (terminal_width().unwrap_or(80), terminal_height().unwrap_or(24));
        Screen { width, height, is_confined: false }
    }

    /// The lines for a result, between the statement and its summary and the next prompt.
    pub(crate) fn result_height(self) -> usize {
        self.height.saturating_sub(4)
    }
}

/// Whether the terminal lacks support for escape sequences.
pub(crate) fn is_dumb() -> bool {
    std::env::var_os("TERM").is_some_and(|term| term == "dumb") || !terminal::enable_ansi()
}

/// The width of the terminal, if it is known. `COLUMNS` takes precedence.
pub(crate) fn terminal_width() -> Option<usize> {
    size_from_env("COLUMNS").or_else(|| Some(size()?.0))
}

fn terminal_height() -> Option<usize> {
    size_from_env("LINES").or_else(|| Some(size()?.1))
}

fn size_from_env(name: &str) -> Option<usize> {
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
    /// How many of the first lines are repeated on each page.
    header_height: usize,
    buffer: Vec<u8>,
    line_count: usize,
    /// The number of characters in the current line so far.
    line_len: usize,
    /// Whether a color code has begun, which takes no columns.
    is_in_escape: bool,
    state: PagerState,
}

enum PagerState {
    /// The output may still fit on the screen.
    Undecided,
    External(Child),
    /// No external pager was found, or none is allowed.
    Builtin(BuiltinPager),
}

/// The built-in pager: shows one screen at a time, and waits for a key before the next.
struct BuiltinPager {
    height: usize,
    line_count: usize,
    has_quit: bool,
    /// The lines that start each page, as far as they have been written.
    header: Vec<u8>,
    header_height: usize,
}

impl BuiltinPager {
    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        let mut out = io::stdout().lock();
        for line in bytes.split_inclusive(|byte| *byte == b'\n') {
            if !self.has_quit && self.line_count + 1 >= self.height {
                self.line_count = 0;
                write!(out, "-- more (Space: page, Enter: line, q: quit) --")?;
                out.flush()?;
                let key = read_key()?;
                // Erase the prompt, so that the next line replaces it.
                write!(out, "\r\x1b[K")?;
                match key {
                    KeyCode::Char('q') | KeyCode::Esc => self.has_quit = true,
                    KeyCode::Enter => self.line_count = self.height.saturating_sub(2),
                    _ if 2 * self.header_height < self.height => {
                        out.write_all(&self.header)?;
                        self.line_count = self.header_height;
                    }
                    _ => {}
                }
            }
            if self.has_quit {
                return Ok(());
            }
            if self.header.iter().filter(|byte| **byte == b'\n').count() < self.header_height {
                self.header.extend_from_slice(line);
            }
            out.write_all(line)?;
            self.line_count += usize::from(line.ends_with(b"\n"));
        }
        out.flush()
    }
}

/// Reads the next key. Ctrl-C is reported as `q`.
fn read_key() -> io::Result<KeyCode> {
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
        let (header_height, buffer, line_count, line_len, is_in_escape) = Default::default();
        let state = PagerState::Undecided;
        Paged { screen, wraps, header_height, buffer, line_count, line_len, is_in_escape, state }
    }

    pub(super) fn for_rows(screen: Screen, format: OutputFormat, table: &TableOptions) -> Self {
        let mut paged = Paged::new(screen, false);
        // The names, the types and a rule, below the top of any box.
        paged.header_height = match format {
            OutputFormat::Table if table.header => 3,
            OutputFormat::Box if table.header => 4,
            _ => 0,
        };
        paged
    }

    /// Adds `bytes` to the line counts, and returns whether the output no longer fits on the screen
    /// together with the prompt and a summary.
    fn is_too_large(&mut self, bytes: &[u8]) -> bool {
        let mut is_too_wide = false;
        for &byte in bytes {
            match byte {
                0x1b => self.is_in_escape = true,
                _ if self.is_in_escape => self.is_in_escape = !byte.is_ascii_alphabetic(),
                b'\n' => {
                    self.line_count += 1;
                    self.line_len = 0;
                }
                // Continuation bytes of UTF-8.
                0x80..=0xbf => {}
                _ => {
                    self.line_len += 1;
                    // The terminal wraps the line.
                    let is_wrapped = self.wraps && self.line_len > self.screen.width;
                    if is_wrapped && self.line_len % self.screen.width.max(1) == 1 {
                        self.line_count += 1;
                    }
                }
            }
            is_too_wide |= self.line_len > self.screen.width;
        }
        is_too_wide && !self.wraps || self.line_count + 3 > self.screen.height
    }

    /// Writes any buffered output, and waits for an external pager to exit.
    pub(super) fn finish(mut self) -> io::Result<()> {
        match std::mem::replace(&mut self.state, PagerState::Undecided) {
            PagerState::Undecided => {
                let mut out = io::stdout().lock();
                out.write_all(&self.buffer).and_then(|()| out.flush())
            }
            PagerState::External(mut child) => {
                drop(child.stdin.take());
                child.wait().map(drop)
            }
            PagerState::Builtin(_) => io::stdout().flush(),
        }
    }
}

impl Write for Paged {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if matches!(self.state, PagerState::Undecided) && self.is_too_large(bytes) {
            // A dumb terminal cannot erase the prompt, so its output is never paused.
            let height = if is_dumb() { usize::MAX } else { self.screen.height };
            let header_height = self.header_height;
            let pager = BuiltinPager {
                height,
                line_count: 0,
                has_quit: false,
                header: Vec::new(),
                header_height,
            };
            let external = if self.screen.is_confined { None } else { spawn_pager(header_height) };
            self.state = external.map_or(PagerState::Builtin(pager), PagerState::External);
            let buffer = std::mem::take(&mut self.buffer);
            match &mut self.state {
                PagerState::External(Child { stdin: Some(stdin), .. }) => {
                    stdin.write_all(&buffer)?
                }
                PagerState::Builtin(pager) => pager.write(&buffer)?,
                _ => io::stdout().write_all(&buffer)?,
            }
        }
        match &mut self.state {
            PagerState::External(Child { stdin: Some(stdin), .. }) => stdin.write(bytes),
            PagerState::Undecided => self.buffer.write(bytes),
            PagerState::Builtin(pager) => pager.write(bytes).map(|()| bytes.len()),
            PagerState::External(_) => io::stdout().write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match &mut self.state {
            PagerState::External(Child { stdin: Some(stdin), .. }) => stdin.flush(),
            _ => Ok(()),
        }
    }
}

impl Drop for Paged {
    fn drop(&mut self) {
        // After an error, the user may still be reading the earlier output.
        if let PagerState::External(child) = &mut self.state {
            drop(child.stdin.take());
            let _ = child.wait();
        }
    }
}

/// Starts the user's pager, or else `less` or `more`. Returns `None` if there is none.
fn spawn_pager(header_height: usize) -> Option<Child> {
    let mut lines = ["SWATH_PAGER", "PAGER"].iter().filter_map(|name| std::env::var(name).ok());
    let chosen = lines.find(|line| line.split_whitespace().next().is_some_and(is_program));
    let mut command = match chosen {
        Some(line) => shell_command(&line),
        None => Command::new(["less", "more"].into_iter().find(|name| is_program(name))?),
    };
    if std::env::var_os("LESS").is_none() {
        // Truncate long lines instead of wrapping them, and keep colors.
        let mut options = "-SRX".to_string();
        if header_height > 0 && find_less_version() >= Some(LESS_WITH_HEADER) {
            options += &format!(" --header={header_height}");
        }
        command.env("LESS", options);
    }
    command.stdin(Stdio::piped()).spawn().ok()
}

fn find_less_version() -> Option<u32> {
    let printed = Command::new("less").arg("--version").output().ok()?.stdout;
    String::from_utf8_lossy(&printed).strip_prefix("less ")?.get(..3)?.parse().ok()
}

/// Whether a program exists. A shell would report a missing one only after the result has been
/// written to it and lost.
fn is_program(name: &str) -> bool {
    let directories = std::env::var_os("PATH").unwrap_or_default();
    let contains_program = |directory: std::path::PathBuf| {
        directory.join(name).is_file() || directory.join(format!("{name}.exe")).is_file()
    };
    std::path::Path::new(name).is_file()
        || std::env::split_paths(&directories).any(contains_program)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_that_fits_is_not_paged() {
        let screen = Screen { width: 10, height: 10, is_confined: false };
        let is_too_large = |text: &str| Paged::new(screen, false).is_too_large(text.as_bytes());
        assert!(!is_too_large("1\n2\n3\n4\n5\n6\n7\n"));
        assert!(is_too_large("1\n2\n3\n4\n5\n6\n7\n8\n"));
        assert!(!is_too_large(&"\x1b[2mä\x1b[0m".repeat(10)));
        assert!(is_too_large(&"ä".repeat(11)));
        let is_too_long = |len| Paged::new(screen, true).is_too_large("a".repeat(len).as_bytes());
        assert!(!is_too_long(80) && is_too_long(81));
    }
}
