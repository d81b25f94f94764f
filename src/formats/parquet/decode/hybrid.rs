//! The RLE/bit-packing hybrid encoding, which holds dictionary codes, definition levels and
//! booleans.

use datafusion::arrow::buffer::BooleanBuffer;
use swath_common::cpu::with_best_instructions;

use super::unpack::{unpack, value_at, word_at};
use super::{Decoding, Failure, TRUNCATED, read_varint};

/// A repeated value is written this many times at once, so that no branch depends on the length of
/// a short run. The next runs overwrite the excess.
const FILL_LEN: usize = 32;
/// If fewer than one in this many values is selected, they are unpacked one by one.
const SPARSE_RATIO: usize = 8;
/// The values that are unpacked at a time to be selected. They stay in the L1 cache.
const BLOCK_LEN: usize = 2048;

/// A position in encoded values. The bytes are passed to each call.
#[derive(Clone, Copy)]
pub(super) struct HybridDecoder {
    width: u32,
    /// The offset of the next run.
    position: usize,
    run: Run,
    /// The values of the run that were not consumed yet.
    remaining: usize,
}

#[derive(Clone, Copy)]
enum Run {
    Repeated(u32),
    /// The offset of the bytes of the run, and the index of the next value in them.
    Packed {
        start: usize,
        next: usize,
    },
}

impl HybridDecoder {
    pub(super) fn new(width: u8, position: usize) -> Decoding<Self> {
        if width > 32 {
            return Err(Failure::Malformed("dictionary codes have more than 32 bits"));
        }
        Ok(HybridDecoder { width: width.into(), position, run: Run::Repeated(0), remaining: 0 })
    }

    /// Runs a loop with the best instructions on a copy of the position, which stays in registers.
    #[inline(always)]
    fn advance<T>(&mut self, work: impl FnOnce(&mut Self) -> T) -> T {
        with_best_instructions(
            #[inline(always)]
            || {
                let mut decoder = *self;
                let result = work(&mut decoder);
                *self = decoder;
                result
            },
        )
    }

    /// Consumes the next run if it repeats a value at most `count_max` times and has a header of
    /// one byte, and returns the value and its count. Clustered columns consist of such runs.
    #[inline(always)]
    fn next_short_repeat(&mut self, bytes: &[u8], count_max: usize) -> Option<(u32, usize)> {
        let word = u64::from_le_bytes(*bytes.get(self.position..)?.first_chunk()?);
        let count = usize::from(word as u8 / 2);
        if self.remaining != 0 || word & 0x81 != 0 || count.wrapping_sub(1) >= count_max {
            return None;
        }
        let len = self.width.div_ceil(8) % 8;
        self.position = self.position.wrapping_add(len as usize + 1);
        Some((((word >> 8) & !(u64::MAX << (len * 8))) as u32, count))
    }

    /// Consumes up to `count` values of one run, and returns them with their count.
    #[inline(always)]
    fn next(&mut self, bytes: &[u8], count: usize) -> Decoding<(Run, usize)> {
        if let Some((value, count)) = self.next_short_repeat(bytes, count) {
            return Ok((Run::Repeated(value), count));
        }
        while self.remaining == 0 {
            self.start_run(bytes)?;
        }
        let (run, count) = (self.run, count.min(self.remaining));
        self.remaining -= count;
        if let Run::Packed { next, .. } = &mut self.run {
            *next += count;
        }
        Ok((run, count))
    }

    #[inline(always)]
    fn start_run(&mut self, bytes: &[u8]) -> Decoding<()> {
        let mut position = self.position;
        let header = read_varint(bytes, &mut position)?;
        // A run has fewer than 2^31 values, and a packed run counts them in groups of eight.
        if header >> (32 - 3 * (header & 1)) != 0 {
            return Err(Failure::Malformed("a run of values is too long"));
        }
        // Zeros can only be padding after the last run.
        if header == 0 {
            return Err(TRUNCATED);
        }
        let count = (header >> 1) as usize;
        let (start, width) = (position, self.width as usize);
        if header & 1 == 0 {
            self.position = start.wrapping_add(width.div_ceil(8));
            if self.position > bytes.len() {
                return Err(TRUNCATED);
            }
            let value = value_at(&bytes[start..], 0, self.width.next_multiple_of(8));
            (self.run, self.remaining) = (Run::Repeated(value), count);
        } else {
            let (len, available) = (count.saturating_mul(width), bytes.len() - start);
            self.position = start + len.min(available);
            // Some writers do not pad the last run.
            self.remaining =
                if len <= available { count.saturating_mul(8) } else { available * 8 / width };
            self.run = Run::Packed { start, next: 0 };
        }
        Ok(())
    }

    pub(super) fn skip(&mut self, bytes: &[u8], mut count: usize) -> Decoding<()> {
        let mut decoder = *self;
        while count > 0 {
            count -= decoder.next(bytes, count)?.1;
            count = decoder.skip_short_repeats(bytes, count);
        }
        *self = decoder;
        Ok(())
    }

