//! SIMD structural scanner: finds delimiters and newlines outside quotes, 64 bytes at a time.
//!
//! ```text
//! 64 bytes -> bitmasks of delimiters, newlines, quotes and carriage returns
//!          -> quotes paired by prefix XOR
//!          -> positions of delimiters and newlines outside quotes
//! ```
//!
//! Pairing quotes is correct only if every quote is in a position that RFC 4180 allows. The scanner
//! stops at the first one that is not, and [`super::tokenizer`], which accepts the deviations found
//! in real files, handles that record. (Bitmasks and prefix XOR as in Langdale and Lemire, "Parsing
//! Gigabytes of JSON per Second", VLDB Journal 28, 2019.)

mod dictionary;
pub(crate) mod fields;
pub(crate) mod numbers;
pub(crate) mod stems;
pub(crate) mod strings;

use fields::Span;
use swath_common::cpu::{BLOCK_LEN, equal_bytes, find_bytes, prefix_xor_by_steps};
use wide::{u8x16, u32x8};

use super::dialect::Dialect;

/// The number of blocks that are classified at once. Their masks fit in the L1 cache.
const BLOCKS_MAX: usize = 32;

/// The only escape character that is supported, besides a doubled quote.
const ESCAPE: u8 = b'\\';

/// The classes of 64 bytes, with one bit for each byte and the first byte in the lowest bit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Masks {
    delimiter: u64,
    newline: u64,
    quote: u64,
    carriage_return: u64,
}

type Scan = fn(&Scanner, &[u8], bool, &mut Structure);

/// Finds the structure of records in one dialect.
#[derive(Debug, Clone)]
pub(crate) struct Scanner {
    delimiter: u8,
    quote: Option<u8>,
    /// Whether quotes are escaped with [`ESCAPE`] instead of being doubled.
    has_escape: bool,
    scan: Scan,
}

/// The ends of the fields and records in a text that starts with a record.
#[derive(Debug, Default)]
pub(crate) struct Structure {
    /// The offset of the byte after each field, which is also the byte before the next field. The
    /// first entry is the offset before the text. Only `field_count` further entries are valid.
    ends: Vec<u32>,
    field_count: usize,
    /// For each complete record: the number of fields up to its end, and the offset after it.
    pub(crate) records: Vec<(u32, u32)>,
    /// Whether the scan stopped at a misplaced quote, so the next record needs the tokenizer.
    pub(crate) is_irregular: bool,
    /// False only if the records contain no carriage return.
    has_returns: bool,
    /// False only if every record is a single line.
    pub(crate) has_quoted_newlines: bool,
}

/// The offset before the first byte.
const BEFORE_TEXT: u32 = u32::MAX;

impl Structure {
    /// Where a field begins and ends in the text.
    #[inline(always)]
    pub(crate) fn span(&self, field: usize) -> Span {
        let ends = &self.ends[field..field.wrapping_add(2)];
        Span { before: ends[0], end: ends[1] }
    }

    fn clear(&mut self) {
        self.ends.resize(self.ends.len().max(1), 0);
        self.ends[0] = BEFORE_TEXT;
        self.field_count = 0;
        self.records.clear();
        (self.is_irregular, self.has_returns, self.has_quoted_newlines) = (false, false, false);
    }

    /// Adds the records that end in the blocks at `offset`. Takes the number of fields before these
    /// blocks, and returns the number up to their end.
    #[inline(always)]
    fn push_records(
        &mut self,
        ends: &[u64],
        masks: &[Masks],
        mut field_count: u32,
        mut offset: u32,
    ) -> u32 {
        let mut records = std::mem::take(&mut self.records);
        for block in 0..ends.len() {
            let mut newlines = ends[block] & masks[block].newline;
            while newlines != 0 {
                let upto = newlines ^ newlines.wrapping_sub(1);
                records.push((
                    field_count.wrapping_add((ends[block] & upto).count_ones()),
                    offset.wrapping_add(upto.count_ones()),
                ));
                newlines &= !upto;
            }
            field_count = field_count.wrapping_add(ends[block].count_ones());
            offset = offset.wrapping_add(BLOCK_LEN as u32);
        }
        self.records = records;
        field_count
    }

