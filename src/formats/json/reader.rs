//! The JSON reader: turns the records of a file, or of a byte range of it, into record batches.
//!
//! It decodes only the requested columns, and applies `on_error` to invalid records and values.
//!
//! Invariant: whatever is skipped or replaced by NULL is counted in a note.

use std::io::{BufRead, BufReader};
use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, BooleanArray, Int64Array, RecordBatch, RecordBatchOptions,
};
use datafusion::arrow::compute::filter_record_batch;
use datafusion::arrow::datatypes::DataType;
use datafusion::arrow::error::ArrowError;
use swath_common::error::{Error, ErrorCode, Place, ReadHint, Result, Suits, TypeMismatch};
use swath_common::notes::{Counts, NoteKind};
use swath_common::sql_type::sql_type_name;

use super::decode::{Basis, Context, Decoder, Mismatch, ObjectDecoder};
use super::events::SAMPLE_HINT;
use super::provisional::{Verifier, unconfirmed};
use super::records::{Next, Position, RecordOptions, Records, excerpt};
use super::tokenizer::Value;
use super::{JsonLayout, Samples, open_text, with_read_ahead};
use crate::compression::Compression;
use crate::csv::Split;
use crate::csv::decode::ColumnSpec;
use crate::csv::reject::{OnError, Reject};
use crate::source_file::SourceFile;
use crate::{ReadRequest, Rows, Wanted, iterate_batches};

/// A batch ends after this many bytes of input.
const BATCH_LEN_MAX_BYTES: u64 = 16 << 20;

/// Opens a JSON file, or a split of it, for reading.
///
/// # Errors
/// When the file cannot be opened, or changed since it was listed.
pub(super) fn open(
    file: &Arc<SourceFile>,
    compression: Compression,
    layout: &JsonLayout,
    split: Option<&Split>,
    request: &Arc<ReadRequest>,
) -> Result<Rows> {
    let (input, from, end) = match split.map(|split| split.splits.bounds(split.idx)) {
        Some((start, end)) => {
            (file.read_split(start, end, file.identity.len)?, layout.position_at(start)?, end)
        }
        None => {
            let (input, _) = open_text(file.read_all()?, &file.name, compression, layout.encoding)?;
            (with_read_ahead(input, file, compression)?, Position::default(), u64::MAX)
        }
    };
    let options = RecordOptions {
        len_max_bytes: layout.record_len_max_bytes,
        skips_invalid: layout.on_error == OnError::Reject,
    };
    let records = Records::new(input, &file.name, options, from, end);
    let mut reader = JsonReader::new(records, layout, request);
    reader.samples = layout.samples.clone().map(|samples| (samples, Arc::clone(file)));
    reader.verifier = Verifier::new(file, layout, &reader.policy.specs, from.offset, end)?;
    if reader.verifier.is_some() && from.offset > 0 {
        reader.uncounted = Some((Arc::clone(file), from.offset));
    }
    Ok(iterate_batches(move || reader.next_batch()))
}

/// The number of newlines before an offset of a file, unless it cannot be read.
fn count_lines(file: &Arc<SourceFile>, end: u64) -> Option<u64> {
    let (mut input, mut count) =
        (BufReader::with_capacity(1 << 18, file.read_range(0, end).ok()?), 0);
    loop {
        let block = input.fill_buf().ok()?;
        let len = block.len();
        if len == 0 {
            return Some(count);
        }
        count += memchr::memchr_iter(b'\n', block).count() as u64;
        input.consume(len);
    }
}

struct JsonReader {
    records: Records,
    columns: ObjectDecoder,
    context: Context,
    policy: ErrorPolicy,
    /// The rows that earlier batches returned.
    rows_before: i64,
    /// Set while a provisional layout is being confirmed.
    verifier: Option<Verifier>,
    /// Set if a longer sample of the file can be asked for.
    samples: Option<(Arc<Samples>, Arc<SourceFile>)>,
    /// How many valid records have been read.
    record_count: usize,
    /// The number of top-level keys in the layout.
    key_count: usize,
    /// The file and the offset at which reading began, if the line number there is not known.
    uncounted: Option<(Arc<SourceFile>, u64)>,
}

