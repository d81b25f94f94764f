//! JSON inspection: finds the columns of a file.
//!
//! Any object may have a key or a type that no earlier one had, so a local file is inspected
//! completely, unless its scan will do that (see `provisional`). A stream may be endless and an
//! object would be downloaded twice, so of those only the start is inspected (see `samples`).

use std::collections::HashSet;
use std::sync::Arc;

use swath_common::error::{Error, ErrorCode, Place, ReadHint, Result, Suits};
use swath_common::units::format_count;

use super::observe::{COLUMNS_MAX, Observer};
use super::records::{BUFFER_LEN_BYTES, Next, Position, Records};
use super::shape::{Member, Shape};
use super::{JsonLayout, chunks, open_text, record_options, with_read_ahead};
use crate::compression::Compression;
use crate::csv::Depth;
use crate::csv::dialect::CsvOptions;
use crate::csv::reject::OnError;
use crate::source_file::SourceFile;
use crate::{FileColumn, FileLayout, FormatDetails, FormatOptions, Found, InputFormat};

/// A sample has at least this many records, unless `sample_size` asks for more.
const SAMPLE_RECORDS_MIN: usize = 2000;
/// The length of a sample of a stream or an object.
const SAMPLE_LEN_BYTES: usize = 4 * 1024 * 1024;
/// The same for most objects of a large dataset.
const SHORT_SAMPLE_LEN_BYTES: usize = 256 * 1024;
/// Decides how much of a compressed object is requested for its sample at first.
const LIKELY_COMPRESSION_RATIO: usize = 4;
/// A shorter file is always inspected completely.
const PROVISIONAL_FILE_LEN_MIN_BYTES: u64 = 1024 * 1024;
/// A provisional layout is inferred from this fraction of the length of a file, up to a maximum.
const PROVISIONAL_SAMPLE_DIVISOR: u64 = 16;
const PROVISIONAL_SAMPLE_LEN_MAX_BYTES: u64 = 1024 * 1024;

/// What inspecting a file or a part of it found.
#[derive(Default)]
pub(super) struct Findings {
    pub(super) members: Vec<Member>,
    /// Whether records may follow that were not inspected.
    pub(super) is_sample: bool,
    /// Whether scans must confirm the findings.
    pub(super) is_provisional: bool,
    pub(super) checkpoints: Vec<Position>,
}

/// Finds the columns of a JSON file.
///
/// # Errors
/// When the file cannot be read or is not valid JSON.
pub(super) fn inspect(
    file: &Arc<SourceFile>,
    compression: Compression,
    options: &FormatOptions,
    depth: Depth,
) -> Result<FileLayout> {
    let (may_sample, options) = (options.may_sample, &options.csv);
    let sampled = if may_sample { sample_local_file(file, compression, options)? } else { None };
    let mut findings = sampled.map_or_else(|| find(file, compression, options, depth), Ok)?;
    if options.all_varchar {
        for member in &mut findings.members {
            member.shape = Shape::default();
            member.shape.evidence.force_text();
        }
    }
    let columns = columns_of(&findings.members);
    Ok(FileLayout {
        format: InputFormat::Json,
        compression,
        columns,
        details: FormatDetails::Json(JsonLayout::new(file, findings, options)),
        notes: Vec::new(),
    })
}

pub(super) fn columns_of(members: &[Member]) -> Vec<FileColumn> {
    let columns = members.iter().map(|member| FileColumn {
        name: member.name.clone(),
        found: Found::Sniffed(member.shape.column_evidence()),
    });
    columns.collect()
}

fn find(
    file: &Arc<SourceFile>,
    compression: Compression,
    options: &CsvOptions,
    depth: Depth,
) -> Result<Findings> {
    if file.is_stream() {
        return sample_stream(file, compression, options);
    }
    let record_count = match file.as_object() {
        Some(_) => options.sample_rows.unwrap_or(0).max(SAMPLE_RECORDS_MIN),
        None => usize::MAX,
    };
    let len = if depth == Depth::Deep { SAMPLE_LEN_BYTES } else { SHORT_SAMPLE_LEN_BYTES };
    let bytes = match compression {
        _ if record_count > SAMPLE_RECORDS_MIN => file.read_all()?,
        Compression::None => file.read_sample((len + BUFFER_LEN_BYTES) as u64)?,
        _ => file.read_sample((len / LIKELY_COMPRESSION_RATIO) as u64)?,
    };
    let (input, is_utf8) = open_text(bytes, &file.name, compression, options.encoding)?;
    if record_count == usize::MAX && is_utf8 && compression == Compression::None {
        drop(input);
        return chunks::inspect(file, options, chunks::CHUNK_LEN_BYTES);
    }
    let input = with_read_ahead(input, file, compression)?;
    let mut records =
        Records::new(input, &file.name, record_options(options), Position::default(), u64::MAX);
    let mut observer = Observer::new(options);
    let is_enough = |count, offset| count >= record_count && offset >= len as u64;
    let is_sample = observe_records(&mut records, &mut observer, is_enough)?;
    Ok(Findings { members: observer.finish(), is_sample, ..Findings::default() })
}

