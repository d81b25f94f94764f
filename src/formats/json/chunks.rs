//! Parallel inspection of one JSON file by speculation.
//!
//! Where a record begins cannot be known without parsing everything before it. Each chunk guesses
//! its first record by searching for the bytes that separate the first two records of the file. A
//! guess is confirmed if the previous chunk ends exactly there; otherwise the chunk is inspected
//! again from the true position. This works for NDJSON, arrays and pretty-printed files alike.
//!
//! The confirmed positions are kept as checkpoints, at which scans split the file.

use std::sync::Arc;

use swath_common::error::{Place, Result};
use swath_common::parallel::{in_parallel, thread_count};

use super::inspect::{Findings, observe_records, too_many_keys};
use super::observe::{COLUMNS_MAX, Observer};
use super::record_options;
use super::records::{Next, Position, Records, State};
use super::shape::{Member, merge_members};
use crate::csv::dialect::CsvOptions;
use crate::source_file::SourceFile;

/// The length of a chunk. It is fixed, so that the result does not depend on the thread count.
pub(super) const CHUNK_LEN_BYTES: u64 = 4 * 1024 * 1024;
/// How far after the nominal start of a chunk its first record is searched for.
const SEARCH_LENS_BYTES: [u64; 2] = [8 * 1024, 512 * 1024];
/// Chunks are inspected in rounds of this many per thread, which bounds the memory for their shapes
/// and the work that is done after an error.
const ROUND_CHUNKS_PER_THREAD: usize = 16;
const SEPARATOR_LEN_MAX_BYTES: u64 = 256;

/// Inspects all records of an uncompressed UTF-8 file.
pub(super) fn inspect(
    file: &Arc<SourceFile>,
    options: &CsvOptions,
    chunk_len: u64,
) -> Result<Findings> {
    let starts = guess_starts(file, options, chunk_len)?;
    let end_of = |idx: usize| starts.get(idx + 1).map_or(u64::MAX, |next| next.offset);
    let thread_count = thread_count();
    let round_len = thread_count * ROUND_CHUNKS_PER_THREAD;
    let (mut findings, mut position) = (Findings::default(), Position::default());
    for first in (0..starts.len()).step_by(round_len) {
        let speculated = in_parallel(round_len.min(starts.len() - first), thread_count, |idx| {
            inspect_chunk(file, options, starts[first + idx], end_of(first + idx))
        });
        for (idx, speculated) in (first..).zip(speculated) {
            let is_confirmed = starts[idx] == Position { lines_before: 0, ..position };
            let (members, end) = match speculated {
                Some(Ok((members, end))) if is_confirmed => {
                    let lines_before = position.lines_before + end.lines_before;
                    (members, Position { lines_before, ..end })
                }
                Some(Err(error)) if idx == 0 => return Err(error),
                // An error is found again, this time with the right line number.
                _ => inspect_chunk(file, options, position, end_of(idx))?,
            };
            if position.offset > 0 && end.offset > position.offset {
                findings.checkpoints.push(position);
            }
            merge_members(&mut findings.members, &members);
            if findings.members.len() > COLUMNS_MAX {
                return Err(too_many_keys(&file.name, Place::file(&file.name)));
            }
            position = end;
        }
    }
    Ok(findings)
}

fn open(file: &Arc<SourceFile>, options: &CsvOptions, from: Position, end: u64) -> Result<Records> {
    let len = file.identity.len;
    let input = file.read_split(from.offset, end.clamp(from.offset, len), len)?;
    Ok(Records::new(input, &file.name, record_options(options), from, end))
}

/// The keys of the records that begin between `from` and `end`, and the position after them.
fn inspect_chunk(
    file: &Arc<SourceFile>,
    options: &CsvOptions,
    from: Position,
    end: u64,
) -> Result<(Vec<Member>, Position)> {
    let (mut records, mut observer) = (open(file, options, from, end)?, Observer::new(options));
    observe_records(&mut records, &mut observer, |_, _| false)?;
    Ok((observer.finish(), records.position()))
}

/// The likely first record of each chunk, beginning with the start of the file.
pub(super) fn guess_starts(
    file: &Arc<SourceFile>,
    options: &CsvOptions,
    chunk_len: u64,
) -> Result<Vec<Position>> {
    let (len, mut starts) = (file.identity.len, vec![Position::default()]);
    if len < 2 * chunk_len {
        return Ok(starts);
    }
    let Some(boundary) = find_boundary(file, options)? else { return Ok(starts) };
    let (open, finder) = (file.open()?, memchr::memmem::Finder::new(&boundary.pattern));
    for from in (1..len / chunk_len).map(|idx| idx * chunk_len) {
        for search_len in SEARCH_LENS_BYTES {
            let mut window = vec![0; search_len.min(chunk_len) as usize];
            open.read_exact_at(&mut window, from)?;
            if let Some(at) = finder.find(&window) {
                let offset = from + (at + boundary.record_at) as u64;
                starts.push(Position { offset, lines_before: 0, state: boundary.state });
                break;
            }
        }
    }
    Ok(starts)
}

/// The bytes around the start of a record.
struct Boundary {
    pattern: Vec<u8>,
    /// Where the record begins in the pattern.
    record_at: usize,
    state: State,
}

/// The boundary between the first two records, if there are two.
fn find_boundary(file: &Arc<SourceFile>, options: &CsvOptions) -> Result<Option<Boundary>> {
    let mut records = open(file, options, Position::default(), u64::MAX)?;
    // Only a reader that starts at the beginning knows that the records are not objects.
    if matches!(records.advance()?, Next::End) || records.holds_values() {
        return Ok(None);
    }
    let start = records.offset() - 1;
    if !matches!(records.advance()?, Next::Record) {
        return Ok(Some(line_boundary()));
    }
    let is_in_array = records.position().state.is_in_array();
    let record_at = records.record_offset() - start;
    if record_at > SEPARATOR_LEN_MAX_BYTES {
        return Ok(None);
    }
    let mut pattern = vec![0; record_at as usize];
    file.read_at(&mut pattern, start)?;
    let has_newline = pattern.contains(&b'\n');
    if has_newline && !is_in_array {
        return Ok(Some(line_boundary()));
    }
    // Without indentation, only the first key distinguishes a record from a nested object.
    let record = records.record();
    let first_value = record.children().next().filter(|_| !has_newline);
    let prefix_len = first_value.map_or(1, |value| value.offset());
    pattern.extend_from_slice(&record.json()[..prefix_len]);
    let state = if is_in_array { State::BeforeElement } else { State::Sequence };
    Ok(Some(Boundary { pattern, record_at: record_at as usize, state }))
}

fn line_boundary() -> Boundary {
    Boundary { pattern: b"\n{".to_vec(), record_at: 1, state: State::Sequence }
}
