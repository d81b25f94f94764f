//! String view builder: builds `Utf8View` arrays, with short strings inline and long ones in data
//! buffers.
//!
//! Arrow's builder makes a call to copy each string and then scans it again. This one copies 16 or
//! 64 bytes at once, whatever the length, and records the true length in the view. While there are
//! few distinct long strings, each keeps the same view across arrays, so that grouping by them does
//! not need to read their bytes.

use datafusion::arrow::array::{MAX_INLINE_VIEW_LEN, NullBufferBuilder, StringViewArray};
use datafusion::arrow::buffer::Buffer;
use swath_common::cpu::with_best_instructions;
use swath_common::hash_index::HASH_FACTOR;
use swath_common::values::parse::DUMP_NULL;
use swath_common::values::parse::digits::HIGHEST_BITS;

use super::ESCAPE;
use super::fields::{Lanes, STRIDE, Span, each_lane, strip_quotes};
use crate::csv::tokenizer::Tokenizer;

const VIEW_LEN: usize = size_of::<u128>();
const INLINE_LEN_MAX: usize = MAX_INLINE_VIEW_LEN as usize;
/// The position of the buffer offset in a view.
const OFFSET_SHIFT: u32 = u64::BITS + u32::BITS;
/// Strings up to this length are copied with one copy of exactly this length.
const COPY_LEN: usize = 4 * VIEW_LEN;
const BLOCK_LEN_MIN: usize = 8 * 1024;
const BLOCK_LEN_MAX: usize = 2 * 1024 * 1024;

/// The number of slots in a dictionary, most of which stay empty.
const SLOT_COUNT: usize = 1 << 14;
/// The number of slots that are probed for a string.
const PROBES_MAX: usize = 8;
/// The limit on the total length of a dictionary's strings, because each array retains them all.
const DICTIONARY_LEN_MAX: usize = 48 * 1024;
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
    /// The number of arrays until a dictionary is tried again.
    pause: usize,
    /// Whether the last field was in double quotes, so that the next ones probably are.
    has_quotes: bool,
    /// Room for an unescaped value.
    unescaped: Vec<u8>,
}

/// A set of distinct long strings.
#[derive(Debug)]
struct Dictionary {
    /// Indices into `entries`, whose first entry marks an empty slot.
    slots: Box<[u16; SLOT_COUNT]>,
    entries: Vec<Entry>,
    strings: Vec<u8>,
    /// The copy of the strings that the last array refers to.
    shared: Buffer,
    has_overflowed: bool,
    /// Whether one of the strings could be mistaken for the escaped form of another.
    has_escapes: bool,
}

#[derive(Debug, Default)]
struct Entry {
    /// The first and the last eight bytes.
    ends: [u64; 2],
    view: u128,
}

impl Dictionary {
    fn new() -> Self {
        Dictionary {
            slots: Box::new([0; SLOT_COUNT]),
            entries: vec![Entry::default()],
            strings: Vec::new(),
            shared: Buffer::default(),
            has_overflowed: false,
            has_escapes: false,
        }
    }

    /// Sets the views of the unquoted fields that are in the dictionary, and returns the others.
    #[inline(never)]
    fn known_views(
        &self,
        text: &[u8],
        spans: &[Span],
        quote: Option<u8>,
        lanes: Lanes,
        views: &mut [u128; STRIDE],
    ) -> Lanes {
        let mut others = 0;
        for lane in each_lane(lanes) {
            let field = &text[spans[lane].range()];
            if field.len() > INLINE_LEN_MAX
                && Some(field[0]) != quote
                && let Ok(view) = self.find(field)
            {
                views[lane] = view;
            } else {
                others |= 1 << lane;
            }
        }
        others
    }

    /// The view of a long string, which is added if it is new, is valid UTF-8 and fits.
    #[inline(always)]
    fn view(&mut self, text: &[u8]) -> Option<u128> {
        match self.find(text) {
            Ok(view) => Some(view),
            Err(slot) => self.add(text, slot?),
        }
    }

