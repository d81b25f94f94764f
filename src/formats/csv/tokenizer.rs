//! CSV tokenizer: finds the start and end of each field in one record.
//!
//! The grammar is RFC 4180 with the deviations found in real files: a quote opens a quoted field
//! only as the first byte of a field and is an ordinary character elsewhere; spaces may follow a
//! closing quote; a record ends with `\n`, `\r\n` or, if the dialect says so, `\r`.
//! [`super::split`] relies on exactly this grammar.

use std::borrow::Cow;

use swath_common::cpu::{BLOCK_LEN, equal_bytes};
use wide::u8x16;

use super::dialect::{Dialect, Padding};

/// One field: a range of bytes without its quotes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Field {
    pub(crate) start: usize,
    pub(crate) end: usize,
    pub(crate) quoted: bool,
    /// Whether it may contain doubled quotes or other escapes.
    pub(crate) escaped: bool,
}

/// Why bytes are not a valid record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Malformed {
    /// A quote was opened here and never closed.
    UnclosedQuote(usize),
    /// There is text at this offset, between a closing quote and the next delimiter.
    TextAfterQuote(usize),
    /// It has more than [`FIELDS_MAX`] fields.
    TooWide,
}

/// The maximum number of fields. A field takes 24 times the memory of its delimiter, and no
/// statement over this many columns could be planned.
///
/// Limit (Reading): Fields in a CSV record
pub(crate) const FIELDS_MAX: usize = 250_000;

/// How an unpaired quote is interpreted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stray {
    /// The record is malformed.
    Error,
    /// The opening quote is an ordinary character, so the field is unquoted.
    Opening,
    /// Every quote inside the field is an ordinary character, up to one that a delimiter follows.
    Inner,
}

/// The lookahead limit for a record with unpaired quotes.
const STRAY_LEN_MAX_BYTES: usize = 64 << 10;

/// Finds the fields of one record at a time.
#[derive(Debug, Clone)]
pub(crate) struct Tokenizer {
    delimiter: Option<u8>,
    delimiter_rest: Vec<u8>,
    quote: Option<u8>,
    escape: Option<u8>,
    newline: u8,
    strict: bool,
    padding: Padding,
    column_starts: Vec<usize>,
    /// The expected number of fields, which decides how a stray quote is interpreted.
    width: usize,
}

impl Tokenizer {
    pub(crate) fn new(dialect: &Dialect) -> Self {
        Tokenizer {
            delimiter: dialect.delimiter,
            delimiter_rest: dialect.delimiter_rest.clone(),
            quote: dialect.quote,
            escape: dialect.escape.filter(|escape| Some(*escape) != dialect.quote),
            newline: dialect.newline,
            strict: dialect.strict,
            padding: dialect.padding,
            column_starts: dialect.column_starts.clone(),
            width: 0,
        }
    }

    /// A tokenizer for records that should have `width` fields.
    pub(crate) fn for_width(dialect: &Dialect, width: usize) -> Self {
        Tokenizer { width, ..Tokenizer::new(dialect) }
    }

    /// Reads the record at the front of `bytes` into `fields`.
    ///
    /// Returns its length including the newline, or `None` if it does not end within `bytes` and
    /// more may follow (`at_end` is false).
    #[inline]
    pub(crate) fn record(
        &self,
        bytes: &[u8],
        at_end: bool,
        fields: &mut Vec<Field>,
    ) -> Result<Option<usize>, Malformed> {
        match self.tokenize(bytes, at_end, Stray::Error, fields) {
            Err(_) if !self.strict => self.record_with_strays(bytes, at_end, fields),
            result => result,
        }
    }

