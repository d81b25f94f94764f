//! String dictionary: gives each distinct string of a column a code and a view, so that it is
//! validated and copied only once.
//!
//! A field of up to 32 bytes is loaded as whole words, masked to its length, and compared with the
//! one entry that its hash points to. [`Dictionary::find`] takes the other fields, and is the test
//! oracle of that kernel.
//!
//! Invariant: until the dictionary is full, it accepts every string that is valid UTF-8.

use datafusion::arrow::buffer::Buffer;
use swath_common::cpu::with_best_instructions;
use swath_common::hash_index::HASH_FACTOR;

use super::ESCAPE;
use super::fields::{Lanes, STRIDE, Span, each_lane};
use super::strings::{INLINE_LEN_MAX, OFFSET_SHIFT, inline_view, long_view};

/// The code of NULL, which also marks an empty slot.
pub(super) const NULL_CODE: u32 = 0;

const KEY_LEN: usize = size_of::<Key>();
const SLOT_BITS: u32 = 14;
const SLOT_COUNT: usize = 1 << SLOT_BITS;
/// Most slots stay empty, so that nearly all strings are in the first one that is probed.
const ENTRIES_MAX: usize = SLOT_COUNT / 4;
const PROBES_MAX: usize = 32;
/// The limit on the total length of the long strings, because each array retains them all.
const STRINGS_LEN_MAX: usize = 48 * 1024;
/// Among this many strings from a set that fits, about twice [`SAMPLE_REPEATS_MIN`] recur.
const SAMPLE_ENTRIES: usize = 512;
const SAMPLE_REPEATS_MIN: usize = 16;
/// A length that no field has.
const NO_LEN: u64 = u64::MAX;

/// A string padded with zeros, or the ends and a hash of one that is longer.
type Key = [u64; 4];

/// For each length, the bits of a key that a string fills. A power of two needs no bounds check.
static MASKS: [Key; 2 * KEY_LEN] = {
    let (mut masks, mut at) = ([[0_u64; 4]; 2 * KEY_LEN], 0_usize);
    while at < KEY_LEN {
        masks[at + 1] = masks[at];
        masks[at + 1][at / 8] |= 0xff << (at % 8 * 8);
        at += 1;
    }
    masks
};

/// A set of distinct strings.
#[derive(Debug)]
pub(super) struct Dictionary {
    /// Indices into `entries`.
    slots: Box<[u16; SLOT_COUNT]>,
    entries: Vec<Entry>,
    /// The strings that do not fit in a view.
    strings: Vec<u8>,
    /// The copy of the strings that the last array refers to.
    shared: Buffer,
    /// The greatest `short_len` of an entry that has one.
    short_len_max: usize,
    repeat_count: usize,
    /// Whether it has declined a valid string.
    pub(super) is_full: bool,
}

#[derive(Debug)]
#[repr(align(64))]
struct Entry {
    key: Key,
    view: u128,
    /// The length of a literal string that fits in its key, and otherwise [`NO_LEN`].
    short_len: u64,
    /// Whether a field with these bytes has this value: it is not NULL, quoted or escaped.
    is_literal: bool,
}

impl Dictionary {
    pub(super) fn new() -> Self {
        Dictionary {
            slots: Box::new([0; SLOT_COUNT]),
            entries: vec![Entry { key: [0; 4], view: 0, short_len: NO_LEN, is_literal: false }],
            strings: Vec::new(),
            shared: Buffer::default(),
            short_len_max: 0,
            repeat_count: 0,
            is_full: false,
        }
    }

    /// Sets the views and codes of the fields that are known strings, and returns the others.
    #[inline(never)]
    pub(super) fn find_fields(
        &mut self,
        text: &[u8],
        spans: &[Span],
        quote: Option<u8>,
        views: &mut [u128; STRIDE],
        codes: &mut [u32; STRIDE],
    ) -> Lanes {
        let count = spans.len().min(STRIDE);
        let all = ((1_u128 << count) - 1) as Lanes;
        // `Entry::is_literal` knows only these quotes.
        if !matches!(quote, None | Some(b'"' | b'\'')) {
            return all;
        }
        let mut others = with_best_instructions(
            #[inline(always)]
            || match self.short_len_max {
                0 => all,
                1..=8 => self.find_short::<8>(text, spans, views, codes),
                9..=16 => self.find_short::<16>(text, spans, views, codes),
                _ => self.find_short::<KEY_LEN>(text, spans, views, codes),
            },
        );
        for lane in each_lane(others) {
            let range = spans[lane].range();
            if !range.is_empty()
                && let Ok(code) = self.find(&text[range.start..], range.len())
                && self.entries[code].is_literal
            {
                (views[lane], codes[lane]) = (self.entries[code].view, code as u32);
                others ^= 1 << lane;
            }
        }
        self.repeat_count += count - others.count_ones() as usize;
        others
    }

