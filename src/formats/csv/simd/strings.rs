//! String view builder: builds `Utf8View` arrays, with short strings inline and long ones in data
//! buffers.
//!
//! Arrow's builder makes a call to copy each string and then scans it again. This one copies 16 or
//! 64 bytes at once, whatever the length, and records the true length in the view. A column with
//! few distinct strings goes through a [`Dictionary`] if they are long or not ASCII, or if their
//! codes are wanted.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, MAX_INLINE_VIEW_LEN, NullBufferBuilder, StringViewArray,
};
use datafusion::arrow::buffer::{Buffer, NullBuffer};
use swath_common::cpu::with_best_instructions;
use swath_common::values::parse::DUMP_NULL;
use swath_common::values::parse::digits::HIGHEST_BITS;

use super::ESCAPE;
use super::dictionary::{Dictionary, NULL_CODE};
use super::fields::{Lanes, STRIDE, Span, each_lane, strip_quotes};
use crate::csv::tokenizer::Tokenizer;

const VIEW_LEN: usize = size_of::<u128>();
pub(super) const INLINE_LEN_MAX: usize = MAX_INLINE_VIEW_LEN as usize;
/// The position of the buffer offset in a view.
pub(super) const OFFSET_SHIFT: u32 = u64::BITS + u32::BITS;
/// Strings up to this length are copied with one copy of exactly this length.
const COPY_LEN: usize = 4 * VIEW_LEN;
const BLOCK_LEN_MIN: usize = 8 * 1024;
const BLOCK_LEN_MAX: usize = 2 * 1024 * 1024;

/// A dictionary is faster than validation if one of this many short strings is not ASCII.
const ROWS_PER_NON_ASCII: usize = 16;
/// Operators start again with each version of a dictionary. So while it grows, an array has codes
/// only if it has this many rows for each value.
const ROWS_PER_VALUE_MIN: usize = 8;
/// After a dictionary overflows, this many arrays are built without one.
const DICTIONARY_PAUSE: usize = 64;

/// Collects the strings of one column.
#[derive(Debug)]
pub(crate) struct ViewBuilder {
    views: Vec<u128>,
    nulls: NullBufferBuilder,
    /// The current buffer for long strings. Full buffers are in `blocks`.
    block: Vec<u8>,
    blocks: Vec<Buffer>,
    /// The total length of the long strings in the last array, as an estimate for the next.
    last_len: usize,
    /// Its strings are the first buffer of the array.
    dictionary: Option<Dictionary>,
    /// The code of each row, if they are collected. They are invalid once the dictionary is full.
    codes: Option<Vec<u32>>,
    /// The values of the dictionary that the last codes refer to.
    values: Option<ArrayRef>,
    /// The number of values in the dictionary before this array.
    known_count: usize,
    /// The short strings of this array that were validated as UTF-8.
    non_ascii_count: usize,
    /// The number of arrays until a dictionary is tried again.
    pause: usize,
    /// Whether the last field was in double quotes, so that the next ones probably are.
    has_quotes: bool,
    /// Room for an unescaped value.
    unescaped: Vec<u8>,
}

impl ViewBuilder {
    pub(crate) fn new() -> Self {
        ViewBuilder {
            views: Vec::new(),
            nulls: NullBufferBuilder::new(0),
            block: Vec::new(),
            blocks: Vec::new(),
            last_len: 0,
            dictionary: None,
            codes: None,
            values: None,
            known_count: 0,
            non_ascii_count: 0,
            pause: 0,
            has_quotes: false,
            unescaped: Vec::new(),
        }
    }

    /// Collects the codes of this array, unless it has rows already or a dictionary has overflowed.
    pub(crate) fn collect_codes(&mut self) {
        if self.views.is_empty() && self.pause == 0 {
            self.dictionary.get_or_insert_with(Dictionary::new);
            self.codes = Some(Vec::with_capacity(self.views.capacity()));
        }
    }

    #[inline]
    fn push(&mut self, view: u128, code: u32) {
        self.views.push(view);
        if let Some(codes) = &mut self.codes {
            codes.push(code);
        }
    }

    pub(crate) fn append_null(&mut self) {
        self.push(0, NULL_CODE);
        self.nulls.append_null();
    }

    /// Appends a string. Returns false and changes nothing if it is not valid UTF-8.
    pub(crate) fn append(&mut self, text: &[u8]) -> bool {
        self.append_prefix(text, text.len())
    }

