//! JSON tokenizer: validates one value in a single pass and lists its parts on a tape.
//!
//! The tape holds offsets into the input and is reused, so nothing is copied or allocated for a
//! record. Its users see only valid, complete records and never have to undo a partial row.
//!
//! The grammar is that of RFC 8259, plus `NaN` and `Infinity`, which Python writes by default.

mod key_predictor;

use std::ops::Range;

use swath_common::cpu::{ByteMask, MASK_BITS, byte_mask};
use wide::u8x16;

use self::key_predictor::{KeyPredictor, Slot, first_slot};

/// Limit (Reading): Nesting depth of a JSON file that is read as columns
pub(super) const DEPTH_MAX: usize = 1000;

/// The kind of a JSON value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Null,
    Boolean,
    Number,
    String,
    Object,
    Array,
}

/// Why the input is not a JSON value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Problem {
    /// The input ends inside the value.
    Incomplete,
    TooDeep,
    ExpectedValue,
    ExpectedKey,
    ExpectedColon,
    ExpectedObjectEnd,
    ExpectedArrayEnd,
    ExpectedDigit,
    ControlCharacter,
    InvalidEscape,
    InvalidUtf8,
}

/// A problem and its offset in the input.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct SyntaxError {
    pub(super) problem: Problem,
    pub(super) at: usize,
}

type Parsed<T> = Result<T, SyntaxError>;

/// A range of the input; for a string, without its quotes.
#[derive(Debug, Clone, Copy, Default)]
struct Span {
    start: u32,
    end: u32,
    has_escapes: bool,
}

impl Span {
    #[inline(always)]
    fn new(start: usize, end: usize) -> Self {
        Span { start: start as u32, end: end as u32, has_escapes: false }
    }
}

/// One value. Its children follow it on the tape.
#[derive(Debug, Clone, Copy)]
struct Node {
    /// The start and the end of the key. Meaningful only for the member of an object.
    key: [u32; 2],
    value: [u32; 2],
    /// The index of the first node after this value and its descendants.
    next: u32,
    kind: Kind,
    key_has_escapes: bool,
    value_has_escapes: bool,
}

/// The values of the record that was parsed last.
#[derive(Debug, Default)]
pub(super) struct Tape {
    nodes: Vec<Node>,
    /// The objects and arrays that are not closed yet.
    open: Vec<Open>,
    keys: KeyPredictor,
}

/// An object or array that is not closed yet, with the state to return to after it.
#[derive(Debug, Clone, Copy)]
struct Open {
    node: u32,
    slot: Slot,
    /// The bracket that closes the value around it; 0 if there is none.
    outer_closer: u8,
}

impl Tape {
    /// Parses the value at the start of `text`, which is shorter than 4 GiB, and returns its length.
    pub(super) fn parse(&mut self, text: &[u8]) -> Parsed<usize> {
        self.nodes.clear();
        self.open.clear();
        let (mut position, mut key, mut slot) = (0, Span::default(), 0);
        // The bracket that closes the innermost open value.
        let mut closer = 0;
        loop {
            let (byte, start) = next_token(text, position)?;
            match byte {
                b'"' => {
                    let string = scan_string(text, after(start))?;
                    self.push(key, string, Kind::String);
                    position = after(string.end as usize);
                }
                b'{' | b'[' => {
                    if self.open.len() == DEPTH_MAX {
                        return fail(Problem::TooDeep, start);
                    }
                    let kind = if byte == b'{' { Kind::Object } else { Kind::Array };
                    let node = self.nodes.len() as u32;
                    self.open.push(Open { node, slot, outer_closer: closer });
                    self.push(key, Span::new(start, start), kind);
                    closer = if byte == b'{' { b'}' } else { b']' };
                    let (first, at) = next_token(text, after(start))?;
                    position = at;
                    if first != closer {
                        if kind == Kind::Object {
                            (key, position, slot) =
                                self.read_key(text, position, first_slot(slot))?;
                        }
                        continue;
                    }
                }
                _ => {
                    let (kind, end) = scan_scalar(text, start, byte)?;
                    self.push(key, Span::new(start, end), kind);
                    position = end;
                }
            }
            loop {
                if closer == 0 {
                    return Ok(position);
                }
                let (byte, at) = next_token(text, position)?;
                position = after(at);
                match (byte, closer) {
                    (b',', b'}') => {
                        (key, position, slot) = self.read_key(text, position, slot)?;
                        break;
                    }
                    (b',', _) => break,
                    _ if byte == closer => (closer, slot) = self.close(position),
                    (_, b'}') => return fail(Problem::ExpectedObjectEnd, at),
                    _ => return fail(Problem::ExpectedArrayEnd, at),
                }
            }
        }
    }

