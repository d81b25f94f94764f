//! The check of the totals of a whole file. Threads summarize its chunks, and the summaries are
//! compared with the totals in the order of the file.
//!
//! A chunk is assumed to start after a newline. If that was inside quotes, the chunk before it ends
//! elsewhere, and it is summarized again. So the result does not depend on the number of threads.

use std::io::Read;
use std::sync::Arc;

use swath_common::error::{Error, Result};
use swath_common::parallel::{fill_in_parallel, map_in_parallel, thread_count};

use super::dialect::Dialect;
use super::open_decoded;
use super::reader::RECORD_LEN_MAX_BYTES;
use super::shape::summary::{Summarizer, Summary, Suspects};
use super::shape::totals::{TotalScan, Totals};
use super::shape::{Excerpt, Shape};
use super::sniff::sample::read_records;
use crate::compression::Compression;
use crate::source_file::SourceFile;

/// The unit of work, which also bounds the search after a slight suspicion.
const CHUNK_LEN_BYTES: usize = 512 * 1024;
/// The chunks that are in memory at once, for each thread and in all.
const CHUNKS_PER_THREAD: usize = 4;
const CHUNKS_MAX: usize = 64;
/// The rows that start in this many first bytes may be the totals of those below them.
const HEAD_LEN_BYTES: usize = 1024;

/// The data of a file, for reading it once more.
pub(crate) struct Replay {
    pub(super) file: Arc<SourceFile>,
    compression: Compression,
    /// The offset of the data in the decoded file.
    start: u64,
}

impl Replay {
    pub(super) fn new(file: &Arc<SourceFile>, compression: Compression, start: u64) -> Self {
        Replay { file: Arc::clone(file), compression, start }
    }

