//! Reads the rows of an SQLite table into batches.

use std::fmt::Write;
use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, BinaryViewBuilder, Int64Array, RecordBatch, RecordBatchOptions, new_null_array,
};
use datafusion::arrow::datatypes::DataType;
use rusqlite::Statement;
use rusqlite::types::ValueRef;
use swath_common::error::{Error, Place, Result, TypeMismatch};
use swath_common::notes::Counts;
use swath_common::units::quote_literal;

use super::database::{Database, quote_name};
use super::dates::{Number, Unit, format_time};
use super::transaction::Transaction;
use crate::csv::decode::{ColumnBuilder, ColumnSpec, ValueIssue, strict_cast};
use crate::csv::reader::shorten;
use crate::csv::reject::OnError;
use crate::source_file::SourceFile;
use crate::{FileLayout, FilePart, ReadRequest, Rows, Wanted};

/// A batch of long values ends after this many bytes.
const BATCH_LEN_MAX_BYTES: usize = 8 << 20;

pub(super) fn open(
    file: &Arc<SourceFile>,
    layout: &FileLayout,
    part: FilePart<'_>,
    request: &Arc<ReadRequest>,
) -> Result<Rows> {
    let table = layout.sqlite().ok_or_else(|| Error::internal("an SQLite file has no table"))?;
    let mut names = Vec::new();
    let mut columns = Vec::new();
    for wanted in &request.columns {
        if let (Wanted::Column(spec), Some(position)) = (wanted, layout.source_of(wanted)) {
            names.push(quote_name(&layout.columns[position].name));
            let date_unit = table.date_units.get(position).copied().unwrap_or_default();
            columns.push(Column::new(spec, date_unit));
        }
    }
    // An index would give the rows of some columns in another order than those of others.
    let list = if names.is_empty() { "1".to_string() } else { names.join(", ") };
    let scan = Scan {
        name: file.name.clone(),
        sql: format!("SELECT {list} FROM {} NOT INDEXED", quote_name(&table.table)),
        request: Arc::clone(request),
        columns,
        is_read: request.columns.iter().map(|it| layout.source_of(it).is_some()).collect(),
        done: 0,
        is_at_end: false,
    };
    // A dataset can have more files than may be open at once.
    let key = part.is_alone.then(|| identify(file));
    let scope = part.scope.cloned().unwrap_or_default();
    let begin = || Transaction::begin(Database::open(file, layout.compression)?);
    let batches = scope.find_or_begin(key, begin)?.start_scan(scan, scope);
    Ok(crate::iterate_batches(move || batches.receive()))
}

/// The same for all spellings of a local path.
fn identify(file: &SourceFile) -> String {
    match file.checked_path() {
        Ok(Some(path)) => path.to_string_lossy().into_owned(),
        _ => format!("{} {:?}", file.name, file.outermost().as_object().map(|object| &object.url)),
    }
}

pub(super) struct Scan {
    name: String,
    sql: String,
    request: Arc<ReadRequest>,
    /// Those that the table has.
    columns: Vec<Column>,
    /// For each requested column, whether it is among them.
    is_read: Vec<bool>,
    /// The rows of earlier batches.
    done: usize,
    is_at_end: bool,
}

impl Scan {
    /// `statement` is `None` before the first batch.
    pub(super) fn read_batch<'a>(
        &mut self,
        database: &'a Database,
        statement: &mut Option<Statement<'a>>,
    ) -> Result<Option<RecordBatch>> {
        let fail = |error| database.error(&error);
        let statement = match statement {
            Some(statement) => statement,
            None => statement.insert(database.connection().prepare(&self.sql).map_err(fail)?),
        };
        // Dropping the rows would reset the statement, which must go on with the next batch.
        let mut rows = std::mem::ManuallyDrop::new(statement.raw_query());
        let mut row_count = 0;
        let mut len_bytes = 0;
        while !self.is_at_end
            && row_count < self.request.batch_rows
            && len_bytes < BATCH_LEN_MAX_BYTES
        {
            let Some(row) = rows.next().map_err(fail)? else {
                self.is_at_end = true;
                break;
            };
            row_count += 1;
            for position in 0..self.columns.len() {
                let stored = row.get_ref(position).map_err(fail)?;
                let date = self.columns[position].format_date(stored);
                let value = date.as_ref().map_or(stored, |text| ValueRef::Text(text.as_bytes()));
                if let ValueRef::Text(bytes) | ValueRef::Blob(bytes) = value {
                    len_bytes += bytes.len();
                }
                if let Err(issue) = self.columns[position].push(value) {
                    return Err(self.invalid_value(position, value, issue, self.done + row_count));
                }
            }
        }
        (row_count > 0).then(|| self.finish(row_count)).transpose()
    }

    fn finish(&mut self, row_count: usize) -> Result<RecordBatch> {
        let request = &self.request;
        let mut read = self.columns.iter_mut();
        let mut arrays = Vec::new();
        for (position, wanted) in request.columns.iter().enumerate() {
            let data_type = request.schema.field(position).data_type();
            let column = if self.is_read[position] { read.next() } else { None };
            arrays.push(match (wanted, column) {
                (_, Some(column)) => strict_cast(&column.finish(&self.name, request)?, data_type)?,
                (Wanted::Column(_), None) => new_null_array(data_type, row_count),
                (Wanted::RowNumber, None) => {
                    let start = self.done as i64;
                    Arc::new(Int64Array::from_iter_values(start..start + row_count as i64))
                }
            });
        }
        self.done += row_count;
        Counts::bump(&request.notes.counts().rows_read, row_count as u64);
        let options = RecordBatchOptions::new().with_row_count(Some(row_count));
        Ok(RecordBatch::try_new_with_options(Arc::clone(&request.schema), arrays, &options)?)
    }

    fn invalid_value(
        &mut self,
        position: usize,
        value: ValueRef<'_>,
        issue: ValueIssue,
        row_number: usize,
    ) -> Error {
        let column = &mut self.columns[position];
        let text = String::from_utf8_lossy(as_text(value, '.', &mut column.number)).into_owned();
        let spec = column.values.spec();
        let name = &spec.name;
        let is_binary = issue == ValueIssue::NotUtf8;
        let found = if is_binary { "binary data".into() } else { format!("{:?}", shorten(&text)) };
        let wider = if is_binary { "BLOB" } else { "VARCHAR" };
        let message = format!(
            "cannot read `{name}` as {}: found {found} in row {row_number}",
            spec.type_name()
        );
        let error =
            spec.mark_mismatch(Error::data(message).at(Place::file(&self.name)), &text).hint(
                format!("to read it as {wider}: types => {{{}: '{wider}'}}", quote_literal(name)),
            );
        if is_binary || !spec.guessed {
            return error;
        }
        error.with_mismatch(TypeMismatch {
            dataset: self.request.dataset,
            column: name.clone(),
            text,
        })
    }
}

