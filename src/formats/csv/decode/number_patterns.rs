//! The fast path of formatted numbers: rewrites them as plain ones, for the vectorized parsers.
//!
//! ```text
//! ($2,407.50) -> its pattern ($1,111.11) -> the source of each plain character -> -2407.50
//! ```
//!
//! A column has few patterns, and the general parser reads each of them once. Its result must not
//! depend on which digits a number has, except for a leading zero, which the caller must reject.

use swath_common::cpu::with_best_instructions;
use swath_common::hash_index::HASH_FACTOR;
use swath_common::values::parse::digits::{ABOVE_NINE, HIGHEST_BITS, LEN_MAX, ZEROS};

use crate::csv::simd::fields::{STRIDE, Span};

const WINDOW_LEN: usize = 32;
/// The positions in a window, after the longest field, of the characters that are not digits.
const MINUS: usize = WINDOW_LEN - 2;
const MARK: usize = WINDOW_LEN - 1;
const SLOT_BITS: u32 = 9;
/// The numbers of any further patterns take the general path.
const PATTERNS_MAX: usize = 200;

/// From `WINDOW_LEN - len` on, the mask of the first `len` bytes of a window.
static MASKS: [[u8; WINDOW_LEN]; 2] = [[u8::MAX; WINDOW_LEN], [0; WINDOW_LEN]];

/// The plain numbers of a stride. The first entry is unused: the parsers read before a number.
pub(super) type PlainText = [[u8; LEN_MAX]; STRIDE + 1];

/// Converts a formatted number to a plain one.
pub(super) type ToPlain<'a> = &'a dyn Fn(&[u8]) -> Option<Vec<u8>>;

#[derive(Default)]
struct Pattern {
    /// The field with 1 for each digit, padded with zero bytes.
    key: [u64; WINDOW_LEN / 8],
    len: usize,
    /// For each character of the plain number, its position in the window.
    sources: [u8; LEN_MAX],
    /// 0 if such numbers need the general parser.
    plain_len: usize,
}

/// A hash table of the patterns in one column.
pub(super) struct NumberPatterns {
    /// Indices into `patterns`, whose first entry marks an empty slot and is that of an empty field.
    slots: [u8; 1 << SLOT_BITS],
    patterns: Vec<Pattern>,
    mark: u8,
}

impl NumberPatterns {
    /// `mark` is the decimal separator of the plain numbers.
    pub(super) fn new(mark: u8) -> Self {
        NumberPatterns { slots: [0; 1 << SLOT_BITS], patterns: vec![Pattern::default()], mark }
    }

    /// Writes the numbers at `spans` to `plain`, and moves the spans there. Those of other values
    /// become empty.
    pub(super) fn rewrite(
        &mut self,
        text: &[u8],
        spans: &mut [Span],
        plain: &mut PlainText,
        to_plain: ToPlain<'_>,
    ) {
        with_best_instructions(
            #[inline(always)]
            || {
                for (entry, span) in (1..STRIDE + 1).zip(spans) {
                    let (len, mut plain_len) = (span.len() as usize, 0);
                    if let Some(window) = span.front::<WINDOW_LEN>(text).filter(|_| len <= MINUS) {
                        let mut sources = *window;
                        (sources[MINUS], sources[MARK]) = (b'-', self.mark);
                        let idx = self.find(window, len, to_plain);
                        let pattern = &self.patterns[idx];
                        for (to, from) in plain[entry].iter_mut().zip(&pattern.sources) {
                            *to = sources[usize::from(*from) % WINDOW_LEN];
                        }
                        plain_len = pattern.plain_len;
                    }
                    *span = Span::new(entry * LEN_MAX, plain_len);
                }
            },
        );
    }

    /// The index of the pattern of the first `len` bytes of a window.
    #[inline(always)]
    fn find(&mut self, window: &[u8; WINDOW_LEN], len: usize, to_plain: ToPlain<'_>) -> usize {
        let masks = MASKS.as_flattened()[WINDOW_LEN - len..][..WINDOW_LEN].as_chunks::<8>().0;
        let (words, mut key, mut mixed) =
            (window.as_chunks::<8>().0, [0_u64; WINDOW_LEN / 8], 0_u64);
        for (at, part) in key.iter_mut().enumerate() {
            let word = u64::from_le_bytes(words[at]) & u64::from_le_bytes(masks[at]);
            let others = ((word ^ ZEROS) & !HIGHEST_BITS).wrapping_add(ABOVE_NINE) | word;
            let ones = (!others & HIGHEST_BITS) >> 7;
            *part = (word & !ones.wrapping_mul(0x0f)) | ones;
            mixed = mixed.rotate_left(11) ^ *part;
        }
        let mut slot = (mixed.wrapping_mul(HASH_FACTOR) >> (u64::BITS - SLOT_BITS)) as usize;
        loop {
            let idx = usize::from(self.slots[slot]);
            if self.patterns[idx].key == key && self.patterns[idx].len == len {
                return idx;
            }
            if idx == 0 {
                return self.add(Pattern { key, len, ..Pattern::default() }, slot, to_plain);
            }
            slot = (slot + 1) % self.slots.len();
        }
    }

    #[cold]
    fn add(&mut self, mut pattern: Pattern, slot: usize, to_plain: ToPlain<'_>) -> usize {
        let idx = self.patterns.len();
        if idx == PATTERNS_MAX {
            return 0;
        }
        let field = pattern.key.map(u64::to_le_bytes);
        if let Some(sources) = self.find_sources(&field.as_flattened()[..pattern.len], to_plain) {
            pattern.sources[..sources.len()].copy_from_slice(&sources);
            pattern.plain_len = sources.len();
        }
        self.slots[slot] = idx as u8;
        self.patterns.push(pattern);
        idx
    }

    fn find_sources(&self, field: &[u8], to_plain: ToPlain<'_>) -> Option<Vec<u8>> {
        // A plus sign may make the value a code.
        let plain = to_plain(field).filter(|it| it.len() <= LEN_MAX && !field.contains(&b'+'))?;
        let mut digits = (0..field.len()).filter(|at| field[*at] == b'1');
        let sources = plain.iter().map(|byte| match *byte {
            b'1' => digits.next().map(|at| at as u8),
            b'-' => Some(MINUS as u8),
            other => (other == self.mark).then_some(MARK as u8),
        });
        let sources: Vec<u8> = sources.collect::<Option<_>>()?;
        digits.next().is_none().then_some(sources)
    }
}
