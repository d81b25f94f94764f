//! A writer that escapes control characters, for data formats such as CSV shown on a terminal.
//!
//! Files and pipes get these formats unchanged.

use std::io::{self, Write};

use swath_common::terminal::{LINE_BREAK_AND_TAB, escape_control};

pub(super) struct TerminalWriter<W> {
    out: W,
    /// The start of a character whose remaining bytes have not been written yet.
    pending: Vec<u8>,
}

impl<W: Write> TerminalWriter<W> {
    pub(super) fn new(out: W) -> Self {
        TerminalWriter { out, pending: Vec::new() }
    }
}

impl<W: Write> Write for TerminalWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.pending.extend_from_slice(bytes);
        let complete = match std::str::from_utf8(&self.pending) {
            Err(error) if error.error_len().is_none() => error.valid_up_to(),
            _ => self.pending.len(),
        };
        let text = String::from_utf8_lossy(&self.pending[..complete]);
        self.out.write_all(escape_control(&text, LINE_BREAK_AND_TAB).as_bytes())?;
        self.pending.drain(..complete);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn characters_may_be_split_between_writes() {
        let mut writer = TerminalWriter::new(Vec::new());
        for byte in "é\u{1b}[2J\t\u{9b}\u{202e}\n".bytes() {
            writer.write_all(&[byte]).expect("written");
        }
        assert_eq!(String::from_utf8_lossy(&writer.out), "é\\u{1b}[2J\t\\u{9b}\\u{202e}\n");
    }
}