    /// Reads a key and its colon; returns the key, the offset after the colon and the next slot.
    #[inline(always)]
    fn read_key(&mut self, text: &[u8], from: usize, slot: Slot) -> Parsed<(Span, usize, Slot)> {
        if let Some(found) = self.keys.find(slot, text, from) {
            return Ok(found);
        }
        std::hint::cold_path();
        let (key, end) = scan_key(text, from)?;
        let parent = self.open.last().map_or(0, |open| open.slot);
        Ok((key, end, self.keys.learn((slot, parent), text, (from, end), key)))
    }

    #[inline(always)]
    fn push(&mut self, key: Span, value: Span, kind: Kind) {
        self.nodes.push(Node {
            key: [key.start, key.end],
            value: [value.start, value.end],
            next: after(self.nodes.len()) as u32,
            kind,
            key_has_escapes: key.has_escapes,
            value_has_escapes: value.has_escapes,
        });
    }

    /// Ends the innermost open value; returns the closing bracket and the slot of the one around it.
    #[inline(always)]
    fn close(&mut self, end: usize) -> (u8, Slot) {
        let Some(open) = self.open.pop() else { return (0, 0) };
        let next = self.nodes.len() as u32;
        let node = &mut self.nodes[open.node as usize];
        (node.value[1], node.next) = (end as u32, next);
        (open.outer_closer, open.slot)
    }

    /// The record that the last successful call of [`Tape::parse`] found in `text`.
    #[inline]
    pub(super) fn root<'a>(&'a self, text: &'a [u8]) -> Value<'a> {
        Value { text, nodes: &self.nodes, idx: 0 }
    }
}

/// A value of a parsed record.
#[derive(Debug, Clone, Copy)]
pub(super) struct Value<'a> {
    text: &'a [u8],
    nodes: &'a [Node],
    idx: usize,
}

/// Valid UTF-8 from the input.
#[derive(Debug, Clone, Copy)]
pub(super) struct RawText<'a> {
    pub(super) bytes: &'a [u8],
    /// Whether it is the content of a string with escape sequences.
    pub(super) has_escapes: bool,
}

impl<'a> Value<'a> {
    #[inline(always)]
    pub(super) fn kind(&self) -> Kind {
        self.nodes[self.idx].kind
    }