    /// Reads a record with unpaired quotes in the way that gives it the expected number of fields.
    /// The result does not depend on how much of the input is buffered.
    fn record_with_strays(
        &self,
        bytes: &[u8],
        at_end: bool,
        fields: &mut Vec<Field>,
    ) -> Result<Option<usize>, Malformed> {
        let mut tokenize = |bytes: &[u8], at_end, stray| {
            let used = self.tokenize(bytes, at_end, stray, fields).unwrap_or_default();
            (used, fields.len())
        };
        let is_all = at_end && bytes.len() <= STRAY_LEN_MAX_BYTES;
        let near = &bytes[..bytes.len().min(STRAY_LEN_MAX_BYTES)];
        let (opening, width) = tokenize(near, is_all, Stray::Opening);
        if opening.is_some() && width == self.width {
            return Ok(opening);
        }
        let (inner, width) = tokenize(near, is_all, Stray::Inner);
        match inner {
            Some(_) if width == self.width => return Ok(inner),
            None if !at_end && near.len() < STRAY_LEN_MAX_BYTES => return Ok(None),
            _ => {}
        }
        self.tokenize(bytes, at_end, Stray::Opening, fields)
    }

    /// Whether a record read by [`Tokenizer::record`] has unpaired or misplaced quotes.
    pub(crate) fn has_strays(&self, record: &[u8], fields: &[Field]) -> bool {
        let quote = self.quote.unwrap_or(b'"');
        let is_stray = |field: &Field| {
            !field.quoted && memchr::memchr(quote, &record[field.start..field.end]).is_some()
        };
        fields.iter().any(is_stray)
            || self.tokenize(record, true, Stray::Error, &mut Vec::new()).is_err()
    }

    #[inline]
    fn tokenize(
        &self,
        bytes: &[u8],
        at_end: bool,
        stray: Stray,
        fields: &mut Vec<Field>,
    ) -> Result<Option<usize>, Malformed> {
        let used = self.split_fields(bytes, at_end, stray, fields)?;
        if used.is_some() && matches!(self.padding, Padding::Around | Padding::Bordered) {
            self.trim_ends(bytes, fields);
        }
        if used.is_some() && !self.column_starts.is_empty() {
            self.split_columns(bytes, fields);
        }
        Ok(used)
    }

    /// Splits a line into columns of a fixed width, and trims them. A line in which a value runs
    /// into the next column stays one field, so that it is reported instead of being misread.
    fn split_columns(&self, bytes: &[u8], fields: &mut Vec<Field>) {
        let [line] = fields[..] else { return };
        if is_blank_line(bytes, fields) {
            return;
        }
        fields.clear();
        let mut characters = (line.start..line.end).filter(|at| bytes[*at] & 0xc0 != 0x80).skip(1);
        let mut widths = self.column_starts.windows(2).map(|pair| pair[1] - pair[0]);
        let mut start = line.start;
        for _ in &self.column_starts {
            let next = widths.next().and_then(|width| characters.nth(width - 1));
            if next.is_some_and(|next| bytes[next - 1] != b' ') {
                *fields = vec![line];
                return;
            }
            let end = next.unwrap_or(line.end);
            let text = bytes[start..end].trim_ascii_start();
            let first = end - text.len();
            fields.push(Field { start: first, end: first + text.trim_ascii_end().len(), ..line });
            start = end;
        }
    }

    /// Removes the spaces before each delimiter, and the empty fields outside the borders.
    fn trim_ends(&self, bytes: &[u8], fields: &mut Vec<Field>) {
        for field in fields.iter_mut().filter(|field| !field.quoted) {
            let text = &bytes[field.start..field.end];
            field.end -= text.iter().rev().take_while(|byte| **byte == b' ').count();
        }
        let is_empty = |field: &Field| field.start == field.end && !field.quoted;
        let [first, .., last] = &fields[..] else { return };
        let has_borders = self.padding == Padding::Bordered && fields.len() > 2 && is_empty(first);
        if is_empty(last) && (has_borders || self.delimiter == Some(b' ')) {
            fields.pop();
            if has_borders {
                fields.remove(0);
            }
        }
    }

    /// The position of the next delimiter or newline from `start` on.
    #[inline]
    fn find_field_end(&self, bytes: &[u8], mut start: usize, delimiter: u8) -> Option<usize> {
        loop {
            let end = find_either(bytes, start, delimiter, self.newline)?;
            if self.delimiter_rest.is_empty()
                || bytes[end] == self.newline
                || bytes[end + 1..].starts_with(&self.delimiter_rest)
            {
                return Some(end);
            }
            start = end + 1;
        }
    }

