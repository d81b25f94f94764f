//! Reads beyond the sample that decide the shape of a file: its end, and all rows if it has totals.

use std::io::{self, Cursor, Read};
use std::sync::Arc;

use parking_lot::Mutex;
use swath_common::error::{Error, Result};

use super::dialect::Dialect;
use super::reader::RECORD_LEN_MAX_BYTES;
use super::shape::footer::Footer;
use super::shape::tail::Tail;
use super::shape::totals::{TotalScan, Totals};
use super::shape::{Excerpt, Shape};
use super::sniff::Sniffed;
use super::sniff::sample::read_records;
use super::{count_newlines, open_decoded};
use crate::compression::Compression;
use crate::source_file::SourceFile;

/// Up to this size, a file is read whole to find the line number for a note.
const COUNTED_LEN_MAX_BYTES: u64 = 16 * 1024 * 1024;
/// Up to this size, the data of a stream is kept, to check a total at its end.
const RECORDED_LEN_MAX_BYTES: usize = 32 * 1024 * 1024;
const CHUNK_LEN_BYTES: usize = 128 * 1024;

/// Resolves a pending footer from the end of a seekable file.
pub(super) fn resolve_footer(file: &Arc<SourceFile>, sniffed: &mut Sniffed) -> Result<()> {
    let Sniffed { dialect, names, shape, data_start, notes, .. } = sniffed;
    let (dialect, data_start) = (&*dialect, *data_start);
    if !matches!(shape.footer, Footer::Pending { .. }) {
        return Ok(());
    }
    let (len, newline) = (file.identity.len, dialect.newline);
    let offset = len.saturating_sub(shape.footer.tail_len() as u64).max(data_start);
    let mut text = vec![0; len.saturating_sub(offset) as usize];
    file.read_at(&mut text, offset)?;
    let excerpt = Excerpt { file_name: &file.name, text: &text, newline, offset, first_line: None };
    let tail = Tail { excerpt, is_complete: offset == data_start, dialect, names };
    let data = Replay::new(file, Compression::None, data_start);
    let first_line =
        || (len <= COUNTED_LEN_MAX_BYTES).then(|| count_newlines(file, offset, newline) + 1);
    notes.extend(tail.resolve(shape, |shape| data.check_totals(dialect, shape), first_line)?);
    Ok(())
}

/// The data that has been read from a stream; `None` once it is too long.
type Recording = Arc<Mutex<Option<Vec<u8>>>>;

/// The data of a file, for reading it once more.
pub(crate) struct Replay {
    file: Arc<SourceFile>,
    compression: Compression,
    /// The offset of the data in the decoded file.
    start: u64,
    /// Of a stream: its data, and the number of lines before it.
    recorded: Option<(Recording, u64)>,
}

impl Replay {
    pub(super) fn new(file: &Arc<SourceFile>, compression: Compression, start: u64) -> Self {
        Replay { file: Arc::clone(file), compression, start, recorded: None }
    }

    /// Keeps what is read from `data`, which cannot be opened again.
    pub(super) fn record(
        &mut self,
        data: Box<dyn Read + Send>,
        lines_before: u64,
    ) -> Box<dyn Read + Send> {
        let recording = Arc::new(Mutex::new(Some(Vec::new())));
        self.recorded = Some((Arc::clone(&recording), lines_before));
        Box::new(Recorder { data, recording })
    }

    /// Compares every row with the sums of its neighbors. Returns `None` if a stream was too long
    /// to keep.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub(super) fn check_totals(&self, dialect: &Dialect, shape: &Shape) -> Result<Option<Totals>> {
        let (mut data, mut line_count): (Box<dyn Read + Send>, u64) = match &self.recorded {
            Some((recording, lines_before)) => {
                let Some(text) = recording.lock().take() else { return Ok(None) };
                (Box::new(Cursor::new(text)), *lines_before)
            }
            None => open_decoded(&self.file, self.compression, dialect, self.start)?,
        };
        let (file_name, newline) = (self.file.name.as_str(), dialect.newline);
        let (mut scan, mut text, mut offset) =
            (TotalScan::new(shape.quoting, &shape.formula_totals), Vec::new(), self.start);
        loop {
            let wanted = CHUNK_LEN_BYTES.max(text.len());
            let read = data.by_ref().take(wanted as u64).read_to_end(&mut text);
            let truncated = read.map_err(|error| Error::io("read", file_name, &error))? == wanted;
            let records = read_records(dialect, &text, truncated, usize::MAX);
            let first_line = Some(line_count + 1);
            let excerpt = Excerpt { file_name, text: &text, newline, offset, first_line };
            scan.add_rows(&shape.filter.select(&records, &text), &excerpt);
            let used = records.last().map_or(0, |record| record.end);
            // The reader reports a record that is malformed or too long.
            if !truncated || text.len() - used > RECORD_LEN_MAX_BYTES {
                return Ok(Some(scan.finish()));
            }
            drop(records);
            line_count += memchr::memchr_iter(newline, &text[..used]).count() as u64;
            offset += used as u64;
            text.drain(..used);
        }
    }
}

struct Recorder {
    data: Box<dyn Read + Send>,
    recording: Recording,
}

impl Read for Recorder {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.data.read(buffer)?;
        let mut recording = self.recording.lock();
        recording.take_if(|text| text.len() + count > RECORDED_LEN_MAX_BYTES);
        if let Some(text) = recording.as_mut() {
            text.extend_from_slice(&buffer[..count]);
        }
        Ok(count)
    }
}