    /// The value as it is written; a string without its quotes.
    #[inline(always)]
    pub(super) fn text(&self) -> RawText<'a> {
        let node = &self.nodes[self.idx];
        self.slice(node.value, node.value_has_escapes)
    }

    /// The input and the range of [`Value::text`] in it, unless that has escape sequences.
    #[inline(always)]
    pub(super) fn plain_text(&self) -> Option<(&'a [u8], Range<usize>)> {
        let Node { value: [start, end], value_has_escapes, .. } = self.nodes[self.idx];
        (!value_has_escapes).then_some((self.text, start as usize..end as usize))
    }

    /// The key, if the value is the member of an object.
    #[inline(always)]
    pub(super) fn key(&self) -> RawText<'a> {
        let node = &self.nodes[self.idx];
        self.slice(node.key, node.key_has_escapes)
    }

    #[inline(always)]
    fn slice(&self, [start, end]: [u32; 2], has_escapes: bool) -> RawText<'a> {
        RawText { bytes: &self.text[start as usize..end as usize], has_escapes }
    }

    /// The offset of the value in its record, with the quote of a string.
    pub(super) fn offset(&self) -> usize {
        self.nodes[self.idx].value[0] as usize - usize::from(self.kind() == Kind::String)
    }

    /// The value as JSON, with the quotes of a string.
    pub(super) fn json(&self) -> &'a [u8] {
        let end = self.nodes[self.idx].value[1] as usize;
        &self.text[self.offset()..end + usize::from(self.kind() == Kind::String)]
    }

    /// The position on the tape, for [`Value::at`].
    #[inline(always)]
    pub(super) fn index(&self) -> usize {
        self.idx
    }

    /// Another value of the same record.
    #[inline(always)]
    pub(super) fn at(&self, idx: usize) -> Value<'a> {
        Value { idx, ..*self }
    }

    /// The members of an object or the items of an array.
    #[inline(always)]
    pub(super) fn children(&self) -> impl Iterator<Item = Value<'a>> + use<'a> {
        let parent = *self;
        let (mut idx, end) = (after(self.idx), self.nodes[self.idx].next as usize);
        std::iter::from_fn(move || {
            let child = (idx < end).then(|| parent.at(idx))?;
            idx = parent.nodes[idx].next as usize;
            Some(child)
        })
    }
}

/// The next offset or index, without the cost of an overflow check.
#[inline(always)]
fn after(at: usize) -> usize {
    at.wrapping_add(1)
}

#[inline(always)]
fn fail<T>(problem: Problem, at: usize) -> Parsed<T> {
    std::hint::cold_path();
    Err(SyntaxError { problem, at })
}

#[inline(always)]
fn byte_at(text: &[u8], at: usize) -> Parsed<u8> {
    match text.get(at) {
        Some(byte) => Ok(*byte),
        None => fail(Problem::Incomplete, text.len()),
    }
}

/// The first byte from `at` on that is not whitespace, and its offset.
#[inline(always)]
fn next_token(text: &[u8], mut at: usize) -> Parsed<(u8, usize)> {
    loop {
        let byte = byte_at(text, at)?;
        if byte > b' ' {
            return Ok((byte, at));
        }
        std::hint::cold_path();
        if !matches!(byte, b' ' | b'\n' | b'\r' | b'\t') {
            return Ok((byte, at));
        }
        at += 1;
    }
}

/// Scans a key and its colon; returns the key and the offset after the colon.
#[inline(always)]
fn scan_key(text: &[u8], from: usize) -> Parsed<(Span, usize)> {
    let (byte, at) = next_token(text, from)?;
    if byte != b'"' {
        return fail(Problem::ExpectedKey, at);
    }
    let key = scan_string(text, at + 1)?;
    match next_token(text, key.end as usize + 1)? {
        (b':', at) => Ok((key, at + 1)),
        (_, at) => fail(Problem::ExpectedColon, at),
    }
}

#[inline(always)]
fn block_at(text: &[u8], at: usize) -> Option<u8x16> {
    text.get(at..at.wrapping_add(16))?.first_chunk().copied().map(u8x16::from_array)
}

/// The offset of the next quote, backslash or control character, or with `stops_at_non_ascii` also
/// of the next byte that is not ASCII; the length of the input if there is none.
#[inline(always)]
fn find_special(text: &[u8], mut at: usize, stops_at_non_ascii: bool) -> usize {
    while let Some(bytes) = block_at(text, at) {
        let mut special = bytes.simd_eq(u8x16::splat(b'"'))
            | bytes.simd_eq(u8x16::splat(b'\\'))
            | bytes.min(u8x16::splat(0x1f)).simd_eq(bytes);
        if stops_at_non_ascii {
            // The bitmask consists of the highest bit of each byte.
            special |= bytes;
        }
        match byte_mask(special) {
            0 => at = at.wrapping_add(16),
            mask => return at.wrapping_add((mask.trailing_zeros() / MASK_BITS) as usize),
        }
    }
    let is_special =
        |byte: &u8| matches!(byte, b'"' | b'\\' | ..0x20) || stops_at_non_ascii && *byte >= 0x80;
    text[at..].iter().position(is_special).map_or(text.len(), |len| at + len)
}