    /// Compares the rows that may be totals with the sums of the others. Returns `None` if a stream
    /// was too long to keep.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub(super) fn check_totals(&self, dialect: &Dialect, shape: &Shape) -> Result<Option<Totals>> {
        if !self.file.is_rereadable() {
            return Ok(None);
        }
        let mut suspects = shape.suspects.clone();
        loop {
            let Some(totals) = self.read_totals(dialect, shape, &suspects)? else {
                suspects.columns.fill(true);
                continue;
            };
            if totals.is_own_output && shape.total_rows.is_none() {
                return Ok(Some(totals));
            }
            if totals.has_inner_sums && !suspects.needs_each_row {
                suspects.needs_each_row = true;
            } else if !totals.is_partial || totals.is_empty() {
                return Ok(Some(totals));
            }
            suspects.has_only_doubts = false;
        }
    }

    /// Returns `None` if a row needs the sums of more columns.
    fn read_totals(
        &self,
        dialect: &Dialect,
        shape: &Shape,
        suspects: &Suspects,
    ) -> Result<Option<Totals>> {
        if !suspects.has_only_doubts {
            self.file.make_repeatable()?;
        }
        let (mut data, mut line_count) =
            open_decoded(&self.file, self.compression, dialect, self.start)?;
        let head_len = if suspects.has_doubts { CHUNK_LEN_BYTES } else { HEAD_LEN_BYTES };
        let head_end =
            if suspects.needs_each_row { u64::MAX } else { self.start + head_len as u64 };
        let summarizer = Summarizer::new(dialect, shape, suspects, head_end);
        let wanted_len = match suspects.has_only_doubts {
            true => CHUNK_LEN_BYTES,
            false => CHUNK_LEN_BYTES * CHUNKS_MAX.min(CHUNKS_PER_THREAD * thread_count()),
        };
        let (file_name, newline) = (self.file.name.as_str(), dialect.newline);
        let mut scan = TotalScan::new(shape.quoting, &shape.formula_totals);
        let (mut text, mut offset, mut kept_len) = (Vec::new(), self.start, 0);
        loop {
            if self.is_local_text(dialect) {
                let start = offset + kept_len as u64;
                let len = self.file.identity.len.saturating_sub(start).min(wanted_len as u64);
                text.resize(kept_len + len as usize, 0);
                self.read_in_parallel(&mut text[kept_len..], start)?;
            } else {
                text.truncate(kept_len);
                let read = data.by_ref().take(wanted_len as u64).read_to_end(&mut text);
                read.map_err(|error| Error::io("read", file_name, &error))?;
            }
            let (truncated, mut used) = (text.len() == kept_len + wanted_len, 0);
            let summarize = |(start, end): (usize, usize)| {
                let is_cut = truncated || end < text.len();
                summarizer.summarize(&text[start..end], offset + start as u64, is_cut)
            };
            let chunks = guess_chunks(&text, kept_len, newline);
            let guesses = map_in_parallel(chunks.clone(), thread_count(), summarize);
            for ((start, end), guess) in chunks.into_iter().zip(guesses) {
                let summary = if start == used { guess } else { summarize((used, end)) };
                let (offset, first_line) = (offset + used as u64, Some(line_count + 1));
                let chunk = Excerpt { file_name, text: &text[used..], newline, offset, first_line };
                if !add_summary(&mut scan, &summary, &chunk, dialect, shape, suspects) {
                    return Ok(None);
                }
                used += summary.len;
                line_count += summary.line_count;
            }
            kept_len = text.len() - used;
            // The reader reports a record that is malformed or too long.
            if !truncated || suspects.has_only_doubts || kept_len > RECORD_LEN_MAX_BYTES {
                let mut totals = scan.finish();
                totals.is_partial = truncated && suspects.has_only_doubts;
                return Ok(Some(totals));
            }
            text.copy_within(used.., 0);
            offset += used as u64;
        }
    }

    fn is_local_text(&self, dialect: &Dialect) -> bool {
        self.file.path().is_some()
            && self.compression == Compression::None
            && dialect.encoding == encoding_rs::UTF_8
    }

    fn read_in_parallel(&self, buffer: &mut [u8], offset: u64) -> Result<()> {
        let thread_count = thread_count().min(buffer.len() / CHUNK_LEN_BYTES);
        fill_in_parallel(buffer, thread_count, |range, part| -> Result<()> {
            let mut bytes =
                self.file.read_range(offset + range.start as u64, offset + range.end as u64)?;
            bytes.read_exact(part).map_err(|error| Error::io("read", &self.file.name, &error))
        })
    }
}

/// The start and the end of each chunk of a text whose first bytes are left from earlier chunks.
fn guess_chunks(text: &[u8], kept_len: usize, newline: u8) -> Vec<(usize, usize)> {
    let ends = (kept_len + CHUNK_LEN_BYTES..text.len()).step_by(CHUNK_LEN_BYTES);
    let after_line = |end: usize| memchr::memrchr(newline, &text[..end]).map_or(0, |at| at + 1);
    let starts = std::iter::once(0).chain(ends.clone().map(after_line));
    starts.zip(ends.chain([text.len()])).collect()
}

/// Returns false if a row needs the sums of more columns.
fn add_summary(
    scan: &mut TotalScan,
    summary: &Summary,
    chunk: &Excerpt<'_>,
    dialect: &Dialect,
    shape: &Shape,
    suspects: &Suspects,
) -> bool {
    let (mut counted_len, mut first_line) = (0, chunk.first_line);
    for (block, range) in &summary.parts {
        scan.add_block(block);
        if range.is_empty() {
            continue;
        }
        let lines = memchr::memchr_iter(chunk.newline, &chunk.text[counted_len..range.start]);
        first_line = first_line.map(|line| line + lines.count() as u64);
        counted_len = range.start;
        let (text, offset) = (&chunk.text[range.clone()], chunk.offset + range.start as u64);
        let records = read_records(dialect, text, false, usize::MAX);
        let rows = shape.filter.select(&records, text);
        if rows.iter().any(|row| suspects.lacks_column_of(row)) {
            return false;
        }
        scan.add_rows(&rows, &Excerpt { text, offset, first_line, ..*chunk });
    }
    true
}