    /// The same for the first `len` of some bytes, which is faster if more bytes follow.
    #[inline]
    pub(crate) fn append_prefix(&mut self, bytes: &[u8], len: usize) -> bool {
        let found = match len > INLINE_LEN_MAX || self.codes.is_some() {
            true => self.encode(bytes, len),
            false => self.view(bytes, len).map(|view| (view, NULL_CODE)),
        };
        let Some((view, code)) = found else { return false };
        self.push(view, code);
        self.nulls.append_non_null();
        true
    }

    /// Appends at most a stride of fields, up to the first that is not UTF-8, and returns how many.
    /// An empty field is NULL. So is an unquoted `\N` if there is a `dump_null_count` to count it.
    pub(crate) fn append_fields(
        &mut self,
        text: &[u8],
        spans: &[Span],
        tokenizer: &Tokenizer,
        mut dump_null_count: Option<&mut u64>,
    ) -> usize {
        let (mut views, mut codes, quote) = ([0; STRIDE], [NULL_CODE; STRIDE], tokenizer.quote());
        let mut stripped;
        let bare = if self.has_quotes {
            stripped = [Span::default(); STRIDE];
            let bare = &mut stripped[..spans.len()];
            bare.copy_from_slice(spans);
            strip_quotes(text, bare, b'"');
            &*bare
        } else {
            spans
        };
        let others = match self.dictionary.as_mut().filter(|known| !known.is_full) {
            Some(dictionary) => dictionary.find_fields(text, bare, quote, &mut views, &mut codes),
            None => with_best_instructions(
                #[inline(always)]
                || match self.has_quotes {
                    true => plain_views::<true>(text, bare, quote, &mut views),
                    false => plain_views::<false>(text, bare, quote, &mut views),
                },
            ),
        };
        self.has_quotes =
            quote == Some(b'"') && spans.last().and_then(|last| last.front(text)) == Some(b"\"");
        let (mut count, mut marked) = (spans.len().min(STRIDE), 0);
        for lane in each_lane(others) {
            let field = spans[lane].field(text, quote);
            let mut is_null = !field.quoted && field.start == field.end;
            if &text[spans[lane].range()] == DUMP_NULL.as_bytes()
                && let Some(count) = dump_null_count.as_deref_mut()
            {
                *count += 1;
                is_null = true;
            }
            let found = if field.escaped && !is_null {
                let mut value = std::mem::take(&mut self.unescaped);
                let len = tokenizer.unescape(text, field, &mut value);
                let found = self.encode(&value, len);
                self.unescaped = value;
                found
            } else if !is_null {
                self.encode(&text[field.start..], field.end - field.start)
            } else {
                self.nulls.append_n_non_nulls(lane - marked);
                self.nulls.append_null();
                marked = lane + 1;
                Some((0, NULL_CODE))
            };
            let Some(found) = found else {
                count = lane;
                break;
            };
            (views[lane], codes[lane]) = found;
        }
        self.views.extend_from_slice(&views[..count]);
        if let Some(all) = &mut self.codes {
            all.extend_from_slice(&codes[..count]);
        }
        self.nulls.append_n_non_nulls(count - marked);
        count
    }

    /// The view of the first `len` of some bytes, if they are UTF-8, and any code that they have.
    #[inline(always)]
    fn encode(&mut self, bytes: &[u8], len: usize) -> Option<(u128, u32)> {
        if let Some(dictionary) = &mut self.dictionary
            && !dictionary.is_full
            && let Some(found) = dictionary.find_or_add(bytes, len)
        {
            return Some(found);
        }
        Some((self.view(bytes, len)?, NULL_CODE))
    }

    /// The same without the dictionary.
    #[inline(always)]
    fn view(&mut self, bytes: &[u8], len: usize) -> Option<u128> {
        let text = &bytes[..len];
        if len <= INLINE_LEN_MAX {
            let view = inline_view(bytes, len);
            if (view | view >> 64) as u64 & HIGHEST_BITS == 0 {
                return Some(view);
            }
            self.non_ascii_count += 1;
            return is_utf8(bytes, len).then_some(view);
        }
        let is_ascii =
            len <= COPY_LEN && bytes.first_chunk::<COPY_LEN>().is_some_and(|head| head.is_ascii());
        if !is_ascii && !is_utf8(bytes, len) {
            return None;
        }
        let offset = self.copy(text, bytes);
        long_view(text, self.blocks.len() + usize::from(self.dictionary.is_some()), offset)
    }

    /// Copies a long string into the current buffer, and returns its offset there.
    #[inline(always)]
    fn copy(&mut self, part: &[u8], rest: &[u8]) -> usize {
        if self.block.capacity() - self.block.len() < part.len().max(COPY_LEN) {
            self.next_block(part.len());
        }
        let offset = self.block.len();
        match rest.first_chunk::<COPY_LEN>() {
            Some(copied) if part.len() <= COPY_LEN => {
                self.block.extend_from_slice(copied);
                self.block.truncate(offset + part.len());
            }
            _ => self.block.extend_from_slice(part),
        }
        offset
    }