/// Scans the string whose content begins at `start`.
#[inline(always)]
fn scan_string(text: &[u8], start: usize) -> Parsed<Span> {
    let at = find_special(text, start, true);
    if text.get(at) == Some(&b'"') {
        return Ok(Span::new(start, at));
    }
    std::hint::cold_path();
    // Returning the result of the call directly would pass that of plain strings through memory too.
    let (end, has_escapes) = scan_complex_string(text, at)?;
    Ok(Span { has_escapes, ..Span::new(start, end) })
}

/// Scans the rest of a string that is not plain ASCII; returns its end and whether it has escapes.
#[inline(never)]
fn scan_complex_string(text: &[u8], mut at: usize) -> Parsed<(usize, bool)> {
    let (ascii_end, mut has_escapes) = (at, false);
    loop {
        match byte_at(text, at)? {
            b'"' => break,
            b'\\' => {
                at = scan_escape(text, at)?;
                has_escapes = true;
            }
            ..0x20 => return fail(Problem::ControlCharacter, at),
            _ => {}
        }
        at = find_special(text, at, false);
    }
    match std::str::from_utf8(&text[ascii_end..at]) {
        Ok(_) => Ok((at, has_escapes)),
        Err(error) => fail(Problem::InvalidUtf8, ascii_end + error.valid_up_to()),
    }
}

/// Returns the offset after the escape sequence that begins at `start`.
fn scan_escape(text: &[u8], start: usize) -> Parsed<usize> {
    match byte_at(text, start + 1)? {
        b'"' | b'\\' | b'/' | b'b' | b'f' | b'n' | b'r' | b't' => Ok(start + 2),
        b'u' => {
            for at in start + 2..start + 6 {
                if !byte_at(text, at)?.is_ascii_hexdigit() {
                    return fail(Problem::InvalidEscape, start);
                }
            }
            Ok(start + 6)
        }
        _ => fail(Problem::InvalidEscape, start),
    }
}

/// Scans the number or word that begins with the byte `first`; returns its kind and its end.
#[inline(always)]
fn scan_scalar(text: &[u8], start: usize, first: u8) -> Parsed<(Kind, usize)> {
    if let Some(end) = scan_short_number(text, start, first) {
        return Ok((Kind::Number, end));
    }
    let mut at = start + usize::from(first == b'-');
    at = match byte_at(text, at)? {
        b'0' => at + 1,
        b'1'..=b'9' => scan_digits(text, at)?,
        _ => return scan_word(text, start, at),
    };
    if byte_at(text, at)? == b'.' {
        at = scan_digits(text, at + 1)?;
    }
    if matches!(byte_at(text, at)?, b'e' | b'E') {
        let has_sign = matches!(byte_at(text, at + 1)?, b'+' | b'-');
        at = scan_digits(text, at + 1 + usize::from(has_sign))?;
    }
    Ok((Kind::Number, at))
}

/// The end of a number such as `12` or `0.5`, which has no sign or exponent and fits in one block.
#[inline(always)]
fn scan_short_number(text: &[u8], start: usize, first: u8) -> Option<usize> {
    let bytes = block_at(text, start)?;
    let digits = digit_mask(bytes);
    // Adding 1 carries through the integer digits, to the lowest bit of the byte after them.
    let after_integer = digits.wrapping_add(1) & !digits;
    let point = byte_mask(bytes.simd_eq(u8x16::splat(b'.'))) & after_integer & digits >> MASK_BITS;
    let point = point.wrapping_mul((1 << MASK_BITS) - 1);
    let len = ((digits | point).trailing_ones() / MASK_BITS) as usize;
    let end = start.wrapping_add(len);
    let has_valid_integer = digits & 1 != 0 && (first != b'0' || digits & (1 << MASK_BITS) == 0);
    (has_valid_integer && len < 16 && !matches!(text.get(end)?, b'.' | b'e' | b'E')).then_some(end)
}