/// Applies `on_error`.
struct ErrorPolicy {
    request: Arc<ReadRequest>,
    /// The decoded columns: the requested ones, then those that are only checked.
    specs: Vec<ColumnSpec>,
    on_error: OnError,
    is_sample: bool,
}

impl JsonReader {
    fn new(records: Records, layout: &JsonLayout, request: &Arc<ReadRequest>) -> Self {
        let wanted = request.columns.iter().filter_map(|wanted| match wanted {
            Wanted::Column(spec) => Some(spec),
            Wanted::RowNumber => None,
        });
        // A type that was inferred from all values cannot reject any.
        let checked = request.checked.iter().filter(|spec| layout.is_sample || !spec.guessed);
        let specs: Vec<ColumnSpec> = wanted.chain(checked).cloned().collect();
        let inferred = if layout.is_sample { Basis::Sample } else { Basis::WholeFile };
        let mut columns = ObjectDecoder::new(None, inferred);
        for spec in &specs {
            let basis =
                if spec.guessed && !layout.all_varchar { inferred } else { Basis::Declared };
            let key = spec.source_name.as_deref().unwrap_or(spec.field_name());
            let (key, other_keys) = match spec.stored_names.split_first() {
                Some((first, others)) => (first.as_str(), others),
                None => (key, &[][..]),
            };
            columns.add(key, spec.source_name.is_none(), Decoder::new(spec, basis));
            other_keys.iter().for_each(|other| columns.add_synonym(other, key));
        }
        layout.members.iter().for_each(|member| columns.expect_key(&member.name));
        let (request, on_error) = (Arc::clone(request), layout.on_error);
        let policy = ErrorPolicy { request, specs, on_error, is_sample: layout.is_sample };
        JsonReader {
            records,
            columns,
            context: Context { has_depth_limit: layout.has_depth_limit, ..Context::default() },
            policy,
            rows_before: 0,
            verifier: None,
            samples: None,
            record_count: 0,
            key_count: layout.members.len(),
            uncounted: None,
        }
    }

    fn next_batch(&mut self) -> Result<Option<RecordBatch>> {
        let end = self.records.offset() + BATCH_LEN_MAX_BYTES;
        // Whether each decoded row is kept.
        let mut kept: Vec<bool> = Vec::new();
        while kept.len() < self.policy.request.batch_rows
            && (self.records.offset() < end || kept.is_empty())
        {
            match self.records.advance()? {
                Next::Record => kept.push(self.decode_record()?),
                Next::Invalid { error, offset, row } => {
                    let reject = Reject::from_error(self.records.file_name(), &error);
                    let reject = Reject { text: Some(excerpt(row.as_bytes())), ..reject };
                    self.policy.count_rejected(&reject);
                    let reject = Reject { byte: Some(offset), row: Some(row), ..reject };
                    self.policy.request.rejects.push(reject);
                    self.policy.request.rejects.count_rows(1)?;
                }
                Next::End => break,
            }
        }
        if kept.is_empty() {
            if let Some(verifier) = self.verifier.take() {
                verifier.finish(self.records.position())?;
            }
            return Ok(None);
        }
        if let Some(verifier) = &self.verifier {
            // Of a key that appears twice, the verifier has seen only the first value.
            if self.columns.key_count() > self.key_count || self.context.events.has_duplicate_keys()
            {
                return Err(unconfirmed());
            }
            verifier.check_types(self.records.holds_values())?;
        }
        self.check_sample()?;
        let batch = self.finish_batch(kept);
        let (name, notes) = (self.records.file_name(), &self.policy.request.notes);
        let batch = batch.map_err(|error| Error::data(error.to_string()).at(Place::file(name)))?;
        let split_offset = self.uncounted.as_ref().map_or(0, |(_, offset)| *offset);
        self.context.events.report(name, split_offset, notes, || match &self.uncounted {
            Some((file, offset)) => count_lines(file, *offset),
            None => Some(0),
        });
        Counts::bump(&notes.counts().rows_read, batch.num_rows() as u64);
        Ok(Some(batch))
    }

