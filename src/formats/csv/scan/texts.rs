//! Texts into Arrow's views: short ones stand in their view, long ones in blocks beside them.
//!
//! Arrow's own builder copies each text by a call and looks at it again; here sixteen or thirty-two
//! bytes are taken at once, whatever the length of the text, and cut in the view. A long text that has
//! just come gets the view that it had: whoever groups by it need not look at its bytes.

use datafusion::arrow::array::{MAX_INLINE_VIEW_LEN, NullBufferBuilder, StringViewArray};
use datafusion::arrow::buffer::Buffer;

const VIEW_LEN: usize = size_of::<u128>();
/// Where a view says at which offset its text lies.
const OFFSET_SHIFT: u32 = u64::BITS + u32::BITS;
/// Texts up to this length are copied as if they had it.
const COPY_LEN: usize = 2 * VIEW_LEN;
const BLOCK_LEN_MIN: usize = 8 * 1024;
const BLOCK_LEN_MAX: usize = 2 * 1024 * 1024;

/// So many long texts are remembered with their views, each at one of two places beside each other.
const RECENT_COUNT: usize = 1024;
/// After an array in which fewer than one in so many long texts had just come ...
const RECENT_SHARE_MIN: usize = 4;
/// ... for so many arrays it is not asked.
const RECENT_PAUSE: usize = 64;
const HASH_FACTOR: u64 = 0x9e37_79b9_7f4a_7c15;

/// Collects the texts of one column.
#[derive(Debug)]
pub(crate) struct TextBuilder {
    views: Vec<u128>,
    nulls: NullBufferBuilder,
    /// Where long texts go; full ones are in `blocks`.
    block: Vec<u8>,
    blocks: Vec<Buffer>,
    /// What the long texts of the last array took: the next one will need about as much.
    last_len: usize,
    recent: Recent,
}

/// The views of long texts that came last and lie in the block; 0 is none.
#[derive(Debug, Default)]
struct Recent {
    views: Vec<u128>,
    /// What [`Recent::key`] makes of each: which of two texts it is, shows without a look at them.
    keys: Vec<u64>,
    asked: usize,
    found: usize,
    pause: usize,
}

impl Recent {
    /// Both ends of a text in one number.
    #[inline(always)]
    fn key(text: &[u8]) -> u64 {
        match (text.first_chunk::<8>(), text.last_chunk::<8>()) {
            (Some(first), Some(last)) => {
                let both = u64::from_le_bytes(*first) ^ u64::from_le_bytes(*last).rotate_left(23);
                both.wrapping_mul(HASH_FACTOR)
            }
            _ => 0,
        }
    }

    /// Where a text is, if it is there.
    #[inline(always)]
    fn place(&self, key: u64) -> usize {
        let place = Recent::home(key);
        place ^ usize::from(self.keys[place] != key)
    }

    #[inline(always)]
    fn home(key: u64) -> usize {
        (key >> (u64::BITS - RECENT_COUNT.trailing_zeros())) as usize
    }

    fn put(&mut self, key: u64, view: u128) {
        // The one that was here goes next door, and the one from there goes.
        let place = Recent::home(key);
        self.views[place ^ 1] = self.views[place];
        self.keys[place ^ 1] = self.keys[place];
        self.views[place] = view;
        self.keys[place] = key;
    }

    /// Decides at the end of an array whether to go on.
    fn review(&mut self) {
        if self.found * RECENT_SHARE_MIN < self.asked {
            self.pause = RECENT_PAUSE;
        }
        self.pause = self.pause.saturating_sub(1);
        (self.asked, self.found) = (0, 0);
        self.views.clear();
        if self.pause == 0 {
            self.views.resize(RECENT_COUNT, 0);
            self.keys.resize(RECENT_COUNT, 0);
        }
    }
}

impl TextBuilder {
    pub(crate) fn new() -> Self {
        TextBuilder {
            views: Vec::new(),
            nulls: NullBufferBuilder::new(0),
            block: Vec::new(),
            blocks: Vec::new(),
            last_len: 0,
            recent: Recent::default(),
        }
    }

    pub(crate) fn append_null(&mut self) {
        self.views.push(0);
        self.nulls.append_null();
    }

    /// Appends a text.
    pub(crate) fn append_value(&mut self, text: &str) {
        self.append_part(text, 0, text.len());
    }

    /// Appends `text[start..end]`; returns false, and leaves all as it was, if that is no text.
    #[inline(always)]
    pub(crate) fn append_part(&mut self, text: &str, start: usize, end: usize) -> bool {
        let Some(part) = text.get(start..end) else { return false };
        let (part, behind) = (part.as_bytes(), &text.as_bytes()[start..]);
        let len = part.len();
        let Ok(len_bits) = u32::try_from(len) else { return false };
        let head = match behind.first_chunk::<VIEW_LEN>() {
            Some(head) => u128::from_le_bytes(*head),
            None => at_end(part),
        };
        let view = if len_bits <= MAX_INLINE_VIEW_LEN {
            let own = head & !(u128::MAX << len_bits.wrapping_mul(u8::BITS));
            (own << u32::BITS) | u128::from(len_bits)
        } else {
            let start = u64::from(len_bits) | ((head as u64) << u32::BITS);
            self.view_of_long(part, behind, u128::from(start))
        };
        self.views.push(view);
        self.nulls.append_non_null();
        true
    }

