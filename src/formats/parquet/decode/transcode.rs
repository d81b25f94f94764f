//! The less common encodings, which are converted to PLAIN a page at a time.

use super::hybrid::read_bits;
use super::page::ByteSource;
use super::unpack::value_at;
use super::{Decoding, Failure, Storage, TRUNCATED, read_varint};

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

const MALFORMED: Failure = Failure::Malformed("malformed delta encoding");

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
        (DELTA_BINARY_PACKED, Storage::Number(len)) => {
            let values = read_deltas(bytes, &mut 0, count)?.into_iter();
            Ok(match len {
                4 => values
                    .map(|value| (value as u32).to_le_bytes())
                    .collect::<Vec<_>>()
                    .into_flattened(),
                _ => values.map(u64::to_le_bytes).collect::<Vec<_>>().into_flattened(),
            })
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

/// Decodes the first `count` values of DELTA_BINARY_PACKED, and advances `position` past them.
fn read_deltas(bytes: &[u8], position: &mut usize, count: usize) -> Decoding<Vec<u64>> {
    let zigzag = |value: u64| value >> 1 ^ (value & 1).wrapping_neg();
    let mut size = || u32::try_from(read_varint(bytes, position)?).map_err(|_| MALFORMED);
    let (block_len, miniblock_count, total) = (size()?, size()?, size()?);
    let miniblock_len = block_len.checked_div(miniblock_count).ok_or(MALFORMED)? as usize;
    if miniblock_len == 0 || !miniblock_len.is_multiple_of(8) || total as usize != count {
        return Err(MALFORMED);
    }
    let mut value = zigzag(read_varint(bytes, position)?);
    let mut values = Vec::with_capacity(count);
    values.push(value);
    while values.len() < count {
        let delta_min = zigzag(read_varint(bytes, position)?);
        let widths = bytes.get(*position..*position + miniblock_count as usize).ok_or(TRUNCATED)?;
        *position += widths.len();
        for width in widths.iter().map(|width| u32::from(*width)) {
            let len = miniblock_len.min(count - values.len());
            if len == 0 {
                break;
            }
            let packed = bytes.get(*position..).ok_or(TRUNCATED)?;
            if width > 64 || packed.len() < (len * width as usize).div_ceil(8) {
                return Err(MALFORMED);
            }
            values.extend((0..len).map(|idx| {
                let bit = idx.wrapping_mul(width as usize);
                let mut delta = u64::from(value_at(packed, bit, width.min(32)));
                if width > 32 {
                    delta |= u64::from(value_at(packed, bit + 32, width - 32)) << 32;
                }
                value = value.wrapping_add(delta_min).wrapping_add(delta);
                value
            }));
            *position += miniblock_len / 8 * width as usize;
        }
    }
    Ok(values)
}

/// Decodes lengths and bytes. With `has_prefixes`, a value starts with a part of the one before it.
fn read_byte_arrays(
    bytes: &[u8],
    count: usize,
    has_prefixes: bool,
    storage: Storage,
    source: &dyn ByteSource,
) -> Decoding<Vec<u8>> {
    let mut position = 0;
    let prefixes =
        if has_prefixes { read_deltas(bytes, &mut position, count)? } else { Vec::new() };
    let suffixes = read_deltas(bytes, &mut position, count)?;
    let lens = prefixes.iter().chain(&suffixes).map(|len| u64::from(*len as u32));
    let total = lens.fold(4 * count as u64, u64::saturating_add);
    source.check_page_size(total)?;
    let mut rest = bytes.get(position..).filter(|_| total <= u32::MAX.into()).ok_or(MALFORMED)?;
    let (mut plain, mut previous) = (Vec::with_capacity(bytes.len() + 4 * count), 0..0);
    for (idx, suffix_len) in suffixes.iter().enumerate() {
        let prefix_len = prefixes.get(idx).map_or(0, |len| *len as u32 as usize);
        let suffix = rest.split_off(..*suffix_len as u32 as usize).ok_or(TRUNCATED)?;
        let len = prefix_len + suffix.len();
        match storage {
            _ if prefix_len > previous.len() => return Err(MALFORMED),
            Storage::BigEndian(fixed) if fixed == len => {}
            Storage::ByteArray => plain.extend_from_slice(&(len as u32).to_le_bytes()),
            _ => return Err(MALFORMED),
        }
        let start = plain.len();
        plain.extend_from_within(previous.start..previous.start + prefix_len);
        plain.extend_from_slice(suffix);
        previous = start..plain.len();
    }
    Ok(plain)
}