    #[cold]
    fn next_block(&mut self, len: usize) {
        let filled_len = self.flush();
        let likely_len = self.last_len + self.last_len / 8;
        let block_len = likely_len.max(2 * filled_len).clamp(BLOCK_LEN_MIN, BLOCK_LEN_MAX);
        self.block.reserve_exact(block_len.max(len) + COPY_LEN);
    }

    /// Moves the current buffer to the full ones, and returns its length.
    fn flush(&mut self) -> usize {
        let block = std::mem::take(&mut self.block);
        let len = block.len();
        if len > 0 {
            self.blocks.push(Buffer::from_vec(block));
        }
        len
    }

    /// The values of the dictionary and the code of each row, for the array that is finished next.
    pub(crate) fn take_codes(&mut self) -> Option<(ArrayRef, Vec<u32>)> {
        let codes = self.codes.take()?;
        let dictionary = self.dictionary.as_mut().filter(|known| !known.is_full)?;
        let count = dictionary.views().len();
        if count > self.known_count && count * ROWS_PER_VALUE_MIN > codes.len() {
            return None;
        }
        self.values.take_if(|values| values.len() < count);
        let values = self.values.get_or_insert_with(|| {
            let nulls: NullBuffer = (0..count).map(|code| code != NULL_CODE as usize).collect();
            let blocks = vec![dictionary.block()];
            Arc::new(build_array(dictionary.views().collect(), blocks, Some(nulls)))
        });
        Some((Arc::clone(values), codes))
    }

    /// The array of all strings since the last call.
    pub(crate) fn finish(&mut self) -> StringViewArray {
        self.flush();
        let (views, nulls) = (std::mem::take(&mut self.views), self.nulls.finish());
        let mut blocks = std::mem::take(&mut self.blocks);
        self.last_len = blocks.iter().map(Buffer::len).sum();
        self.views.reserve(views.len());
        self.pause = self.pause.saturating_sub(1);
        let is_slow = self.last_len > 0 || self.non_ascii_count * ROWS_PER_NON_ASCII > views.len();
        (self.codes, self.non_ascii_count) = (None, 0);
        if let Some(dictionary) = &mut self.dictionary {
            // A short array should not get its own copy of a large dictionary.
            let is_wasteful = dictionary.unshared_len() > (views.len() + 16) * COPY_LEN;
            blocks.insert(0, dictionary.block());
            self.known_count = dictionary.views().len();
            if dictionary.is_full || is_wasteful {
                (self.dictionary, self.values) = (None, None);
                (self.known_count, self.pause) = (0, DICTIONARY_PAUSE);
            }
        } else if self.pause == 0 && is_slow && views.len() >= STRIDE {
            self.dictionary = Some(Dictionary::new());
        }
        build_array(views, blocks, nulls)
    }
}

/// The array of the views that a builder or its dictionary has made.
fn build_array(
    views: Vec<u128>,
    mut blocks: Vec<Buffer>,
    nulls: Option<NullBuffer>,
) -> StringViewArray {
    // Arrow compares and sorts faster if an array has no buffers.
    blocks.pop_if(|block| block.is_empty());
    if cfg!(any(debug_assertions, fuzzing)) {
        return StringViewArray::new(views.into(), blocks, nulls);
    }
    #[expect(unsafe_code, reason = "validation would scan each string a second time")]
    // SAFETY: every view was built from bytes that were checked to be ASCII (`plain_views`) or
    // UTF-8 (`view`, `Dictionary::add`). It has their length, and either all the bytes padded with
    // zeros, or the first four and the location of a copy. Copied bytes are never modified, and a
    // dictionary is added or removed only between arrays. Tests and fuzzing take the branch above,
    // in which Arrow validates every view.
    unsafe {
        StringViewArray::new_unchecked(views.into(), blocks, nulls)
    }
}

/// Whether the first `len` of some bytes are UTF-8.
#[inline]
fn is_utf8(bytes: &[u8], len: usize) -> bool {
    let is_valid = |text: &[u8]| simdutf8::basic::from_utf8(text).is_ok();
    // Shorter strings would be validated without vectors, so they are padded with zeros.
    let Some(mut padded) = bytes.first_chunk::<COPY_LEN>().copied().filter(|_| len < COPY_LEN)
    else {
        return is_valid(&bytes[..len]);
    };
    for (at, byte) in padded.iter_mut().enumerate() {
        *byte = if (at as u8) < len as u8 { *byte } else { 0 };
    }
    is_valid(&padded)
}

