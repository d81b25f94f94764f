//! Reads the rows of an SQLite table into batches.
//!
//! A statement of SQLite borrows its connection and stays on its thread, so each scan has a thread,
//! which ends with it.

use std::fmt::Write;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

use datafusion::arrow::array::{
    ArrayRef, BinaryViewBuilder, Int64Array, RecordBatch, RecordBatchOptions, new_null_array,
};
use datafusion::arrow::datatypes::DataType;
use rusqlite::InterruptHandle;
use rusqlite::types::ValueRef;
use swath_common::error::{Error, Place, Result, TypeMismatch};
use swath_common::notes::Counts;
use swath_common::units::quote_literal;

use super::database::{Database, quote_name};
use crate::csv::decode::{ColumnBuilder, ColumnSpec, ValueIssue, strict_cast};
use crate::csv::reader::shorten;
use crate::csv::reject::OnError;
use crate::source_file::SourceFile;
use crate::{FileLayout, FormatDetails, ReadRequest, Rows, Wanted};

/// A batch of long values ends after this many bytes.
const BATCH_LEN_MAX_BYTES: usize = 8 << 20;

/// `None` follows the last batch.
type Message = Result<Option<RecordBatch>>;

pub(super) fn open(
    file: &Arc<SourceFile>,
    layout: &FileLayout,
    request: &Arc<ReadRequest>,
) -> Result<Rows> {
    let FormatDetails::Sqlite(table) = &layout.details else {
        return Err(Error::internal("an SQLite file has no table"));
    };
    let database = Database::open(file, layout.compression)?;
    let interrupt = database.connection.get_interrupt_handle();
    let mut names = Vec::new();
    let mut columns = Vec::new();
    for wanted in &request.columns {
        if let (Wanted::Column(spec), Some(position)) = (wanted, layout.source_of(wanted)) {
            names.push(quote_name(&layout.columns[position].name));
            columns.push(Column::new(spec));
        }
    }
    // An index would give the rows of some columns in another order than those of others.
    let list = if names.is_empty() { "1".to_string() } else { names.join(", ") };
    let sql = format!("SELECT {list} FROM {} NOT INDEXED", quote_name(table));
    let is_read = request.columns.iter().map(|it| layout.source_of(it).is_some()).collect();
    let mut scan =
        Scan { name: file.name.clone(), request: Arc::clone(request), columns, is_read, done: 0 };
    let (sender, receiver) = sync_channel(1);
    let read = move || {
        let end = scan.send_batches(&database, &sql, &sender);
        // The file is unlocked by the time that the scan ends.
        drop(database);
        let _ = sender.send(end.map(|()| None));
    };
    let thread = std::thread::Builder::new().name("swath-sqlite".into());
    thread.spawn(read).map_err(|error| Error::io("read", &file.name, &error))?;
    let batches = Batches { receiver, interrupt };
    Ok(crate::iterate_batches(move || batches.receive()))
}

struct Batches {
    receiver: Receiver<Message>,
    interrupt: InterruptHandle,
}

impl Batches {
    fn receive(&self) -> Message {
        self.receiver.recv().map_err(|_| Error::internal("the reader of an SQLite file failed"))?
    }
}

impl Drop for Batches {
    fn drop(&mut self) {
        self.interrupt.interrupt();
    }
}

struct Scan {
    name: String,
    request: Arc<ReadRequest>,
    /// Those that the table has.
    columns: Vec<Column>,
    /// For each requested column, whether it is among them.
    is_read: Vec<bool>,
    /// The rows of earlier batches.
    done: usize,
}

impl Scan {
    fn send_batches(
        &mut self,
        database: &Database,
        sql: &str,
        sender: &SyncSender<Message>,
    ) -> Result<()> {
        let fail = |error| database.error(&error);
        let mut statement = database.connection.prepare(sql).map_err(fail)?;
        let mut rows = statement.query([]).map_err(fail)?;
        let mut row_count = 0;
        let mut len_bytes = 0;
        while let Some(row) = rows.next().map_err(fail)? {
            row_count += 1;
            for position in 0..self.columns.len() {
                let value = row.get_ref(position).map_err(fail)?;
                if let ValueRef::Text(bytes) | ValueRef::Blob(bytes) = value {
                    len_bytes += bytes.len();
                }
                if let Err(issue) = self.columns[position].push(value) {
                    return Err(self.invalid_value(position, value, issue, self.done + row_count));
                }
            }
            if row_count >= self.request.batch_rows || len_bytes >= BATCH_LEN_MAX_BYTES {
                len_bytes = 0;
                if sender.send(Ok(Some(self.finish(std::mem::take(&mut row_count))?))).is_err() {
                    return Ok(());
                }
            }
        }
        if row_count > 0 {
            let _ = sender.send(Ok(Some(self.finish(row_count)?)));
        }
        Ok(())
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
        error.misfit(TypeMismatch { dataset: self.request.dataset, column: name.clone(), text })
    }
}

struct Column {
    values: ColumnBuilder,
    /// Takes the place of `values` for a BLOB, whose bytes have no escapes.
    bytes: Option<BinaryViewBuilder>,
    /// The decimal separator that `values` expects.
    decimal: char,
    /// A buffer.
    number: String,
}

impl Column {
    fn new(spec: &ColumnSpec) -> Self {
        let decimal =
            spec.conversion.number.as_ref().map_or(spec.notation.decimal, |it| it.decimal);
        Column {
            values: ColumnBuilder::for_reader(spec.clone(), OnError::Error),
            bytes: spec.data_type.is_binary().then(BinaryViewBuilder::new),
            decimal: if spec.data_type.is_numeric() { char::from(decimal) } else { '.' },
            number: String::new(),
        }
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
