//! Definition levels and dictionary codes, in Parquet's hybrid of run-length encoding and bit packing.

use datafusion::arrow::buffer::NullBuffer;

/// The values of a bit-packed run. Some readers expect its header to be one byte.
const PACKED_MAX: usize = 63 * 8;
const REPEATED_MIN: usize = 16;

/// Starts a version 1 page of an optional flat column.
pub(crate) fn write_levels(nulls: Option<&NullBuffer>, row_count: usize, out: &mut Vec<u8>) {
    let start = out.len() + size_of::<u32>();
    out.resize(start, 0);
    match nulls.filter(|nulls| nulls.null_count() > 0) {
        // Validity bits are levels that are already packed.
        Some(nulls) if nulls.null_count() < row_count => {
            for bits in nulls.inner().sliced()[..row_count.div_ceil(8)].chunks(PACKED_MAX / 8) {
                out.push((bits.len() << 1 | 1) as u8);
                out.extend_from_slice(bits);
            }
        }
        nulls => {
            write_run_header(row_count, out);
            out.push(u8::from(nulls.is_none()));
        }
    }
    let len = (out.len() - start) as u32;
    out[start - size_of::<u32>()..start].copy_from_slice(&len.to_le_bytes());
}

/// Writes the codes of a page, whose dictionary has `value_count` values.
pub(crate) fn write_codes(codes: &[u32], value_count: usize, out: &mut Vec<u8>) {
    let width = value_count.saturating_sub(1).max(1).ilog2() + 1;
    out.push(width as u8);
    write_hybrid(codes, width, out);
}

fn write_run_header(count: usize, out: &mut Vec<u8>) {
    let mut header = count << 1;
    while header >= 0x80 {
        out.push(header as u8 | 0x80);
        header >>= 7;
    }
    out.push(header as u8);
}

fn write_hybrid(mut values: &[u32], width: u32, out: &mut Vec<u8>) {
    let repeats = |values: &[u32]| values.iter().take_while(|it| **it == values[0]).count();
    let starts_run =
        |values: &[u32]| values.get(..REPEATED_MIN).is_some_and(|it| repeats(it) == it.len());
    while !values.is_empty() {
        let count;
        if starts_run(values) {
            count = repeats(values);
            write_run_header(count, out);
            out.extend(&values[0].to_le_bytes()[..width.div_ceil(8) as usize]);
        } else {
            let most = values.len().min(PACKED_MAX);
            count = (8..most).step_by(8).find(|at| starts_run(&values[*at..])).unwrap_or(most);
            out.push((count.div_ceil(8) << 1 | 1) as u8);
            let end = out.len() + count.div_ceil(8) * width as usize;
            let mut word = 0_u64;
            let mut bits = 0;
            for value in &values[..count] {
                (word, bits) = (word | u64::from(*value) << bits, bits + width);
                if bits >= u32::BITS {
                    out.extend((word as u32).to_le_bytes());
                    (word, bits) = (word >> u32::BITS, bits - u32::BITS);
                }
            }
            out.extend(word.to_le_bytes());
            out.resize(end, 0);
        }
        values = &values[count..];
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};
    use swath_formats::parquet::decode::read_hybrid;

    use super::*;

    #[test]
    fn encoded_values_read_back() {
        let mut random = StdRng::seed_from_u64(1);
        for width in 1..=20 {
            for run_max in [1, 20, 300] {
                let mut values = Vec::new();
                while values.len() < 1200 + width as usize {
                    let len = values.len() + random.random_range(1..=run_max);
                    values.resize(len, random.random_range(0..1_u32 << width));
                }
                let mut bytes = Vec::new();
                write_hybrid(&values, width, &mut bytes);
                assert_eq!(read_hybrid(&bytes, width as u8, values.len()), Some(values));
            }
        }
    }
}