    /// Adds the field ends in the blocks at `offset`, which are given as bitmasks.
    ///
    /// It always writes eight offsets for every eight bytes, because a branch on the number of
    /// fields would be unpredictable.
    #[inline(always)]
    fn push_ends(
        &mut self,
        blocks: &[u64],
        offset: u32,
        add: &impl Fn(Offsets, Offsets) -> Offsets,
    ) {
        let mut offsets = [offset; 8];
        let mut next = self.field_count + 1;
        let room = next + blocks.len() * BLOCK_LEN;
        if self.ends.len() < room {
            self.ends.resize(2 * room, 0);
        }
        let ends = &mut self.ends[..];
        for block in blocks {
            let Some(room) = ends[next..].first_chunk_mut::<BLOCK_LEN>() else { break };
            let mut count = 0_usize;
            for byte in 0..8 {
                let bits = (block >> (8 * byte)) as u8;
                let eight = add(SET_BITS[usize::from(bits)], offsets);
                if let Some(slots) = room[count..].first_chunk_mut() {
                    *slots = eight;
                }
                count += bits.count_ones() as usize;
                offsets = add(offsets, [8; 8]);
            }
            next = next.wrapping_add(count);
        }
        self.field_count = next - 1;
    }
}

/// A vector of offsets.
type Offsets = [u32; 8];

/// For each byte value, the indices of its set bits.
static SET_BITS: [Offsets; 256] = {
    let (mut table, mut at) = ([[0; 8]; 256], 0_usize);
    while at < 256 * 8 {
        let (byte, bit) = (at / 8, at % 8);
        if byte >> bit & 1 == 1 {
            table[byte][(byte & ((1 << bit) - 1)).count_ones() as usize] = bit as u32;
        }
        at += 1;
    }
    table
};

impl Scanner {
    /// Returns a scanner, or `None` if the dialect cannot be parsed by pairing quotes.
    pub(crate) fn new(dialect: &Dialect) -> Option<Self> {
        let delimiter = dialect.delimiter?;
        let escape = dialect.escape.filter(|escape| Some(*escape) != dialect.quote);
        let is_plain = dialect.newline == b'\n'
            && dialect.comment.is_none()
            && escape.is_none_or(|escape| escape == ESCAPE && escape != delimiter);
        let is_plain = is_plain && dialect.has_plain_delimiter();
        let ends_lines = |byte| matches!(byte, Some(b'\n' | b'\r'));
        let is_plain = is_plain && !ends_lines(Some(delimiter)) && !ends_lines(dialect.quote);
        is_plain.then(|| Scanner {
            delimiter,
            quote: dialect.quote,
            has_escape: escape.is_some(),
            scan: best_scan(),
        })
    }

    /// Scans `text`, which starts with a record. Without `positions`, fields are only counted.
    pub(crate) fn scan(&self, text: &[u8], positions: bool, found: &mut Structure) {
        (self.scan)(self, text, positions, found);
    }

    /// The body of the scan. It is inlined so that it uses the target features of its caller.
    #[inline(always)]
    fn scan_with(
        &self,
        text: &[u8],
        positions: bool,
        found: &mut Structure,
        classify: impl Fn(&[[u8; BLOCK_LEN]], &mut [Masks; BLOCKS_MAX]),
        prefix_xor: impl Fn(u64) -> u64,
        add: impl Fn(Offsets, Offsets) -> Offsets,
    ) {
        found.clear();
        let doubling = if self.has_escape { 0 } else { u64::MAX };
        let mut carry = Carry { may_open: 1, doubling, ..Carry::default() };
        let mut masks = [Masks::default(); BLOCKS_MAX];
        let (blocks, tail) = text.as_chunks::<BLOCK_LEN>();
        let (mut offset, mut last) = (0, [[0; BLOCK_LEN]]);
        last[0][..tail.len()].copy_from_slice(tail);
        let whole = blocks.chunks(BLOCKS_MAX).map(|chunk| (chunk, u64::MAX));
        for (chunk, valid) in whole.chain([(&last[..], (1 << tail.len()) - 1)]) {
            classify(chunk, &mut masks);
            if self.has_escape {
                for (block, masks) in chunk.iter().zip(&mut masks) {
                    masks.quote &= !carry.find_escaped(block);
                }
            }
            let (masks, mut ends) = (&masks[..chunk.len()], [0; BLOCKS_MAX]);
            let ends = &mut ends[..chunk.len()];
            let (mut quotes, mut returns) = (carry.inside | carry.closed | carry.closed_return, 0);
            for block in 0..masks.len() {
                quotes |= masks[block].quote;
                returns |= masks[block].carriage_return;
                ends[block] = (masks[block].delimiter | masks[block].newline) & valid;
            }
            found.has_returns |= returns != 0;
            if quotes == 0 {
                carry.may_open = ends[ends.len() - 1] >> 63;
            } else {
                for block in 0..masks.len() {
                    if !carry.step(&masks[block], valid, &mut ends[block], &prefix_xor) {
                        ends[block + 1..].fill(0);
                        found.is_irregular = true;
                        break;
                    }
                }
                found.has_quoted_newlines = carry.quoted_newlines != 0;
            }
            carry.field_count = found.push_records(ends, masks, carry.field_count, offset);
            if positions {
                found.push_ends(ends, offset, &add);
            }
            if found.is_irregular {
                return;
            }
            offset += (chunk.len() * BLOCK_LEN) as u32;
        }
    }
}