    /// Asks for a longer sample if the current batch has values that the sample lacked. If it is
    /// too late for that, fails rather than drop a key that the result would have.
    fn check_sample(&mut self) -> Result<()> {
        let late_column = self.context.late_column.take();
        let late_field = self.context.late_field.take();
        let needs_all_columns = match &self.samples {
            Some((samples, _)) => samples.needs_all_columns(),
            // An executor knows only the columns of its scan.
            None => self.policy.specs.len() >= self.key_count,
        };
        if let Some((samples, file)) = &self.samples
            && (late_column.is_some()
                || late_field.is_some()
                || self.context.events.has_unsampled_values())
        {
            samples.require(file, self.record_count)?;
        }
        let (path, place) = match (late_column, late_field) {
            (Some(late), _) if needs_all_columns => late,
            (_, Some(late)) => late,
            _ => return Ok(()),
        };
        Err(Error::data(format!(
            "the key `{path}` is not in the sampled objects, and would be lost"
        ))
        .with_code(ErrorCode::SchemaChanged)
        .at(place)
        .hint(format!("{SAMPLE_HINT} first; `columns` declares the keys to read")))
    }

    /// Appends the current record to the columns; returns false if its row is rejected.
    #[inline]
    fn decode_record(&mut self) -> Result<bool> {
        self.record_count += 1;
        let (records, context) = (&self.records, &mut self.context);
        let (record, mut is_kept) = (records.record(), true);
        match records.holds_values() {
            true => self.columns.locate_value(record),
            false => self.columns.locate(record, records, context),
        }
        for (idx, (decoder, value)) in self.columns.members(record).enumerate() {
            let Some(value) = value else {
                decoder.push_null();
                continue;
            };
            if let Some(verifier) = &mut self.verifier {
                verifier.observe(idx, value);
            }
            decoder.push(value, records, context);
            if !context.mismatches.is_empty() {
                if let Some((samples, file)) = &self.samples
                    && self.policy.specs[idx].guessed
                {
                    samples.require(file, self.record_count)?;
                }
                let rejects = self.policy.handle_mismatches(idx, value, records, context)?;
                for reject in rejects {
                    if std::mem::take(&mut is_kept) {
                        self.policy.count_rejected(&reject);
                    }
                    let row = String::from_utf8_lossy(record.json()).into_owned();
                    self.policy.request.rejects.push(Reject { row: Some(row), ..reject });
                }
            }
        }
        if !is_kept {
            self.policy.request.rejects.count_rows(1)?;
        }
        Ok(is_kept)
    }

    fn finish_batch(&mut self, kept: Vec<bool>) -> Result<RecordBatch, ArrowError> {
        let request = &self.policy.request;
        let mut decoded = self.columns.finish(&mut self.context.events)?.into_iter();
        let first = self.rows_before;
        let arrays = request.columns.iter().filter_map(|wanted| match wanted {
            Wanted::Column(_) => decoded.next(),
            Wanted::RowNumber => {
                let numbers = kept.iter().scan(first, |next, is_kept| {
                    Some(std::mem::replace(next, *next + i64::from(*is_kept)))
                });
                Some(Arc::new(Int64Array::from_iter_values(numbers)) as ArrayRef)
            }
        });
        let options = RecordBatchOptions::new().with_row_count(Some(kept.len()));
        let schema = Arc::clone(&request.schema);
        let mut batch = RecordBatch::try_new_with_options(schema, arrays.collect(), &options)?;
        if kept.contains(&false) {
            batch = filter_record_batch(&batch, &BooleanArray::from(kept))?;
        }
        self.rows_before += batch.num_rows() as i64;
        Ok(batch)
    }
}

