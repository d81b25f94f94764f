//! Fuzz target: damaged pages give an error or valid arrays, and never other values than the
//! `parquet` crate finds in them. Deeply nested columns are compared only while undamaged.
//!
//! Random bytes are almost never a page, so an input selects a valid file and lists edits to it:
//!
//! ```text
//! file (2 bytes)  selection seed (1)  { kind (1)  position (2)  new bytes (1 to 32) } ...
//! ```

use std::cell::Cell;
use std::panic::{self, AssertUnwindSafe};
use std::sync::{Once, OnceLock};

use bytes::Bytes;
use datafusion::arrow::array::{Array, ArrayRef, AsArray};
use parquet::basic::Compression;

use super::super::page::{PageKind, PageReader};
use super::super::transcode::{BIT_PACKED, DELTA_BYTE_ARRAY, DELTA_LENGTH_BYTE_ARRAY};
use super::nested;
use super::sample::{Random, Sample, codecs, random_int96_file};
use crate::parquet::thrift::{LIST, STRUCT, Thrift};

/// The first samples are values or lists of values. The others nest structs, lists and maps.
const SIMPLE_SAMPLE_COUNT: usize = 1024;
const SAMPLE_COUNT: usize = SIMPLE_SAMPLE_COUNT + 512;

/// Decodes the column chunk that `input` describes, whole and in selections.
pub fn check_parquet_pages(input: &[u8]) {
    let Some((&[low, high, seed], edits)) = input.split_first_chunk::<3>() else { return };
    let idx = usize::from(u16::from_le_bytes([low, high])) % SAMPLE_COUNT;
    let sample = sample(idx);
    let bytes = apply_edits(sample, edits);
    let all = sample.read(bytes.clone());
    let mut random = Random::new(seed.into());
    if idx >= SIMPLE_SAMPLE_COUNT && bytes != sample.bytes {
        // Damaged leaves can disagree about their parents, so there is no one right result.
        _ = sample.check_selections(&mut random, bytes, None);
        return;
    }
    let selections = sample.check_selections(&mut random, bytes.clone(), all.as_ref().ok());
    let rows = match all {
        Ok(rows) => rows,
        Err(error) => return assert!(bytes != sample.bytes, "a valid file fails: {error}"),
    };
    selections.expect("a part of a valid column is valid");
    if bytes == sample.bytes {
        assert_eq!(Some(rows), sample.read_with_reference(bytes));
    } else if can_compare(sample, bytes.clone(), &rows)
        && let Some(Some(expected)) = catch_quietly(|| sample.read_with_reference(bytes))
    {
        assert_eq!(&rows, &expected, "{:?}", sample.row_group().column(0));
    }
}

/// Small files, so that edits often hit headers and levels. Most are not compressed.
fn sample(idx: usize) -> &'static Sample {
    static SAMPLES: [OnceLock<Sample>; SAMPLE_COUNT] = [const { OnceLock::new() }; SAMPLE_COUNT];
    SAMPLES[idx].get_or_init(|| {
        let mut random = Random::new(idx as u64);
        let value_count_max = random.pick(&[10, 70, 400]);
        if idx >= SIMPLE_SAMPLE_COUNT {
            return nested::random_sample(&mut random, value_count_max);
        }
        let value_count = 1 + random.below(value_count_max);
        if idx % 32 == 31 {
            return Sample::from_file(random_int96_file(&mut random, value_count));
        }
        let codec = codecs().get(random.below(20)).copied().unwrap_or(Compression::UNCOMPRESSED);
        Sample::new(&mut random, value_count, codec)
    })
}

/// Overwrites parts of column chunks. The bits of a kind select where positions count from, how
/// far they reach, whether the new bytes replace or flip the old ones, and how many they are.
fn apply_edits(sample: &Sample, mut edits: &[u8]) -> Bytes {
    let (chunks, mut bytes) = (sample.row_group().columns(), sample.bytes.to_vec());
    while let Some((&[kind, low, high], rest)) = edits.split_first_chunk::<3>() {
        let chunk = &chunks[usize::from(high) % chunks.len()];
        let (start, len) = chunk.byte_range();
        let end = (start + len) as usize;
        let base = if kind & 1 == 0 { start as usize } else { chunk.data_page_offset() as usize };
        let reach = (end - base).min(if kind & 2 == 0 { 64 } else { usize::MAX });
        let at = base + usize::from(u16::from_le_bytes([low, high])) % reach;
        let count = [1, 1, 1, 1, 2, 4, 8, 32][usize::from(kind >> 5)];
        let (new, rest) = rest.split_at(rest.len().min(count));
        for (old, new) in bytes[at..end].iter_mut().zip(new) {
            *old = if kind & 4 == 0 { *new } else { *old ^ (1_u8 << (*new % 8)) };
        }
        edits = rest;
    }
    bytes.into()
}