/// The state that is carried from one block to the next.
#[derive(Debug, Default)]
struct Carry {
    /// All ones inside quotes, else 0.
    inside: u64,
    /// 1 if a quote may open in the first byte.
    may_open: u64,
    /// 1 if the byte before closed a quoted field.
    closed: u64,
    /// 1 if the two bytes before were a closing quote and a return.
    closed_return: u64,
    /// 1 if the first byte follows an escape.
    escaped: u64,
    /// All ones if a quote may follow a closing quote, else 0.
    doubling: u64,
    quoted_newlines: u64,
    field_count: u32,
}

impl Carry {
    /// The bytes of a block that follow an escape. A quote among them is an ordinary character,
    /// also outside quotes, because it is not the first byte of its field.
    #[inline(always)]
    fn find_escaped(&mut self, block: &[u8; BLOCK_LEN]) -> u64 {
        let mut escaped = std::mem::take(&mut self.escaped);
        let mut escapes = find_bytes(block, [ESCAPE])[0] & !escaped;
        while escapes != 0 {
            let first = 1_u64 << escapes.trailing_zeros();
            escaped |= first << 1;
            escapes &= !(first | escaped);
            self.escaped = first >> 63;
        }
        escaped
    }

    /// Removes the positions inside quotes from the `ends` of one block. Returns false if the
    /// scanner must stop.
    #[inline(always)]
    fn step(
        &mut self,
        masks: &Masks,
        valid: u64,
        ends: &mut u64,
        prefix_xor: &impl Fn(u64) -> u64,
    ) -> bool {
        let quote = masks.quote & valid;
        let inside = prefix_xor(quote) ^ self.inside;
        let ends_outside = *ends & !inside;
        self.quoted_newlines |= masks.newline & inside;
        let (opens, closes) = (quote & inside, quote & !inside);
        let may_open = ((ends_outside | closes) << 1) | self.may_open;
        let after_close = (closes << 1) | self.closed;
        let return_after_close = after_close & masks.carriage_return;
        let after_return = (return_after_close << 1) | self.closed_return;
        let allowed =
            masks.delimiter | masks.newline | (masks.quote & self.doubling) | masks.carriage_return;
        let misplaced =
            ((opens & !may_open) | (after_close & !allowed) | (after_return & !masks.newline))
                & valid;
        if misplaced != 0 {
            let before = (1 << misplaced.trailing_zeros()) - 1;
            *ends = ends_outside & before;
            return false;
        }
        self.inside = ((inside as i64) >> 63) as u64;
        self.may_open = (ends_outside | closes) >> 63;
        self.closed = closes >> 63;
        self.closed_return = return_after_close >> 63;
        *ends = ends_outside;
        true
    }
}

fn best_scan() -> Scan {
    #[cfg(target_arch = "x86_64")]
    if std::arch::is_x86_feature_detected!("avx2")
        && std::arch::is_x86_feature_detected!("bmi1")
        && std::arch::is_x86_feature_detected!("popcnt")
        && std::arch::is_x86_feature_detected!("pclmulqdq")
    {
        return avx2::scan;
    }
    scan_narrow
}

/// Scans with 128-bit vectors, which all 64-bit targets have as SSE2 or NEON.
fn scan_narrow(scanner: &Scanner, text: &[u8], positions: bool, found: &mut Structure) {
    let [delimiter, newline, carriage_return] = [scanner.delimiter, b'\n', b'\r'].map(u8x16::splat);
    let quote = scanner.quote.map(u8x16::splat);
    let classify = |blocks: &[[u8; BLOCK_LEN]], masks: &mut [Masks; BLOCKS_MAX]| {
        for (block, masks) in blocks.iter().zip(masks) {
            let equal = |wanted: u8x16| equal_bytes(block, wanted);
            *masks = Masks {
                delimiter: equal(delimiter),
                newline: equal(newline),
                quote: quote.map_or(0, equal),
                carriage_return: equal(carriage_return),
            };
        }
    };
    let add = |one, other| (u32x8::from_array(one) + u32x8::from_array(other)).to_array();
    scanner.scan_with(text, positions, found, classify, prefix_xor_by_steps, add);
}

