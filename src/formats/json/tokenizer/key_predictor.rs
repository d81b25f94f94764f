//! Key prediction: recognizes a key by comparing it with the one that came in its place before.
//!
//! Most objects of a file repeat their keys, so one comparison replaces the search for the quotes,
//! the validation of the key and the search for its colon.
//!
//! Invariant: every stored text is a valid key with its colon, so a collision costs only time.

use swath_common::hash_index::HASH_FACTOR;
use wide::u8x16;

use super::Span;

const SLOT_COUNT: usize = 512;
/// The longest text that is predicted, with the whitespace before the key and the colon after it.
const TEXT_LEN_MAX: usize = 32;

/// Identifies the context of a key: the key before it, and the keys of the enclosing objects.
pub(super) type Slot = u16;

#[derive(Debug, Clone, Copy)]
struct Prediction {
    text: [[u8; 16]; 2],
    /// One bit for each byte of `text` that counts.
    mask: u32,
    len: u8,
    /// The content of the key in `text`.
    key: (u8, u8),
    /// The slot of the key after this one.
    next: Slot,
}

#[derive(Debug)]
pub(super) struct KeyPredictor {
    predictions: Box<[Prediction; SLOT_COUNT]>,
}

impl Default for KeyPredictor {
    fn default() -> Self {
        let mut text = [[0; 16]; 2];
        text[0][..3].copy_from_slice(b"\"\":");
        let empty_key = Prediction { text, mask: 0b111, len: 3, key: (1, 1), next: 0 };
        KeyPredictor { predictions: Box::new([empty_key; SLOT_COUNT]) }
    }
}

impl KeyPredictor {
    /// If the predicted key is at `from`: the key, the offset after its colon, and the next slot.
    #[inline(always)]
    pub(super) fn find(&self, slot: Slot, text: &[u8], from: usize) -> Option<(Span, usize, Slot)> {
        let predicted = &self.predictions[usize::from(slot) % SLOT_COUNT];
        let found = text.get(from..from.wrapping_add(TEXT_LEN_MAX))?.as_chunks::<16>().0;
        let equal = |half: usize| {
            u8x16::from_array(found[half])
                .simd_eq(u8x16::from_array(predicted.text[half]))
                .to_bitmask()
        };
        if !(equal(0) | equal(1) << 16) & predicted.mask != 0 {
            return None;
        }
        let at = |offset: u8| from.wrapping_add(usize::from(offset));
        Some((
            Span::new(at(predicted.key.0), at(predicted.key.1)),
            at(predicted.len),
            predicted.next,
        ))
    }

    /// Remembers the key that was found between `from` and `end`, and returns the next slot.
    /// `parent` is the slot that follows the key of the enclosing object.
    #[inline]
    pub(super) fn learn(
        &mut self,
        (slot, parent): (Slot, Slot),
        text: &[u8],
        (from, end): (usize, usize),
        key: Span,
    ) -> Slot {
        let (start, len) = (key.start as usize, end - from);
        let word_at =
            |at: usize| text[at..].first_chunk().map_or(0, |word| u64::from_le_bytes(*word));
        let key_len = key.end as usize - start;
        let ends = match key_len {
            ..8 => word_at(start) & !(u64::MAX << (key_len * 8)),
            _ => word_at(start) ^ word_at(start + key_len - 8).rotate_left(29),
        };
        let seed = u64::from(parent).wrapping_mul(HASH_FACTOR);
        let next = ((ends ^ seed).wrapping_mul(HASH_FACTOR) >> (64 - SLOT_COUNT.ilog2())) as Slot;
        if let Some(found) = text[from..].first_chunk::<TEXT_LEN_MAX>()
            && len <= TEXT_LEN_MAX
            && !key.has_escapes
        {
            let halves = found.as_chunks::<16>().0;
            self.predictions[usize::from(slot) % SLOT_COUNT] = Prediction {
                text: [halves[0], halves[1]],
                mask: u32::MAX >> (TEXT_LEN_MAX - len),
                len: len as u8,
                key: ((start - from) as u8, (start - from + key_len) as u8),
                next,
            };
        }
        next
    }
}

/// The slot of the first key in an object; `parent` is the slot that follows its own key.
#[inline(always)]
pub(super) fn first_slot(parent: Slot) -> Slot {
    parent ^ 1
}