/// Marks the bytes that are digits.
#[inline(always)]
fn digit_mask(bytes: u8x16) -> ByteMask {
    let values = bytes ^ u8x16::splat(b'0');
    byte_mask(values.min(u8x16::splat(9)).simd_eq(values))
}

/// Returns the offset after one or more digits.
#[inline(always)]
fn scan_digits(text: &[u8], start: usize) -> Parsed<usize> {
    let mut at = start;
    // A loop over single digits would mispredict the length of most numbers.
    while let Some(bytes) = block_at(text, at) {
        let count = digit_mask(bytes).trailing_ones() / MASK_BITS;
        at += count as usize;
        if count < 16 {
            break;
        }
    }
    while byte_at(text, at)?.is_ascii_digit() {
        at += 1;
    }
    if at == start { fail(Problem::ExpectedDigit, at) } else { Ok(at) }
}

/// Scans a literal whose letters begin at `letters`, which is after the sign if it has one.
#[inline(always)]
fn scan_word(text: &[u8], start: usize, letters: usize) -> Parsed<(Kind, usize)> {
    match text[start..] {
        [b'n', b'u', b'l', b'l', b',' | b'}', ..] => return Ok((Kind::Null, start + 4)),
        [b't', b'r', b'u', b'e', b',' | b'}', ..] => return Ok((Kind::Boolean, start + 4)),
        [b'f', b'a', b'l', b's', b'e', b',' | b'}', ..] => return Ok((Kind::Boolean, start + 5)),
        _ => {}
    }
    let mut end = letters;
    while end - letters <= "infinity".len() && byte_at(text, end)?.is_ascii_alphabetic() {
        end += 1;
    }
    match (&text[start..end], &text[letters..end]) {
        (b"null", _) => Ok((Kind::Null, end)),
        (b"true" | b"false", _) => Ok((Kind::Boolean, end)),
        (_, b"NaN" | b"nan" | b"Infinity" | b"infinity" | b"Inf" | b"inf") => {
            Ok((Kind::Number, end))
        }
        _ => fail(Problem::ExpectedValue, start),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn vector_searches_stop_at_the_right_byte() {
        for (at, byte) in (1..40).flat_map(|at| (0..=255_u8).map(move |byte| (at, byte))) {
            let mut text = [b'7'; 41];
            (text[at], text[40]) = (byte, b'"');
            let end = |stops: bool| if stops { at } else { 40 };
            let is_special = matches!(byte, b'"' | b'\\' | ..0x20);
            for start in 0..at {
                assert_eq!(find_special(&text, start, false), end(is_special));
                assert_eq!(find_special(&text, start, true), end(is_special || byte >= 0x80));
                assert_eq!(scan_digits(&text, start), Ok(end(!byte.is_ascii_digit())));
            }
        }
    }

    #[test]
    fn short_numbers_of_every_length_are_recognized() {
        for (whole, fraction) in (0..18).flat_map(|whole| (0..18).map(move |len| (whole, len))) {
            for (digit, after) in [("1", ","), ("0", ","), ("9", "e"), ("9", ".")] {
                let point = if fraction > 0 { "." } else { "" };
                let number = format!("{}{point}{}", digit.repeat(whole), digit.repeat(fraction));
                let text = format!("{number}{after:16}").into_bytes();
                let is_valid = whole == 1 || (whole > 1 && digit != "0");
                let expected =
                    (is_valid && after == "," && number.len() < 16).then_some(number.len());
                assert_eq!(scan_short_number(&text, 0, text[0]), expected, "{number}{after}");
            }
        }
    }

    #[test]
    fn a_key_is_predicted_only_if_every_byte_is_equal() {
        for len in 3..=32 {
            let (mut keys, text) = (KeyPredictor::default(), [b'k'; 40]);
            keys.learn((0, 0), &text, (0, len), Span::new(1, len - 2));
            for at in 0..40 {
                let mut other = text;
                other[at] = b'x';
                assert_eq!(keys.find(0, &other, 0).is_some(), at >= len, "byte {at} of {len}");
            }
        }
    }
}