    #[inline]
    fn split_fields(
        &self,
        bytes: &[u8],
        at_end: bool,
        stray: Stray,
        fields: &mut Vec<Field>,
    ) -> Result<Option<usize>, Malformed> {
        fields.clear();
        // A delimiter that cannot occur on its own makes the loop below free of a branch.
        let delimiter = self.delimiter.unwrap_or(self.newline);
        // If `\r` ends records, a `\n` after it belongs to no record.
        let is_feed = |byte: &&u8| self.newline == b'\r' && **byte == b'\n';
        let mut position = bytes.iter().take_while(is_feed).count();
        loop {
            if fields.len() == FIELDS_MAX {
                return Err(Malformed::TooWide);
            }
            if self.padding != Padding::None {
                position += bytes[position..].iter().take_while(|byte| **byte == b' ').count();
            }
            if self.quote.is_some() && bytes.get(position).copied() == self.quote {
                match self.quoted(bytes, position, at_end, stray) {
                    Ok(None) => return Ok(None),
                    Ok(Some((field, after))) => {
                        fields.push(field);
                        match bytes.get(after) {
                            None => return Ok(Some(after)),
                            Some(&byte) if byte == self.newline => return Ok(Some(after + 1)),
                            Some(_) => position = after + 1 + self.delimiter_rest.len(),
                        }
                        continue;
                    }
                    Err(malformed) if stray == Stray::Error => return Err(malformed),
                    // The quote is text.
                    Err(_) => {}
                }
            }
            let start = position;
            match self.find_field_end(bytes, start, delimiter) {
                Some(end) if bytes[end] != self.newline => {
                    fields.push(Field { start, end, quoted: false, escaped: false });
                    position = end + 1 + self.delimiter_rest.len();
                }
                Some(end) => {
                    let stop = trim_return(bytes, start, end, self.newline);
                    fields.push(Field { start, end: stop, quoted: false, escaped: false });
                    return Ok(Some(end + 1));
                }
                None if at_end => {
                    let end = trim_return(bytes, start, bytes.len(), self.newline);
                    fields.push(Field { start, end, quoted: false, escaped: false });
                    return Ok(Some(bytes.len()));
                }
                None => return Ok(None),
            }
        }
    }

    /// Reads the quoted field that starts at `open`. Returns it with the position of the delimiter
    /// or newline after it.
    fn quoted(
        &self,
        bytes: &[u8],
        open: usize,
        at_end: bool,
        stray: Stray,
    ) -> Result<Option<(Field, usize)>, Malformed> {
        let quote = self.quote.unwrap_or(b'"');
        let mut position = open + 1;
        let mut escaped = false;
        loop {
            let found = match self.escape {
                Some(escape) => memchr::memchr2(quote, escape, &bytes[position..]),
                None => memchr::memchr(quote, &bytes[position..]),
            };
            let Some(at) = found.map(|found| position + found) else {
                return if at_end { Err(Malformed::UnclosedQuote(open)) } else { Ok(None) };
            };
            if bytes[at] != quote {
                // The byte after an escape is literal.
                escaped = true;
                position = at + 2;
                if position > bytes.len() {
                    return if at_end { Err(Malformed::UnclosedQuote(open)) } else { Ok(None) };
                }
                continue;
            }
            match bytes.get(at + 1) {
                None if !at_end => return Ok(None),
                Some(&next) if next == quote && self.escape.is_none() => {
                    escaped = true;
                    position = at + 2;
                }
                _ => {
                    let field = Field { start: open + 1, end: at, quoted: true, escaped };
                    match self.find_end_after_quote(bytes, at + 1, at_end) {
                        Ok(after) => return Ok(after.map(|after| (field, after))),
                        Err(_) if stray == Stray::Inner => position = at + 1,
                        Err(malformed) => return Err(malformed),
                    }
                }
            }
        }
    }

