//! Paths into JSON documents: `$.a[0]`, the JSON Pointer `/a/0` (RFC 6901), or a single key.

use std::borrow::Cow;

use swath_common::error::{Error, ErrorCode, Result};

use super::value::{DEPTH_MAX, Json, excerpt, too_deep};
use crate::errors::quote_value;

/// One step of a path.
#[derive(Debug)]
pub(super) enum Step<'a> {
    Key(Cow<'a, str>),
    /// A step of a JSON Pointer, which is a key in an object and an index in an array.
    KeyOrIndex(String),
    Index(usize),
    /// `[#-1]` is the last element, and `[#]` the position after it.
    FromEnd(usize),
    /// `.*`
    AnyKey,
    /// `[*]`
    AnyIndex,
}

impl Step<'_> {
    /// The key that it selects in an object.
    pub(super) fn key(&self) -> Option<&str> {
        match self {
            Step::Key(key) => Some(key),
            Step::KeyOrIndex(key) => Some(key),
            _ => None,
        }
    }

    /// The position that it selects in an array of `len` elements. It may be past the end.
    pub(super) fn index(&self, len: usize) -> Option<usize> {
        match self {
            Step::Index(index) => Some(*index),
            Step::FromEnd(distance) => len.checked_sub(*distance),
            Step::KeyOrIndex(step) if step == "-" => Some(len),
            Step::KeyOrIndex(step) => step.parse().ok(),
            _ => None,
        }
    }

    pub(super) fn is_wildcard(&self) -> bool {
        matches!(self, Step::AnyKey | Step::AnyIndex)
    }
}

/// Parses a path, which may have wildcards.
pub(super) fn parse(path: &str) -> Result<Vec<Step<'_>>> {
    let steps = if let Some(pointer) = path.strip_prefix('/') {
        let unescape = |step: &str| Step::KeyOrIndex(step.replace("~1", "/").replace("~0", "~"));
        pointer.split('/').map(unescape).collect()
    } else if path.is_empty() || path == "$" {
        Vec::new()
    } else if path.starts_with("$.") || path.starts_with("$[") {
        parse_steps(&path[1..]).ok_or_else(|| {
            path_error("invalid or unsupported JSON path", path)
                .hint("use keys and array indexes, such as '$.items[0].name' or '$.\"a key\"'")
        })?
    } else {
        vec![Step::Key(Cow::Borrowed(path))]
    };
    if steps.len() > DEPTH_MAX {
        return Err(too_deep("the JSON path", DEPTH_MAX));
    }
    Ok(steps)
}

/// Whether a path can select several values.
pub fn has_wildcard(path: &str) -> bool {
    parse(path).is_ok_and(|steps| steps.iter().any(Step::is_wildcard))
}

/// Whether a path has an index such as `[#-1]`.
pub fn counts_from_end(path: &str) -> bool {
    parse(path).is_ok_and(|steps| steps.iter().any(|step| matches!(step, Step::FromEnd(_))))
}

/// Whether a string is a path from `$`, and not a key such as `$oid`.
pub fn starts_at_root(text: &str) -> bool {
    text == "$" || text.starts_with("$.") || text.starts_with("$[")
}

/// Parses a path that must select at most one value.
pub(super) fn parse_single(path: &str) -> Result<Vec<Step<'_>>> {
    let steps = parse(path)?;
    if steps.iter().any(Step::is_wildcard) {
        return Err(path_error("wildcards are not supported in this JSON path:", path));
    }
    Ok(steps)
}

fn path_error(problem: &str, path: &str) -> Error {
    Error::sql(format!("{problem} {}", quote_value(&excerpt(path))))
        .with_code(ErrorCode::InvalidParameterValue)
}

fn parse_steps(mut rest: &str) -> Option<Vec<Step<'_>>> {
    let mut steps = Vec::new();
    while !rest.is_empty() {
        let (step, after) = if let Some(quoted) = rest.strip_prefix(".\"") {
            split_quoted_key(quoted).map(|(key, after)| (Step::Key(Cow::Owned(key)), after))?
        } else if let Some(named) = rest.strip_prefix('.') {
            match named.split_at(named.find(['.', '[']).unwrap_or(named.len())) {
                ("" | "**", _) => return None,
                ("*", after) => (Step::AnyKey, after),
                (key, after) => (Step::Key(Cow::Borrowed(key)), after),
            }
        } else {
            let (index, after) = rest.strip_prefix('[')?.split_once(']')?;
            let step = match (index, index.strip_prefix("#-").or(index.strip_prefix('-'))) {
                ("*", _) => Step::AnyIndex,
                ("#", _) => Step::FromEnd(0),
                (_, Some(distance)) => Step::FromEnd(distance.parse().ok()?),
                (_, None) => Step::Index(index.parse().ok()?),
            };
            (step, after)
        };
        steps.push(step);
        rest = after;
    }
    Some(steps)
}

/// Parses a key up to its closing quote, and returns what follows.
pub fn split_quoted_key(text: &str) -> Option<(String, &str)> {
    let (mut key, mut characters) = (String::new(), text.chars());
    loop {
        match characters.next()? {
            '"' => return Some((key, characters.as_str())),
            '\\' if characters.as_str().starts_with(['"', '\\']) => key.extend(characters.next()),
            character => key.push(character),
        }
    }
}

/// Appends a key to a path that starts with `$`.
pub(super) fn push_key(path: &mut String, key: &str) {
    let is_plain = key.starts_with(|first: char| first.is_ascii_alphabetic())
        && key.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    path.push('.');
    if is_plain {
        path.push_str(key);
    } else {
        path.extend(["\"", &key.replace('\\', "\\\\").replace('"', "\\\""), "\""]);
    }
}

/// The values that a path selects, in document order.
pub(super) fn select<'j, 'a>(root: &'j Json<'a>, steps: &[Step<'_>]) -> Vec<&'j Json<'a>> {
    let mut found = vec![root];
    for step in steps {
        for value in std::mem::take(&mut found) {
            match (value, step) {
                (Json::Array(_), Step::AnyIndex) | (Json::Object(_), Step::AnyKey) => {
                    found.extend(value.children().map(|(_, child)| child));
                }
                (Json::Array(items), _) => {
                    found.extend(step.index(items.len()).and_then(|index| items.get(index)));
                }
                _ => found.extend(step.key().and_then(|key| value.get(key))),
            }
        }
    }
    found
}