    /// Probes one slot for each field. `LEN` must be at least `short_len_max`, so that a longer
    /// field differs from every entry in its length.
    #[inline(always)]
    fn find_short<const LEN: usize>(
        &self,
        text: &[u8],
        spans: &[Span],
        views: &mut [u128; STRIDE],
        codes: &mut [u32; STRIDE],
    ) -> Lanes {
        let (slots, entries) = (&*self.slots, &self.entries[..]);
        let (count, mut others) = (spans.len().min(STRIDE), 0);
        for lane in 0..count {
            let len = spans[lane].len();
            let Some(front) = spans[lane].front::<LEN>(text) else {
                others |= 1 << lane;
                continue;
            };
            let key = load_masked(front, len as usize);
            let code = slots[first_slot(key)];
            let entry = &entries[usize::from(code)];
            let differs = |at: usize| if at < LEN / 8 { entry.key[at] ^ key[at] } else { 0 };
            let difference = differs(0) | differs(1) | differs(2) | differs(3);
            if (difference | (entry.short_len ^ u64::from(len))) != 0 {
                others |= 1 << lane;
            }
            (views[lane], codes[lane]) = (entry.view, u32::from(code));
        }
        others
    }

    /// The view and the code of the first `len` of some bytes, if they are UTF-8 and there is room.
    #[inline(always)]
    pub(super) fn find_or_add(&mut self, bytes: &[u8], len: usize) -> Option<(u128, u32)> {
        let code = match self.find(bytes, len) {
            Ok(code) => {
                self.repeat_count += 1;
                code
            }
            Err(slot) => self.add(bytes, len, slot)?,
        };
        Some((self.entries[code].view, code as u32))
    }

    /// The code of the first `len` of some bytes, or else a free slot for them.
    #[inline(always)]
    fn find(&self, bytes: &[u8], len: usize) -> Result<usize, Option<usize>> {
        let key = make_key(bytes, len);
        let first = first_slot(key);
        for probe in 0..PROBES_MAX {
            let slot = (first + probe) % SLOT_COUNT;
            let code = usize::from(self.slots[slot]);
            if code == NULL_CODE as usize {
                return Err(Some(slot));
            }
            let Entry { key: known, view, .. } = &self.entries[code];
            // Comparing the arrays would store the key and wait to load it as a vector.
            let differs = |at: usize| known[at] ^ key[at];
            if (differs(0) | differs(1) | differs(2) | differs(3)) == 0
                && *view as u32 as usize == len
                && (len <= KEY_LEN
                    || self.strings[(view >> OFFSET_SHIFT) as usize..].starts_with(&bytes[..len]))
            {
                return Ok(code);
            }
        }
        Err(None)
    }

    #[cold]
    fn add(&mut self, bytes: &[u8], len: usize, slot: Option<usize>) -> Option<usize> {
        let (text, code, offset) = (&bytes[..len], self.entries.len(), self.strings.len());
        // Long strings gain enough to wait for values that recur in a cycle.
        let has_few_repeats =
            code == SAMPLE_ENTRIES && offset == 0 && self.repeat_count < SAMPLE_REPEATS_MIN;
        self.is_full |= slot.is_none()
            || has_few_repeats
            || code == ENTRIES_MAX
            || offset + len > STRINGS_LEN_MAX;
        let slot = slot.filter(|_| !self.is_full && std::str::from_utf8(text).is_ok())?;
        let view = if len <= INLINE_LEN_MAX {
            inline_view(bytes, len)
        } else {
            self.strings.extend_from_slice(text);
            long_view(text, 0, offset)?
        };
        let is_literal =
            !matches!(text, [] | [b'\'', ..]) && memchr::memchr2(b'"', ESCAPE, text).is_none();
        let mut entry = Entry { key: make_key(bytes, len), view, short_len: NO_LEN, is_literal };
        if is_literal && len <= KEY_LEN {
            entry.short_len = len as u64;
            self.short_len_max = self.short_len_max.max(len);
        }
        self.entries.push(entry);
        self.slots[slot] = code as u16;
        Some(code)
    }

    /// The view for each code. Long strings are in buffer 0.
    pub(super) fn views(&self) -> impl ExactSizeIterator<Item = u128> {
        self.entries.iter().map(|entry| entry.view)
    }