/// The scalar implementation, which is the test oracle of the others.
#[cfg(test)]
fn scan_scalar(scanner: &Scanner, text: &[u8], positions: bool, found: &mut Structure) {
    let classify = |blocks: &[[u8; BLOCK_LEN]], masks: &mut [Masks; BLOCKS_MAX]| {
        for (block, masks) in blocks.iter().zip(masks) {
            let mut found = Masks::default();
            for (idx, &byte) in block.iter().enumerate() {
                found.delimiter |= u64::from(byte == scanner.delimiter) << idx;
                found.newline |= u64::from(byte == b'\n') << idx;
                found.quote |= u64::from(Some(byte) == scanner.quote) << idx;
                found.carriage_return |= u64::from(byte == b'\r') << idx;
            }
            *masks = found;
        }
    };
    let add = |one: Offsets, other: Offsets| std::array::from_fn(|idx| one[idx] + other[idx]);
    scanner.scan_with(text, positions, found, classify, prefix_xor_by_steps, add);
}

#[cfg(target_arch = "x86_64")]
mod avx2 {
    use std::arch::x86_64::{
        __m256i, _mm_clmulepi64_si128, _mm_cvtsi128_si64, _mm_set_epi64x, _mm_set1_epi8,
        _mm256_add_epi32, _mm256_cmpeq_epi8, _mm256_movemask_epi8, _mm256_set1_epi8,
    };

    use wide::bytemuck::cast;

    use super::{BLOCK_LEN, BLOCKS_MAX, Masks, Scanner, Structure};

    pub(crate) fn scan(scanner: &Scanner, text: &[u8], positions: bool, found: &mut Structure) {
        #[expect(unsafe_code, reason = "the compiler does not know the processor")]
        // SAFETY: `best_scan` returns this function only if the CPU has all of these features.
        unsafe {
            scan_blocks(scanner, text, positions, found);
        }
    }

    #[target_feature(enable = "avx2,bmi1,popcnt,pclmulqdq")]
    fn scan_blocks(scanner: &Scanner, text: &[u8], positions: bool, found: &mut Structure) {
        let classify = |blocks: &[[u8; BLOCK_LEN]], masks: &mut [Masks; BLOCKS_MAX]| {
            classify(scanner, blocks, masks);
        };
        // Carry-less multiplication by all ones computes the prefix XOR.
        let prefix_xor = |bits: u64| {
            let bits = _mm_set_epi64x(0, bits.cast_signed());
            let product = _mm_clmulepi64_si128::<0>(bits, _mm_set1_epi8(-1));
            _mm_cvtsi128_si64(product).cast_unsigned()
        };
        let add = |one, other| cast(_mm256_add_epi32(cast(one), cast(other)));
        scanner.scan_with(text, positions, found, classify, prefix_xor, add);
    }