    /// Skips short repeated runs among the next `count` values, and returns how many are left.
    #[inline(always)]
    fn skip_short_repeats(&mut self, bytes: &[u8], mut count: usize) -> usize {
        while let Some((_, len)) = self.next_short_repeat(bytes, count) {
            count = count.wrapping_sub(len);
        }
        count
    }

    /// Fills `values` with the next values.
    pub(super) fn read(&mut self, bytes: &[u8], values: &mut [u32]) -> Decoding<()> {
        self.advance(
            #[inline(always)]
            |decoder| decoder.read_runs(bytes, values),
        )
    }

    #[inline(always)]
    fn read_runs(&mut self, bytes: &[u8], mut values: &mut [u32]) -> Decoding<()> {
        while !values.is_empty() {
            let (run, count) = self.next(bytes, values.len())?;
            match run {
                Run::Repeated(value) if count <= FILL_LEN && values.len() >= FILL_LEN => {
                    values[..FILL_LEN].copy_from_slice(&[value; FILL_LEN]);
                }
                Run::Repeated(value) => values[..count].fill(value),
                Run::Packed { start, next } => {
                    unpack(&bytes[start..], self.width, next, &mut values[..count]);
                }
            }
            values = &mut values[count..];
        }
        Ok(())
    }

    /// Consumes `count` values, and appends those at the ascending indices `selected`.
    pub(super) fn read_selected(
        &mut self,
        bytes: &[u8],
        count: usize,
        mut selected: &[u32],
        values: &mut Vec<u32>,
    ) -> Decoding<()> {
        if selected.len() * SPARSE_RATIO < count {
            let known = values.len();
            values.resize(known + selected.len(), 0);
            let done = self.advance(
                #[inline(always)]
                |decoder| decoder.read_sparse(bytes, count, selected, &mut values[known..]),
            )?;
            return self.skip(bytes, count - done);
        }
        values.reserve(selected.len());
        let (mut block, mut done) = ([0_u32; BLOCK_LEN], 0);
        while let Some(&first) = selected.first() {
            let is_inside = |idx: &u32| ((*idx - first) as usize) < BLOCK_LEN;
            let (inside, rest) = selected.split_at(selected.partition_point(is_inside));
            let len = (inside[inside.len() - 1] - first) as usize + 1;
            self.skip(bytes, first as usize - done)?;
            self.read(bytes, &mut block[..len])?;
            let block = &block;
            let value = move |idx: &u32| block[idx.wrapping_sub(first) as usize % BLOCK_LEN];
            values.extend(inside.iter().map(value));
            (selected, done) = (rest, first as usize + len);
        }
        self.skip(bytes, count - done)
    }

    /// Unpacks only the selected ones of `count` values. Returns how many values it consumed.
    #[inline(always)]
    fn read_sparse(
        &mut self,
        bytes: &[u8],
        count: usize,
        selected: &[u32],
        values: &mut [u32],
    ) -> Decoding<usize> {
        let (values, width) = (&mut values[..selected.len()], self.width.min(32));
        let (mut at, mut done) = (0, 0);
        while at < selected.len() {
            let wanted = selected[at] as usize;
            let first = wanted - self.skip_short_repeats(bytes, wanted - done);
            let (run, len) = self.next(bytes, count - first)?;
            done = first + len;
            match run {
                Run::Repeated(value) => {
                    while at < selected.len() && (selected[at] as usize) < done {
                        values[at] = value;
                        at += 1;
                    }
                }
                Run::Packed { start, next } => {
                    let (packed, shift) = (&bytes[start..], next.wrapping_sub(first));
                    while at < selected.len() && (selected[at] as usize) < done {
                        let idx = (selected[at] as usize).wrapping_add(shift);
                        values[at] = value_at(packed, idx.wrapping_mul(width as usize), width);
                        at += 1;
                    }
                }
            }
        }
        Ok(done)
    }
}

/// Decodes `count` values; `None` if they are malformed.
pub fn read_hybrid(bytes: &[u8], width: u8, count: usize) -> Option<Vec<u32>> {
    let mut values = vec![0; count];
    HybridDecoder::new(width, 0).ok()?.read(bytes, &mut values).ok().map(|()| values)
}

/// Decodes `count` values of one bit; `None` if all are set.
pub(super) fn read_bits(bytes: &[u8], count: usize) -> Decoding<Option<BooleanBuffer>> {
    with_best_instructions(
        #[inline(always)]
        || read_bit_runs(bytes, count),
    )
}