    /// The view of a long text, which begins with its length and first four bytes.
    #[inline(always)]
    fn view_of_long(&mut self, part: &[u8], behind: &[u8], start: u128) -> u128 {
        if self.recent.views.is_empty() {
            return start | self.copied(part, behind);
        }
        let key = Recent::key(part);
        let known = self.recent.views[self.recent.place(key)];
        self.recent.asked = self.recent.asked.wrapping_add(1);
        let offset = (known >> OFFSET_SHIFT) as usize;
        if known as u64 == start as u64
            && let Some(text) = self.block.get(offset..offset.wrapping_add(part.len()))
            && are_same(text, part)
        {
            self.recent.found = self.recent.found.wrapping_add(1);
            return known;
        }
        let view = start | self.copied(part, behind);
        self.recent.put(key, view);
        view
    }

    /// Copies a long text into the block, and returns the end of its view.
    #[inline(always)]
    fn copied(&mut self, part: &[u8], behind: &[u8]) -> u128 {
        let offset = self.copy(part, behind);
        ((self.blocks.len() as u128) << u64::BITS) | ((offset as u128) << OFFSET_SHIFT)
    }

    /// Copies a long text into the block, and returns where it lies there.
    #[inline(always)]
    fn copy(&mut self, part: &[u8], behind: &[u8]) -> usize {
        if self.block.capacity() - self.block.len() < part.len().max(COPY_LEN) {
            self.next_block(part.len());
        }
        let offset = self.block.len();
        match behind.first_chunk::<COPY_LEN>() {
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

    /// Puts the block to those that are full, and returns how much it holds.
    fn flush(&mut self) -> usize {
        let block = std::mem::take(&mut self.block);
        let len = block.len();
        if len > 0 {
            self.blocks.push(Buffer::from_vec(block));
            self.recent.views.fill(0);
        }
        len
    }

    /// The array of all texts since the last call.
    pub(crate) fn finish(&mut self) -> StringViewArray {
        self.flush();
        self.recent.review();
        let (views, nulls) = (std::mem::take(&mut self.views), self.nulls.finish());
        let blocks = std::mem::take(&mut self.blocks);
        self.last_len = blocks.iter().map(Buffer::len).sum();
        self.views.reserve(views.len());
        if cfg!(any(debug_assertions, fuzzing)) {
            return StringViewArray::new(views.into(), blocks, nulls);
        }
        #[expect(unsafe_code, reason = "each text would be looked at once more")]
        // SAFETY: each view was made of a `str` by `append_part`: of its length, and either of all its
        // bytes and zeros or of its first four and the place of its copy; a block is never changed
        // behind a copy. Tests and fuzzing, by the way above, have Arrow look at every view.
        unsafe {
            StringViewArray::new_unchecked(views.into(), blocks, nulls)
        }
    }
}

/// Whether two long texts of one length are equal; short ones by their two ends, without a call.
#[inline(always)]
fn are_same(one: &[u8], other: &[u8]) -> bool {
    #[inline(always)]
    fn by_ends<const N: usize>(one: &[u8], other: &[u8]) -> bool {
        one.first_chunk::<N>() == other.first_chunk::<N>()
            && one.last_chunk::<N>() == other.last_chunk::<N>()
    }
    match one.len() {
        8..=16 => by_ends::<8>(one, other),
        17..=32 => by_ends::<16>(one, other),
        _ => one == other,
    }
}

/// The first bytes of a text behind which fewer than sixteen bytes follow.
#[cold]
fn at_end(part: &[u8]) -> u128 {
    let mut head = [0; VIEW_LEN];
    let len = part.len().min(VIEW_LEN);
    head[..len].copy_from_slice(&part[..len]);
    u128::from_le_bytes(head)
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::array::Array;

    use super::*;

    #[test]
    fn parts_of_a_text_are_what_they_were() {
        let text: String = (0..3000).map(|at| ['a', 'ä', '€', ' ', '7'][at % 5]).collect();
        let mut builder = TextBuilder::new();
        for round in 0..3 {
            let mut expected = Vec::new();
            for (start, len) in (0..text.len()).flat_map(|at| [(at, at % 41), (at, at % 13)]) {
                let part = text.get(start..start + len);
                assert_eq!(builder.append_part(&text, start, start + len), part.is_some());
                expected.extend(part.map(Some));
                if start % 3 == 0 {
                    let again = ["a text of 13b", "a text of 13c", "one that is longer than 16"];
                    let again = again[start % 5 % 3];
                    builder.append_value(again);
                    expected.push(Some(again));
                }
                if start % 7 == round {
                    builder.append_null();
                    expected.push(None);
                }
            }
            let long = text.repeat(300 * round);
            builder.append_value(&long);
            expected.push(Some(&long));
            assert_eq!(builder.finish(), StringViewArray::from(expected));
        }
        assert_eq!(builder.finish().len(), 0);
    }
}