    /// The view of a long string, or else a free slot for it.
    #[inline(always)]
    fn find(&self, text: &[u8]) -> Result<u128, Option<usize>> {
        let [first, last] = ends_of(text).ok_or(None)?;
        let ends_cover_all = text.len() <= VIEW_LEN;
        let mut mixed = first;
        if !ends_cover_all {
            for word in &text.as_chunks().0[1..] {
                mixed = mixed.wrapping_mul(HASH_FACTOR).rotate_left(32) ^ u64::from_le_bytes(*word);
            }
        }
        let product = u128::from(mixed ^ HASH_FACTOR) * u128::from(last ^ HASH_FACTOR.swap_bytes());
        let home = (((product >> 64) ^ product) as u64 >> 32) as usize;
        for probe in 0..PROBES_MAX {
            let slot = (home ^ probe) % SLOT_COUNT;
            let Entry { ends, view } = &self.entries[usize::from(self.slots[slot])];
            if ends[0] == first
                && ends[1] == last
                && *view as u32 as usize == text.len()
                && (ends_cover_all
                    || self.strings[(view >> OFFSET_SHIFT) as usize..].starts_with(text))
            {
                return Ok(*view);
            }
            if self.slots[slot] == 0 {
                return Err(Some(slot));
            }
        }
        Err(None)
    }

    #[cold]
    fn add(&mut self, text: &[u8], slot: usize) -> Option<u128> {
        self.has_overflowed |= self.strings.len() + text.len() > DICTIONARY_LEN_MAX;
        if self.has_overflowed || std::str::from_utf8(text).is_err() {
            return None;
        }
        let (ends, view) = (ends_of(text)?, long_view(text, 0, self.strings.len())?);
        self.slots[slot] = u16::try_from(self.entries.len()).ok()?;
        self.entries.push(Entry { ends, view });
        self.has_escapes |= memchr::memchr2(b'"', ESCAPE, text).is_some();
        self.strings.extend_from_slice(text);
        Some(view)
    }