    #[target_feature(enable = "avx2")]
    fn classify(scanner: &Scanner, blocks: &[[u8; BLOCK_LEN]], masks: &mut [Masks; BLOCKS_MAX]) {
        let splat = |byte: u8| _mm256_set1_epi8(byte.cast_signed());
        let delimiter = splat(scanner.delimiter);
        let quote = scanner.quote.map(splat);
        let (newline, carriage_return) = (splat(b'\n'), splat(b'\r'));
        for (block, masks) in blocks.iter().zip(masks) {
            let [low, high]: [__m256i; 2] = cast(*block);
            let equal = |wanted: __m256i| {
                let low = _mm256_movemask_epi8(_mm256_cmpeq_epi8(low, wanted)).cast_unsigned();
                let high = _mm256_movemask_epi8(_mm256_cmpeq_epi8(high, wanted)).cast_unsigned();
                u64::from(low) | (u64::from(high) << 32)
            };
            *masks = Masks {
                delimiter: equal(delimiter),
                newline: equal(newline),
                quote: quote.map_or(0, equal),
                carriage_return: equal(carriage_return),
            };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::csv::tokenizer::Tokenizer;

    /// The next of a fixed sequence of pseudo-random numbers (SplitMix64).
    fn next_random(state: &mut u64) -> u64 {
        *state = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = *state;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    fn random_text(state: &mut u64, len: usize, quote_share: u64) -> Vec<u8> {
        (0..len)
            .map(|_| match next_random(state) % 16 {
                0..3 => b',',
                3..5 => b'\n',
                5 => b'\r',
                6 | 7 if next_random(state) % 8 < quote_share => b'"',
                8 => b' ',
                9 | 10 => ESCAPE,
                _ => b'a',
            })
            .collect()
    }

    /// Every record that the scanner accepts is split exactly as the tokenizer splits it.
    fn check(text: &[u8], scanner: &Scanner) {
        let escape = scanner.has_escape.then_some(ESCAPE);
        let tokenizer = Tokenizer::new(&Dialect { escape, ..Dialect::default() });
        let (mut found, mut counted) = (Structure::default(), Structure::default());
        scanner.scan(text, true, &mut found);
        scanner.scan(text, false, &mut counted);
        assert_eq!((&found.records, found.is_irregular), (&counted.records, counted.is_irregular));
        let (mut start, mut fields_before, mut fields) = (0, 0, Vec::new());
        for &(field_count, end) in &found.records {
            let used = tokenizer.record(&text[start..], true, &mut fields);
            assert_eq!(used, Ok(Some(end as usize - start)), "{:?}", String::from_utf8_lossy(text));
            let indices = fields_before..field_count as usize;
            assert_eq!(indices.len(), fields.len());
            for (field, idx) in fields.iter().zip(indices) {
                let std::ops::Range { start: first, end: stop } = found.span(idx).range();
                assert!(first - start <= field.start && field.start <= first - start + 1);
                let between = &text[start + field.end..stop];
                let are_ends = between.iter().all(|byte| matches!(byte, b'"' | b'\r'));
                assert!(are_ends, "{field:?} ends before {stop}");
            }
            (start, fields_before) = (end as usize, field_count as usize);
        }
        // The remaining text has a misplaced quote or is an incomplete record.
        if !found.is_irregular && start < text.len() {
            let rest = tokenizer.record(&text[start..], false, &mut fields);
            assert_eq!(rest, Ok(None), "{:?}", String::from_utf8_lossy(&text[start..]));
        }
    }

    #[test]
    fn scanner_agrees_with_tokenizer() {
        let best = Scanner::new(&Dialect::default()).expect("plain");
        let narrow = Scanner { scan: scan_narrow, ..best.clone() };
        let mut state = 1;
        for round in 0..20_000 {
            let len = (next_random(&mut state) % 300) as usize;
            let text = random_text(&mut state, len, round % 9);
            check(&text, &best);
            check(&text, &narrow);
            check(&text, &Scanner { has_escape: true, ..best.clone() });
        }
        for len in 0..2 * BLOCK_LEN {
            let text = "a".repeat(len) + r#",b\,"\",\\\"\\",c\""# + "\n";
            let (scanner, mut found) =
                (Scanner { has_escape: true, ..best.clone() }, Structure::default());
            scanner.scan(text.as_bytes(), true, &mut found);
            assert_eq!(found.records, [(4, text.len() as u32)]);
        }
        for (text, is_irregular) in [
            ("a,\"b\"\"c\"\r\n\"\",\"\n\"\n", false),
            ("5\" pipe,x\n", true),
            ("\"a\" ,b\n", true),
            ("\"a\"\rb\n", true),
        ] {
            let mut found = Structure::default();
            best.scan(text.as_bytes(), true, &mut found);
            assert_eq!(found.is_irregular, is_irregular, "{text:?}");
            check(text.as_bytes(), &best);
        }
    }

    #[test]
    fn simd_agrees_with_scalar() {
        let best = Scanner::new(&Dialect::default()).expect("plain");
        let narrow = Scanner { scan: scan_narrow, ..best.clone() };
        let scalar = Scanner { scan: scan_scalar, ..best.clone() };
        let mut state = 7;
        for round in 0..16 * 4 * BLOCK_LEN {
            let (offset, len) = (round % 16, round / 16);
            let text = random_text(&mut state, offset + len, round as u64 % 9);
            let structure = |scanner: &Scanner| {
                let mut found = Structure::default();
                scanner.scan(&text[offset..], true, &mut found);
                let fields: Vec<_> =
                    (0..found.field_count).map(|idx| found.span(idx).range()).collect();
                (fields, found.records, found.is_irregular)
            };
            let expected = structure(&scalar);
            assert_eq!(structure(&best), expected);
            assert_eq!(structure(&narrow), expected);
        }
    }
}
