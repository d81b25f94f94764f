//! A parsed JSON document. Unlike `serde_json::Value`, it keeps the digits of numbers, the order of
//! keys and repeated keys, and it borrows from the text.
//!
//! Invariant: a parsed document is at most [`DEPTH_MAX`] levels deep, so code may recurse over it.

use std::borrow::Cow;
use std::fmt::{self, Write};

use serde::de::IgnoredAny;
use swath_common::error::{Error, ErrorCode, ErrorKind, Result};

use super::scan;
use crate::errors::invalid_json;

/// The most levels of a document, and the most steps of a path.
/// Limit (Functions): Nesting depth of a document in JSON functions, other than extraction by keys
pub(super) const DEPTH_MAX: usize = 1000;
/// How many characters of a document an error shows.
const SHOWN_LEN_MAX: usize = 60;

/// The keys and values of an object.
pub(super) type Members<'a> = Vec<(Cow<'a, str>, Json<'a>)>;

/// A JSON value.
#[derive(Debug, Clone, Default)]
pub(super) enum Json<'a> {
    #[default]
    Null,
    Bool(bool),
    /// As it was written.
    Number(&'a str),
    String(Cow<'a, str>),
    Array(Vec<Json<'a>>),
    Object(Members<'a>),
}

impl<'a> Json<'a> {
    /// Parses a document.
    pub(super) fn parse(text: &'a str) -> Result<Self> {
        if !scan::accepts(text)
            && let Err(error) = serde_json::from_str::<IgnoredAny>(text)
        {
            return Err(invalid_json(&excerpt(text), &error));
        }
        Self::parse_valid(text)
    }

    /// Parses a document whose syntax has been validated.
    pub(super) fn parse_valid(text: &'a str) -> Result<Self> {
        Reader { rest: text }.read_value(0)
    }

    pub(super) fn is_null(&self) -> bool {
        matches!(self, Json::Null)
    }

    /// Whether it is a boolean, a number or a string.
    pub(super) fn is_atom(&self) -> bool {
        matches!(self, Json::Bool(_) | Json::Number(_) | Json::String(_))
    }

    /// The value as `->>` returns it.
    pub(super) fn to_unquoted(&self) -> Option<String> {
        match self {
            Json::Null => None,
            Json::String(text) => Some(text.to_string()),
            other => Some(other.to_string()),
        }
    }

    /// The name of its type, as in DuckDB.
    pub(super) fn type_name(&self) -> &'static str {
        match self {
            Json::Null => "NULL",
            Json::Bool(_) => "BOOLEAN",
            Json::Number(digits) if digits.parse::<u64>().is_ok() => "UBIGINT",
            Json::Number(digits) if digits.parse::<i64>().is_ok() => "BIGINT",
            Json::Number(_) => "DOUBLE",
            Json::String(_) => "VARCHAR",
            Json::Array(_) => "ARRAY",
            Json::Object(_) => "OBJECT",
        }
    }

    /// The first value of a key, if this is an object that has it.
    pub(super) fn get(&self, key: &str) -> Option<&Json<'a>> {
        let Json::Object(members) = self else { return None };
        members.iter().find(|(name, _)| name == key).map(|(_, value)| value)
    }

    /// The elements of an array, or the keys and values of an object.
    pub(super) fn children(&self) -> impl Iterator<Item = (Option<&str>, &Json<'a>)> {
        let (items, members): (&[Json<'a>], &[(Cow<'a, str>, Json<'a>)]) = match self {
            Json::Array(items) => (items, &[]),
            Json::Object(members) => (&[], members),
            _ => (&[], &[]),
        };
        let members = members.iter().map(|(key, value)| (Some(&**key), value));
        items.iter().map(|item| (None, item)).chain(members)
    }

    /// Calls `change` with the members of every object, inner objects first.
    pub(super) fn for_each_object(&mut self, change: fn(&mut Members<'a>)) {
        match self {
            Json::Array(items) => {
                for item in items {
                    item.for_each_object(change);
                }
            }
            Json::Object(members) => {
                for (_, value) in members.iter_mut() {
                    value.for_each_object(change);
                }
                change(members);
            }
            _ => {}
        }
    }

    /// Sorts the keys of every object, and keeps only the first value of a repeated key.
    pub(super) fn sort_distinct_keys(&mut self) {
        self.for_each_object(|members| {
            members.sort_by(|one, other| one.0.cmp(&other.0));
            members.dedup_by(|one, other| one.0 == other.0);
        });
    }

    fn write(&self, out: &mut fmt::Formatter<'_>, depth: usize) -> fmt::Result {
        let (open, close) = match self {
            Json::Null => return out.write_str("null"),
            Json::Bool(value) => return write!(out, "{value}"),
            Json::Number(digits) => return out.write_str(digits),
            Json::String(text) => return write_string(text, out),
            Json::Array(_) => ('[', ']'),
            Json::Object(_) => ('{', '}'),
        };
        let is_pretty = out.alternate();
        out.write_char(open)?;
        let mut is_empty = true;
        for (key, value) in self.children() {
            if !std::mem::replace(&mut is_empty, false) {
                out.write_char(',')?;
            }
            if is_pretty {
                start_line(depth + 1, out)?;
            }
            if let Some(key) = key {
                write_string(key, out)?;
                out.write_str(if is_pretty { ": " } else { ":" })?;
            }
            value.write(out, depth + 1)?;
        }
        if is_pretty && !is_empty {
            start_line(depth, out)?;
        }
        out.write_char(close)
    }
}

/// Writes it without spaces, or with `{:#}` on indented lines.
impl fmt::Display for Json<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write(out, 0)
    }
}

fn start_line(depth: usize, out: &mut fmt::Formatter<'_>) -> fmt::Result {
    out.write_char('\n')?;
    (0..depth).try_for_each(|_| out.write_str("  "))
}

fn write_string(text: &str, out: &mut fmt::Formatter<'_>) -> fmt::Result {
    if text.bytes().any(|byte| byte < b' ' || byte == b'"' || byte == b'\\') {
        return out.write_str(&serde_json::to_string(text).map_err(|_| fmt::Error)?);
    }
    out.write_char('"')?;
    out.write_str(text)?;
    out.write_char('"')
}

/// A value with its key, if it is in an object.
pub(super) type RawChild<'a> = (Option<Cow<'a, str>>, RawJson<'a>);

/// The text of a valid value, without surrounding spaces.
#[derive(Clone, Copy)]
pub(super) struct RawJson<'a>(pub(super) &'a str);