#[inline(always)]
fn read_bit_runs(bytes: &[u8], count: usize) -> Decoding<Option<BooleanBuffer>> {
    let mut decoder = HybridDecoder::new(1, 0)?;
    let (mut words, mut done, mut cleared) = (Vec::<u64>::new(), 0, 0_u64);
    while done < count {
        let (run, len) = decoder.next(bytes, count - done)?;
        match run {
            Run::Repeated(1) if len == count => return Ok(None),
            Run::Repeated(2..) => return Err(Failure::Malformed("a level is out of range")),
            _ if done == 0 => words.resize(count / 64 + 2, u64::MAX),
            _ => {}
        }
        // All bits start out set. Runs clear them 64 at a time.
        if !matches!(run, Run::Repeated(1)) {
            let (packed, mut bit) = match run {
                Run::Repeated(_) => (&bytes[..0], 0),
                Run::Packed { start, next } => (&bytes[start..], next),
            };
            let (first, end) = (done / 64, done / 64 + len.div_ceil(64));
            let (mut left, mut carry) = (len, 0_u64);
            for word in &mut words[first..end] {
                let zeros = !(word_at(packed, bit) | u64::MAX.unbounded_shl(left as u32));
                let shifted = u128::from(zeros) << (done % 64);
                *word ^= (shifted as u64 | carry).to_le();
                (carry, cleared) = ((shifted >> 64) as u64, cleared | zeros);
                (bit, left) = (bit.wrapping_add(64), left.wrapping_sub(64));
            }
            words[end] ^= carry.to_le();
        }
        done += len;
    }
    Ok((cleared != 0).then(|| BooleanBuffer::new(words.into(), 0, count)))
}

#[cfg(test)]
mod tests {
    use super::super::fuzzing::sample::Random;
    use super::*;

    /// Runs of both kinds and many lengths, and their values, which are below `end`.
    fn random_runs(random: &mut Random, width: usize, end: usize) -> (Vec<u8>, Vec<u32>) {
        let (mut bytes, mut values) = (Vec::<u8>::new(), Vec::<u32>::new());
        while values.len() < 20_000 {
            let (len, is_packed) = (random.pick(&[1, 2, 9, 32, 63, 64, 300]), random.below(4) == 0);
            match len * 2 + usize::from(is_packed) {
                header @ ..128 => bytes.push(header as u8),
                header => bytes.extend([header as u8 | 0x80, (header >> 7) as u8]),
            }
            if is_packed {
                let run: Vec<u32> = (0..len * 8).map(|_| random.below(end) as u32).collect();
                let bit = |at: usize| (run[at / width] >> (at % width)) & 1 == 1;
                let packed = BooleanBuffer::collect_bool(run.len() * width, bit);
                bytes.extend_from_slice(&packed.values()[..len * width]);
                values.extend(run);
            } else {
                let value = random.below(end) as u32;
                bytes.extend_from_slice(&value.to_le_bytes()[..width.div_ceil(8)]);
                values.resize(values.len() + len, value);
            }
        }
        (bytes, values)
    }

    #[test]
    fn runs_are_selected_in_steps_of_any_length() {
        let mut random = Random::new(1);
        for width in 0..=32_usize {
            let end = 1_usize << width.min(12);
            let (bytes, values) = random_runs(&mut random, width, end);
            for step in [61, 4096, 9001] {
                let mut reader = HybridDecoder::new(width as u8, 0).expect("a valid width");
                for part in values.chunks(step) {
                    let (percent, mut found) = (random.pick(&[0, 1, 10, 30, 100]), Vec::new());
                    let rows: Vec<u32> =
                        (0..part.len() as u32).filter(|_| random.below(100) < percent).collect();
                    reader.read_selected(&bytes, part.len(), &rows, &mut found).expect("valid");
                    assert_eq!(found, Vec::from_iter(rows.iter().map(|row| part[*row as usize])));
                }
            }
            if width == 1 {
                let bits = read_bits(&bytes, values.len()).expect("valid runs").expect("zeros");
                assert!(bits.iter().map(u32::from).eq(values));
            }
        }
    }

    #[test]
    fn repeated_runs_are_read_in_steps_of_any_length() {
        for width in [0_u8, 1, 8, 11, 24, 32] {
            let (mut bytes, mut expected) = (Vec::<u8>::new(), Vec::<u32>::new());
            for len in 1..64_u8 {
                let value = (u64::from(len) * 0x9e37_79b9 % (1_u64 << width)) as u32;
                bytes.push(len * 2);
                bytes.extend_from_slice(&value.to_le_bytes()[..usize::from(width.div_ceil(8))]);
                expected.resize(expected.len() + usize::from(len), value);
            }
            for step in [1, 31, 32, 33, 5000] {
                let mut decoder = HybridDecoder::new(width, 0).expect("a valid width");
                let mut values = vec![7_u32; expected.len()];
                for part in values.chunks_mut(step) {
                    decoder.read(&bytes, part).expect("valid runs");
                }
                assert_eq!(values, expected, "width {width}, step {step}");
            }
            if width == 1 {
                let bits = read_bits(&bytes, expected.len()).expect("valid runs").expect("zeros");
                assert!(bits.iter().map(u32::from).eq(expected));
            }
        }
    }

    #[test]
    fn a_run_has_fewer_than_two_to_the_31_values() {
        let is_valid = |run: &[u8]| read_bits(run, 8).is_ok();
        assert!(is_valid(&[0xfe, 0xff, 0xff, 0xff, 0x0f, 1]));
        assert!(!is_valid(&[0x80, 0x80, 0x80, 0x80, 0x10, 1]));
        assert!(is_valid(&[0xff, 0xff, 0xff, 0xff, 0x01, 1]));
        assert!(!is_valid(&[0x81, 0x80, 0x80, 0x80, 0x02, 1]));
    }
}