impl ErrorPolicy {
    /// Handles the mismatches in the value of one column, and returns those that reject the row.
    #[cold]
    fn handle_mismatches(
        &self,
        column_idx: usize,
        column_value: Value<'_>,
        records: &Records,
        context: &mut Context,
    ) -> Result<Vec<Reject>> {
        let spec = &self.specs[column_idx];
        let mut rejects = Vec::new();
        for mismatch in std::mem::take(&mut context.mismatches) {
            let value = column_value.at(mismatch.value);
            // The only strings that can be invalid are those of an ENUM.
            let is_enum = mismatch.expected.is_string() && spec.conversion.logical_type.is_some();
            let expected =
                if is_enum { "ENUM".into() } else { short_type_name(&mismatch.expected) };
            if self.on_error == OnError::Null {
                let path = &mismatch.path;
                let subject = format!("treated invalid {expected} values in `{path}` as NULL");
                let place = || records.place_in_record(value.offset()).to_string();
                self.request.notes.tally(NoteKind::Rejected, &subject, 1, place);
                continue;
            }
            let text = String::from_utf8_lossy(context.unescaper.decode(value.text())).into_owned();
            context.unescaper.has_replaced = false;
            let error = self.mismatch_error(spec, &mismatch, &expected, value, records);
            if self.on_error == OnError::Error {
                return Err(self.with_retry(error, spec, column_value, text));
            }
            rejects.push(Reject {
                byte: Some(records.record_offset()),
                column: Some(spec.name.clone()),
                expected: Some(expected),
                text: Some(text),
                ..Reject::from_error(records.file_name(), &error)
            });
        }
        Ok(rejects)
    }

    fn mismatch_error(
        &self,
        spec: &ColumnSpec,
        mismatch: &Mismatch,
        expected: &str,
        value: Value<'_>,
        records: &Records,
    ) -> Error {
        let (path, found, file) = (&mismatch.path, excerpt(value.json()), records.file_name());
        let error = Error::data(format!("cannot read `{path}` as {expected}: found {found}"))
            .at(records.place_in_record(value.offset()));
        let text = String::from_utf8_lossy(value.text().bytes);
        let error = spec.mark_mismatch(error, &text);
        if spec.guessed && self.is_sample {
            let hint = ReadHint::new(
                "to infer types from all objects",
                "read_json",
                file,
                Suits::AllFiles,
            );
            return error.read_hint(hint.with("sample_size", -1));
        }
        let part = ColumnSpec { data_type: mismatch.expected.clone(), ..spec.clone() };
        part.add_mismatch_hints(error, "read_json", file, &text)
    }

    /// Lets the statement run again with a type that fits the value, if the type was inferred.
    fn with_retry(&self, error: Error, spec: &ColumnSpec, value: Value<'_>, text: String) -> Error {
        let is_nested = spec.data_type.is_nested();
        if !spec.guessed || is_nested && !self.is_sample {
            return error;
        }
        // Schema merging adds the shape of the whole value to that of a nested column.
        let text =
            if is_nested { String::from_utf8_lossy(value.json()).into_owned() } else { text };
        error.with_mismatch(TypeMismatch {
            dataset: self.request.dataset,
            column: spec.name.clone(),
            text,
        })
    }

    fn count_rejected(&self, reject: &Reject) {
        self.request.notes.tally_in_file(
            NoteKind::Rejected,
            &reject.file,
            "skipped invalid rows",
            1,
            || format!("line {}: {}", reject.line.unwrap_or(0), reject.reason),
        );
    }
}

/// The name of a type in messages. The fields of a struct could fill a page, so they are omitted.
fn short_type_name(data_type: &DataType) -> String {
    match data_type {
        DataType::Struct(_) => "STRUCT".into(),
        DataType::List(item) => format!("{}[]", short_type_name(item.data_type())),
        other => sql_type_name(other),
    }
}