/// Makes the views of short ASCII fields without a branch, and returns the other fields. Those that
/// start with a quote or a backslash are among the others, and if the spans are `STRIPPED` of
/// their quotes, those that have one anywhere.
#[inline(always)]
fn plain_views<const STRIPPED: bool>(
    text: &[u8],
    spans: &[Span],
    quote: Option<u8>,
    views: &mut [u128; STRIDE],
) -> Lanes {
    let count = spans.len().min(STRIDE);
    let halves: &mut [[u64; 2]] = wide::bytemuck::cast_slice_mut(views);
    for lane in 0..count {
        // A field too close to the end of the text looks like non-ASCII, and takes the slow path.
        halves[lane] = wide::bytemuck::cast(*spans[lane].front(text).unwrap_or(&[0xff; VIEW_LEN]));
    }
    let (quote, mut others) = (quote.map_or(u64::MAX, u64::from), 0);
    let below = |bits: u64| if bits < 64 { u64::MAX >> bits } else { 0 };
    for lane in 0..count {
        let ([first, second], len) = (halves[lane], u64::from(spans[lane].len()));
        let spare_bits = (INLINE_LEN_MAX as u64).wrapping_sub(len) << 3;
        let high = ((first >> 32) | (second << 32)) & below(spare_bits);
        let low = (first & !(u64::MAX << (len.min(4) << 3))) << 32;
        halves[lane] = [low | len, high];
        let is_other = (len == 0)
            | (len > INLINE_LEN_MAX as u64)
            | ((low | high) & HIGHEST_BITS != 0)
            | (STRIPPED && (has_escape(low) | has_escape(high)))
            | (first & 0xff == quote)
            | (first & 0xff == u64::from(b'\\'));
        others |= Lanes::from(is_other | cfg!(target_endian = "big")) << lane;
    }
    others
}

/// Whether eight ASCII characters include a double quote or a backslash.
#[inline(always)]
fn has_escape(word: u64) -> bool {
    let differs = |byte: u8| (word ^ u64::from_ne_bytes([byte; 8])).wrapping_add(!HIGHEST_BITS);
    differs(b'"') & differs(ESCAPE) & HIGHEST_BITS != HIGHEST_BITS
}

/// The view that holds the first `len` of some bytes, which are at most [`INLINE_LEN_MAX`].
#[inline(always)]
pub(super) fn inline_view(bytes: &[u8], len: usize) -> u128 {
    let head =
        bytes.first_chunk().map_or_else(|| load_padded(bytes), |it| u128::from_le_bytes(*it));
    ((head & !(u128::MAX << (len * 8))) << u32::BITS) | len as u128
}

/// The view of a long string that is stored in a buffer.
#[inline(always)]
pub(super) fn long_view(text: &[u8], block: usize, offset: usize) -> Option<u128> {
    let (len, head) = (u32::try_from(text.len()).ok()?, u32::from_le_bytes(*text.first_chunk()?));
    let location = ((block as u128) << u64::BITS) | ((offset as u128) << OFFSET_SHIFT);
    Some(u128::from(len) | (u128::from(head) << u32::BITS) | location)
}