/// Whether the `parquet` crate is a reference for a damaged chunk that we have decoded to `rows`.
/// It allocates whatever a page declares, also in the parts that our decoder had no need to check.
fn can_compare(sample: &Sample, mut bytes: Bytes, rows: &ArrayRef) -> bool {
    let chunk = sample.row_group().column(0);
    let values = rows.as_list_opt::<i32>().map_or(rows, |lists| lists.values());
    let entry_count = chunk.num_values() as usize;
    let missing_count = entry_count - (values.len() - values.null_count());
    let (mut pages, mut seen_count) = (PageReader::new(chunk), 0);
    let mut header_start = chunk.byte_range().0;
    while let Ok(header) = pages.next_header(&mut bytes) {
        let is_data = matches!(header.kind, PageKind::Data | PageKind::DataV2);
        // We do not look at the values of a page that has only NULLs.
        let has_unchecked_lengths = header.value_count <= missing_count
            && matches!(header.encoding, DELTA_LENGTH_BYTE_ARRAY | DELTA_BYTE_ARRAY);
        // The crate reads BIT_PACKED levels from the lowest bit on, unlike the specification.
        if header.level_encodings.contains(&BIT_PACKED)
            || has_unchecked_lengths
            || has_collection(&mut Thrift(&bytes[header_start as usize..]), true)
            || header.value_count > entry_count
            || pages.read_body(&mut bytes, &header, &mut Vec::new()).is_err()
        {
            return false;
        }
        header_start = header.body.end;
        seen_count += if is_data { header.value_count } else { 0 };
    }
    seen_count == entry_count
}

/// Whether damage has put a list, set or map into a page header. The `parquet` crate skips their
/// Boolean elements as if they took no bytes, and then looks for the values in the wrong place.
fn has_collection(thrift: &mut Thrift<'_>, is_top_level: bool) -> bool {
    let mut is_found = false;
    thrift.fields(|thrift, id, kind| {
        match if is_top_level && (5..=8).contains(&id) { STRUCT } else { kind } {
            STRUCT => is_found = has_collection(thrift, false),
            LIST..STRUCT => is_found = true,
            _ => thrift.skip(kind, 0)?,
        }
        (!is_found).then_some(())
    });
    is_found
}

/// Catches a panic without calling the panic hook, which under libFuzzer ends the process.
fn catch_quietly<T>(work: impl FnOnce() -> T) -> Option<T> {
    thread_local! {
        static IS_QUIET: Cell<bool> = const { Cell::new(false) };
    }
    static WRAP_HOOK: Once = Once::new();
    WRAP_HOOK.call_once(|| {
        let hook = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            if !IS_QUIET.get() {
                hook(info);
            }
        }));
    });
    IS_QUIET.set(true);
    let result = panic::catch_unwind(AssertUnwindSafe(work));
    IS_QUIET.set(false);
    result.ok()
}

#[cfg(test)]
mod tests {
    use swath_testing::mutations::check_mutations;

    use super::*;

    #[test]
    fn damaged_pages_give_an_error_or_the_values_of_the_parquet_crate() {
        let mut random = Random::new(1);
        let inputs: Vec<Vec<u8>> = (0..SAMPLE_COUNT as u16)
            .map(|file| {
                let rest = (0..5).map(|_| random.below(256) as u8);
                file.to_le_bytes().into_iter().chain(rest).collect()
            })
            .collect();
        check_mutations(check_parquet_pages, &inputs, 15);
    }

    #[test]
    fn a_wrong_field_type_in_a_header_does_not_shift_the_values() {
        let sample = sample(765);
        let damaged = sample.read(apply_edits(sample, &[0, 11, 0, 0x17]));
        assert_eq!(damaged.ok(), sample.read_with_reference(sample.bytes.clone()));
    }

    #[test]
    fn a_data_page_with_the_header_of_an_index_page_is_an_error() {
        let sample = sample(554);
        assert!(sample.read(apply_edits(sample, &[0xa0, 15, 0, 0, 0x1c, 0, 0])).is_err());
    }

    #[test]
    fn a_zeroed_run_header_in_the_levels_is_an_error() {
        let sample = sample(350);
        assert!(sample.read(apply_edits(sample, &[0, 26, 0, 0])).is_err());
    }
}
