//! The RLE/bit-packing hybrid encoding, which holds dictionary codes, definition levels and booleans.

use datafusion::arrow::buffer::BooleanBuffer;

use super::unpack::{unpack, value_at};
use super::{Decoding, Failure, TRUNCATED, read_varint};

/// A position in encoded values. The bytes are passed to each call.
pub(super) struct HybridDecoder {
    width: u32,
    /// The offset of the next run.
    position: usize,
    run: Run,
    /// The values of the run that were not consumed yet.
    left: usize,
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
        Ok(HybridDecoder { width: width.into(), position, run: Run::Repeated(0), left: 0 })
    }

    /// Consumes up to `count` values of one run, and returns them with their count.
    #[inline(always)]
    fn next(&mut self, bytes: &[u8], count: usize) -> Decoding<(Run, usize)> {
        while self.left == 0 {
            self.start_run(bytes)?;
        }
        let (run, count) = (self.run, count.min(self.left));
        self.left -= count;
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
            (self.run, self.left) = (Run::Repeated(value), count);
        } else {
            let (len, available) = (count.saturating_mul(width), bytes.len() - start);
            self.position += len.min(available);
            // Some writers do not pad the last run.
            self.left =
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
    pub(super) fn read(&mut self, bytes: &[u8], mut values: &mut [u32]) -> Decoding<()> {
        while !values.is_empty() {
            let (run, count) = self.next(bytes, values.len())?;
            let (part, rest) = values.split_at_mut(count);
            match run {
                Run::Repeated(value) => part.fill(value),
                Run::Packed { start, next } => unpack(&bytes[start..], self.width, next, part),
            }
            values = rest;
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
        let mut done = 0;
        while done < count {
            let (run, len) = self.next(bytes, count - done)?;
            let inside = selected.iter().take_while(|idx| (**idx as usize) < done + len).count();
            let (own, rest) = selected.split_at(inside);
            match run {
                Run::Repeated(value) => values.resize(values.len() + inside, value),
                Run::Packed { start, next } => {
                    let (bytes, width, shift) =
                        (&bytes[start..], self.width, next.wrapping_sub(done));
                    values.extend(own.iter().map(|idx| {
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

/// Decodes `count` values of one bit; `None` if all are set.
pub(super) fn read_bits(bytes: &[u8], count: usize) -> Decoding<Option<BooleanBuffer>> {
    let mut decoder = HybridDecoder::new(1, 0)?;
    let (mut words, mut done) = (Vec::<u64>::new(), 0);
    while done < count {
        let (run, len) = decoder.next(bytes, count - done)?;
        match run {
            Run::Repeated(1) if len == count => return Ok(None),
            Run::Repeated(2..) => return Err(Failure::Malformed("a level is out of range")),
            _ if done == 0 => words.resize(count / 64 + 2, 0),
            _ => {}
        }
        // At most 32 values at a time, which lie in two words.
        for offset in (0..len).step_by(32) {
            let width = len.wrapping_sub(offset).min(32) as u32;
            let bits = match run {
                Run::Repeated(value) => value.wrapping_neg() >> 32_u32.wrapping_sub(width),
                Run::Packed { start, next } => {
                    value_at(&bytes[start..], next.wrapping_add(offset), width)
                }
            };
            let at = done.wrapping_add(offset);
            let shifted = u128::from(bits) << (at % 64);
            words[at / 64] |= (shifted as u64).to_le();
            words[at / 64 + 1] = ((shifted >> 64) as u64).to_le();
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
    fn a_run_has_fewer_than_two_to_the_31_values() {
        let is_valid = |run: &[u8]| read_bits(run, 8).is_ok();
        assert!(is_valid(&[0xfe, 0xff, 0xff, 0xff, 0x0f, 1]));
        assert!(!is_valid(&[0x80, 0x80, 0x80, 0x80, 0x10, 1]));
        assert!(is_valid(&[0xff, 0xff, 0xff, 0xff, 0x01, 1]));
        assert!(!is_valid(&[0x81, 0x80, 0x80, 0x80, 0x02, 1]));
    }
}
