//! JSON syntax errors: their messages, positions and hints.
//!
//! Each function describes the record that begins at the first unread byte.

use swath_common::error::{Error, ErrorCode, ErrorKind, ReadHint, Suits};
use swath_common::units::{format_bytes, format_count};

use super::Records;
use crate::json::tokenizer::{DEPTH_MAX, Problem, SyntaxError};
use crate::text::encoding::encoding_hint;

const EXCERPT_CHARS_MAX: usize = 60;

impl Records {
    fn error_at(&self, offset: usize, message: String) -> Error {
        let offset = self.start - self.record_start + offset;
        Error::data(message).with_code(ErrorCode::BadFileFormat).at(self.place_in_record(offset))
    }

    fn unexpected(&self, offset: usize, expected: &str) -> Error {
        let found = excerpt(&self.unread()[offset..]);
        self.error_at(offset, format!("invalid JSON: expected {expected}, found '{found}'"))
    }

    pub(super) fn syntax_error(&self, SyntaxError { problem, at }: SyntaxError) -> Error {
        let text = self.unread();
        // The tokenizer notices a truncated line only on one of the next two lines.
        let is_truncated = !self.state.is_in_array()
            && memchr::memchr_iter(b'\n', &text[..at]).count() <= 2
            && memchr::memchr(b'\n', &text[..text.len().min(at + 1)])
                .is_some_and(|end| matches!(text.get(end + 1), Some(b'{') | None));
        let found = || excerpt(&text[at..]);
        let problem = if is_truncated { Problem::Incomplete } else { problem };
        match problem {
            Problem::Incomplete => {
                let part = if is_truncated { "line" } else { "file" };
                let text = excerpt(text);
                self.error_at(0, format!("unexpected end of {part} inside a JSON object: '{text}'"))
                    .hint("the file may be truncated or still being written")
            }
            Problem::TooDeep => {
                let depth = format_count(DEPTH_MAX as u64);
                self.error_at(at, format!("values are nested more than {depth} levels deep"))
            }
            Problem::ExpectedValue => self.unexpected(at, "a value"),
            Problem::ExpectedKey => self.unexpected(at, "a key in double quotes"),
            Problem::ExpectedColon => self.unexpected(at, "':'"),
            Problem::ExpectedObjectEnd => self.unexpected(at, "',' or '}'"),
            Problem::ExpectedArrayEnd => self.unexpected(at, "',' or ']'"),
            Problem::ExpectedDigit => self.unexpected(at, "a digit"),
            Problem::ControlCharacter if matches!(text[at], b'\n' | b'\r') => {
                self.error_at(at, "invalid JSON: unexpected end of line inside a string".into())
            }
            Problem::ControlCharacter => self.error_at(
                at,
                format!("invalid JSON: unescaped control character U+{:04X} in a string", text[at]),
            ),
            Problem::InvalidEscape => {
                self.error_at(at, format!("invalid JSON: invalid escape sequence at '{}'", found()))
            }
            Problem::InvalidUtf8 => self
                .error_at(at, format!("invalid UTF-8 at '{}'", found()))
                .read_hint(encoding_hint("read_json", &self.name)),
        }
    }

    pub(super) fn not_an_object_error(&self) -> Error {
        let found = excerpt(self.unread());
        let error = self.error_at(0, format!("expected a JSON object, found '{found}'"));
        match self.has_other_records() {
            true => error,
            false => error.read_hint(ReadHint::new(
                "to read it as delimited text regardless of its name",
                "read_csv",
                &self.name,
                Suits::OneFile,
            )),
        }
    }

    pub(super) fn trailing_text_error(&self, offset: usize) -> Error {
        self.unexpected(offset, "the end of the line after an object")
    }

    pub(super) fn text_after_array_error(&self) -> Error {
        self.unexpected(0, "the end of the file after the array")
    }

    pub(super) fn missing_comma_error(&self) -> Error {
        self.unexpected(0, "',' or ']'")
    }

    pub(super) fn unterminated_array_error(&self) -> Error {
        self.error_at(0, "unterminated JSON array".into())
            .hint("the file may be truncated or still being written")
    }

    pub(super) fn too_long_error(&self) -> Error {
        let len_max = format_bytes(self.options.len_max_bytes as u64);
        Error::new(ErrorKind::Limit, format!("a JSON object is larger than {len_max}"))
            .at(self.place_in_record(0))
            .read_hint(self.hint("to allow larger objects").with("max_line_size", 1_000_000_000))
    }

    fn hint(&self, purpose: &str) -> ReadHint {
        ReadHint::new(purpose, "read_json", &self.name, Suits::AllFiles)
    }

    pub(super) fn with_skip_hint(&self, error: Error) -> Error {
        if !self.has_other_records() {
            return error;
        }
        error.read_hint(self.hint("to skip invalid records").with("on_error", "'reject'"))
    }

    /// Whether skipping the current record is likely to leave any, as far as the buffer shows.
    fn has_other_records(&self) -> bool {
        let text = self.unread();
        let is_start = |line: &[u8]| matches!(line, [b'{', ..] | [b'[', b'{', ..] | b"[");
        self.has_valid_record
            || self.state.is_in_array() && text.iter().skip(1).any(|byte| *byte == b'{')
            || text.split(|byte| *byte == b'\n').skip(1).any(|line| is_start(line.trim_ascii_end()))
    }
}

/// The start of the first line of `text`, for messages.
pub(in crate::json) fn excerpt(text: &[u8]) -> String {
    let head = &text[..text.len().min(4 * (EXCERPT_CHARS_MAX + 1))];
    let line = &head[..memchr::memchr2(b'\n', b'\r', head).unwrap_or(head.len())];
    let line = String::from_utf8_lossy(line);
    let ellipsis = line.chars().nth(EXCERPT_CHARS_MAX).map(|_| '…');
    let visible = |character: char| if character.is_control() { ' ' } else { character };
    line.chars().take(EXCERPT_CHARS_MAX).map(visible).chain(ellipsis).collect()
}
