//! The less common encodings, which are converted to PLAIN a page at a time.

use super::delta::{read_byte_arrays, read_deltas};
use super::hybrid::read_bits;
use super::page::ByteSource;
use super::{Decoding, Failure, Storage, TRUNCATED};

/// The numbers of the encodings in `parquet.thrift`.
pub(super) const PLAIN: i32 = 0;
pub(super) const PLAIN_DICTIONARY: i32 = 2;
pub(super) const RLE: i32 = 3;
pub(super) const BIT_PACKED: i32 = 4;
const DELTA_BINARY_PACKED: i32 = 5;
pub(super) const DELTA_LENGTH_BYTE_ARRAY: i32 = 6;
pub(super) const DELTA_BYTE_ARRAY: i32 = 7;
pub(super) const RLE_DICTIONARY: i32 = 8;
const BYTE_STREAM_SPLIT: i32 = 9;

/// The PLAIN encoding of the `count` values of a page.
pub(super) fn to_plain(
    encoding: i32,
    storage: Storage,
    bytes: &[u8],
    count: usize,
    source: &dyn ByteSource,
) -> Decoding<Vec<u8>> {
    if count == 0 {
        return Ok(Vec::new());
    }
    source.check_page_size(count as u64 * if storage == Storage::Bits { 1 } else { 8 })?;
    match (encoding, storage) {
        (RLE, Storage::Bits) => Ok(match read_bits(bytes.get(4..).ok_or(TRUNCATED)?, count)? {
            Some(bits) => bits.values().to_vec(),
            None => vec![u8::MAX; count.div_ceil(8)],
        }),
        (DELTA_BINARY_PACKED, Storage::Number(4)) => {
            Ok(read_deltas(bytes, &mut 0, count, |it| (it as u32).to_le_bytes())?.into_flattened())
        }
        (DELTA_BINARY_PACKED, Storage::Number(_)) => {
            Ok(read_deltas(bytes, &mut 0, count, u64::to_le_bytes)?.into_flattened())
        }
        (BYTE_STREAM_SPLIT, Storage::Number(len) | Storage::BigEndian(len)) => {
            if bytes.len() / len < count {
                return Err(TRUNCATED);
            }
            let mut plain = vec![0; count * len];
            for (at, stream) in bytes.chunks_exact(bytes.len() / len).take(len).enumerate() {
                plain[at..].iter_mut().step_by(len).zip(stream).for_each(|(to, from)| *to = *from);
            }
            Ok(plain)
        }
        (DELTA_LENGTH_BYTE_ARRAY, Storage::ByteArray)
        | (DELTA_BYTE_ARRAY, Storage::ByteArray | Storage::BigEndian(_)) => {
            read_byte_arrays(bytes, count, encoding == DELTA_BYTE_ARRAY, storage, source)
        }
        _ => Err(Failure::Malformed("a page has an unsupported encoding")),
    }
}
