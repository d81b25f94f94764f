//! Repetition and definition levels. A leaf of a nested column has an entry for each value, and one
//! for each NULL or empty list above it. The repetition level of an entry is the depth of the list
//! that it continues, and its definition level counts the optional and repeated nodes that exist.

use std::ops::Range;

use datafusion::arrow::buffer::{BooleanBuffer, Buffer, NullBuffer, OffsetBuffer};
use swath_common::cpu::with_best_instructions;

use super::hybrid::HybridDecoder;
use super::page::{PageHeader, PageKind};
use super::transcode::{BIT_PACKED, RLE};
use super::{Decoding, Failure, TRUNCATED};

/// The highest bit of a level is free, so that eight are compared in one word.
pub(super) const LEVEL_MAX: u8 = 127;
const OUT_OF_RANGE: Failure = Failure::Malformed("a level is out of range");

/// The position of a node in a nested column.
#[derive(Debug, Clone, Default)]
pub(super) struct Nesting {
    /// For each list around it, from the outermost, the definition level of an element.
    pub(super) lists: Vec<u8>,
    /// The definition level from which it is not NULL.
    pub(super) defined: u8,
}

impl Nesting {
    /// The definition level from which the array of the node has a slot, which may be NULL.
    pub(super) fn slot_level(&self) -> u8 {
        self.lists.last().copied().unwrap_or(0)
    }
}

/// The levels of some entries. Outside lists there are no repetition levels.
#[derive(Default)]
pub(super) struct Levels {
    pub(super) repetitions: Vec<u8>,
    pub(super) definitions: Vec<u8>,
}

impl Levels {
    /// Decodes the levels of a page, and returns how many bytes of `body` they take. `raw` has
    /// those of a version 2 page.
    pub(super) fn read(
        leaf: &Nesting,
        header: &PageHeader,
        raw: &[u8],
        body: &[u8],
    ) -> Decoding<(Self, usize)> {
        let (mut rest, count) = (body, header.value_count);
        let mut decode = |raw: &[u8], encoding: i32, level_max: u8| -> Decoding<Vec<u8>> {
            match (header.kind, encoding) {
                _ if level_max == 0 => Ok(Vec::new()),
                (PageKind::DataV2, _) => decode_hybrid(raw, count, level_max),
                (_, RLE) => {
                    let len = u32::from_le_bytes(*rest.first_chunk().ok_or(TRUNCATED)?) as usize;
                    let bytes = rest.split_off(..4 + len).ok_or(TRUNCATED)?;
                    decode_hybrid(&bytes[4..], count, level_max)
                }
                (_, BIT_PACKED) => decode_bit_packed(&mut rest, count, level_max),
                _ => Err(Failure::Malformed("a page has an unsupported level encoding")),
            }
        };
        let (repetitions, definitions) = raw.split_at(header.level_lens[0]);
        let levels = Levels {
            repetitions: decode(repetitions, header.level_encodings[0], leaf.lists.len() as u8)?,
            definitions: decode(definitions, header.level_encodings[1], leaf.defined)?,
        };
        Ok((levels, body.len() - rest.len()))
    }

    /// Fails if an entry continues a list without being an element that follows another one.
    /// `last` is the definition level of the entry before the page, and afterwards of its last one.
    pub(super) fn check_nesting(&self, leaf: &Nesting, last: &mut u8) -> Decoding<()> {
        let Some((first, rest)) = self.definitions.split_first() else { return Ok(()) };
        let before_page = std::mem::replace(last, *rest.last().unwrap_or(first));
        let is_valid = leaf.lists.iter().zip(0_u8..).all(|(&element, depth)| {
            let fits = |before: u8, current: u8, repetition: u8| {
                (repetition <= depth) | (before.min(current) >= element)
            };
            let entries = self.definitions.iter().zip(rest).zip(&self.repetitions[1..]);
            fits(before_page, *first, self.repetitions[0])
                && entries.fold(true, |all, ((before, current), repetition)| {
                    all & fits(*before, *current, *repetition)
                })
        });
        is_valid.then_some(()).ok_or(Failure::Malformed("the levels of a list are inconsistent"))
    }