    /// The buffer of its strings, which is shared until more are added.
    fn block(&mut self) -> Buffer {
        if self.shared.len() != self.strings.len() {
            self.shared = Buffer::from_slice_ref(&self.strings);
        }
        self.shared.clone()
    }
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
            pause: 0,
            has_quotes: false,
            unescaped: Vec::new(),
        }
    }

    pub(crate) fn append_null(&mut self) {
        self.views.push(0);
        self.nulls.append_null();
    }

    /// Appends a string. Returns false and changes nothing if it is not valid UTF-8.
    pub(crate) fn append(&mut self, text: &[u8]) -> bool {
        self.append_prefix(text, text.len())
    }

    /// The same for the first `len` of some bytes, which is faster if more bytes follow.
    #[inline]
    pub(crate) fn append_prefix(&mut self, bytes: &[u8], len: usize) -> bool {
        let Some(view) = self.view(bytes, len) else { return false };
        self.views.push(view);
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
        let (mut views, quote) = ([0; STRIDE], tokenizer.quote());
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
        let mut others = with_best_instructions(
            #[inline(always)]
            || match self.has_quotes {
                true => plain_views::<true>(text, bare, quote, &mut views),
                false => plain_views::<false>(text, bare, quote, &mut views),
            },
        );
        self.has_quotes =
            quote == Some(b'"') && spans.last().and_then(|last| last.front(text)) == Some(b"\"");
        let is_long = |lane: usize| bare[lane].len() > MAX_INLINE_VIEW_LEN;
        if self.dictionary.is_none()
            && self.pause == 0
            && self.views.is_empty()
            && spans.len() == STRIDE
            && each_lane(others).any(is_long)
        {
            self.dictionary = Some(Dictionary::new());
        }
        if let Some(dictionary) = self.dictionary.as_ref().filter(|known| !known.has_overflowed) {
            let spans = if dictionary.has_escapes { spans } else { bare };
            others = dictionary.known_views(text, spans, quote, others, &mut views);
        }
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
            let view = if field.escaped && !is_null {
                let mut value = std::mem::take(&mut self.unescaped);
                let len = tokenizer.unescape(text, field, &mut value);
                let view = self.view(&value, len);
                self.unescaped = value;
                view
            } else if !is_null {
                self.view(&text[field.start..], field.end - field.start)
            } else {
                self.nulls.append_n_non_nulls(lane - marked);
                self.nulls.append_null();
                marked = lane + 1;
                Some(0)
            };
            let Some(view) = view else {
                count = lane;
                break;
            };
            views[lane] = view;
        }
        self.views.extend_from_slice(&views[..count]);
        self.nulls.append_n_non_nulls(count - marked);
        count
    }

    /// The view of the first `len` of some bytes, if they are UTF-8.
    #[inline(always)]
    fn view(&mut self, bytes: &[u8], len: usize) -> Option<u128> {
        let text = &bytes[..len];
        if len <= INLINE_LEN_MAX {
            let head = bytes
                .first_chunk()
                .map_or_else(|| load_padded(text), |head| u128::from_le_bytes(*head));
            let masked = head & !(u128::MAX << (len * 8));
            let is_ascii = (masked | masked >> 64) as u64 & HIGHEST_BITS == 0;
            return (is_ascii || is_utf8(bytes, len))
                .then_some((masked << u32::BITS) | len as u128);
        }
        if let Some(dictionary) = &mut self.dictionary
            && !dictionary.has_overflowed
            && let Some(view) = dictionary.view(text)
        {
            return Some(view);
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

    /// The array of all strings since the last call.
    pub(crate) fn finish(&mut self) -> StringViewArray {
        self.flush();
        let (views, nulls) = (std::mem::take(&mut self.views), self.nulls.finish());
        let mut blocks = std::mem::take(&mut self.blocks);
        self.last_len = blocks.iter().map(Buffer::len).sum();
        self.views.reserve(views.len());
        self.pause = self.pause.saturating_sub(1);
        if let Some(dictionary) = &mut self.dictionary {
            // A short array should not get its own copy of a large dictionary.
            let len = dictionary.strings.len();
            let is_wasteful = len != dictionary.shared.len() && len > (views.len() + 16) * COPY_LEN;
            blocks.insert(0, dictionary.block());
            if dictionary.has_overflowed || is_wasteful {
                (self.dictionary, self.pause) = (None, DICTIONARY_PAUSE);
            }
        } else if self.pause == 0 && self.last_len > 0 {
            self.dictionary = Some(Dictionary::new());
        }
        if cfg!(any(debug_assertions, fuzzing)) {
            return StringViewArray::new(views.into(), blocks, nulls);
        }
        #[expect(unsafe_code, reason = "validation would scan each string a second time")]
        // SAFETY: every view was built from bytes that were checked to be ASCII (`plain_views`) or
        // UTF-8 (`view`). It has their length, and either all the bytes padded with zeros, or the
        // first four and the location of a copy. Copied bytes are never modified, and a dictionary
        // is added or removed only between arrays. Tests and fuzzing take the branch above, in
        // which Arrow validates every view.
        unsafe {
            StringViewArray::new_unchecked(views.into(), blocks, nulls)
        }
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

#[inline(always)]
fn ends_of(text: &[u8]) -> Option<[u64; 2]> {
    Some([u64::from_le_bytes(*text.first_chunk()?), u64::from_le_bytes(*text.last_chunk()?)])
}

/// The view of a long string that is stored in a buffer.
#[inline(always)]
fn long_view(text: &[u8], block: usize, offset: usize) -> Option<u128> {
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
    use datafusion::arrow::array::Array;

    use super::*;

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
            let (text, spans) = Span::joined(&fields);
            assert_eq!(builder.append_fields(&text, &spans, &tokenizer, None), 1);
            assert!(!builder.append(&fields[1]));
            assert_eq!(builder.finish().len(), 1);
        }
    }

    #[test]
    fn an_escaped_field_is_not_taken_for_a_known_string() {
        let (mut builder, tokenizer) = (ViewBuilder::new(), Tokenizer::new(&Default::default()));
        let values = ["a long \"\" string", "a long \" string", "a\"b", "ab", ""].repeat(50);
        let quoted = values.iter().map(|value| format!("\"{}\"", value.replace('"', "\"\"")));
        let (text, spans) = Span::joined(&Vec::from_iter(quoted));
        for spans in spans.chunks(STRIDE) {
            builder.append_fields(&text, spans, &tokenizer, None);
        }
        assert_eq!(builder.finish(), StringViewArray::from(values));
    }
}