impl<'a> RawJson<'a> {
    /// As [`Json::is_atom`].
    pub(super) fn is_atom(self) -> bool {
        !self.0.starts_with(['{', '[', 'n'])
    }

    /// As [`Json::type_name`].
    pub(super) fn type_name(self) -> &'static str {
        let sample = match self.0.as_bytes().first() {
            Some(b'{') => Json::Object(Vec::new()),
            Some(b'[') => Json::Array(Vec::new()),
            Some(b'"') => Json::String(Cow::Borrowed("")),
            Some(b't' | b'f') => Json::Bool(true),
            Some(b'n') => Json::Null,
            _ => Json::Number(self.0),
        };
        sample.type_name()
    }

    /// The text as [`Json`] writes it, which can differ only in spaces and escapes.
    pub(super) fn minify(self) -> Result<Cow<'a, str>> {
        // Without an early exit, the loop is vectorized.
        if self.0.bytes().fold(false, |seen, byte| seen | (byte <= b' ') | (byte == b'\\')) {
            return Ok(Cow::Owned(Json::parse_valid(self.0)?.to_string()));
        }
        Ok(Cow::Borrowed(self.0))
    }

    /// As [`Json::to_unquoted`].
    pub(super) fn unquote(self) -> Result<Option<Cow<'a, str>>> {
        match self.0.as_bytes().first() {
            Some(b'n') => Ok(None),
            Some(b'"') => Reader { rest: self.0 }.read_string().map(Some),
            _ => self.minify().map(Some),
        }
    }

    /// The same, but an array or an object keeps its spaces.
    pub(super) fn text(self) -> Result<Option<Cow<'a, str>>> {
        if self.0.starts_with(['{', '[']) {
            Ok(Some(Cow::Borrowed(self.0)))
        } else {
            self.unquote()
        }
    }

    /// The elements of an array, or the keys and values of an object, however deep they are.
    pub(super) fn children(self) -> Result<Option<Vec<RawChild<'a>>>> {
        let Some(rest) = self.0.strip_prefix(['{', '[']) else { return Ok(None) };
        let mut reader = Reader { rest };
        let mut children = Vec::new();
        while !reader.closes() {
            let key = self.0.starts_with('{').then(|| reader.read_string()).transpose()?;
            children.push((key, reader.take_value()));
        }
        Ok(Some(children))
    }
}

