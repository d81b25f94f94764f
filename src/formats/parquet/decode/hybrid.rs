//! The RLE/bit-packing hybrid encoding, which holds dictionary codes, definition levels and booleans.

use datafusion::arrow::array::BooleanBufferBuilder;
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
    #[inline]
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

    fn start_run(&mut self, bytes: &[u8]) -> Decoding<()> {
        let header = read_varint(bytes, &mut self.position)?;
        let count = (header >> 1).min(u32::MAX.into()) as usize;
        let (start, width) = (self.position, self.width as usize);
        if header & 1 == 0 {
            self.position += width.div_ceil(8);
            let value = bytes.get(start..self.position).ok_or(TRUNCATED)?;
            let value = value.iter().rev().fold(0, |value, byte| value << 8 | u32::from(*byte));
            (self.run, self.left) = (Run::Repeated(value), count);
        } else {
            // Some writers do not pad the last run.
            let len = count.saturating_mul(width).min(bytes.len() - start);
            self.position += len;
            self.left = (len * 8).checked_div(width).unwrap_or(count.saturating_mul(8));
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
    let mut bits = BooleanBufferBuilder::new(0);
    while bits.len() < count {
        match decoder.next(bytes, count - bits.len())? {
            (Run::Repeated(1), len) if len == count => return Ok(None),
            (Run::Repeated(value @ (0 | 1)), len) => bits.append_n(len, value == 1),
            (Run::Repeated(_), _) => return Err(Failure::Malformed("a level is out of range")),
            (Run::Packed { start, next }, len) => {
                bits.append_packed_range(next..next + len, &bytes[start..]);
            }
        }
    }
    Ok(Some(bits.finish()).filter(|bits| bits.count_set_bits() < count))
}
