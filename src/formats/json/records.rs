//! JSON record reading: buffers the input and tokenizes one top-level object at a time.
//!
//! A file is a sequence of objects or an array of objects, and an object may span lines. The
//! records of a file that has other values at the top level are those values. Line numbers are
//! computed on demand from the newlines in the buffer.

mod errors;
mod values;

use std::io::Read;

use serde::{Deserialize, Serialize};
use swath_common::error::{Error, Place, Result};
use swath_common::units::BOM_BYTES;

pub(super) use self::errors::excerpt;
use super::tokenizer::{Kind, Problem, SyntaxError, Tape, Value};
use crate::csv::reader::RECORD_LEN_MAX_BYTES;

/// Small enough that the tokenizer finds the bytes in the CPU cache after a read.
pub(super) const BUFFER_LEN_BYTES: usize = 256 * 1024;
/// The buffer grows to its usual length only if the input is longer than this.
const FIRST_LEN_BYTES: usize = 16 * 1024;
/// How far after a record or an opening bracket the next token is searched for.
const LOOKAHEAD_LEN_BYTES: usize = 1024;
/// Precedes each record of a JSON text sequence (RFC 7464).
const RECORD_SEPARATOR: u8 = 0x1e;

/// What surrounds a position between records.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(super) enum State {
    /// At the start of the file or after an array, where an array may begin.
    #[default]
    Outside,
    /// In a sequence of objects, such as NDJSON.
    Sequence,
    BeforeElement,
    AfterElement,
}

impl State {
    pub(super) fn is_in_array(self) -> bool {
        matches!(self, State::BeforeElement | State::AfterElement)
    }
}

/// A position from which records can be read. The default is the start of the file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(super) struct Position {
    /// The offset in the decoded file.
    pub(super) offset: u64,
    pub(super) lines_before: u64,
    pub(super) state: State,
}

/// The options that decide which records a file has.
#[derive(Debug, Clone, Copy)]
pub(super) struct RecordOptions {
    pub(super) len_max_bytes: usize,
    /// Whether an invalid record is [`Next::Invalid`] instead of an error.
    pub(super) skips_invalid: bool,
}

/// The outcome of [`Records::advance`].
pub(super) enum Next {
    /// A valid record, which [`Records::record`] returns.
    Record,
    /// A record that was skipped, with its text.
    Invalid {
        error: Error,
        offset: u64,
        row: String,
    },
    End,
}

/// The top-level objects of a file, or of a range of it.
pub(super) struct Records {
    input: Box<dyn Read + Send>,
    name: String,
    options: RecordOptions,
    /// Records that begin at or after this offset belong to another reader.
    end: u64,
    /// The unread bytes are `buffer[start..filled]`.
    buffer: Vec<u8>,
    start: usize,
    filled: usize,
    is_exhausted: bool,
    /// The offset of the buffer in the file, and the newlines before it.
    buffer_offset: u64,
    lines_before: u64,
    /// The offset of the line in which the buffer begins, if this reader has seen its start.
    line_offset: Option<u64>,
    state: State,
    /// Whether the records are any values instead of objects; `None` before the first is read.
    holds_values: Option<bool>,
    /// Whether the file is known to have a valid record.
    has_valid_record: bool,
    /// Where the current record begins in the buffer.
    record_start: usize,
    tape: Tape,
}

impl Records {
    /// Reads the records that begin between `from` and `end`; `input` is UTF-8 and starts at
    /// `from`.
    pub(super) fn new(
        input: Box<dyn Read + Send>,
        name: &str,
        options: RecordOptions,
        from: Position,
        end: u64,
    ) -> Self {
        Records {
            input,
            name: name.to_string(),
            options,
            end,
            buffer: Vec::new(),
            start: 0,
            filled: 0,
            is_exhausted: false,
            buffer_offset: from.offset,
            lines_before: from.lines_before,
            line_offset: (from.offset == 0).then_some(0),
            state: from.state,
            holds_values: (from.offset > 0).then_some(false),
            has_valid_record: from.offset > 0,
            record_start: 0,
            tape: Tape::default(),
        }
    }

    pub(super) fn file_name(&self) -> &str {
        &self.name
    }

    /// Whether the buffer holds the end of the input.
    pub(super) fn is_exhausted(&self) -> bool {
        self.is_exhausted
    }

    /// Whether each record is the value of a single column.
    #[inline]
    pub(super) fn holds_values(&self) -> bool {
        self.holds_values == Some(true)
    }