/// The start of a document, for an error message.
pub(super) fn excerpt(text: &str) -> String {
    match text.char_indices().nth(SHOWN_LEN_MAX) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text.to_string(),
    }
}

/// The error for a document, path or structure with more than `depth_max` levels.
pub(super) fn too_deep(what: &str, depth_max: usize) -> Error {
    Error::new(ErrorKind::Limit, format!("{what} is nested more than {depth_max} levels deep"))
        .with_code(ErrorCode::LimitExceeded)
}

/// Builds the tree of a text that is known to be valid, so separators need no checks.
struct Reader<'a> {
    rest: &'a str,
}

impl<'a> Reader<'a> {
    fn take(&mut self, len: usize) -> &'a str {
        let (taken, rest) = self.rest.split_at_checked(len).unwrap_or((self.rest, ""));
        self.rest = rest;
        taken
    }

    /// Skips spaces and separators, and returns the next byte.
    fn peek(&mut self) -> Option<u8> {
        let is_skipped = |byte: &u8| byte.is_ascii_whitespace() || matches!(byte, b',' | b':');
        self.take(self.rest.bytes().take_while(is_skipped).count());
        self.rest.bytes().next()
    }

    /// Consumes the bracket that ends an array or object, if it is next.
    fn closes(&mut self) -> bool {
        let closes = matches!(self.peek(), Some(b']' | b'}') | None);
        self.take(usize::from(closes));
        closes
    }

    fn read_value(&mut self, depth: usize) -> Result<Json<'a>> {
        match self.peek() {
            Some(b'[' | b'{') if depth == DEPTH_MAX => Err(too_deep("the JSON value", DEPTH_MAX)),
            Some(b'[') => {
                self.take(1);
                let mut items = Vec::new();
                while !self.closes() {
                    items.push(self.read_value(depth + 1)?);
                }
                Ok(Json::Array(items))
            }
            Some(b'{') => {
                self.take(1);
                let mut members = Vec::new();
                while !self.closes() {
                    members.push((self.read_string()?, self.read_value(depth + 1)?));
                }
                Ok(Json::Object(members))
            }
            Some(b'"') => self.read_string().map(Json::String),
            _ => Ok(self.read_word()),
        }
    }

    /// Consumes a value without building it.
    fn take_value(&mut self) -> RawJson<'a> {
        self.peek();
        let start = self.rest;
        let mut depth = 0_usize;
        while let Some(byte) = self.peek() {
            match byte {
                b'[' | b'{' => depth += self.take(1).len(),
                b']' | b'}' => depth = depth.saturating_sub(self.take(1).len()),
                b'"' => _ = self.take_string(),
                _ => _ = self.read_word(),
            }
            if depth == 0 {
                break;
            }
        }
        RawJson(&start[..start.len() - self.rest.len()])
    }

    fn read_word(&mut self) -> Json<'a> {
        let is_part = |byte: &u8| !byte.is_ascii_whitespace() && !b",]}".contains(byte);
        match self.take(self.rest.bytes().take_while(is_part).count()) {
            "null" => Json::Null,
            "true" => Json::Bool(true),
            "false" => Json::Bool(false),
            digits => Json::Number(digits),
        }
    }

    /// Consumes a string with its quotes, and tells whether it has escapes.
    fn take_string(&mut self) -> (&'a str, bool) {
        let (bytes, mut end, mut has_escapes) = (self.rest.as_bytes(), 1, false);
        while let Some(len) = bytes.get(end..).and_then(|rest| memchr::memchr2(b'"', b'\\', rest)) {
            end += len;
            if bytes[end] == b'"' {
                break;
            }
            (end, has_escapes) = (end + 2, true);
        }
        (self.take(end + 1), has_escapes)
    }

    fn read_string(&mut self) -> Result<Cow<'a, str>> {
        let (quoted, has_escapes) = self.take_string();
        if !has_escapes {
            return Ok(Cow::Borrowed(
                quoted.get(1..quoted.len().saturating_sub(1)).unwrap_or_default(),
            ));
        }
        let text = serde_json::from_str::<String>(quoted);
        text.map(Cow::Owned).map_err(|error| invalid_json(&excerpt(quoted), &error))
    }
}
