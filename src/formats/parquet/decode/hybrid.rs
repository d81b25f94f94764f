//! The RLE/bit-packing hybrid encoding, which holds dictionary codes, definition levels and
//! booleans.

use datafusion::arrow::buffer::BooleanBuffer;
use swath_common::cpu::with_best_instructions;

use super::unpack::{unpack, value_at};
use super::{Decoding, Failure, TRUNCATED, read_varint};

/// A repeated value is written this many times at once, so that no branch depends on the length of
/// a short run. The next runs overwrite the excess.
const FILL_LEN: usize = 32;

/// A position in encoded values. The bytes are passed to each call.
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

    /// Consumes the next run if it repeats a value at most `count_max` times and has a header of
    /// one byte, and returns the value and its count. Clustered columns consist of such runs.
    #[inline(always)]
    fn next_short_repeat(&mut self, bytes: &[u8], count_max: usize) -> Option<(u32, usize)> {
        let word = u64::from_le_bytes(*bytes.get(self.position..)?.first_chunk()?);
        let count = usize::from(word as u8 / 2);
        if self.remaining != 0 || word & 0x81 != 0 || count == 0 || count > count_max {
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
        let header = read_varint(bytes, &mut self.position)?;
        // A run has fewer than 2^31 values, and a packed run counts them in groups of eight.
        if header >> (32 - 3 * (header & 1)) != 0 {
            return Err(Failure::Malformed("a run of values is too long"));
        }
        // Zeros can only be padding after the last run.
        if header == 0 {
            return Err(TRUNCATED);
        }
        let count = (header >> 1) as usize;
        let (start, width) = (self.position, self.width as usize);
        if header & 1 == 0 {
            self.position = start.wrapping_add(width.div_ceil(8));
            if self.position > bytes.len() {
                return Err(TRUNCATED);
            }
            let value = value_at(&bytes[start..], 0, self.width.next_multiple_of(8));
            (self.run, self.remaining) = (Run::Repeated(value), count);
        } else {
            let (len, available) = (count.saturating_mul(width), bytes.len() - start);
            self.position += len.min(available);
            // Some writers do not pad the last run.
            self.remaining =
                if len <= available { count.saturating_mul(8) } else { available * 8 / width };
            self.run = Run::Packed { start, next: 0 };
        }
        Ok(())
    }

    pub(super) fn skip(&mut self, bytes: &[u8], mut count: usize) -> Decoding<()> {
        while count > 0 {
            count -= self.next(bytes, count)?.1;
        }
        Ok(())
    }

    /// Fills `values` with the next values.
    pub(super) fn read(&mut self, bytes: &[u8], values: &mut [u32]) -> Decoding<()> {
        with_best_instructions(
            #[inline(always)]
            || self.read_runs(bytes, values),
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
        values.reserve(selected.len());
        let mut done = 0;
        while done < count {
            let (run, len) = self.next(bytes, count - done)?;
            let inside = selected.iter().take_while(|idx| (**idx as usize) < done + len).count();
            let (in_run, rest) = selected.split_at(inside);
            match run {
                _ if in_run.is_empty() => {}
                Run::Repeated(value) => values.extend(in_run.iter().map(|_| value)),
                Run::Packed { start, next } => {
                    let (bytes, width, shift) =
                        (&bytes[start..], self.width, next.wrapping_sub(done));
                    values.extend(in_run.iter().map(|idx| {
                        let bit = (*idx as usize).wrapping_add(shift).wrapping_mul(width as usize);
                        value_at(bytes, bit, width)
                    }));
                }
            }
            (selected, done) = (rest, done + len);
        }
        Ok(())
    }
}

/// Decodes `count` values; `None` if they are malformed.
pub fn read_hybrid(bytes: &[u8], width: u8, count: usize) -> Option<Vec<u32>> {
    let mut values = vec![0; count];
    HybridDecoder::new(width, 0).ok()?.read(bytes, &mut values).ok().map(|()| values)
}

/// Decodes `count` values of one bit; `None` if all are set.
pub(super) fn read_bits(bytes: &[u8], count: usize) -> Decoding<Option<BooleanBuffer>> {
    let mut decoder = HybridDecoder::new(1, 0)?;
    let (mut words, mut done) = (Vec::<u64>::new(), 0);
    while done < count {
        let (run, len) = decoder.next(bytes, count - done)?;
        match run {
            Run::Repeated(1) if len == count => return Ok(None),
            Run::Repeated(2..) => return Err(Failure::Malformed("a level is out of range")),
            _ if done == 0 => words.resize(count / 64 + 2, u64::MAX),
            _ => {}
        }
        // All bits start out set. At most 32 are cleared at a time, which lie in two words.
        let mut offset = if matches!(run, Run::Repeated(1)) { len } else { 0 };
        while offset < len {
            let width = len.wrapping_sub(offset).min(32) as u32;
            let bits = match run {
                Run::Repeated(_) => 0,
                Run::Packed { start, next } => {
                    value_at(&bytes[start..], next.wrapping_add(offset), width)
                }
            };
            let at = done.wrapping_add(offset);
            let zeros = u128::from(!(u64::from(bits) | (u64::MAX << width))) << (at % 64);
            words[at / 64] ^= (zeros as u64).to_le();
            words[at / 64 + 1] ^= ((zeros >> 64) as u64).to_le();
            offset = offset.wrapping_add(32);
        }
        done += len;
    }
    Ok(Some(BooleanBuffer::new(words.into(), 0, count))
        .filter(|bits| bits.count_set_bits() < count))
}

#[cfg(test)]
mod tests {
    use super::*;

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