/// Loads a string that starts fewer than sixteen bytes before the end of the input.
#[cold]
fn load_padded(part: &[u8]) -> u128 {
    let mut head = [0; VIEW_LEN];
    let len = part.len().min(VIEW_LEN);
    head[..len].copy_from_slice(&part[..len]);
    u128::from_le_bytes(head)
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::array::cast::AsArray;

    use super::*;
    use crate::csv::dialect::Dialect;

    /// Fields as they are written, with their values.
    fn fields(round: usize) -> Vec<(String, Option<String>)> {
        let field = |row: usize| {
            let letters = [['a', 'b', ' '], ['ä', '€', '7'], ['"', 'x', '\0']][row % 7 % 3];
            let text = match row % 5 {
                // Equal at both ends. In one round, there are more than a dictionary holds.
                0 => format!("the same {:0200} same end", if round == 3 { row } else { row % 3 }),
                _ => (0..row % 71).map(|at| letters[(at + round / 2) % 3]).collect(),
            };
            match text.contains('"') || row.is_multiple_of(4) {
                true => (format!("\"{}\"", text.replace('"', "\"\"")), Some(text)),
                false => (text.clone(), Some(text).filter(|text| !text.is_empty())),
            }
        };
        (0..if cfg!(miri) { 100 } else { 1500 }).map(field).collect()
    }

    #[test]
    fn fields_round_trip() {
        let (mut builder, tokenizer) = (ViewBuilder::new(), Tokenizer::new(&Default::default()));
        let mut arrays = Vec::new();
        for round in 0..6 {
            let (written, expected): (Vec<_>, Vec<_>) = fields(round).into_iter().unzip();
            let (text, spans) = Span::joined(&written);
            for spans in spans.chunks(STRIDE) {
                assert_eq!(builder.append_fields(&text, spans, &tokenizer, None), spans.len());
            }
            arrays.push((builder.finish(), StringViewArray::from(expected)));
        }
        arrays.iter().for_each(|(found, expected)| assert_eq!(found, expected));
    }

    #[test]
    fn invalid_utf8_is_rejected() {
        let (mut builder, tokenizer) = (ViewBuilder::new(), Tokenizer::new(&Default::default()));
        for (len, at) in (1..80).flat_map(|len| [(len, 0), (len, len / 2), (len, len - 1)]) {
            let mut fields = [vec![b'a'; len], vec![b'a'; len], vec![b'a'; 80]];
            fields[1][at] = 0xc3;
            if at == 0 {
                builder = ViewBuilder::new();
            } else {
                builder.collect_codes();
            }
            let (text, spans) = Span::joined(&fields);
            assert_eq!(builder.append_fields(&text, &spans, &tokenizer, None), 1);
            assert!(!builder.append(&fields[1]));
            assert_eq!(builder.finish().len(), 1);
        }
    }

    /// Builds an array, checks it and any codes against `expected`, and returns their dictionary.
    fn check_codes(
        builder: &mut ViewBuilder,
        quote: u8,
        written: &[String],
        expected: &[Option<String>],
    ) -> Option<ArrayRef> {
        let tokenizer = Tokenizer::new(&Dialect { quote: Some(quote), ..Dialect::default() });
        let (text, spans) = Span::joined(written);
        builder.collect_codes();
        for spans in spans.chunks(STRIDE) {
            assert_eq!(builder.append_fields(&text, spans, &tokenizer, Some(&mut 0)), spans.len());
        }
        builder.append_null();
        assert!(builder.append(b"last"));
        let expected = expected.iter().map(Option::as_deref).chain([None, Some("last")]);
        let (expected, codes) = (Vec::from_iter(expected), builder.take_codes());
        assert_eq!(Vec::from_iter(&builder.finish()), expected);
        let (dictionary, codes) = codes?;
        let values = Vec::from_iter(dictionary.as_string_view());
        assert_eq!(Vec::from_iter(codes.iter().map(|code| values[*code as usize])), expected);
        Some(dictionary)
    }

    #[test]
    fn a_null_quoted_or_escaped_field_is_not_taken_for_a_known_string() {
        for (quote, len) in ["\"", "'", "~"].into_iter().flat_map(|it| [1, 13, 40].map(|n| (it, n)))
        {
            let word = "a".repeat(len);
            let values = ["w", "QwQ", "wQ", "wQQ", "", "QQ", DUMP_NULL]
                .map(|form| form.replace('Q', quote).replace('w', &word));
            let quoted = values.map(|value| {
                (format!("{quote}{}{quote}", value.replace(quote, &quote.repeat(2))), Some(value))
            });
            let bare =
                [(word.clone(), Some(word)), (String::new(), None), (DUMP_NULL.into(), None)];
            let (written, expected): (Vec<_>, Vec<_>) =
                quoted.into_iter().chain(bare).cycle().take(6 * STRIDE).unzip();
            let quote = quote.as_bytes()[0];
            assert!(check_codes(&mut ViewBuilder::new(), quote, &written, &expected).is_some());
        }
    }

    #[test]
    fn arrays_share_a_dictionary_until_it_grows_or_overflows() {
        let mut builder = ViewBuilder::new();
        let mut check = |count: usize, len: usize| {
            let written = Vec::from_iter((0..200).map(|row| format!("ä{:0len$}", row % count)));
            let expected = Vec::from_iter(written.iter().cloned().map(Some));
            check_codes(&mut builder, b'"', &written, &expected)
        };
        let first = check(5, 3).expect("codes");
        assert!(Arc::ptr_eq(&first, &check(4, 3).expect("codes")));
        assert!(!Arc::ptr_eq(&first, &check(5, 20).expect("codes")));
        assert!(check(100, 3).is_none() && check(99, 3).is_some());
        assert!(check(200, 300).is_none());
        assert!((0..DICTIONARY_PAUSE).all(|_| check(2, 1).is_none()));
        assert!(check(2, 1).is_some());
    }
}