    /// The end of the entries from `first` on in which at most `row_count` rows start, and how many
    /// do.
    pub(super) fn find_rows(&self, first: usize, row_count: usize) -> (usize, usize) {
        let (mut end, mut found) = (first, 0);
        for step in [128, 1] {
            for chunk in self.repetitions[end..].chunks(step) {
                let count = chunk.len() - count_at_least(chunk, 1);
                if found + count > row_count {
                    break;
                }
                (end, found) = (end + chunk.len(), found + count);
            }
        }
        (end, found)
    }

    /// The levels of some entries in lists.
    pub(super) fn slice(&self, entries: Range<usize>) -> Levels {
        Levels {
            repetitions: self.repetitions[entries.clone()].to_vec(),
            definitions: self.definitions[entries].to_vec(),
        }
    }

    /// Keeps the entries of the wanted rows, and returns the indices of their values. The first of
    /// `is_wanted` is about the row that started before these entries.
    pub(super) fn retain_rows(&mut self, leaf: &Nesting, is_wanted: &[bool]) -> Vec<u32> {
        let (len, defined) = (self.definitions.len(), leaf.defined);
        let (repetitions, definitions) = (&mut self.repetitions[..len], &mut self.definitions[..]);
        let (mut values, mut value_count, mut value) = (vec![0; len], 0_usize, 0_u32);
        let (mut row, mut kept) = (0_usize, 0_usize);
        for entry in 0..len {
            let (repetition, definition) = (repetitions[entry], definitions[entry]);
            row = row.wrapping_add(usize::from(repetition == 0));
            let (is_kept, has_value) = (is_wanted[row], definition == defined);
            (repetitions[kept], definitions[kept]) = (repetition, definition);
            kept = kept.wrapping_add(usize::from(is_kept));
            values[value_count] = value;
            value_count = value_count.wrapping_add(usize::from(is_kept & has_value));
            value = value.wrapping_add(u32::from(has_value));
        }
        self.repetitions.truncate(kept);
        self.definitions.truncate(kept);
        values.truncate(value_count);
        values
    }

    /// The NULLs of the leaf or of a node above it. A node is also NULL where its struct is.
    pub(super) fn nulls(&self, node: &Nesting) -> Option<NullBuffer> {
        let (all, depth, slot) = (&self.definitions, node.lists.len() as u8, node.slot_level());
        if count_at_least(all, slot) == count_at_least(all, node.defined) {
            return None;
        }
        if self.repetitions.is_empty() {
            return Some(NullBuffer::new(at_least(all, node.defined)));
        }
        let (mut slot_levels, mut count) = (vec![0; all.len()], 0_usize);
        for (&repetition, &definition) in self.repetitions.iter().zip(all) {
            slot_levels[count] = definition;
            count = count.wrapping_add(usize::from((repetition <= depth) & (definition >= slot)));
        }
        Some(NullBuffer::new(at_least(&slot_levels[..count], node.defined)))
    }

    /// The offsets of a list above the leaf.
    pub(super) fn offsets(&self, list: &Nesting) -> Decoding<OffsetBuffer<i32>> {
        let len = self.repetitions.len();
        if i32::try_from(len).is_err() {
            return Err(Failure::Malformed("the lists of a batch have too many elements"));
        }
        let (depth, slot, defined) = (list.lists.len() as u8, list.slot_level(), list.defined);
        let inner_depth = depth + 1;
        let mut offsets = vec![0_i32; len - count_at_least(&self.repetitions, inner_depth) + 1];
        let (mut count, mut end) = (0_usize, 0_i32);
        for (&repetition, &definition) in self.repetitions.iter().zip(&self.definitions) {
            count = count.wrapping_add(usize::from((repetition <= depth) & (definition >= slot)));
            end = end.wrapping_add(i32::from((repetition <= inner_depth) & (definition > defined)));
            offsets[count] = end;
        }
        offsets.truncate(count + 1);
        Ok(OffsetBuffer::new(offsets.into()))
    }
}

