//! Vectorized search for a few short strings at once, in any case of their ASCII letters.
//!
//! The strings are divided into eight buckets. For each of four consecutive bytes, a byte shuffle
//! looks up the buckets that have its low four bits at that position. (The Teddy algorithm of
//! Hyperscan, with one lookup for each byte instead of two.)

use swath_common::cpu::with_best_instructions;
use wide::u8x16;

/// The number of bytes of a stem that are looked up.
const STEM_LEN: usize = 4;
/// The number of positions that are tested at once.
const STEP: usize = 32;

type Window = [u8; STEP + STEM_LEN - 1];

/// Strings of at least three bytes.
pub(crate) struct Stems {
    buckets: &'static [&'static [&'static str]],
    tables: [[u8; 16]; STEM_LEN],
    /// The first and the third byte of each stem are above this, which rules out numbers.
    floor: u8,
}

impl Stems {
    pub(crate) const fn new(floor: u8, buckets: &'static [&'static [&'static str]]) -> Self {
        let (mut tables, mut bucket) = ([[0_u8; 16]; STEM_LEN], 0);
        while bucket < buckets.len() {
            let mut stems = buckets[bucket];
            while let [stem, rest @ ..] = stems {
                let (stem, mut entry) = (stem.as_bytes(), 0_usize);
                while entry < 16 * STEM_LEN {
                    let (at, bits) = (entry / 16, entry % 16);
                    if at >= stem.len() || stem[at] as usize % 16 == bits {
                        tables[at][bits] |= 1 << bucket;
                    }
                    entry += 1;
                }
                stems = rest;
            }
            bucket += 1;
        }
        Stems { buckets, tables, floor }
    }

    /// Whether any two bytes of the text could be the first and the third of a stem. In a table of
    /// numbers and short codes none can, which is much faster to find out than to search it.
    pub(crate) fn may_occur(&self, text: &[u8]) -> bool {
        const BLOCK_LEN: usize = 512;
        let (thirds, floor) = (text.get(2..).unwrap_or_default(), self.floor);
        with_best_instructions(
            #[inline(always)]
            move || {
                for (firsts, thirds) in text.chunks(BLOCK_LEN).zip(thirds.chunks(BLOCK_LEN)) {
                    let mut greatest = 0;
                    for at in 0..firsts.len().min(thirds.len()) {
                        greatest = greatest.max(firsts[at].min(thirds[at]));
                    }
                    if greatest > floor {
                        return true;
                    }
                }
                false
            },
        )
    }

    /// Visits each occurrence with its offset, in ascending order.
    pub(crate) fn search(&self, text: &[u8], visit: &mut dyn FnMut(usize, &str)) {
        #[cfg(target_arch = "x86_64")]
        if std::arch::is_x86_feature_detected!("avx2") {
            #[expect(unsafe_code, reason = "the compiler does not know the processor")]
            // SAFETY: the processor has these instructions.
            return unsafe { self.search_avx2(text, visit) };
        }
        self.search_with(text, visit, |window| self.test_narrow(window));
    }

    /// `test` gives a bit for each position of a window at which a stem may start.
    #[inline(always)]
    fn search_with(
        &self,
        text: &[u8],
        visit: &mut dyn FnMut(usize, &str),
        test: impl Fn(&Window) -> u32,
    ) {
        let mut rest = text;
        while let Some(window) = rest.first_chunk() {
            let positions = test(window);
            if positions != 0 {
                self.confirm(text, text.len() - rest.len(), positions, visit);
            }
            rest = &rest[STEP..];
        }
        // No stem fits after the first `STEP` of the remaining bytes.
        let mut last: Window = [0; STEP + STEM_LEN - 1];
        last[..rest.len()].copy_from_slice(rest);
        self.confirm(text, text.len() - rest.len(), test(&last), visit);
    }

    #[cold]
    fn confirm(
        &self,
        text: &[u8],
        offset: usize,
        positions: u32,
        visit: &mut dyn FnMut(usize, &str),
    ) {
        for at in super::fields::each_lane(positions.into()).map(|lane| offset + lane) {
            let lookups = self.tables.iter().zip(&text[at..]);
            let buckets = lookups.fold(u8::MAX, |all, (it, byte)| all & it[usize::from(byte % 16)]);
            for bucket in super::fields::each_lane(buckets.into()) {
                for stem in self.buckets[bucket] {
                    let found = text.get(at..at + stem.len());
                    if found.is_some_and(|it| it.eq_ignore_ascii_case(stem.as_bytes())) {
                        visit(at, stem);
                    }
                }
            }
        }
    }

    #[inline(always)]
    fn test_narrow(&self, window: &Window) -> u32 {
        let test = |start: usize| {
            let load =
                |at: usize| u8x16::from_array(std::array::from_fn(|idx| window[start + at + idx]));
            let find =
                |at: usize| u8x16::from_array(self.tables[at]).shuffle(load(at) & u8x16::splat(15));
            let excess = load(0).min(load(2)).saturating_sub(u8x16::splat(self.floor));
            let found = (find(0) & find(1) & find(2) & find(3)).min(excess);
            found.simd_eq(u8x16::splat(0)).to_bitmask()
        };
        !(test(0) | (test(16) << 16))
    }

    #[cfg(target_arch = "x86_64")]
    #[target_feature(enable = "avx2")]
    fn search_avx2(&self, text: &[u8], visit: &mut dyn FnMut(usize, &str)) {
        use std::arch::x86_64::{
            __m256i, _mm256_and_si256, _mm256_cmpeq_epi8, _mm256_min_epu8, _mm256_movemask_epi8,
            _mm256_shuffle_epi8, _mm256_subs_epu8,
        };

        use wide::bytemuck::{cast, pod_read_unaligned};

        let tables: [__m256i; STEM_LEN] = cast(self.tables.map(|table| [table; 2]));
        let [zero, low, floor]: [__m256i; 3] = cast([[0; STEP], [15; STEP], [self.floor; STEP]]);
        self.search_with(text, visit, |window| {
            let load = |at: usize| pod_read_unaligned::<__m256i>(&window[at..at + STEP]);
            let find = |at: usize| _mm256_shuffle_epi8(tables[at], _mm256_and_si256(load(at), low));
            let excess = _mm256_subs_epu8(_mm256_min_epu8(load(0), load(2)), floor);
            let buckets = _mm256_and_si256(
                _mm256_and_si256(find(0), find(1)),
                _mm256_and_si256(find(2), find(3)),
            );
            let found = _mm256_min_epu8(buckets, excess);
            !_mm256_movemask_epi8(_mm256_cmpeq_epi8(found, zero)).cast_unsigned()
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stem_is_found_at_every_position() {
        let stems = Stems::new(b'@', &[&["sum", "tota"], &["計"]]);
        for word in ["SUM", "Tota", "計"] {
            for (before, after) in (0..70).flat_map(|len| [0, 1, 2, 40].map(|after| (len, after))) {
                let filler = "cem35-doda".repeat(7);
                let text = [&filler[..before], word, &filler[..after]].concat().into_bytes();
                let mut found = Vec::new();
                stems.search(&text, &mut |at, _| found.push(at));
                stems.search_with(&text, &mut |at, _| found.push(at), |it| stems.test_narrow(it));
                assert_eq!(found, [before; 2], "{word}");
            }
        }
    }

    #[test]
    fn only_text_without_words_is_ruled_out() {
        let stems = Stems::new(b'@', &[&["sum", "I alt"], &["計"]]);
        let filler = "id07,2024-01-05T10:30:00Z,-1.5e3\n".repeat(40);
        for len in 0..filler.len() {
            assert!(!stems.may_occur(&filler.as_bytes()[..len]), "{len}");
            for (word, after) in [("SUM", ""), ("I alt", ",1"), ("計", &filler)] {
                assert!(stems.may_occur([&filler[..len], word, after].concat().as_bytes()));
            }
        }
    }
}
