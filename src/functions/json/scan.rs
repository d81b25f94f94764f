//! A validating scanner that finds where JSON values end, without building anything.
//!
//! Each function takes the position of a token and returns a later position. `None` means that the
//! text is invalid or unusual (very deep, a very long number, a lone surrogate). The caller then
//! uses a general parser, which decides and words the error.

use std::borrow::Cow;

/// The most levels that are skipped or entered.
pub(super) const LEVELS_MAX: usize = 64;
const NUMBER_LEN_MAX: usize = 1000;

/// What follows an opening bracket or a child.
pub(super) enum Next {
    /// The start of an element or a key.
    Child(usize),
    /// The position after the closing bracket.
    End(usize),
}

/// Whether a text is certainly one valid document.
pub(crate) fn accepts(text: &str) -> bool {
    let bytes = text.as_bytes();
    let end = skip_value(bytes, skip_spaces(bytes, 0), LEVELS_MAX);
    end.is_some_and(|end| skip_spaces(bytes, end) == bytes.len())
}

#[inline(always)]
pub(super) fn skip_spaces(bytes: &[u8], mut at: usize) -> usize {
    while let Some(b' ' | b'\n' | b'\t' | b'\r') = bytes.get(at) {
        at += 1;
    }
    at
}

/// Steps over the opening bracket at `at`.
#[inline(always)]
pub(super) fn first_child(bytes: &[u8], at: usize, close: u8) -> Next {
    let at = skip_spaces(bytes, at + 1);
    if bytes.get(at) == Some(&close) { Next::End(at + 1) } else { Next::Child(at) }
}

/// Steps over the separator after the child that ends at `at`.
#[inline(always)]
pub(super) fn next_child(bytes: &[u8], at: usize, close: u8) -> Option<Next> {
    let at = skip_spaces(bytes, at);
    match *bytes.get(at)? {
        b',' => Some(Next::Child(skip_spaces(bytes, at + 1))),
        byte => (byte == close).then_some(Next::End(at + 1)),
    }
}

/// Steps from the end of a key to the start of its value.
#[inline(always)]
pub(super) fn skip_colon(bytes: &[u8], at: usize) -> Option<usize> {
    let at = skip_spaces(bytes, at);
    if *bytes.get(at)? == b':' { Some(skip_spaces(bytes, at + 1)) } else { None }
}

/// The end of a string, and whether it has escapes.
#[inline(always)]
pub(super) fn skip_string(bytes: &[u8], mut at: usize) -> Option<(usize, bool)> {
    if *bytes.get(at)? != b'"' {
        return None;
    }
    at += 1;
    let mut has_escapes = false;
    loop {
        at = find_special(bytes, at)?;
        match *bytes.get(at)? {
            b'"' => return Some((at + 1, has_escapes)),
            b'\\' => (at, has_escapes) = (skip_escape(bytes, at)?, true),
            _ => return None,
        }
    }
}

/// The contents of a string, and its end.
#[inline(always)]
pub(super) fn read_string(text: &str, at: usize) -> Option<(Cow<'_, str>, usize)> {
    let (end, has_escapes) = skip_string(text.as_bytes(), at)?;
    let contents = match has_escapes {
        true => Cow::Owned(serde_json::from_str::<String>(text.get(at..end)?).ok()?),
        false => Cow::Borrowed(text.get(at + 1..end - 1)?),
    };
    Some((contents, end))
}

/// Finds a quote, backslash or control character, eight bytes at a time.
#[inline(always)]
fn find_special(bytes: &[u8], mut at: usize) -> Option<usize> {
    const ONES: u64 = u64::MAX / 0xff;
    while let Some(word) = bytes.get(at..)?.first_chunk::<8>() {
        let word = u64::from_le_bytes(*word);
        // Flipping bit 1 makes the quote 0x20 and keeps the control characters below it.
        let low = (word ^ (ONES * 2)).wrapping_sub(ONES * 0x21);
        let backslashes = (word ^ (ONES * 0x5c)).wrapping_sub(ONES);
        let found = (low | backslashes) & !word & (ONES * 0x80);
        if found != 0 {
            return Some(at.wrapping_add(found.trailing_zeros() as usize / 8));
        }
        at = at.wrapping_add(8);
    }
    Some(at + bytes[at..].iter().position(|byte| matches!(byte, 0..0x20 | b'"' | b'\\'))?)
}

fn skip_escape(bytes: &[u8], at: usize) -> Option<usize> {
    if b"\"\\/bfnrt".contains(bytes.get(at + 1)?) {
        return Some(at + 2);
    }
    let code_unit = |at: usize| -> Option<u32> {
        let digits = bytes.get(at..at + 6)?.strip_prefix(b"\\u")?;
        digits.iter().try_fold(0, |unit, digit| Some(unit * 16 + char::from(*digit).to_digit(16)?))
    };
    match code_unit(at)? {
        0xd800..0xdc00 => (0xdc00..0xe000).contains(&code_unit(at + 6)?).then_some(at + 12),
        0xdc00..0xe000 => None,
        _ => Some(at + 6),
    }
}