    /// The number of bytes that [`Dictionary::block`] would copy.
    pub(super) fn unshared_len(&self) -> usize {
        if self.shared.len() == self.strings.len() { 0 } else { self.strings.len() }
    }

    /// The buffer of its long strings, which is shared until more are added.
    pub(super) fn block(&mut self) -> Buffer {
        if self.unshared_len() > 0 {
            self.shared = Buffer::from_slice_ref(&self.strings);
        }
        self.shared.clone()
    }
}

#[inline(always)]
fn load_masked<const LEN: usize>(front: &[u8; LEN], len: usize) -> Key {
    let (words, mask) = (front.as_chunks::<8>().0, &MASKS[len % MASKS.len()]);
    let word = |at: usize| if at < LEN / 8 { u64::from_le_bytes(words[at]) & mask[at] } else { 0 };
    [word(0), word(1), word(2), word(3)]
}

/// The key of the first `len` of some bytes.
#[inline(always)]
fn make_key(bytes: &[u8], len: usize) -> Key {
    if let Some(front) = bytes.first_chunk::<KEY_LEN>().filter(|_| len <= KEY_LEN) {
        return load_masked(front, len);
    }
    let (words, tail) = bytes[..len].as_chunks::<8>();
    let Some(last) = bytes[..len].last_chunk().map(|word| u64::from_le_bytes(*word)) else {
        return [tail.iter().rfold(0, |word, byte| (word << 8) | u64::from(*byte)), 0, 0, 0];
    };
    if len > KEY_LEN {
        let middle =
            words[1..].iter().fold(0, |hash, word| scramble(hash) ^ u64::from_le_bytes(*word));
        return [u64::from_le_bytes(words[0]), last, middle, 0];
    }
    let word = |at: usize| match words.get(at) {
        Some(word) => u64::from_le_bytes(*word),
        None => last.unbounded_shr(8 * (8 * at + 8 - len) as u32),
    };
    [word(0), word(1), word(2), word(3)]
}

/// Zero stays zero, so the words that a kernel does not load cost nothing.
#[inline(always)]
fn scramble(word: u64) -> u64 {
    word.wrapping_mul(HASH_FACTOR).rotate_left(32)
}

#[inline(always)]
fn first_slot(key: Key) -> usize {
    let rest = scramble(key[1] ^ scramble(key[2] ^ scramble(key[3])));
    ((key[0] ^ rest).wrapping_mul(HASH_FACTOR) >> (u64::BITS - SLOT_BITS)) as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_kernel_agrees_with_single_lookups() {
        let mut dictionary = Dictionary::new();
        for len in 1..if cfg!(miri) { 18 } else { 70 } {
            let known = vec![b'a'; len];
            let (_, code) = dictionary.find_or_add(&known, len).expect("room");
            let changed = (0..len).map(|at| [&known[..at], b"\0", &known[at + 1..]].concat());
            let longer = [1, 64].map(|count| [known.clone(), vec![0; count]].concat());
            let prefixes = (0..=len + 1).map(|count| vec![b'a'; count]);
            let fields: Vec<_> = prefixes.chain(changed).chain(longer).collect();
            let (text, spans) = Span::joined(&fields);
            assert_eq!(code as usize, len);
            for (spans, fields) in spans.chunks(STRIDE).zip(fields.chunks(STRIDE)) {
                let (mut views, mut codes) = ([0; STRIDE], [0; STRIDE]);
                let others = dictionary.find_fields(&text, spans, None, &mut views, &mut codes);
                for (lane, field) in fields.iter().enumerate() {
                    let is_known = !field.is_empty() && known.starts_with(field);
                    let found = (others >> lane & 1 == 0).then_some(codes[lane] as usize);
                    assert_eq!(found, dictionary.find(field, field.len()).ok(), "{field:?}");
                    assert_eq!(found, is_known.then_some(field.len()), "{field:?}");
                }
            }
        }
    }

    #[test]
    fn it_is_full_early_if_short_strings_do_not_recur() {
        for (repeats, expected) in [(1, SAMPLE_ENTRIES), (2, ENTRIES_MAX)] {
            let mut dictionary = Dictionary::new();
            for row in 0..expected * repeats {
                let text = format!("id{}", row / repeats);
                let found = dictionary.find_or_add(text.as_bytes(), text.len());
                assert_eq!(found.is_none(), dictionary.is_full);
            }
            assert!(dictionary.is_full);
            assert_eq!(dictionary.views().len(), expected);
        }
    }
}