    /// The position of the delimiter or newline that follows a closing quote.
    fn find_end_after_quote(
        &self,
        bytes: &[u8],
        start: usize,
        at_end: bool,
    ) -> Result<Option<usize>, Malformed> {
        let mut after = start;
        loop {
            match bytes.get(after) {
                None if at_end => return Ok(Some(after)),
                None => return Ok(None),
                Some(&byte) if byte == self.newline => return Ok(Some(after)),
                Some(&byte) if Some(byte) == self.delimiter => {
                    let rest = &bytes[after + 1..];
                    if self.delimiter_rest.is_empty() || rest.starts_with(&self.delimiter_rest) {
                        return Ok(Some(after));
                    } else if !at_end && self.delimiter_rest.starts_with(rest) {
                        return Ok(None);
                    } else if byte != b' ' {
                        return Err(Malformed::TextAfterQuote(after));
                    }
                    after += 1;
                }
                Some(b' ' | b'\t' | b'\r') => after += 1,
                Some(_) => return Err(Malformed::TextAfterQuote(after)),
            }
        }
    }

    /// The unescaped bytes of a field.
    #[inline]
    pub(crate) fn value<'a>(&self, bytes: &'a [u8], field: Field) -> Cow<'a, [u8]> {
        let raw = &bytes[field.start..field.end];
        if !field.escaped {
            return Cow::Borrowed(raw);
        }
        let mut value = Vec::new();
        let len = self.unescape(bytes, field, &mut value);
        value.truncate(len);
        Cow::Owned(value)
    }

    /// Writes the unescaped bytes of a field to the start of `value`, and returns their length.
    ///
    /// It copies a whole block, and from each escaped byte in it another one over the escape.
    pub(crate) fn unescape(&self, bytes: &[u8], field: Field, value: &mut Vec<u8>) -> usize {
        let escape = u8x16::splat(self.escape.or(self.quote).unwrap_or(b'"'));
        value.resize(value.len().max(field.end - field.start + BLOCK_LEN), 0);
        let (value, mut from, mut to) = (&mut value[..], field.start, 0_usize);
        while from < field.end {
            let (rest, left) = (&bytes[from..], field.end - from);
            let mut padded;
            let window: &[u8; 2 * BLOCK_LEN] = match rest.first_chunk() {
                Some(window) => window,
                None => {
                    padded = [0_u8; 2 * BLOCK_LEN];
                    padded[..rest.len()].copy_from_slice(rest);
                    &padded
                }
            };
            let block = &window.as_chunks::<BLOCK_LEN>().0[0];
            value[to..][..BLOCK_LEN].copy_from_slice(block);
            let (mut start, mut len) = (0, left.min(BLOCK_LEN));
            let mut escapes = equal_bytes(block, escape) & (u64::MAX >> (BLOCK_LEN - len));
            while escapes != 0 {
                let at = escapes.trailing_zeros() as usize;
                escapes &= escapes - 1;
                if at + 1 < left && self.is_escapable(window[at + 1]) {
                    (to, start, len) = (to + at - start, at + 1, len.max(at + 2));
                    value[to..][..BLOCK_LEN].copy_from_slice(&window[start..][..BLOCK_LEN]);
                    escapes &= !(2_u64 << at);
                }
            }
            (from, to) = (from + len, to + len - start);
        }
        to
    }

    /// Before any other byte an escape is literal, as in `C:\new`. So is a quote that is not
    /// doubled, which only lenient parsing allows.
    #[inline]
    fn is_escapable(&self, byte: u8) -> bool {
        let byte = Some(byte);
        byte == self.quote
            || self.escape.is_some()
                && [self.escape, self.delimiter, Some(b'\n'), Some(b'\r')].contains(&byte)
    }

    /// The quote of the dialect.
    #[inline]
    pub(crate) fn quote(&self) -> Option<u8> {
        self.quote
    }
}

/// Whether a record is a line that has nothing but spaces and tabs.
#[inline]
pub(crate) fn is_blank_line(bytes: &[u8], fields: &[Field]) -> bool {
    let [field] = fields else { return false };
    !field.quoted && bytes[field.start..field.end].iter().all(|byte| matches!(byte, b' ' | b'\t'))
}