/// Whether the scans of a file can confirm a provisional layout.
pub(super) fn can_confirm(file: &SourceFile, options: &CsvOptions) -> bool {
    // With these options, the rows or the notes depend on columns that a scan does not decode.
    let needs_all_columns = options.on_error != OnError::Error
        || options.all_varchar
        || options.sample_rows.is_some()
        || options.notation.date_format.is_some()
        || options.notation.timestamp_format.is_some();
    !needs_all_columns && file.path().is_some()
}

/// The same for its keys. Whether those that differ only by case are one column depends on every
/// object.
pub(super) fn are_confirmable(members: &[Member]) -> bool {
    let names: HashSet<String> = members.iter().map(|key| key.name.to_lowercase()).collect();
    !members.is_empty() && names.len() == members.len()
}

pub(super) fn provisional_sample_len(len: u64) -> u64 {
    (len / PROVISIONAL_SAMPLE_DIVISOR).min(PROVISIONAL_SAMPLE_LEN_MAX_BYTES)
}

/// Provisional findings from the start of a large local file, if scans can confirm them. Only the
/// start is used, because columns are ordered by their first appearance.
fn sample_local_file(
    file: &Arc<SourceFile>,
    compression: Compression,
    options: &CsvOptions,
) -> Result<Option<Findings>> {
    let len = file.identity.len;
    if !can_confirm(file, options) || len < PROVISIONAL_FILE_LEN_MIN_BYTES {
        return Ok(None);
    }
    let (input, is_utf8) = open_text(file.read_all()?, &file.name, compression, options.encoding)?;
    let mut records =
        Records::new(input, &file.name, record_options(options), Position::default(), u64::MAX);
    let sample_len = provisional_sample_len(len);
    let mut observer = Observer::new(options);
    observe_records(&mut records, &mut observer, |_, offset| offset >= sample_len)?;
    let members = observer.finish();
    if !are_confirmable(&members) {
        return Ok(None);
    }
    let checkpoints = match is_utf8 && compression == Compression::None {
        true => chunks::guess_starts(file, options, chunks::CHUNK_LEN_BYTES)?.split_off(1),
        false => Vec::new(),
    };
    Ok(Some(Findings { members, is_sample: false, is_provisional: true, checkpoints }))
}

/// Inspects the start of a stream, and whatever else has been read of it.
fn sample_stream(
    file: &Arc<SourceFile>,
    compression: Compression,
    options: &CsvOptions,
) -> Result<Findings> {
    let limits = record_options(options);
    let reads_all = options.sample_rows == Some(usize::MAX);
    let mut wanted = if reads_all { u64::MAX } else { SAMPLE_LEN_BYTES as u64 };
    loop {
        let (head, is_whole) = file.receive(wanted)?;
        if is_whole {
            return find(&head, compression, options, Depth::Deep);
        }
        let len = head.identity.len;
        let (input, _) = open_text(head.read_all()?, &file.name, compression, options.encoding)?;
        let mut records = Records::new(input, &file.name, limits, Position::default(), u64::MAX);
        let (mut observer, mut record_count) = (Observer::new(options), 0);
        let observed = observe_records(&mut records, &mut observer, |count, _| {
            record_count = count;
            false
        });
        // The head ends at an arbitrary byte. The reader reports an error that has another cause,
        // unless it leaves no record to infer columns from.
        let is_spool_full = len < wanted;
        let is_final = record_count == 0 && (is_spool_full || len > limits.len_max_bytes as u64);
        if let Err(error) = observed {
            let is_invalid = error.code() == ErrorCode::BadFileFormat && !records.is_exhausted();
            if is_final
                || is_invalid && record_count == 0
                || error.code() == ErrorCode::LimitExceeded
            {
                return Err(error);
            }
        }
        if is_final || is_spool_full || record_count >= options.sample_rows.unwrap_or(1) {
            return Ok(Findings {
                members: observer.finish(),
                is_sample: true,
                ..Findings::default()
            });
        }
        wanted = len.saturating_mul(4);
    }
}

/// Observes records until they end, or until `is_enough` holds for their count and end offset.
/// Returns whether it stopped before the end.
pub(super) fn observe_records(
    records: &mut Records,
    observer: &mut Observer,
    mut is_enough: impl FnMut(usize, u64) -> bool,
) -> Result<bool> {
    let mut count = 0;
    loop {
        match records.advance()? {
            Next::Record => {
                if records.holds_values() {
                    observer.observe_value(records.record());
                } else if !observer.observe(records.record()) {
                    return Err(too_many_keys(records.file_name(), records.place_in_record(0)));
                }
                count += 1;
            }
            Next::Invalid { .. } => {}
            Next::End => return Ok(false),
        }
        if is_enough(count, records.offset()) {
            return Ok(true);
        }
    }
}

pub(super) fn too_many_keys(file: &str, place: Place) -> Error {
    let count = format_count(COLUMNS_MAX as u64);
    Error::data(format!("the objects have more than {count} distinct keys"))
        .with_code(ErrorCode::LimitExceeded)
        .at(place)
        .read_hint(
            ReadHint::new(
                "each key becomes a column; to read each line as a string",
                "read_csv",
                file,
                Suits::OneFile,
            )
            .with("delim", r"'\x01'")
            .with("quote", "''")
            .with("header", false),
        )
}