    /// The current record, after [`Next::Record`].
    #[inline]
    pub(super) fn record(&self) -> Value<'_> {
        self.tape.root(&self.buffer[self.record_start..self.filled])
    }

    /// The offset of the current record in the file.
    pub(super) fn record_offset(&self) -> u64 {
        self.buffer_offset + self.record_start as u64
    }

    /// The offset of the first unread byte in the file.
    #[inline]
    pub(super) fn offset(&self) -> u64 {
        self.buffer_offset + self.start as u64
    }

    /// After [`Next::End`], the position of the next record or of the end of the file.
    pub(super) fn position(&self) -> Position {
        Position {
            offset: self.offset(),
            lines_before: self.line(self.start) - 1,
            state: self.state,
        }
    }

    /// The line of an offset in the current record.
    pub(super) fn line_in_record(&self, offset: usize) -> u64 {
        self.line(self.record_start + offset)
    }

    /// The line and column of an offset in the current record.
    pub(super) fn place_in_record(&self, offset: usize) -> Place {
        let at = self.record_start + offset;
        let column = self.line_offset(at).map(|line| self.buffer_offset + at as u64 - line + 1);
        Place::File { path: self.name.clone(), line: Some(self.line(at)), column }
    }

    fn line(&self, at: usize) -> u64 {
        self.lines_before + memchr::memchr_iter(b'\n', &self.buffer[..at]).count() as u64 + 1
    }

    fn line_offset(&self, at: usize) -> Option<u64> {
        let newline = memchr::memrchr(b'\n', &self.buffer[..at]);
        newline.map(|newline| self.buffer_offset + newline as u64 + 1).or(self.line_offset)
    }

    #[inline(always)]
    fn unread(&self) -> &[u8] {
        &self.buffer[self.start..self.filled]
    }

    /// Moves to the next record.
    ///
    /// # Errors
    /// When the file cannot be read, or a record is invalid and may not or cannot be skipped.
    pub(super) fn advance(&mut self) -> Result<Next> {
        if self.holds_values.is_none() {
            self.holds_values = Some(self.detect_values()?);
        }
        let has_record = self.skip_separators()?;
        self.record_start = self.start;
        if !has_record && self.state.is_in_array() {
            self.state = State::Outside;
            return self.skip_invalid(self.unterminated_array_error(), 0, false);
        }
        if !has_record || self.offset() >= self.end {
            return Ok(Next::End);
        }
        let is_element = self.state.is_in_array();
        if is_element {
            self.state = State::AfterElement;
        }
        let holds_values = self.holds_values();
        if holds_values && self.state == State::Outside {
            return Err(self.text_after_array_error());
        }
        if !is_element && !holds_values && self.unread()[0] != b'{' {
            self.look_ahead()?;
            return self.skip_invalid(self.not_an_object_error(), 0, true);
        }
        let len = match self.tokenize()? {
            Ok(len) => len,
            Err(error) => return self.handle_syntax_error(error),
        };
        if len > self.options.len_max_bytes {
            return self.skip_invalid(self.too_long_error(), len, false);
        }
        if !holds_values && self.tape.root(self.unread()).kind() != Kind::Object {
            return self.skip_invalid(self.not_an_object_error(), len, false);
        }
        if !is_element && let Some(at) = self.find_trailing_text(len) {
            return self.skip_invalid(self.trailing_text_error(at), at, true);
        }
        // Invalid lines do not start a sequence, so an array may still follow them.
        if !is_element {
            self.state = State::Sequence;
        }
        self.start += len;
        self.has_valid_record = true;
        Ok(Next::Record)
    }

    /// Skips whitespace and the punctuation of a top-level array; false at the end of the file.
    #[inline]
    fn skip_separators(&mut self) -> Result<bool> {
        loop {
            let Some(&byte) = self.unread().first() else {
                if self.refill()? {
                    continue;
                }
                return Ok(false);
            };
            match (byte, self.state) {
                (b' ' | b'\n' | b'\r' | b'\t' | RECORD_SEPARATOR, _) => {}
                (b',', State::AfterElement) => self.state = State::BeforeElement,
                (b']', State::BeforeElement | State::AfterElement) => self.state = State::Outside,
                (b'{', State::Outside | State::Sequence | State::BeforeElement) => return Ok(true),
                (_, state) => {
                    self.look_ahead()?;
                    match (self.unread(), state) {
                        (_, State::AfterElement) => return Err(self.missing_comma_error()),
                        // Concatenated files have a mark before each part.
                        (text, _) if text.starts_with(BOM_BYTES) => {
                            self.start += BOM_BYTES.len() - 1;
                        }
                        (text, State::Outside) if opens_array(text) && !self.holds_values() => {
                            self.state = State::BeforeElement;
                        }
                        _ => return Ok(true),
                    }
                }
            }
            self.start += 1;
        }
    }

    /// Tokenizes the value at the start of the unread bytes, with the lookahead after it in the
    /// buffer. A value is incomplete only at the end of the file or of the maximum length.
    #[inline]
    fn tokenize(&mut self) -> Result<Result<usize, SyntaxError>> {
        loop {
            if self.is_exhausted && self.holds_values() && self.state == State::Sequence {
                self.end_last_line();
            }
            let text = &self.buffer[self.start..self.filled];
            let parsed = self.tape.parse(text);
            let end = parsed.unwrap_or_else(|error| error.at);
            if text.len() - end >= LOOKAHEAD_LEN_BYTES
                || end > self.options.len_max_bytes
                || self.is_exhausted
            {
                return Ok(parsed);
            }
            self.refill()?;
        }
    }

    /// The offset of text on the line of an object of length `len` that is not another object.
    #[inline]
    fn find_trailing_text(&self, len: usize) -> Option<usize> {
        let mut after = self.unread()[len..].iter().take(LOOKAHEAD_LEN_BYTES).enumerate();
        let (at, byte) = after.find(|(_, byte)| !matches!(byte, b' ' | b'\t'))?;
        (!matches!(*byte, b'\n' | b'\r' | b'{' | RECORD_SEPARATOR | 0xef)).then_some(len + at)
    }

    #[cold]
    fn handle_syntax_error(&mut self, syntax: SyntaxError) -> Result<Next> {
        let is_too_long = syntax.at > self.options.len_max_bytes;
        let error = if is_too_long { self.too_long_error() } else { self.syntax_error(syntax) };
        if !self.state.is_in_array() {
            let is_multiline = self.unread()[..syntax.at].contains(&b'\n');
            let next = self.skip_invalid(error, 0, true)?;
            if is_multiline {
                self.skip_continuation_lines()?;
            }
            return Ok(next);
        }
        // The elements of an array are not delimited by lines, so the next one cannot be found.
        if is_too_long || syntax.problem != Problem::Incomplete {
            return Err(error);
        }
        self.state = State::Outside;
        self.skip_invalid(error, syntax.at, false)
    }

    /// Skips `len` bytes and possibly the rest of their line, if invalid records are to be skipped.
    #[cold]
    fn skip_invalid(&mut self, error: Error, len: usize, skips_line: bool) -> Result<Next> {
        if !self.options.skips_invalid {
            return Err(self.with_skip_hint(error));
        }
        let mut row = self.unread()[..len].to_vec();
        let offset = self.offset();
        self.start += len;
        if skips_line {
            row.extend(self.skip_line()?);
        }
        let row = String::from_utf8_lossy(row.trim_ascii_end()).into_owned();
        Ok(Next::Invalid { error, offset, row })
    }

    /// Returns what it has skipped, up to the length of the longest record.
    fn skip_line(&mut self) -> Result<Vec<u8>> {
        let mut skipped = Vec::new();
        loop {
            let line_len = memchr::memchr(b'\n', self.unread()).map(|at| at + 1);
            let len = line_len.unwrap_or(self.unread().len());
            if skipped.len() < RECORD_LEN_MAX_BYTES {
                skipped.extend_from_slice(&self.unread()[..len]);
            }
            self.start += len;
            if line_len.is_some() || !self.refill()? {
                return Ok(skipped);
            }
        }
    }

    /// Skips the rest of a pretty-printed object, whose nested objects must not become rows.
    fn skip_continuation_lines(&mut self) -> Result<()> {
        loop {
            self.look_ahead()?;
            if !matches!(self.unread().first(), Some(b' ' | b'\t' | b'"' | b'}' | b']')) {
                return Ok(());
            }
            self.skip_line()?;
        }
    }

    fn look_ahead(&mut self) -> Result<()> {
        while self.unread().len() < LOOKAHEAD_LEN_BYTES && self.refill()? {}
        Ok(())
    }

    /// Discards the bytes that were read and fills the buffer; returns whether any were added.
    #[inline(never)]
    fn refill(&mut self) -> Result<bool> {
        if !self.is_exhausted {
            self.lines_before = self.line(self.start) - 1;
            self.line_offset = self.line_offset(self.start);
            self.buffer_offset = self.offset();
            self.buffer.copy_within(self.start..self.filled, 0);
            (self.start, self.filled) = (0, self.filled - self.start);
            // Doubling keeps the total time linear although a long record is tokenized again.
            let len_max = self.options.len_max_bytes + 2 * LOOKAHEAD_LEN_BYTES;
            let usual = if self.buffer.is_empty() { FIRST_LEN_BYTES } else { BUFFER_LEN_BYTES };
            let len = (2 * self.filled).min(len_max).max(usual).max(self.buffer.len());
            self.buffer.resize(len, 0);
        }
        self.record_start = self.start;
        let before = self.filled;
        while !self.is_exhausted && self.filled < self.buffer.len() {
            match self.input.read(&mut self.buffer[self.filled..]) {
                Ok(0) => self.is_exhausted = true,
                Ok(count) => self.filled += count,
                Err(error) if error.kind() == std::io::ErrorKind::Interrupted => {}
                Err(error) => return Err(Error::io("read", &self.name, &error)),
            }
        }
        Ok(self.filled > before)
    }
}

/// Whether the text begins an array of objects, and not a log line such as `[INFO] started`.
fn opens_array(text: &[u8]) -> bool {
    text.strip_prefix(b"[").map(<[u8]>::trim_ascii_start).is_some_and(|rest| {
        matches!(rest.first(), Some(b'{' | b']') | None) || rest.starts_with(b"null")
    })
}