/// The first position from `start` on that holds `a` or `b`, eight bytes at a time.
#[inline]
fn find_either(bytes: &[u8], start: usize, a: u8, b: u8) -> Option<usize> {
    const ONES: u64 = 0x0101_0101_0101_0101;
    const HIGH: u64 = 0x8080_8080_8080_8080;
    let (a_word, b_word) = (ONES * u64::from(a), ONES * u64::from(b));
    let mut position = start;
    while let Some(chunk) = bytes.get(position..position + 8) {
        let word = u64::from_le_bytes(chunk.try_into().expect("the slice has eight bytes"));
        let (x, y) = (word ^ a_word, word ^ b_word);
        // The lowest zero byte of x or y has its high bit set here (Hacker's Delight, 6-1).
        let hits = ((x.wrapping_sub(ONES) & !x) | (y.wrapping_sub(ONES) & !y)) & HIGH;
        if hits != 0 {
            return Some(position + hits.trailing_zeros() as usize / 8);
        }
        position += 8;
    }
    bytes[position..].iter().position(|&byte| byte == a || byte == b).map(|found| position + found)
}

/// The end of a field without the other line ending character: `\r` before `\n`, or `\n` after the
/// last line of a file whose lines end with `\r`.
///
/// Programs that translate line endings twice write several `\r` before a newline.
#[inline]
fn trim_return(bytes: &[u8], start: usize, mut end: usize, newline: u8) -> usize {
    let other = if newline == b'\n' { b'\r' } else { b'\n' };
    while end > start && bytes[end - 1] == other {
        end -= 1;
    }
    end
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str, dialect: &Dialect, expected: &[&[&str]]) {
        let tokenizer = Tokenizer::new(dialect);
        let (mut rest, mut fields, mut found) = (text.as_bytes(), Vec::new(), Vec::new());
        while !rest.is_empty() {
            let used = tokenizer.record(rest, true, &mut fields).expect("well-formed");
            let record: Vec<_> = fields
                .iter()
                .map(|&field| String::from_utf8_lossy(&tokenizer.value(rest, field)).into_owned())
                .collect();
            found.push(record);
            rest = &rest[used.expect("complete at the end")..];
        }
        assert_eq!(found, expected, "{text:?}");
    }

    #[test]
    fn records_as_real_files_write_them() {
        let dialect = Dialect::default();
        check("a,b\r\n1,2\n", &dialect, &[&["a", "b"], &["1", "2"]]);
        check("a,\"b\n\"\"c\"\"\"\n,\n", &dialect, &[&["a", "b\n\"c\""], &["", ""]]);
        check("5\" pipe,\"x\" ,y", &dialect, &[&["5\" pipe", "x", "y"]]);
        check("long unquoted text;1", &dialect, &[&["long unquoted text;1"]]);
        check("a,", &dialect, &[&["a", ""]]);
        check("a\rb,c\n", &dialect, &[&["a\rb", "c"]]);
    }

    #[test]
    fn spaces_after_delimiters() {
        let dialect = Dialect { padding: Padding::After, ..Dialect::default() };
        check("a, \"b, c\",  d\n 1,2 , \n", &dialect, &[&["a", "b, c", "d"], &["1", "2 ", ""]]);
    }

    #[test]
    fn long_and_padded_delimiters() {
        let with =
            |text: &str, padding| Dialect::default().with_delimiter(text.as_bytes(), padding);
        check("a:b::\"c::\"::\n", &with("::", Padding::None), &[&["a:b", "c::", ""]]);
        check("©§b", &with("§", Padding::None), &[&["©", "b"]]);
        check("  a   \"b c\" d \r\n", &with(" ", Padding::Around), &[&["a", "b c", "d"]]);
        check("a b   c\n", &with("  ", Padding::Around), &[&["a b", "c"]]);
        check("| a  |   |\n", &with("|", Padding::Bordered), &[&["a", ""]]);
    }

    #[test]
    fn escapes_other_than_doubling() {
        let dialect = Dialect { escape: Some(b'\\'), ..Dialect::default() };
        check(r#""a\"b","c\\""#, &dialect, &[&[r#"a"b"#, r"c\"]]);
    }

    #[test]
    fn malformed_records_report_their_offset() {
        let tokenizer = Tokenizer::new(&Dialect::default());
        let mut fields = Vec::new();
        let mut record = |text: &str| tokenizer.record(text.as_bytes(), true, &mut fields);
        assert_eq!(record("a,\"open\nb"), Err(Malformed::UnclosedQuote(2)));
        assert_eq!(record("\"a\"b,c"), Err(Malformed::TextAfterQuote(3)));
    }

    #[test]
    fn stray_quotes_are_resolved_by_the_expected_width() {
        let dialect = Dialect { strict: false, ..Dialect::default() };
        let read = |text: &str| {
            let tokenizer = Tokenizer::for_width(&dialect, 3);
            let (mut fields, mut whole) = (Vec::new(), Vec::new());
            let used = tokenizer.record(text.as_bytes(), true, &mut whole).expect("lenient");
            for prefix_len in 0..text.len() {
                let bytes = &text.as_bytes()[..prefix_len];
                if let Some(early) = tokenizer.record(bytes, false, &mut fields).expect("lenient") {
                    assert_eq!((Some(early), &fields), (used, &whole), "{text:?} at {prefix_len}");
                }
            }
            let values = whole.iter().map(|&field| tokenizer.value(text.as_bytes(), field));
            let values: Vec<_> =
                values.map(|value| String::from_utf8_lossy(&value).into_owned()).collect();
            (values.join("|"), used.map(|used| text[used..].to_string()))
        };
        let cases = [
            ("a,\"b,c\n", "a|\"b|c"),
            ("a,\"b,\"c\nd\"\n", "a|\"b|c\nd"),
            ("a,\"\"b, or so\",c\n", "a|\"b, or so|c"),
            ("a,\"the \"b\" or, \"\"so\"\"\",c\n", "a|the \"b\" or, \"so\"|c"),
            ("a,b,\"\n1,\"2\",3\n", "a|b|\""),
        ];
        for (text, expected) in cases {
            assert_eq!(read(text).0, expected, "{text:?}");
        }
        assert_eq!(read(cases[4].0).1.as_deref(), Some("1,\"2\",3\n"));
    }

    #[test]
    fn an_incomplete_record_asks_for_more() {
        let tokenizer = Tokenizer::new(&Dialect::default());
        let text = b"a,\"b\"\"c\",dddddddddddd\n";
        let mut fields = Vec::new();
        for prefix_len in 0..text.len() {
            assert_eq!(
                tokenizer.record(&text[..prefix_len], false, &mut fields),
                Ok(None),
                "{prefix_len}"
            );
        }
        assert_eq!(tokenizer.record(text, false, &mut fields), Ok(Some(text.len())));
    }

    #[test]
    fn unescaping_agrees_with_a_loop_over_bytes() {
        let mut state = 1_u64;
        for round in 0..if cfg!(miri) { 40_usize } else { 4000 } {
            let escape = b"\"\\"[round % 2];
            let tokenizer = Tokenizer::new(&Dialect { escape: Some(escape), ..Dialect::default() });
            let bytes = Vec::from_iter((0..round * 7 % 199).map(|_| {
                state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                let choice = (state >> 33) as usize % (5 + round % 23);
                b"\"\\,\n".get(choice).copied().unwrap_or(b'a' + choice as u8)
            }));
            let end = bytes.len().saturating_sub(round % 19);
            let (mut rest, mut expected) = (bytes[..end].iter().copied().peekable(), Vec::new());
            while let Some(byte) = rest.next() {
                let escaped = rest.next_if(|next| byte == escape && tokenizer.is_escapable(*next));
                expected.push(escaped.unwrap_or(byte));
            }
            let field = Field { start: 0, end, quoted: true, escaped: true };
            assert_eq!(tokenizer.value(&bytes, field).into_owned(), expected);
        }
    }
}