#[inline(always)]
fn skip_digits(bytes: &[u8], start: usize) -> Option<usize> {
    let mut at = start;
    while let Some(b'0'..=b'9') = bytes.get(at) {
        at += 1;
    }
    (at > start).then_some(at)
}

#[inline(always)]
fn skip_number(bytes: &[u8], start: usize) -> Option<usize> {
    let first = start + usize::from(*bytes.get(start)? == b'-');
    let mut at = skip_digits(bytes, first)?;
    if bytes[first] == b'0' && at > first + 1 {
        return None;
    }
    if bytes.get(at) == Some(&b'.') {
        at = skip_digits(bytes, at + 1)?;
    }
    if let Some(b'e' | b'E') = bytes.get(at) {
        let has_sign = matches!(bytes.get(at + 1), Some(b'+' | b'-'));
        at = skip_digits(bytes, at + 1 + usize::from(has_sign))?;
    }
    (at - start <= NUMBER_LEN_MAX).then_some(at)
}

/// The end of a value that has at most `levels` levels.
#[inline(always)]
pub(super) fn skip_value(bytes: &[u8], at: usize, levels: usize) -> Option<usize> {
    match *bytes.get(at)? {
        b'"' => Some(skip_string(bytes, at)?.0),
        b'{' => skip_children::<b'}'>(bytes, at, levels.checked_sub(1)?),
        b'[' => skip_children::<b']'>(bytes, at, levels.checked_sub(1)?),
        b't' => bytes[at..].starts_with(b"true").then_some(at + 4),
        b'f' => bytes[at..].starts_with(b"false").then_some(at + 5),
        b'n' => bytes[at..].starts_with(b"null").then_some(at + 4),
        _ => skip_number(bytes, at),
    }
}

#[inline(never)]
fn skip_children<const CLOSE: u8>(bytes: &[u8], at: usize, levels: usize) -> Option<usize> {
    skip_from::<CLOSE>(bytes, first_child(bytes, at, CLOSE), levels)
}

/// The end of the object or array that starts at `start`, given the end of one of its children.
pub(super) fn skip_siblings(bytes: &[u8], start: usize, child_end: usize) -> Option<usize> {
    if *bytes.get(start)? == b'{' {
        skip_from::<b'}'>(bytes, next_child(bytes, child_end, b'}')?, LEVELS_MAX)
    } else {
        skip_from::<b']'>(bytes, next_child(bytes, child_end, b']')?, LEVELS_MAX)
    }
}

#[inline(always)]
fn skip_from<const CLOSE: u8>(bytes: &[u8], mut next: Next, levels: usize) -> Option<usize> {
    loop {
        let start = match next {
            Next::End(end) => return Some(end),
            Next::Child(key) if CLOSE == b'}' => skip_colon(bytes, skip_string(bytes, key)?.0)?,
            Next::Child(start) => start,
        };
        next = next_child(bytes, skip_value(bytes, start, levels)?, CLOSE)?;
    }
}

/// The end of an object. `visit` takes each key and the start of its value, and returns its end.
#[inline(always)]
pub(super) fn visit_members(
    text: &str,
    at: usize,
    mut visit: impl FnMut(&str, usize) -> Option<usize>,
) -> Option<usize> {
    let bytes = text.as_bytes();
    let mut next = first_child(bytes, at, b'}');
    loop {
        let (key, key_end) = match next {
            Next::End(end) => return Some(end),
            Next::Child(at) => read_string(text, at)?,
        };
        next = next_child(bytes, visit(&key, skip_colon(bytes, key_end)?)?, b'}')?;
    }
}

/// The end of an array. `visit` takes the index and start of each element, and returns its end.
#[inline(always)]
pub(super) fn visit_elements(
    bytes: &[u8],
    at: usize,
    mut visit: impl FnMut(usize, usize) -> Option<usize>,
) -> Option<usize> {
    let (mut next, mut index) = (first_child(bytes, at, b']'), 0);
    loop {
        match next {
            Next::End(end) => return Some(end),
            Next::Child(at) => next = next_child(bytes, visit(index, at)?, b']')?,
        }
        index += 1;
    }
}

/// The length of the array at `at`.
pub(super) fn count_elements(bytes: &[u8], at: usize) -> Option<usize> {
    let mut len = 0;
    visit_elements(bytes, at, |index, start| {
        len = index + 1;
        skip_value(bytes, start, LEVELS_MAX)
    })?;
    Some(len)
}

/// A document, and its variants with one character removed or replaced.
#[cfg(test)]
pub(super) fn sample_documents() -> Vec<String> {
    let whole = r#" {"a": -10.5e+3,"b":{"c":[true, null,{"a":"é long\n\ud83d\ude00"}],"a":{}},"\u0064":"x","a":false,"e":[ ]} "#;
    let mut documents = vec![whole.to_string()];
    for (at, old) in whole.char_indices() {
        for new in ["", " ", "\"", "\\", ",", ":", "0", "}", "]", "[", "\t", "!"] {
            documents.push([&whole[..at], new, &whole[at + old.len_utf8()..]].concat());
        }
    }
    documents.extend(["", "null", "1", "\"a\"", "[1,[2]]", "{}", "[1,]"].map(String::from));
    documents
}