struct Column {
    values: ColumnBuilder,
    /// Takes the place of `values` for a BLOB, whose bytes have no escapes.
    bytes: Option<BinaryViewBuilder>,
    /// The decimal separator that `values` expects.
    decimal: char,
    /// Set if its numbers are dates.
    date_unit: Option<Unit>,
    /// A buffer.
    number: String,
}

impl Column {
    fn new(spec: &ColumnSpec, date_unit: Unit) -> Self {
        let has_dates = matches!(spec.data_type, DataType::Date32 | DataType::Timestamp(..));
        let decimal =
            spec.conversion.number.as_ref().map_or(spec.notation.decimal, |it| it.decimal);
        Column {
            values: ColumnBuilder::for_reader(spec.clone(), OnError::Error),
            bytes: spec.data_type.is_binary().then(BinaryViewBuilder::new),
            decimal: if spec.data_type.is_numeric() { char::from(decimal) } else { '.' },
            date_unit: has_dates.then_some(date_unit),
            number: String::new(),
        }
    }

    /// The text of a date that is stored as a number.
    #[inline]
    fn format_date(&self, value: ValueRef<'_>) -> Option<String> {
        let unit = self.date_unit?;
        let time = match value {
            ValueRef::Integer(number) => Number::Integer(number).to_time(unit)?,
            ValueRef::Real(number) => Number::Real(number).to_time(unit)?,
            _ => return None,
        };
        Some(match &self.values.spec().data_type {
            DataType::Timestamp(_, Some(_)) => format!("{time}+00"),
            other => format_time(time, *other == DataType::Date32),
        })
    }

    #[inline]
    fn push(&mut self, value: ValueRef<'_>) -> Result<(), ValueIssue> {
        match (value, &mut self.bytes) {
            (ValueRef::Null, Some(bytes)) => bytes.append_null(),
            (_, Some(bytes)) => bytes.append_value(as_text(value, '.', &mut self.number)),
            (ValueRef::Null, None) => self.values.push_null(),
            (ValueRef::Integer(number), None) if self.values.push_integer(number) => {}
            (ValueRef::Real(number), None) if self.values.push_double(number) => {}
            (ValueRef::Integer(flag @ (0 | 1)), None)
                if self.values.spec().data_type == DataType::Boolean =>
            {
                self.values.push(if flag == 1 { b"true" } else { b"false" }, false)?;
            }
            (_, None) => {
                self.values.push(as_text(value, self.decimal, &mut self.number), true)?;
            }
        }
        Ok(())
    }

    /// Also reports the values that were read as NULL or rounded.
    fn finish(&mut self, file: &str, request: &ReadRequest) -> Result<ArrayRef> {
        if let Some(bytes) = &mut self.bytes {
            return Ok(Arc::new(bytes.finish()));
        }
        self.values.report_changed_values(file, &request.notes);
        Ok(self.values.finish()?)
    }
}

/// A REAL has the fewest digits that identify it.
fn as_text<'a>(value: ValueRef<'a>, decimal: char, buffer: &'a mut String) -> &'a [u8] {
    buffer.clear();
    match value {
        ValueRef::Text(bytes) | ValueRef::Blob(bytes) => return bytes,
        ValueRef::Null => {}
        ValueRef::Integer(number) => buffer.push_str(itoa::Buffer::new().format(number)),
        ValueRef::Real(number) => {
            let _ = write!(buffer, "{number:?}");
            if let Some(at) = buffer.find('.') {
                buffer.replace_range(at..=at, decimal.encode_utf8(&mut [0; 4]));
            }
        }
    }
    buffer.as_bytes()
}