fn decode_hybrid(bytes: &[u8], count: usize, level_max: u8) -> Decoding<Vec<u8>> {
    const CHUNK_LEN: usize = 2048;
    let mut decoder = HybridDecoder::new(level_max.ilog2() as u8 + 1, 0)?;
    let (mut levels, mut chunk) = (vec![0_u8; count], [0_u32; CHUNK_LEN]);
    for part in levels.chunks_mut(CHUNK_LEN) {
        decoder.read(bytes, &mut chunk[..part.len()])?;
        // A run stores its level in one byte, so nothing is cut off.
        with_best_instructions(
            #[inline(always)]
            || part.iter_mut().zip(&chunk).for_each(|(level, wide)| *level = *wide as u8),
        );
    }
    check_range(levels, level_max)
}

/// This deprecated encoding starts with the highest bit of each byte.
fn decode_bit_packed(rest: &mut &[u8], count: usize, level_max: u8) -> Decoding<Vec<u8>> {
    let width = level_max.ilog2() as usize + 1;
    let bytes = rest.split_off(..(count * width).div_ceil(8)).ok_or(TRUNCATED)?;
    let append_bit = |level: u8, at: usize| (level << 1) | ((bytes[at / 8] >> (7 - at % 8)) & 1);
    let levels = (0..count).map(|idx| (idx * width..(idx + 1) * width).fold(0, append_bit));
    check_range(levels.collect(), level_max)
}

fn check_range(levels: Vec<u8>, level_max: u8) -> Decoding<Vec<u8>> {
    (count_at_least(&levels, level_max + 1) == 0).then_some(levels).ok_or(OUT_OF_RANGE)
}

pub(super) fn count_at_least(levels: &[u8], least: u8) -> usize {
    let add = |count: u8, level: &u8| count.wrapping_add(u8::from(*level >= least));
    levels.chunks(224).map(|chunk| usize::from(chunk.iter().fold(0, add))).sum()
}

pub(super) fn at_least(levels: &[u8], least: u8) -> BooleanBuffer {
    const ONES: u64 = u64::from_le_bytes([1; 8]);
    let bias = ONES * u64::from(128 - least);
    let compare = |eight: &[u8; 8]| {
        let flags = (u64::from_le_bytes(*eight).wrapping_add(bias) >> 7) & ONES;
        // The product has the flag of each byte in its highest byte.
        (flags.wrapping_mul(0x0102_0408_1020_4080) >> 56) as u8
    };
    let ((words, rest), mut last) = (levels.as_chunks::<8>(), [0_u8; 8]);
    last[..rest.len()].copy_from_slice(rest);
    let bits: Vec<u8> = words.iter().chain([&last]).map(compare).collect();
    BooleanBuffer::new(Buffer::from_slice_ref(bits), 0, levels.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_element_after_an_element_continues_a_list() {
        let leaf = Nesting { lists: vec![2, 4], defined: 5 };
        let is_valid = |pages: &[&[(u8, u8)]]| {
            let mut last = 0;
            pages.iter().all(|entries| {
                let (repetitions, definitions) = entries.iter().copied().unzip();
                Levels { repetitions, definitions }.check_nesting(&leaf, &mut last).is_ok()
            })
        };
        assert!(is_valid(&[&[(0, 0), (0, 1), (0, 2), (1, 4)], &[(2, 5), (1, 2), (0, 0)]]));
        assert!(!is_valid(&[&[(1, 3)]]));
        assert!(!is_valid(&[&[(0, 0), (1, 3)]]));
        assert!(!is_valid(&[&[(0, 3), (1, 1)]]));
        assert!(!is_valid(&[&[(0, 3), (2, 5)]]));
        assert!(!is_valid(&[&[(0, 3), (0, 1)], &[(1, 3)]]));
    }

    #[test]
    fn bit_packed_levels_start_with_the_highest_bit() {
        let decode = |level_max| decode_bit_packed(&mut &[0x05, 0x39, 0x77][..], 8, level_max).ok();
        assert_eq!(decode(7), Some(vec![0, 1, 2, 3, 4, 5, 6, 7]));
        assert_eq!(decode(6), None);
    }
}
